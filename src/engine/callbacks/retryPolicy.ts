import { backoffByAge } from '../../base/core/backoff';
import type { IncomingHttpHeaders } from 'node:http';

import { DAY_MS, HOUR_MS } from '../../base/core/time';
import { type PostResult, RESPONSE_TIMEOUT_MS } from './post';

/** How long a callback keeps being retried, measured from the end of its task. */
export const GIVE_UP_MS = 3 * DAY_MS;
const BACKOFF = { share: 0.5, minMs: 2000, maxMs: 6 * HOUR_MS };
/** Cap on the Retry-After delay, because that delay pauses every callback to the receiver. */
const MAX_RETRY_AFTER_MS = HOUR_MS;

/**
 * What a callback attempt reveals about the receiving server. `finishCallback.lua` applies the effect.
 *
 * | health | cause | effect |
 * |---|---|---|
 * | throttling | 429; 503 with Retry-After | pauses the whole receiver |
 * | unavailable | 502, 503, 504, a connection error | pauses the URL, and similar URLs if many fail |
 * | responding | any other response | resets the backoff |
 * | hanging | a timeout | pauses the URL |
 * | unknown | the request was aborted or not sent | none |
 */
type ReceiverHealth = 'responding' | 'throttling' | 'unavailable' | 'hanging' | 'unknown';

/** The result of an attempt, or the reason why no request was sent. */
export type CallbackAttempt =
  | PostResult
  | { readonly kind: 'forbidden'; readonly problem: string }
  | { readonly kind: 'paused'; readonly problem: string; readonly ms: number };

export interface CallbackVerdict {
  /** The next step. `gone` (HTTP 410) and `expired` (the retry period is over) abandon the callback. */
  readonly next: 'delivered' | 'retry' | 'gone' | 'expired';
  /** The error message, or an empty string if nothing failed. */
  readonly problem: string;
  readonly health: ReceiverHealth;
  /** How long to pause all callbacks to this receiver. */
  readonly pauseMs: number;
  readonly retryInMs: number;
}

/**
 * Decides whether a callback was delivered, is retried or is abandoned. The retry delay averages half of the callback's
 * age, which gives about 40 attempts in three days.
 *
 * @param ageMs time since the task ended
 * @param random a number from 0 to 1, for the jitter
 */
export function judge(attempt: CallbackAttempt, ageMs: number, random: number): CallbackVerdict {
  const noDelay = { problem: '', pauseMs: 0, retryInMs: 0 };
  const failed = (problem: string, health: ReceiverHealth, retryAfterMs = 0): CallbackVerdict => {
    const backoffMs = backoffByAge(ageMs, BACKOFF);
    const leftMs = GIVE_UP_MS - ageMs;
    return {
      next: leftMs > 0 ? 'retry' : 'expired',
      problem,
      health,
      pauseMs: health === 'throttling' ? retryAfterMs : 0,
      retryInMs: Math.ceil(Math.max(Math.min(backoffMs * jitter(random), leftMs), retryAfterMs)),
    };
  };
  switch (attempt.kind) {
    case 'aborted':
      return { ...noDelay, next: 'retry', health: 'unknown' };
    case 'forbidden':
      return failed(attempt.problem, 'unknown');
    case 'paused':
      return failed(attempt.problem, 'throttling', attempt.ms);
    case 'timeout':
      return failed(`no response within ${RESPONSE_TIMEOUT_MS / 1000} s`, 'hanging');
    case 'error':
      return failed(attempt.message || 'the connection failed', 'unavailable');
    case 'response': {
      const { status, headers } = attempt;
      const problem = `HTTP status ${status}`;
      const responded = { ...noDelay, health: 'responding' } as const;
      if (status >= 200 && status < 300) return { ...responded, next: 'delivered' };
      if (status === 410) return { ...responded, next: 'gone', problem };
      const retryAfterMs = readRetryAfter(headers);
      return failed(problem, healthOf(status, retryAfterMs), retryAfterMs);
    }
  }
}

/** Returns a factor from 0.5 to 1.5, so that callbacks that failed together are not retried together. */
export const jitter = (random: number): number => 0.5 + random;

function healthOf(status: number, retryAfterMs: number): ReceiverHealth {
  if (status === 429 || (status === 503 && retryAfterMs > 0)) return 'throttling';
  return [502, 503, 504].includes(status) ? 'unavailable' : 'responding';
}

/** Returns the Retry-After delay in ms, or 0 if the header is missing, invalid or in the past. */
function readRetryAfter({ 'retry-after': text = '', date = '' }: IncomingHttpHeaders): number {
  // Compare a Retry-After date with the response's Date header, because the receiver's clock may be wrong.
  const ms = /^\d+(\.\d+)?$/.test(text)
    ? Number(text) * 1000
    : readHttpDate(text) - (readHttpDate(date) || Date.now());
  return ms > 0 ? Math.ceil(Math.min(ms, MAX_RETRY_AFTER_MS)) : 0;
}

/** Parses an HTTP date. Returns NaN if it has no time of day. The obsolete asctime format is implicitly GMT. */
function readHttpDate(text: string): number {
  if (!/\d\d:\d\d/.test(text)) return NaN;
  return Date.parse(/:\d\d \d{4}$/.test(text) ? `${text} GMT` : text);
}
