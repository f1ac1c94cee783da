import ms, { type StringValue } from 'ms';

/** How far the Redis clock is ahead of this host's clock, in ms. */
let aheadMs = 0;
/** The threshold for correcting clock skew, in ms. A smaller difference may be just network latency. */
const MIN_DIFFERENCE_MS = 1000;

/**
 * Updates the estimated offset between the Redis clock and this host's clock.
 *
 * @param now the time reported by Redis, as Unix time in ms
 * @param requestedAt when the request was sent, by this host's clock
 */
export function learnTime(now: number, requestedAt: number): void {
  const [ahead, behind] = [now - Date.now(), now - requestedAt];
  if (ahead > MIN_DIFFERENCE_MS) aheadMs = ahead;
  else aheadMs = behind < -MIN_DIFFERENCE_MS ? behind : 0;
}

/**
 * Returns the Unix time in ms according to Redis, so that processes agree even if a host's clock is wrong. The Redis
 * clock is read every few seconds, together with the message-signing secrets. A process without Redis uses its own
 * clock.
 */
export function currentTime(): number {
  return Date.now() + aheadMs;
}

export const MINUTE_MS = 60_000;

export const HOUR_MS = 60 * MINUTE_MS;

export const DAY_MS = 24 * HOUR_MS;

/** Converts a duration such as 30s, 15m or 7d to ms. Returns undefined if it is invalid or has no unit. */
export function millisecondsIn(text: string): number | undefined {
  const read = /[a-z]$/i.test(text) ? (ms(text as StringValue) as number | undefined) : undefined;
  return Number.isFinite(read) ? read : undefined;
}

/** Formats a Unix time in ms as ISO 8601. */
export function isoTime(ms: string | number | undefined): string | undefined {
  return ms === undefined ? undefined : new Date(Number(ms)).toISOString();
}
