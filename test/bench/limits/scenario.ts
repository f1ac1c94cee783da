import type { RateLimitOptions } from '../../../src/domain/rateLimits';
import { longTailed } from '../../support/llmCalls';
import { MINUTE_MS, TOKENS_PER_MINUTE } from '../../support/llmScenarios';
import { seededChance } from '../../support/provider/chance';

/** How long the answers are, in tokens: log-normal around the median, never above the cap. */
export interface Answers {
  readonly input: number;
  readonly median: number;
  readonly sigma: number;
  readonly cap: number;
}

/** Median of what `longTailed` draws. */
const DRAWN_MEDIAN = 300;
const SEED = 7;

/** What a task's call uses, the same for every run of the bench. */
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
  /** Published so long after those before, ms. */
  readonly afterMs: number;
}

/** What one scenario is made of; plain data, because its parts run in processes of their own. */
export interface Scenario {
  /** Where its figures stand in the result: `requests_halved.without`. */
  readonly name: string;
  readonly provider: {
    readonly requestsPerMinute?: number;
    readonly tokensPerMinute?: number;
    /** What a refusal says: the time until there is room, or nothing. */
    readonly retryAfter: 'window' | 'none';
  };
  /** From the first call on, until the provider halves its limit on requests; then it lasts so much longer. */
  readonly halvesAfterMs?: number;
  readonly answers: Answers;
  readonly prefetch: number;
  /** The rate limit that every call waits for. Without it nothing but prefetch bounds what is asked. */
  readonly gate?: { readonly limits: RateLimitOptions } | undefined;
  /** From the first call on. */
  readonly lastsMs: number;
  /** In the queue from the start on: more than can be done. */
  readonly tasks: number;
  /** Whom the tasks are for, one tenant's before the next one's; the last one's wait is measured. */
  readonly tenants?: readonly Backlog[];
}

export const CONSUMERS = 5;
/** Of scenarios with tenants. */
export const LANES = 8;
export const REQUESTS = 600;
/** Concurrent calls of two tenants: as many short ones as `REQUESTS` a minute. */
const CALLS = 20;
/** The most a call may answer, as its caller says. */
export const CAP_TOKENS = 4096;

const LONG: Answers = { input: 200, median: 300, sigma: 1, cap: CAP_TOKENS };
/**
 * A fifth of it, 2 s on average: 50 calls at once come to 1,500 a minute, so that the limit on requests stands in the
 * way.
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
  // A limit on concurrent calls: of one per minute a tenant alone would use what was left unused before it came.
  const even = (calls: number) => ({
    ...requests,
    provider: { retryAfter: 'window' as const },
    gate: { limits: { calls } },
    prefetch: 100,
    lastsMs: MINUTE_MS,
  });
  // When the small one comes, the large one has every place.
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
