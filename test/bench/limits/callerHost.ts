import { beginCall, rateLimiterFor } from '../../../src/rateLimiter/waitForCapacity';
import { sleep } from '../../../src/core/retryWhileUnavailable';
import type { RedisSettings } from '../../../src/domain/settings';
import { serve } from '../../support/forked';

export interface Callers {
  readonly redis: RedisSettings;
  readonly rateLimit: string;
  readonly callers: number;
  /** Tokens of each answer. */
  readonly output?: number;
  /** Tenants that take turns; by default there are none. */
  readonly tenants?: number;
}

/** How long a call takes, ms. */
const CALL_MS = 2000;

/**
 * Callers that always have another call to make: nearly all of them wait, all the time. Answers when calls were
 * granted, ms since 1970.
 */
function callers({ redis, rateLimit, callers: count, output = 0, tenants }: Callers) {
  const rateLimiter = rateLimiterFor(redis);
  const granted: number[] = [];
  const callOn = async (tenant: string) => {
    for (;;) {
      const ask = { output, tenant };
      const result = await beginCall(rateLimiter, { rateLimit, ask, maxMs: 600_000 });
      if (result.kind !== 'begun') throw new Error(result.kind);
      granted.push(Date.now());
      await sleep(CALL_MS);
      await result.call.end();
    }
  };
  for (let index = 0; index < count; index += 1) {
    callOn(tenants ? `tenant ${index % tenants}` : '').catch((error: unknown) => {
      console.error(error);
      process.exit(1);
    });
  }
  return Promise.resolve(() => Promise.resolve(granted));
}

void serve(callers);
