import { MAX_DELAY_MS, type RetryPolicy, maxBackoff } from '../../domain/settings';
import type { AttemptInfo, DeadLetterCause, Reason, Task } from '../../domain/task';
import type {
  RunEnd,
  RunError,
  RunResult,
  TaskOutcome,
  TaskOutcomeKind,
} from '../../domain/outcome';
import { randomDelay, roundDelay } from '../../rabbitmq/delayQueues';
import { isServerUnavailable, classifyError } from '../../domain/failures';

/** What becomes of a task. `by`: the outcome that a node reported; absent when the end of the execution decides. */
export type NextState = Decision & { readonly by?: TaskOutcomeKind };

type Decision =
  | { readonly kind: 'done' }
  | { readonly kind: 'canceled' }
  /** At a Wait node. `untilMs`: when the execution resumes, ms since 1970, where that is known. */
  | { readonly kind: 'waiting'; readonly untilMs?: number | undefined }
  | {
      readonly kind: 'retry';
      readonly delayMs: number;
      /** Whether it uses up an attempt. */
      readonly counts: boolean;
      /** It uses up no snooze either. */
      readonly isFree?: boolean;
      /** Its earlier snoozes are forgotten, because such a wait may be longer than all of them may be. */
      readonly snoozesAnew?: boolean;
      readonly error: RunError;
    }
  | { readonly kind: 'dead_lettered'; readonly cause: DeadLetterCause };

export interface RetryContext {
  readonly task: Pick<Task, 'deadline' | 'retryDeadline'>;
  readonly attemptInfo: AttemptInfo;
  readonly policy: RetryPolicy;
  /** Whether the executions of the queue fail in a row because a server is unavailable. */
  readonly isOutage?: boolean;
  /** The end of an outage has released this attempt before it was due. */
  readonly isEarly?: boolean;
  /** ms since 1970. */
  readonly now: number;
  /** 0 up to, not including, 1. */
  readonly random: number;
}

/**
 * Decides by the end of the execution or the outcome that a node reported. No I/O: the same input gives the same
 * result.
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
 * The wait limit passed, and it is unknown how the execution ended after its Wait node. Running the task again would
 * repeat everything before the Wait node and perhaps everything after it, so a person decides.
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
      if (outcome.isFree) {
        const next = beforeDeadline(error, given, delayMs, false);
        return next.kind === 'retry' ? { ...next, isFree: true, snoozesAnew: true } : next;
      }
      return outcome.counts ? retry(error, given, delayMs) : snooze(error, given, delayMs);
    }
  }
}

/** @param withoutRetries the reason when the trigger does not retry failures */
function failed(
  error: RunError,
  given: RetryContext,
  withoutRetries: Reason = 'execution_failed',
): NextState {
  if (given.policy.ifRunFails === 'dead_letter') {
    return deadLetter(withoutRetries, error.message, error);
  }
  switch (classifyError(error, given.policy.nonRetryableStatuses)) {
    case 'non_retryable':
      return deadLetter('execution_failed', error.message, error);
    case 'closed': {
      // A date that has passed says nothing.
      const retryAfterMs = Math.min(error.retryAfterMs || Infinity, CLOSED_MS);
      const delayMs = retryDelay({ ...error, retryAfterMs }, given, true);
      return retryForFree(error, given, delayMs) ?? retry(error, given, delayMs);
    }
    case 'rate_limited':
      return retryInOutage(error, given) ?? snooze(error, given, retryDelay(error, given, false));
    case 'retryable':
      return retryInOutage(error, given) ?? retry(error, given, retryDelay(error, given, true));
  }
}

/**
 * After how long the end of an outage may release a retry, ms; undefined for never. Delays that a workflow or provider asked
 * for are kept. An early attempt that fails is free, so its retry must wait: otherwise ten tasks that always fail would open
 * the circuit again after each success, forever.
 */
export function outageReleaseMs(
  { error, by }: Extract<NextState, { kind: 'retry' }>,
  isEarly: boolean,
): number | undefined {
  if (isEarly || by === 'retry_later' || !isServerUnavailable(error)) return undefined;
  return Math.min(error.retryAfterMs ?? 0, MAX_DELAY_MS);
}

/** Pause of a task while nobody gets an answer, ms. As long as a closed rate limit waits between two tries. */
const CLOSED_MS = 10 * 60_000;

function retryInOutage(error: RunError, given: RetryContext): NextState | undefined {
  if (!(given.isOutage || given.isEarly) || !isServerUnavailable(error)) return undefined;
  return retryForFree(error, given, retryDelay(error, given, true));
}

/**
 * Another try that uses up neither an attempt nor a snooze, for as long as a task may be snoozed. After that attempts
 * count, so that every task ends.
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

/** Another attempt, if any is left. */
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

/** Another try that does not use up an attempt, if the snoozes are not used up. */
function snooze(error: RunError, given: RetryContext, delayMs: number): NextState {
  const { snoozes, snoozedMs } = given.attemptInfo;
  const { policy } = given;
  if (snoozes < policy.snoozes && snoozedMs < policy.maxSnoozeMs) {
    return beforeDeadline(error, given, delayMs, false);
  }
  const times = `${snoozes} times in ${Math.round(snoozedMs / 1000)} s`;
  return deadLetter('max_snoozes_exceeded', `${error.message} (snoozed ${times})`, error);
}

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
 * The wait that a service asked for, plus exponential backoff with full jitter: a random delay of at most `min(cap, base
 * x factor^(n - 1))`, ms, so that tasks that failed together do not come back together. Source: M. Brooker, "Exponential
 * Backoff And Jitter", AWS Architecture Blog, 2015. The delay is chosen so that its message passes few delay queues.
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
