import { providerNamed } from '../providers/lookup';
import { OPENAI_RATE_LIMITS } from '../providers/table';
import type {
  LimitedAmount,
  ProviderLimit,
  ProviderLimits,
} from '../../base/domain/reportedLimits';
import { DAY_MS, millisecondsIn } from '../../base/core/time';

const conventionOf = (provider: string) =>
  providerNamed(provider)?.rateLimits ?? OPENAI_RATE_LIMITS;

/**
 * Returns the output tokens that a provider counts against its limits as soon as it receives a request.
 *
 * @param maxOutput the request's output token limit, if it has one
 */
export function outputOnArrival(provider: string, maxOutput: number | undefined): number {
  const { counts, withoutMaximum = 0 } = conventionOf(provider);
  return counts === 'produced' ? 0 : (maxOutput ?? withoutMaximum);
}

/**
 * Parses the per-minute rate limits from a response's headers. Returns undefined if there are none.
 *
 * @param provider the provider's OpenTelemetry name
 * @param headers the response headers, with lower-case names
 * @param sentAt when the request was sent, as Unix time in ms
 */
export function readProviderLimits(
  provider: string,
  headers: ReadonlyMap<string, string>,
  sentAt: number,
): ProviderLimits | undefined {
  const { refill, counts, headers: names, requestsOfSeconds } = conventionOf(provider);
  const lowest = (patterns: readonly string[] = []) =>
    patterns
      .flatMap((pattern) => readLimit(headers, pattern, sentAt) ?? [])
      .sort((one, other) => one.limit - other.limit)[0];
  const limits: Partial<Record<LimitedAmount, ProviderLimit>> = {};
  for (const amount of ['requests', 'input', 'output', 'total'] as const) {
    const limit = lowest(names[amount]);
    if (limit) limits[amount] = limit;
  }
  const { requests, input, output, total } = limits;
  if (requests && requestsOfSeconds !== undefined) {
    const [limit, remaining] = [requests.limit, requests.remaining].map(
      (each) => (each * 60) / requestsOfSeconds,
    ) as [number, number];
    limits.requests = { limit, remaining, evenly: true };
  }
  // Ignore a total token limit that is at least the input limit plus the output limit. Anthropic reports that sum when
  // there is no real total limit.
  if (input && output && total && total.limit >= input.limit + output.limit) delete limits.total;
  let hasGatewayLimit = false;
  for (const amount of ['requests', 'total'] as const) {
    const ofGateway = readLiteLlmLimit(headers, amount === 'total' ? 'tokens' : amount);
    if (!ofGateway || ofGateway.limit > (limits[amount]?.limit ?? Infinity)) continue;
    limits[amount] = ofGateway;
    hasGatewayLimit = true;
  }
  if (Object.keys(limits).length === 0) return undefined;
  // LiteLLM counts in fixed windows of a minute.
  return { refill: hasGatewayLimit ? 'minute' : refill, counts, limits };
}

/**
 * Matches LiteLLM's limit headers, one per scope: `api_key`, `user`, `team`, `model_per_key` and so on (captured from
 * LiteLLM 1.82).
 */
const LITELLM_LIMIT = /^(x-ratelimit-\w+)-limit-(requests|tokens)$/;

/**
 * Returns the lowest limit and the lowest remaining count across LiteLLM's scopes (API key, user, team and so on). The
 * two may come from different scopes: a team can have a higher limit but less remaining, because several keys share it.
 */
function readLiteLlmLimit(
  headers: ReadonlyMap<string, string>,
  unit: string,
): ProviderLimit | undefined {
  const scopes = [...headers].flatMap(([name, value]) => {
    const [, scope, ofUnit] = LITELLM_LIMIT.exec(name) ?? [];
    const limit = toCount(value);
    const remaining = Number.parseInt(headers.get(`${scope}-remaining-${unit}`) ?? '');
    return ofUnit === unit && limit && !Number.isNaN(remaining) ? [{ limit, remaining }] : [];
  });
  if (scopes.length === 0) return undefined;
  return {
    limit: Math.min(...scopes.map(({ limit }) => limit)),
    remaining: Math.max(0, Math.min(...scopes.map(({ remaining }) => remaining))),
  };
}

/** Reads one limit from the headers. Ignores limits of -1 and 0, which Azure sends when it does not know the limit. */
function readLimit(
  headers: ReadonlyMap<string, string>,
  pattern: string,
  sentAt: number,
): ProviderLimit | undefined {
  const read = (what: string) => headers.get(pattern.replace('*', what));
  const limit = toCount(read('limit'));
  const remaining = toCount(read('remaining'));
  if (!limit || remaining === undefined) return undefined;
  const resetMs = parseWait(read('reset'), sentAt);
  if (resetMs === undefined) return { limit, remaining };
  return isDaily(limit, remaining, resetMs) ? undefined : { limit, remaining, resetMs };
}

function toCount(text = ''): number | undefined {
  return /^\d+$/.test(text) ? Number(text) : undefined;
}

/**
 * Returns whether a limit is per day rather than per minute. OpenAI uses the same headers for both kinds, depending on
 * the account, so the reset time is used to tell them apart. For example, a limit of 10,000 requests per day refills by
 * one request every 8.64 s.
 */
function isDaily(limit: number, remaining: number, resetMs: number): boolean {
  const ofDay = ((limit - remaining) / limit) * DAY_MS;
  return ofDay > 0 && Math.abs(resetMs - ofDay) < ofDay / 10;
}

