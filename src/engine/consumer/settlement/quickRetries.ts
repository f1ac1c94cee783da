import type { RunError } from '../../../base/domain/outcome';
import { maxBackoff } from '../../../base/domain/settings';
import { conditionOf } from '../../../base/failures/classify';
import { randomDelay } from '../../../base/rabbitmq/delayQueues';
import type { Continuation } from '../../tasks/steps/continuation';
import type { NextState, RetryContext } from './retryPolicy';

/*
 * The rules of Quick Retries, without I/O. Most service errors pass within a second, but the backoff must also outlast
 * an outage, so one unlucky row would delay the end of a list by minutes. A task whose next attempt repeats only the
 * failed request is therefore tried sooner:
 *
 * - Normally, twice before its first attempt counts as failed. The backoff that follows is unchanged.
 * - In an outage, as a retrial: see `admission/retrials.ts`.
 */

export type Retry = Extract<NextState, { kind: 'retry' }>;

/** The shortest and the longest delay of each quick retry, in ms. */
const DELAYS = [
  [200, 600],
  [800, 2500],
] as const;

/** A rejected login does not heal in seconds, and repeating it may lock the account. */
const mayPassSoon = (error: RunError): boolean =>
  !error.retryAfterMs && ['unavailable', 'transient'].includes(conditionOf(error));

/** Whether a retry can be hastened, as far as can be told without the task's journal. */
export function mayHasten({ error, by, cue }: Retry, given: RetryContext): boolean {
  const { policy, attemptInfo, isOutage } = given;
  if (!policy.retriesQuickly || policy.attempts < 2 || by === 'retry_later') return false;
  const continues = !cue?.asked && (cue?.obstacle === 'unavailable' || cue?.obstacle === 'busy');
  return continues && mayPassSoon(error) && (isOutage === true || attemptInfo.attempt === 1);
}

/** Returns the retry to make in place of `next`, for which `mayHasten` holds. */
export function hasten(next: Retry, found: Continuation, given: RetryContext): Retry {
  if (!found.repeatsNoWrite) return next;
  // Once its failures use attempts, a task must not lose them in quick succession.
  if (given.isOutage) return { ...next, allowsRetrial: next.isFree };
  const range = DELAYS[found.quickRetries];
  if (!range) return next;
  const [minMs = 0, maxMs = 0] = range.map((ms) => Math.min(ms, maxBackoff(given.policy, 1)));
  const delayMs = randomDelay(minMs, maxMs, given.random);
  return { ...next, delayMs, counts: false, isFree: true, cue: { ...next.cue, quick: true } };
}
