import { Consumer } from '../../../src/consumer/consumer';
import { sleep } from '../../../src/core/retryWhileUnavailable';
import {
  consumerSchema,
  type BrokerSettings,
  type RedisSettings,
} from '../../../src/domain/settings';
import type { RunHost } from '../../../src/domain/host';
import {
  beginCall,
  rateLimiterFor,
  type RateLimiter,
} from '../../../src/rateLimiter/waitForCapacity';
import { llmScenarios } from '../../support/llmScenarios';
import { serve } from '../../support/forked';
import { callLlm, type LlmAnswer } from './callLlm';
import { CAP_TOKENS, LANES, type Scenario } from './scenario';

export interface Servers {
  readonly broker: BrokerSettings;
  readonly redis: RedisSettings;
}

/** Consume the queue of a scenario from now on. */
export interface ConsumeAsk {
  readonly scenario: Scenario;
  /** Of its provider. */
  readonly url: string;
}

/** What n8n's "Retry On Fail" does by default, where nothing waits for a rate limit. */
const TRIES = 3;
const BETWEEN_TRIES_MS = 1000;

/** A workflow whose only node calls a model once, behind a rate limit or without one. */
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
      // The trigger sends the task round and starts it again after a while.
      const error = { name: 'NodeApiError', message: 'Too many requests', httpStatus: 429 };
      return { kind: 'failed', error: { ...error, retryAfterMs } };
    },
  };
}

/** One of the consumer processes; it takes part in every scenario, each with a queue and a rate limit of its own. */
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