/**
 * The rest of this file parses the retry delay that a server requests in headers, body fields or error messages. It
 * accepts seconds, ms, durations such as `6m0s` and "10 hours 58 minutes", dates and Unix times.
 *
 * The functions return ms from now, 0 for a time in the past, or undefined if no delay is given. `now` is Unix time in
 * ms.
 */

const DURATION =
  /(?<!\d)(\d+(?:\.\d+)?)\s*(ms|milliseconds?|s|secs?|seconds?|m|mins?|minutes?|h|hrs?|hours?|d|days?)(?![a-z])/gi;
const ONLY_DURATIONS = new RegExp(`^\\s*(?:${DURATION.source}[\\s,]*(?:and\\s+)?)+$`, 'i');

/** Numbers at or above these thresholds are Unix times (in ms and in seconds) rather than durations. */
const FIRST_TIME_MS = 1e12;
const FIRST_TIME_SECONDS = 1e9;

/**
 * Parses a retry delay, and returns it in ms from `now`.
 *
 * @param value a number of seconds, a duration with units, or a point in time
 */
function parseWait(value: unknown, now: number): number | undefined {
  if (typeof value !== 'string' && typeof value !== 'number') return undefined;
  const text = String(value).trim();
  const number = text === '' ? NaN : Number(text);
  if (number >= FIRST_TIME_MS) return Math.max(0, number - now);
  if (number >= FIRST_TIME_SECONDS) return Math.max(0, number * 1000 - now);
  if (!Number.isNaN(number)) return number < 0 ? undefined : Math.round(number * 1000);
  if (ONLY_DURATIONS.test(text)) {
    const parts = [...text.matchAll(DURATION)].map(([part]) => millisecondsIn(part) ?? 0);
    return Math.round(parts.reduce((sum, ms) => sum + ms, 0));
  }
  const time = /\d{4}/.test(text) ? Date.parse(text) : NaN;
  return Number.isNaN(time) ? undefined : Math.max(0, time - now);
}

/** Matches an exhausted limit in the IETF RateLimit header: `remaining=0, reset=50` or `"default";r=0;t=50`. */
const USED_UP = /\b(?:remaining|r)=0[;,]\s*(?:reset|t)=(\d+)/g;

/**
 * Returns the retry delay in ms, from Retry-After or from the reset time of an exhausted limit.
 *
 * @param headers the response headers by lower-case name, plus the HTTP status as `:status`. If a limit has a reset
 *   time but no remaining count, status 429 marks it as exhausted.
 */
export function waitInHeaders(
  headers: ReadonlyMap<string, string>,
  now: number,
): number | undefined {
  for (const [name, value] of headers) {
    if (name.endsWith('retry-after-ms') && Number(value) >= 0) return Math.round(Number(value));
  }
  const after = parseWait(headers.get('retry-after'), now);
  if (after !== undefined) return after;
  const resets = [...headers].flatMap(([name, value]) => {
    if (!/rate-?limit/.test(name)) return [];
    const remaining = headers.get(name.replace('reset', 'remaining'));
    const isUsedUp =
      remaining === undefined ? headers.get(':status') === '429' : Number(remaining) === 0;
    const stated = [...value.matchAll(USED_UP)].map(([, seconds]) => seconds);
    if (name.includes('reset') && isUsedUp) stated.push(value);
    return stated.flatMap((each) => parseWait(each, now) ?? []);
  });
  return resets.length > 0 ? Math.max(...resets) : undefined;
}

/** Fields such as `retryDelay`, `retry_after`, `reset_at` and `resets_in_seconds`. */
const FIELD = /^(retry_?(after|delay|in)|resets?_?(at|in|after|time))(_?(ms|seconds))?$/i;

export function waitInFields(fields: object, now: number): number | undefined {
  for (const [name, value] of Object.entries(fields)) {
    if (!FIELD.test(name)) continue;
    const ms = /ms$/i.test(name) && Number(value) >= 0 ? Number(value) : parseWait(value, now);
    if (ms !== undefined) return ms;
  }
  return undefined;
}

/**
 * Matches delays in messages such as "Please try again in 6m0s", "wait 10 hours 58 minutes" and "resets after 21h37m".
 */
const SENTENCE = new RegExp(
  `\\b(?:again|retry|wait|resets?)(?: in| after| for)?\\s+((?:${DURATION.source}[\\s,]*(?:and\\s+)?)+)`,
  'i',
);
/** Matches a bare number of seconds, as in "Too Many Requests: retry after 35", but not the start of a date or time. */
const SECONDS = /\b(?:again|retry) (?:in|after) (\d+)\b(?![-/:]\d)/i;
/**
 * Matches dates in messages such as "regain access on 2026-01-01 at 00:00 UTC" and "resets at 2026-01-01T00:00:00Z".
 */
const DATE =
  /\b(?:on|at|until|after) (\d{4}-\d\d-\d\d)(?:(?:T| at | )(\d\d:\d\d(?::\d\d)?)[\d.]*)?\s*(?:Z|UTC|\+00:?00)?/;

export function waitInText(text: string, now: number): number | undefined {
  const [, stated] = SENTENCE.exec(text) ?? SECONDS.exec(text) ?? [];
  if (stated !== undefined) return parseWait(stated, now);
  const [, day, time = '00:00'] = DATE.exec(text) ?? [];
  return day === undefined ? undefined : parseWait(`${day}T${time}Z`, now);
}
