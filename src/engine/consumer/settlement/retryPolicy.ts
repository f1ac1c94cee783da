import { MAX_DELAY_MS, type RetryPolicy, maxBackoff } from '../../../base/domain/settings';
import type { AttemptInfo, DeadLetterCause, Reason, Task } from '../../../base/domain/task';
import {
  REFUSED_BY_HOST,
  type RunEnd,
  type RunError,
  type RunResult,
  type TaskOutcome,
  type TaskOutcomeKind,
} from '../../../base/domain/outcome';
import type { QuotaVerdict } from '../../../base/domain/waits';
import { randomDelay, roundDelay } from '../../../base/rabbitmq/delayQueues';
import {
  classifyError,
  isServerUnavailable,
  isServiceError,
  PAUSED_BY_A_PERSON,
} from '../../../base/failures/classify';
import {
  mayBeOutdated,
  START_OVER,
  type StartingPoint,
} from '../../../base/failures/startingPoint';
import { shorten } from '../../../base/core/text';
import { HOUR_MS } from '../../../base/core/time';
import type { HistoryEntry } from '../../tasks/records/historyEntries';

/**
 * A task's next state. `by` is set if a node decided the state, for example `complete` for Task: Complete. It is absent
 * if the state follows from how the execution ended.
 */
export type NextState = Decision & { readonly by?: TaskOutcomeKind; readonly cue?: Cue };

/** What the history tells the next attempt about a run, apart from its error. */
export type Cue = Pick<HistoryEntry, 'obstacle' | 'asked' | 'quick'>;

type Decision =
  | { readonly kind: 'done' }
  | { readonly kind: 'canceled' }
  /** The execution is suspended at a Wait node. `untilMs` is when it resumes (Unix time in ms), if known. */
  | { readonly kind: 'waiting'; readonly untilMs?: number | undefined }
  | {
      readonly kind: 'retry';
      readonly delayMs: number;
      /** Whether the retry counts toward Max Attempts. */
      readonly counts: boolean;
      /** Whether the retry is exempt from both Max Attempts and the limit on snoozes (retries that use no attempt). */
      readonly isFree?: boolean;
      /**
       * Whether to reset the task's count of snoozes (retries that use no attempt). Set when a budget or a pause
       * postpones the task, because that delay could use up the total time allowed for snoozes.
       */
      readonly snoozesAnew?: boolean;
      /** Whether the retry may run early, to test for the end of the outage. */
      readonly allowsRetrial?: boolean | undefined;
      readonly error: RunError;
    }
  | { readonly kind: 'dead_lettered'; readonly cause: DeadLetterCause };

export interface RetryContext {
  readonly task: Pick<Task, 'deadline' | 'retryDeadline'>;
  readonly attemptInfo: AttemptInfo;
  readonly policy: RetryPolicy;
  /** Whether the queue's circuit breaker is open, because consecutive executions found a server unavailable. */
  readonly isOutage?: boolean;
  /** Whether this attempt is a retry that was released ahead of schedule because an outage ended. */
  readonly isEarly?: boolean;
  /** Set if the attempt has failed at a daily quota that the trigger waits for. */
  readonly quota?: QuotaVerdict | undefined;
  /** The current Unix time in ms. */
  readonly now: number;
  /** A random number in [0, 1), for the jitter. */
  readonly random: number;
}

/**
 * Decides a task's next state from how its execution ended, or from the outcome that a node reported. Pure function.
 */
export function decideNextState(result: RunResult, given: RetryContext): NextState {
  switch (result.kind) {
    case 'run_timeout':
      return failed(
        {
          name: 'TaskTimeout',
          message: `the execution neither ended nor reported an outcome within ${result.afterMs / 1000} s of the delivery`,
        },
        given,
        'run_timeout',
      );
    case 'ended':
      return ended(result.end, given);
    default:
      return { ...reported(result, given), by: result.kind };
  }
}

/**
 * The next state of a task that stayed at a Wait node for too long, so that its outcome is unknown. The task is
 * dead-lettered for an operator to review, because a retry could repeat work that is already done.
 */
export const WAIT_TIMEOUT = deadLetter(
  'wait_timeout',
  'the execution waited at a Wait node, and n8n did not report its end in time: check the execution, and put Task: Complete at the end of the workflow',
);

function ended(end: RunEnd, given: RetryContext): NextState {
  switch (end.kind) {
    case 'succeeded':
      return { kind: 'done' };
    case 'waiting':
      return { kind: 'waiting', untilMs: end.untilMs };
    case 'stopped':
      return deadLetter('canceled_by_user', end.error.message, end.error);
    case 'failed':
      return failed(end.error, given);
  }
}

