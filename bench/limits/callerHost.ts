import { sleep } from '../../src/base/core/timers';
import { beginCall, rateLimiterFor } from '../../src/llm/rateLimiter/waitForCapacity';
import type { RedisSettings } from '../../src/base/domain/settings';
import { serve } from '../../test/support/process/forked';

export interface Callers {
  readonly redis: RedisSettings;
  readonly rateLimit: string;
  readonly callers: number;
  /** Output tokens per response. */
  readonly output?: number;
  /** Number of tenants, assigned to the callers round-robin. Default: no tenants. */
  readonly tenants?: number;
}

/** Duration of a simulated LLM request, in ms. */
const CALL_MS = 2000;

/**
 * Starts callers that acquire the rate limit in an endless loop, so that nearly all of them are waiting at any time.
 * Replies to the parent process with the times at which requests were granted, as Unix time in ms.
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
