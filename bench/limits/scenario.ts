import type { RateLimitOptions } from '../../src/base/domain/rateLimits';
import { longTailed } from '../../test/support/llm/llmCalls';
import { MINUTE_MS, TOKENS_PER_MINUTE } from '../../test/support/llm/llmScenarios';
import { seededChance } from '../../test/support/llm/provider/chance';

/** Token counts per LLM request. The input is fixed; the output is log-normal around `median`, and at most `cap`. */
export interface Answers {
  readonly input: number;
  readonly median: number;
  readonly sigma: number;
  readonly cap: number;
}

/** The median number of output tokens that `longTailed` generates. */
const DRAWN_MEDIAN = 300;
const SEED = 7;

/** Returns the token usage of a task's LLM request. It is seeded, so it is the same in every benchmark run. */
export function usageOf(answers: Answers, task: string): { input: number; output: number } {
  const seeded = seededChance(SEED);
  let drawn = 0;
  const { output } = longTailed(() => seeded(task, drawn++), answers.sigma);
  const scaled = Math.round((output / DRAWN_MEDIAN) * answers.median);
  return { input: answers.input, output: Math.min(answers.cap, Math.max(1, scaled)) };
}

export interface Backlog {
  readonly tenant: string;
  readonly tasks: number;
  /** Delay in ms between publishing the previous tenant's tasks and this tenant's tasks. */
  readonly afterMs: number;
}

/** The definition of a scenario. It must be serialisable, because it is sent to child processes. */
export interface Scenario {
  /** The scenario's name, which is also its path in the JSON result, such as `requests_halved.without`. */
  readonly name: string;
  readonly provider: {
    readonly requestsPerMinute?: number;
    readonly tokensPerMinute?: number;
    /**
     * The Retry-After header of a 429 response: `window` sends the time until capacity is free, and `none` omits the
     * header.
     */
    readonly retryAfter: 'window' | 'none';
  };
  /** Time from the first request until the provider halves its request limit. `lastsMs` includes this time. */
  readonly halvesAfterMs?: number;
  readonly answers: Answers;
  readonly prefetch: number;
  /** The rate limit that every LLM request must acquire. Without it, only the prefetch throttles requests. */
  readonly gate?: { readonly limits: RateLimitOptions } | undefined;
  /** Duration of the measurement, starting at the first LLM request. */
  readonly lastsMs: number;
  /** Number of tasks queued at the start. It is more than the scenario can finish, so the queue never runs empty. */
  readonly tasks: number;
  /** The tasks of each tenant, in publishing order. The last tenant's wait is measured. */
  readonly tenants?: readonly Backlog[];
}

export const CONSUMERS = 5;
/** Number of fair queues that tenants are spread over, in scenarios with tenants. */
export const LANES = 8;
export const REQUESTS = 600;
/**
 * Concurrency limit of the two-tenant scenario. With short responses it amounts to about `REQUESTS` requests per
 * minute.
 */
const CALLS = 20;
/** The `max_tokens` that callers send with each request. */
export const CAP_TOKENS = 4096;

const LONG: Answers = { input: 200, median: 300, sigma: 1, cap: CAP_TOKENS };
/**
 * Short responses take 2 s on average, and have a fifth of the tokens of `LONG`. At that speed, 50 concurrent callers
 * could send 1,500 requests per minute, so the request limit is the bottleneck.
 */
const SHORT: Answers = { ...LONG, median: 60, cap: 819 };

export function scenarios(minutes: number): Scenario[] {
  const lastsMs = minutes * MINUTE_MS;
  const plenty = (perMinute: number) => Math.ceil((minutes + 1) * perMinute) + 500;
  const requests = {
    provider: { requestsPerMinute: REQUESTS, retryAfter: 'window' as const },
    answers: SHORT,
    prefetch: 10,
    gate: { limits: { minute: { requests: REQUESTS } } },
    lastsMs,
    tasks: plenty(REQUESTS),
  };
  const tokens = (strict: boolean) => ({
    provider: { tokensPerMinute: TOKENS_PER_MINUTE, retryAfter: 'window' as const },
    answers: LONG,
    prefetch: 20,
    gate: { limits: { minute: { total: TOKENS_PER_MINUTE }, strict } },
    lastsMs,
    tasks: plenty(TOKENS_PER_MINUTE / LONG.input),
  });
  const halved = { ...requests, halvesAfterMs: MINUTE_MS, lastsMs: lastsMs + MINUTE_MS };
  const silent = { ...halved.provider, retryAfter: 'none' as const };
  // The fairness scenarios compare a tenant's wait with and without a competing tenant. They use a concurrency limit,
  // because a per-minute limit would distort the comparison. Without a competitor, unused capacity would build up and
  // give the tenant a head start.
  const even = (calls: number) => ({
    ...requests,
    provider: { retryAfter: 'window' as const },
    gate: { limits: { calls } },
    prefetch: 100,
    lastsMs: MINUTE_MS,
  });
  // By the time the small tenant's tasks arrive, the large tenant occupies all slots.
  const large = { tenant: 'large', tasks: 10_000, afterMs: 0 };
  const small = { tenant: 'small', tasks: 100, afterMs: 30_000 };
  return [
    { name: 'rpm', ...requests },
    { name: 'tpm_strict', ...tokens(true) },
    { name: 'tpm_learned', ...tokens(false) },
    { name: 'prefetch_only', ...requests, gate: undefined, tasks: plenty(1600) },
    { name: 'requests_halved.with_retry_after', ...halved },
    { name: 'requests_halved.without', ...halved, provider: silent },
    { name: 'fair.shared', ...even(CALLS), tenants: [large, small] },
    { name: 'fair.alone', ...even(CALLS / 2), tenants: [small] },
  ];
}