function reported(
  outcome: Exclude<TaskOutcome, { kind: 'ended' }>,
  given: RetryContext,
): NextState {
  switch (outcome.kind) {
    case 'complete':
      return { kind: 'done' };
    case 'cancel':
      return { kind: 'canceled' };
    case 'dead_letter':
      return deadLetter(outcome.reason ?? 'dead_lettered_by_workflow', outcome.message);
    case 'fail':
      return failed(outcome.error, given);
    case 'retry_later': {
      const error = { name: 'RetryLater', message: outcome.message };
      const delayMs =
        outcome.afterMs === undefined
          ? retryDelay(error, given, outcome.counts)
          : roundDelay(Math.min(outcome.afterMs, MAX_DELAY_MS));
      if (outcome.isFree) return postpone(error, given, delayMs);
      return outcome.counts ? retry(error, given, delayMs) : snooze(error, given, delayMs);
    }
  }
}

/** Decides the next state of a failed task. `withoutRetries` is the dead-letter reason if retries are disabled. */
function failed(
  error: RunError,
  given: RetryContext,
  withoutRetries: Reason = 'execution_failed',
): NextState {
  if (error.name === REFUSED_BY_HOST) return postpone(error, given, retryDelay(error, given, true));
  if (error.remedy && given.policy.skipsFutile) {
    return deadLetter('execution_failed', error.remedy, error);
  }
  if (given.policy.ifRunFails === 'dead_letter') {
    return deadLetter(withoutRetries, error.message, error);
  }
  switch (classifyError(error, given.policy.nonRetryableStatuses)) {
    case 'non_retryable':
      return deadLetter('execution_failed', error.message, error);
    case 'closed': {
      // Treat a Retry-After of 0 (a date in the past) as absent.
      const retryAfterMs = Math.min(error.retryAfterMs || Infinity, OUT_OF_CREDIT_DELAY_MS);
      const delayMs = retryDelay({ ...error, retryAfterMs }, given, true);
      if (error.message.includes(PAUSED_BY_A_PERSON)) return postpone(error, given, delayMs);
      return retryForFree(error, given, delayMs) ?? retry(error, given, delayMs);
    }
    case 'rate_limited':
      if (given.quota) return atDailyQuota(error, given, given.quota);
      return retryInOutage(error, given) ?? snooze(error, given, retryDelay(error, given, false));
    case 'retryable':
      return retryInOutage(error, given) ?? retry(error, given, retryDelay(error, given, true));
  }
}

/** Leaves room for the remedy within the length limit of a dead letter's message. */
const MAX_CAUSE = 300;

/**
 * Looks again at the dead letter of an attempt that has kept steps, whose output may be the cause. The task is
 * retried if it has attempts left and repeating its reads can help. Otherwise the message names the remedy.
 */
export function reconsider(
  next: Extract<NextState, { kind: 'dead_lettered' }>,
  start: StartingPoint | undefined,
  given: RetryContext,
): NextState {
  const { error, message } = next.cause;
  if (!error || start?.from !== 'failed_node' || next.cue?.asked) return next;
  if (given.policy.ifRunFails === 'retry' && mayBeOutdated(error.httpStatus, start)) {
    const again = retry(error, given, retryDelay(error, given, true));
    if (again.kind === 'retry') return { ...next, ...again };
  }
  const mayNeedToken = error.condition === 'unauthorized' && error.credential === undefined;
  if (!start.kept_write || error.remedy || (isServiceError(error) && !mayNeedToken)) return next;
  const kept = `The steps up to "${shorten(start.kept_write, 60)}" did not run again`;
  const remedy = `${kept}. If their output is the cause, ${START_OVER}.`;
  const cause = shorten(message, MAX_CAUSE).replace(/\.?$/, '.');
  return { ...next, cause: { ...next.cause, message: `${cause} ${remedy}` } };
}

/** Returns whether an error is that of a daily quota, and the trigger holds its queue for it. */
export const waitsForQuota = (error: RunError, policy: RetryPolicy): boolean =>
  error.dailyQuota !== undefined &&
  policy.atDailyQuota === 'hold' &&
  policy.ifRunFails === 'retry' &&
  classifyError(error, policy.nonRetryableStatuses) === 'rate_limited';

function atDailyQuota(error: RunError, given: RetryContext, quota: QuotaVerdict): NextState {
  if (quota.kind === 'held') return postpone(error, given, quota.delayMs);
  return deadLetter('execution_failed', `${quota.cause} ${error.message}`, error);
}

/**
 * Decides whether a retry may run early when an outage ends. If so, returns its minimum delay in ms, which is the
 * provider's Retry-After or 0.
 *
 * Returns undefined if the retry must wait its full delay. There are three such cases:
 *
 * - The workflow asked for the delay.
 * - The error was not caused by an unavailable server.
 * - The failed attempt had itself run early. Early attempts do not count toward Max Attempts. If they could repeat,
 *   tasks that always fail would keep reopening the circuit breaker.
 */
