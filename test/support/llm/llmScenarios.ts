import { type CallLength, longTailed } from './llmCalls';
import { outputOnArrival } from '../../../src/llm/rateLimiter/providerHeaders';
import type { CountsAs } from './provider/limits';

/** An LLM workload with no configured rate limit, so that the limit must be learned from the provider. */
export interface LlmScenario {
  readonly countsAs: CountsAs;
  readonly callers: number;
  /** Input tokens per request. */
  readonly input: number;
  /** The `max_tokens` of each request. Most real workflows leave it unset. */
  readonly maxOutput?: number;
  readonly tokensPerSecond: number;
  /** The provider's request limit. Default: unlimited. */
  readonly requestsPerMinute?: number;
  /** Share of the token limit that another application uses, from 0 to 1. */
  readonly others?: number;
  /** The interval during which the provider halves its token limit, in ms from the start. */
  readonly halved?: readonly [from: number, to: number];
}

export const MINUTE_MS = 60_000;
export const TOKENS_PER_MINUTE = 90_000;
/** Duration of each scenario. The first minute is reported separately. */
export const MINUTES = 6;

const openai: LlmScenario = { countsAs: 'openai', callers: 100, input: 200, tokensPerSecond: 50 };

export const llmScenarios = {
  openai,
  anthropic: { ...openai, countsAs: 'anthropic' },
  azure: { ...openai, countsAs: 'azure', maxOutput: 1000, requestsPerMinute: 540 },
  // Azure allows 6 requests per 1,000 tokens of quota, so short requests hit the request limit first.
  azure_short: {
    ...openai,
    countsAs: 'azure',
    requestsPerMinute: 540,
    callers: 30,
    input: 100,
    maxOutput: 40,
  },
  others: { ...openai, others: 0.3 },
  halved: { ...openai, halved: [2.5 * MINUTE_MS, 4.5 * MINUTE_MS] },
} satisfies Record<string, LlmScenario>;

/** Generates the token counts and duration of a random request, with the output capped at `maxOutput`. */
export function drawCall(scenario: LlmScenario, chance: () => number): CallLength {
  const { input, maxOutput = Infinity, tokensPerSecond } = scenario;
  const output = Math.min(longTailed(chance).output, maxOutput);
  return { input, output, takesMs: (output / tokensPerSecond) * 1000 };
}

/** The OpenTelemetry provider name for each token accounting mode. */
const PROVIDERS: Readonly<Record<CountsAs, string>> = {
  openai: 'openai',
  anthropic: 'anthropic',
  azure: 'azure.ai.openai',
  xai: 'x_ai',
  sliding: 'unknown',
};
/** The upper bound on output tokens that a caller assumes when `maxOutput` is unset. */
const LONGEST = 4096;

/** Returns the reservation that each of the scenario's requests makes with the rate limiter. */
export function askOf({ countsAs, input, maxOutput }: LlmScenario) {
  return {
    input,
    output: maxOutput ?? LONGEST,
    learn: 'answers',
    outputOnArrival: outputOnArrival(PROVIDERS[countsAs], maxOutput),
  };
}

/** Returns the number of tokens that the provider counts against its limit for one request. */
export function countedTokens({ countsAs, input, maxOutput = 0 }: LlmScenario, output: number) {
  if (countsAs === 'anthropic') return output;
  return input + (countsAs === 'azure' ? maxOutput : output);
}

/** Minimum demand of a random scenario, in tokens per minute. With less, the callers might not saturate the limit. */
const MIN_DEMAND = 1.2 * TOKENS_PER_MINUTE;
const MEAN_OUTPUT = 480;

/** Generates a random scenario whose demand exceeds the token limit. */
export function drawScenario(chance: () => number): LlmScenario {
  const between = (from: number, to: number) => Math.round(from + chance() * (to - from));
  for (;;) {
    const tokensPerSecond = between(20, 150);
    const input = between(200, 8000);
    const callers = between(20, 400);
    const callsPerMinute = (callers * 60 * tokensPerSecond) / MEAN_OUTPUT;
    if (callsPerMinute * (input + MEAN_OUTPUT) < MIN_DEMAND) continue;
    return { countsAs: 'openai', callers, input, tokensPerSecond };
  }
}

/** A snapshot of the mock provider's cumulative counters. */
export interface Counted {
  readonly tokens: number;
  readonly calls: number;
  readonly refused: number;
}

/** The results of a scenario, as fractions from 0 to 1. */
export interface LlmFigures {
  /** Utilisation of the token limit or of the request limit, whichever is higher, by the provider's count. */
  readonly used: number;
  readonly refused: number;
}

/**
 * Calculates utilisation and rejection rate after the first minute, and separately (`first`) for the first minute.
 *
 * @param at the provider's counters at the start, after one minute and at the end
 */
export function llmFigures(
  { halved: [from, to] = [0, 0], requestsPerMinute = Infinity }: LlmScenario,
  at: readonly [Counted, Counted, Counted],
): LlmFigures & { readonly first: LlmFigures } {
  const between = (before: Counted, after: Counted, minutes: number) => {
    const [calls, refused] = [after.calls - before.calls, after.refused - before.refused];
    const tokens = (after.tokens - before.tokens) / TOKENS_PER_MINUTE;
    const used = Math.max(tokens, (calls - refused) / requestsPerMinute) / minutes;
    return { used: rounded(used), refused: rounded(refused / Math.max(1, calls)) };
  };
  return {
    ...between(at[1], at[2], MINUTES - 1 - (to - from) / 2 / MINUTE_MS),
    first: between(at[0], at[1], 1),
  };
}

const rounded = (share: number) => Math.round(share * 10_000) / 10_000;
