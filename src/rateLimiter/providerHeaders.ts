import type { LimitedAmount, ProviderLimit, ProviderLimits } from '../domain/reportedLimits';
import { millisecondsIn } from '../core/time';

/** How a provider counts, and how it names its headers. */
interface Convention extends Pick<ProviderLimits, 'refill' | 'counts'> {
  /** `*` stands for `limit`, `remaining` or `reset`. The lowest of several limits for one amount counts. */
  readonly headers: Readonly<Partial<Record<LimitedAmount, readonly string[]>>>;
  /** Tokens that it counts for an answer when the request states no maximum. By default 0. */
  readonly withoutMaximum?: number;
  /** Each second grants a sixtieth of the requests. Their headers are about so many seconds. */
  readonly requestsOfSeconds?: number;
}

const OPENAI_TOKENS = ['x-ratelimit-*-tokens', 'x-ratelimit-*-project-tokens'];

/** Used for OpenAI, servers with its API, and every provider that is not listed. */
const OPENAI: Convention = {
  refill: 'continuous',
  counts: 'refunded',
  headers: {
    requests: ['x-ratelimit-*-requests'],
    // Cerebras adds the minute.
    total: [...OPENAI_TOKENS, 'x-ratelimit-*-tokens-minute'],
  },
};

/** By the names of `gen_ai.provider.name` in OpenTelemetry. As documented or captured in December 2026. */
const CONVENTIONS: Readonly<Record<string, Convention>> = {
  // For 120 requests a minute it says "20": those of ten seconds.
  'azure.ai.openai': { ...OPENAI, refill: 'minute', counts: 'kept', requestsOfSeconds: 10 },
  x_ai: { ...OPENAI, requestsOfSeconds: 60 },
  anthropic: {
    refill: 'continuous',
    counts: 'produced',
    headers: {
      requests: ['anthropic-ratelimit-requests-*'],
      input: ['anthropic-ratelimit-input-tokens-*'],
      output: ['anthropic-ratelimit-output-tokens-*'],
      total: ['anthropic-ratelimit-tokens-*'],
    },
  },
  // Its requests are those of a day.
  groq: { ...OPENAI, headers: { total: OPENAI_TOKENS } },
  mistral_ai: {
    refill: 'minute',
    counts: 'kept',
    withoutMaximum: 32_000,
    headers: {
      requests: ['x-ratelimit-*-req-minute'],
      total: [
        // That of the month, when less of it remains. Then the next one is lower.
        'ratelimitbysize-*',
        'x-ratelimitbysize-*-minute',
        'x-ratelimit-*-tokens-minute',
      ],
    },
  },
  // Only for trial keys.
  cohere: {
    refill: 'minute',
    counts: 'refunded',
    headers: { requests: ['x-trial-endpoint-call-*'] },
  },
};

/**
 * Tokens of the answer that a provider counts when the request arrives.
 *
 * @param maxOutput the maximum that the request states, if it states one
 */
export function outputOnArrival(provider: string, maxOutput: number | undefined): number {
  const { counts, withoutMaximum = 0 } = CONVENTIONS[provider] ?? OPENAI;
  return counts === 'produced' ? 0 : (maxOutput ?? withoutMaximum);
}

const DAY_MS = 86_400_000;

/**
 * What the headers of an answer say about the limits of each minute; undefined when they say nothing.
 *
 * @param provider its name in OpenTelemetry
 * @param headers names in lower case
 * @param sentAt when the request was sent, ms since 1970
 */
export function readProviderLimits(
  provider: string,
  headers: ReadonlyMap<string, string>,
  sentAt: number,
): ProviderLimits | undefined {
  const { refill, counts, headers: names, requestsOfSeconds } = CONVENTIONS[provider] ?? OPENAI;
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
  // Anthropic adds up the two others when there is no limit for both.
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

/** The scope is `api_key`, `user`, `team`, `model_per_key` and so on (captured from LiteLLM 1.82). */
const LITELLM_LIMIT = /^(x-ratelimit-\w+)-limit-(requests|tokens)$/;

/** A request must fit every scope. A team's higher limit may have less left than the key's, because others share it. */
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

/** Azure sends -1 and 0 for limits that it does not know. */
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
 * OpenAI limits the requests of some accounts by day, under the same name. The time until the limit is full shows it: 1
 * of 10,000 requests is back after 8.64 s.
 */
function isDaily(limit: number, remaining: number, resetMs: number): boolean {
  const ofDay = ((limit - remaining) / limit) * DAY_MS;
  return ofDay > 0 && Math.abs(resetMs - ofDay) < ofDay / 10;
}

/**
 * How long a server asks to wait, in every form that is in use: seconds, milliseconds, durations such as `6m0s` and
 * "10 hours 58 minutes", dates, and times since 1970; in headers, in fields of the body, and in sentences.
 *
 * All results are ms from now, 0 for a time that has passed, and undefined when nothing is said. `now` is ms since 1970.
 */

const DURATION =
  /(?<!\d)(\d+(?:\.\d+)?)\s*(ms|milliseconds?|s|secs?|seconds?|m|mins?|minutes?|h|hrs?|hours?|d|days?)(?![a-z])/gi;
const ONLY_DURATIONS = new RegExp(`^\\s*(?:${DURATION.source}[\\s,]*(?:and\\s+)?)+$`, 'i');

/** Numbers above are no durations but times since 1970: in ms, and in seconds. */
const FIRST_TIME_MS = 1e12;
const FIRST_TIME_SECONDS = 1e9;

/** @param value seconds without a unit, a duration, or a time */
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

/** RateLimit of the IETF: `remaining=0, reset=50`, or `"default";r=0;t=50`. */
const USED_UP = /\b(?:remaining|r)=0[;,]\s*(?:reset|t)=(\d+)/g;

/** @param headers names in lower case, and `:status`: a 429 may say no more than when its limits are reset */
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

/** "Please try again in 6m0s", "wait 10 hours 58 minutes before ...", "resets after 21h37m". */
const SENTENCE = new RegExp(
  `\\b(?:again|retry|wait|resets?)(?: in| after| for)?\\s+((?:${DURATION.source}[\\s,]*(?:and\\s+)?)+)`,
  'i',
);
/** "Too Many Requests: retry after 35" */
const SECONDS = /\b(?:again|retry) (?:in|after) (\d+)\b/i;
/** "regain access on 2026-01-01 at 00:00 UTC", "resets at 2026-01-01T00:00:00Z". */
const DATE =
  /\b(?:on|at|until|after) (\d{4}-\d\d-\d\d)(?:(?:T| at | )(\d\d:\d\d(?::\d\d)?)[\d.]*)?\s*(?:Z|UTC|\+00:?00)?/;

export function waitInText(text: string, now: number): number | undefined {
  const [, stated] = SENTENCE.exec(text) ?? SECONDS.exec(text) ?? [];
  if (stated !== undefined) return parseWait(stated, now);
  const [, day, time = '00:00'] = DATE.exec(text) ?? [];
  return day === undefined ? undefined : parseWait(`${day}T${time}Z`, now);
}