export function outageReleaseMs(
  { error, by }: Extract<NextState, { kind: 'retry' }>,
  isEarly: boolean,
): number | undefined {
  if (isEarly || by === 'retry_later' || !isServerUnavailable(error)) return undefined;
  return Math.min(error.retryAfterMs ?? 0, MAX_DELAY_MS);
}

/**
 * Retry delay when the LLM provider's credits or spend limit are exhausted. It matches the interval at which the rate
 * limiter tests whether the provider accepts requests again.
 */
const OUT_OF_CREDIT_DELAY_MS = 10 * 60_000;

function retryInOutage(error: RunError, given: RetryContext): NextState | undefined {
  if (!(given.isOutage || given.isEarly) || !isServerUnavailable(error)) return undefined;
  return retryForFree(error, given, retryDelay(error, given, true));
}

/**
 * Returns a retry that counts toward no retry limit. Returns undefined once the task is older than `maxSnoozeMs`, so
 * that the normal limits apply and every task eventually ends.
 */
function retryForFree(
  error: RunError,
  given: RetryContext,
  delayMs: number,
): NextState | undefined {
  if (!given.isEarly && given.attemptInfo.ageMs >= given.policy.maxSnoozeMs) return undefined;
  const next = beforeDeadline(error, given, delayMs, false);
  return next.kind === 'retry' ? { ...next, isFree: true } : next;
}

/** Returns a retry for a wait that the user chose, such as a budget or a pause. Only the task's deadline limits it. */
function postpone(error: RunError, given: RetryContext, delayMs: number): NextState {
  const next = beforeDeadline(error, given, delayMs, false);
  return next.kind === 'retry' ? { ...next, isFree: true, snoozesAnew: true } : next;
}

/** Returns a retry, or a dead letter if the task has no attempts left. */
function retry(error: RunError, given: RetryContext, delayMs: number): NextState {
  const { attempt } = given.attemptInfo;
  const { attempts } = given.policy;
  if (attempt < attempts) return beforeDeadline(error, given, delayMs, true);
  return deadLetter(
    'max_attempts_exceeded',
    `${error.message} (attempt ${attempt} of ${attempts})`,
    error,
  );
}

/** Returns a snooze (a retry that does not count as an attempt), or a dead letter if the snooze limit is reached. */
function snooze(error: RunError, given: RetryContext, delayMs: number): NextState {
  const { snoozes, snoozedMs } = given.attemptInfo;
  const { policy } = given;
  if (snoozes < policy.snoozes && snoozedMs < policy.maxSnoozeMs) {
    return beforeDeadline(error, given, delayMs, false);
  }
  const times = `${snoozes} times in ${Math.round(snoozedMs / 1000)} s`;
  const [field, limit] =
    snoozes < policy.snoozes
      ? ['Max Snooze Time (Hours)', policy.maxSnoozeMs / HOUR_MS]
      : ['Max Snoozes', policy.snoozes];
  const remedy = `Raise ${field} in the trigger above ${limit}, and replay the task.`;
  const cause = shorten(error.message, MAX_CAUSE);
  return deadLetter('max_snoozes_exceeded', `${cause} (snoozed ${times}). ${remedy}`, error);
}

/** Returns whether a task that is snoozed for `delayMs` cannot be snoozed again. */
export const usesUpSnoozeTime = (delayMs: number, maxSnoozeMs: number): boolean =>
  roundDelay(Math.min(delayMs, MAX_DELAY_MS)) >= maxSnoozeMs;

function beforeDeadline(
  error: RunError,
  { task, now }: RetryContext,
  delayMs: number,
  counts: boolean,
): NextState {
  const deadline = Math.min(task.deadline ?? Infinity, task.retryDeadline ?? Infinity);
  if (now + delayMs < deadline) {
    return { kind: 'retry', delayMs, counts, error };
  }
  const until = new Date(deadline).toISOString();
  return deadLetter(
    'deadline_exceeded',
    `${error.message} (no time left before the deadline ${until})`,
    error,
  );
}

/**
 * Returns the retry delay in ms: the service's Retry-After, plus exponential backoff with full jitter.
 *
 * The backoff is a random time of at most `min(cap, base x factor^(n - 1))`. This spreads out the retries of tasks that
 * failed together. The total delay is then rounded, so that the message passes through only a few delay queues.
 *
 * Source: M. Brooker, "Exponential Backoff And Jitter", AWS Architecture Blog, 2015.
 */
function retryDelay(error: RunError, given: RetryContext, counts: boolean): number {
  const { policy, attemptInfo, random } = given;
  const n = counts ? attemptInfo.attempt : attemptInfo.snoozes + 1;
  const statedMs = Math.min(error.retryAfterMs ?? 0, MAX_DELAY_MS);
  return randomDelay(statedMs, statedMs + maxBackoff(policy, n), random);
}

export function deadLetter(reason: Reason, message: string, error?: RunError): NextState {
  return { kind: 'dead_lettered', cause: { reason, message, error } };
}
