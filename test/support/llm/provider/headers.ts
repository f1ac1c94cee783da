import type {
  LimitedAmount,
  ProviderLimit,
  ProviderLimits,
} from '../../../../src/base/domain/reportedLimits';
import type { CountsAs } from './limits';

/** Builds a response's rate limit headers in the provider's format. */
export function rateHeaders(
  { limits }: ProviderLimits,
  countsAs: CountsAs,
  now: number,
): Record<string, string> {
  const format = countsAs === 'anthropic' ? ofAnthropic : ofOpenAi;
  const { input, output } = limits;
  // Anthropic also reports a total, which is the sum of the input and output token limits.
  const both = input && output && { ...output, ...sumOf(input, output) };
  const all = Object.entries({ ...limits, ...(both && { total: both }) });
  const headers = all.flatMap(([amount, limit]) =>
    Object.entries(format(amount as LimitedAmount, limit, now, countsAs)),
  );
  return Object.fromEntries(headers);
}

const sumOf = (one: ProviderLimit, other: ProviderLimit) => ({
  limit: one.limit + other.limit,
  remaining: one.remaining + other.remaining,
});

export function retryHeaders(ms: number | undefined, countsAs: CountsAs): Record<string, string> {
  if (ms === undefined) return {};
  // Retry-After takes whole seconds, so round up to avoid an early retry. OpenAI's SDK prefers `retry-after-ms`, which
  // Anthropic does not send.
  return {
    'retry-after': String(Math.ceil(ms / 1000)),
    ...(countsAs !== 'anthropic' && { 'retry-after-ms': String(Math.ceil(ms)) }),
  };
}

/**
 * Builds OpenAI's rate limit headers. Azure uses the same header names, with two differences. Its reset time is a plain
 * number of seconds, and its request limit is per ten seconds instead of per minute.
 */
function ofOpenAi(
  amount: LimitedAmount,
  { limit, remaining, resetMs = 0 }: ProviderLimit,
  _now: number,
  countsAs: CountsAs,
): Record<string, string> {
  const what = amount === 'requests' ? amount : 'tokens';
  const reset = countsAs === 'azure' ? String(Math.ceil(resetMs / 1000)) : duration(resetMs);
  const part = countsAs === 'azure' && amount === 'requests' ? 6 : 1;
  return {
    [`x-ratelimit-limit-${what}`]: String(limit / part),
    [`x-ratelimit-remaining-${what}`]: String(remaining / part),
    [`x-ratelimit-reset-${what}`]: reset,
  };
}

/** Builds Anthropic's headers, whose reset times are RFC 3339 timestamps in whole seconds. */
function ofAnthropic(
  amount: LimitedAmount,
  { limit, remaining, resetMs = 0 }: ProviderLimit,
  now: number,
): Record<string, string> {
  const what = { requests: 'requests', total: 'tokens' }[amount as string] ?? `${amount}-tokens`;
  const reset = new Date(Math.ceil((now + resetMs) / 1000) * 1000);
  return {
    [`anthropic-ratelimit-${what}-limit`]: String(limit),
    [`anthropic-ratelimit-${what}-remaining`]: String(remaining),
    [`anthropic-ratelimit-${what}-reset`]: reset.toISOString().replace('.000Z', 'Z'),
  };
}

/** Formats a duration in Go's notation, which OpenAI uses: 120ms, 7.66s, 6m0s. */
function duration(ms: number): string {
  const whole = Math.ceil(ms);
  if (whole < 1000) return `${whole}ms`;
  const minutes = Math.floor(whole / 60_000);
  const seconds = (whole % 60_000) / 1000;
  return minutes > 0 ? `${minutes}m${seconds}s` : `${seconds}s`;
}
