import ms, { type StringValue } from 'ms';

/** How much Redis is ahead of the clock of this host, ms. */
let aheadMs = 0;
/** A smaller difference is the time that the answer took. */
const MIN_DIFFERENCE_MS = 1000;

/**
 * @param now the time of Redis, ms since 1970
 * @param requestedAt when this host asked for it, by its own clock
 */
export function learnTime(now: number, requestedAt: number): void {
  const [ahead, behind] = [now - Date.now(), now - requestedAt];
  if (ahead > MIN_DIFFERENCE_MS) aheadMs = ahead;
  else aheadMs = behind < -MIN_DIFFERENCE_MS ? behind : 0;
}

/**
 * ms since 1970 by the clock of Redis, which all processes share: that of a host may be wrong. The secrets that sign
 * messages are read every few seconds, and bring it. A process without Redis has only its own.
 */
export function currentTime(): number {
  return Date.now() + aheadMs;
}

export const HOUR_MS = 3_600_000;

export const DAY_MS = 24 * HOUR_MS;

/** Parses a duration such as 30s, 15m or 7d, in ms. Undefined when it is invalid or has no unit. */
export function millisecondsIn(text: string): number | undefined {
  const read = /[a-z]$/i.test(text) ? (ms(text as StringValue) as number | undefined) : undefined;
  return Number.isFinite(read) ? read : undefined;
}

/** @param ms since 1970 */
export function isoTime(ms: string | number | undefined): string | undefined {
  return ms === undefined ? undefined : new Date(Number(ms)).toISOString();
}
