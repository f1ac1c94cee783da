import { sleep } from '../../src/base/core/timers';
import { Consumer } from '../../src/engine/consumer/consumer';
import {
  consumerSchema,
  type BrokerSettings,
  type RedisSettings,
} from '../../src/base/domain/settings';
import type { RunHost } from '../../src/base/domain/host';
import {
  beginCall,
  rateLimiterFor,
  type RateLimiter,
} from '../../src/llm/rateLimiter/waitForCapacity';
import { llmScenarios } from '../../test/support/llm/llmScenarios';
import { serve } from '../../test/support/process/forked';
import { callLlm, type LlmAnswer } from './callLlm';
import { CAP_TOKENS, LANES, type Scenario } from './scenario';

export interface Servers {
  readonly broker: BrokerSettings;
  readonly redis: RedisSettings;
}

/** Tells a consumer process to start consuming a scenario's queue. */
export interface ConsumeAsk {
  readonly scenario: Scenario;
  /** The URL of the scenario's mock provider. */
  readonly url: string;
}

/** The defaults of n8n's "Retry On Fail", used in scenarios without a rate limiter. */
const TRIES = 3;
const BETWEEN_TRIES_MS = 1000;

/** Simulates a workflow whose only node makes one LLM request, with or without a rate limit. */
function callingHost({ scenario, url }: ConsumeAsk, rateLimiter: RateLimiter): RunHost {
  const { gate, name: rateLimit, answers } = scenario;
  const call = (task: string) =>
    callLlm({ ...llmScenarios.openai, maxOutput: CAP_TOKENS }, url, task);
  const limited = async (task: string): Promise<LlmAnswer> => {
    const ask = { input: answers.input, output: CAP_TOKENS, learn: 'bench' };
    const result = await beginCall(rateLimiter, { rateLimit, ask, maxMs: 600_000 });
    if (result.kind !== 'begun') throw new Error(`${rateLimit}: ${result.kind}`);
    const answer = await call(task);
    if (answer.usage) await result.call.end(answer.usage);
    else await result.call.refused(answer.retryAfterMs);
    return answer;
  };
  const unlimited = async (task: string): Promise<LlmAnswer> => {
    for (let attempt = 1; ; attempt += 1) {
      const answer = await call(task);
      if (answer.usage || attempt === TRIES) return answer;
      await sleep(BETWEEN_TRIES_MS);
    }
  };
  return {
    async start([item]) {
      const { usage, retryAfterMs } = await (gate ? limited : unlimited)(item?.task_id ?? '');
      if (usage) return { kind: 'succeeded' };
      // Report the 429, so that the consumer schedules the task to run again after a delay.
      const error = { name: 'NodeApiError', message: 'Too many requests', httpStatus: 429 };
      return { kind: 'failed', error: { ...error, retryAfterMs } };
    },
  };
}

/** Runs one consumer process. It takes part in every scenario, and each scenario has its own queue and rate limit. */
function consumers({ broker, redis }: Servers) {
  const rateLimiter = rateLimiterFor(redis);
  return Promise.resolve(async (asked: ConsumeAsk): Promise<void> => {
    const { name, prefetch, tenants } = asked.scenario;
    await Consumer.start({
      settings: consumerSchema.parse({
        topology: { queue: name },
        prefetch,
        retry: { baseMs: 1000 },
        ...(tenants && { lanes: LANES, autoPrefetch: true, rateLimit: { name } }),
      }),
      broker,
      redis,
      host: callingHost(asked, rateLimiter),
      workflow: { name: 'a bench' },
      connect: 'fail_fast',
      emit: (event, details) => {
        if (event === 'ready' || event === 'settled' || event === 'prefetch_changed') return;
        console.error(name, event, JSON.stringify(details));
      },
    });
  });
}

void serve(consumers);
