import { beginCall, rateLimiterFor } from '../../src/llm/rateLimiter/waitForCapacity';
import type { RedisSettings } from '../../src/base/domain/settings';
import { askOf, type LlmScenario } from '../../test/support/llm/llmScenarios';
import { serve } from '../../test/support/process/forked';
import { callLlm } from './callLlm';

/** Tells a caller process to start sending requests to a scenario's mock provider. */
export interface LlmCallersAsk {
  readonly scenario: LlmScenario;
  /** The name of the rate limit, which is also the prefix of every request's task ID. */
  readonly rateLimit: string;
  readonly url: string;
  /** The indexes of the callers that run in this process. */
  readonly callers: readonly number[];
}

const MAX_WAIT_MS = 600_000;

/** Runs callers that send LLM requests in an endless loop, and retry rejected requests. */
function callers(redis: RedisSettings) {
  const rateLimiter = rateLimiterFor(redis);
  const callOn = async ({ scenario, rateLimit, url }: LlmCallersAsk, caller: number) => {
    const ask = askOf(scenario);
    for (let call = 0; ;) {
      const result = await beginCall(rateLimiter, { rateLimit, ask, maxMs: MAX_WAIT_MS });
      if (result.kind !== 'begun') throw new Error(`${rateLimit}: ${result.kind}`);
      const { usage, provider, retryAfterMs } = await callLlm(
        scenario,
        url,
        `${rateLimit}-${caller}-${call}`,
      );
      if (usage) {
        await result.call.end({ ...usage, ok: true, provider });
        call += 1;
      } else {
        await result.call.refused(retryAfterMs, { provider });
      }
    }
  };
  return Promise.resolve((asked: LlmCallersAsk): Promise<void> => {
    for (const caller of asked.callers) {
      callOn(asked, caller).catch((error: unknown) => {
        console.error(asked.rateLimit, error);
        process.exit(1);
      });
    }
    return Promise.resolve();
  });
}

void serve(callers);
