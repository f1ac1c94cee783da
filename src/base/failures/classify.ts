import { figure } from '../core/format';
import type { RunError, RunResult } from '../domain/outcome';
import type { Condition } from '../domain/refusal';
import { NON_RETRYABLE_STATUSES } from '../domain/settings';
import { findRule } from './rules';

/**
 * Tells the circuit breaker whether an execution could reach the servers it depends on. `other` means that the
 * execution failed for an unrelated reason.
 */
export type HealthSignal = 'available' | 'unavailable' | 'other';

/**
 * Returns the condition that was found where the error was read. An error without one has only its message, status and
 * code, and is classified like a message of the workflow's author.
 */
export function conditionOf(error: RunError): Condition {
  if (error.condition) return error.condition;
  const { httpStatus: status, name, code = '', message, refusal, retryAfterMs } = error;
  const [codes, hasWait] = [[code, `name:${name}`], retryAfterMs !== undefined];
  const rule = findRule({ status, codes, texts: [message], hasWait, isAuthored: true });
  // The refusal in an error of Run in Parallel is that of a child, whose error it quotes.
  return rule?.condition === 'final' ? 'final' : (refusal ?? rule?.condition ?? 'ordinary');
}

/**
 * Whether an error would affect any task, not just this one: the server is unreachable, returns 5xx, or rejects all
 * requests, for example because an API key has expired.
 */
export function isServerUnavailable(error: RunError): boolean {
  switch (conditionOf(error)) {
    case 'unavailable':
    case 'unauthorized':
    case 'closed':
      return true;
    case 'rate_limited':
    case 'overloaded':
    case 'too_large':
      return (error.httpStatus ?? 0) >= 500;
    case 'transient':
    case 'final':
    case 'ordinary':
      return false;
  }
}

/** Part of the error of a request whose rate limit is paused. n8n passes only the message on from an agent. */
export const PAUSED_BY_A_PERSON = 'is paused by a person';

/** The error of an execution that failed or was stopped. */
export function errorOf(result: RunResult): RunError | undefined {
  const end = result.kind === 'ended' ? result.end : result;
  return 'error' in end ? end.error : undefined;
}

/**
 * Tells the circuit breaker whether a run could reach the servers that it depends on. They count as available if the
 * run had no error and did not time out. That includes a run that is suspended at a Wait node.
 */
export function healthSignalOf(result: RunResult): HealthSignal {
  const error = errorOf(result);
  if (error) return isServerUnavailable(error) ? 'unavailable' : 'other';
  return result.kind === 'run_timeout' ? 'other' : 'available';
}

/** Returns whether a server was unavailable or busy. */
export const isServiceError = (error: RunError): boolean =>
  isServerUnavailable(error) ||
  ['rate_limited', 'overloaded', 'transient'].includes(conditionOf(error));

/** A gateway answers 502 or 504 while the server behind it may still be working. */
const REFUSING_STATUSES = [409, 423, 500, 503];
const NOT_CONNECTED =
  /\b(ECONNREFUSED|ENOTFOUND|EAI_AGAIN|E(HOST|NET)UNREACH)\b|refused the connection|connection refused/i;
const CUT_OFF = /timed? ?out|reset|hang up|node execution failed/i;

/** Whether a failed request is known to be over, so that its write cannot still be committing. */
export function wasRefused(error: RunError): boolean {
  const text = `${error.code ?? ''} ${error.message}`;
  if (CUT_OFF.test(text)) return false;
  if (error.httpStatus) return REFUSING_STATUSES.includes(error.httpStatus);
  return conditionOf(error) === 'transient' || NOT_CONNECTED.test(text);
}

/**
 * What kept an attempt from finishing, if that was neither the task's data nor the workflow. The names are stored in the
 * task's history.
 *
 * | obstacle | meaning |
 * |---|---|
 * | unavailable | see `isServerUnavailable` |
 * | reported | the same, but the workflow handled the error and passed it to Task: Fail |
 * | busy | a server is throttling, or the error is `transient` |
 * | held | this package postponed the task for a budget, an n8n slot or an earlier attempt that still runs |
 * | quota | like busy, and the task was held until a daily quota renews |
 */
export type Obstacle = 'unavailable' | 'reported' | 'busy' | 'held' | 'quota';

export function obstacleOf(result: RunResult): Obstacle | undefined {
  if (result.kind === 'retry_later') return result.isFree ? 'held' : undefined;
  if (result.kind === 'dead_letter' && result.reason === 'budget_exceeded') return 'held';
  const error = errorOf(result);
  if (!error) return undefined;
  const isReported = result.kind === 'fail' && !result.isUnhandled;
  if (isServerUnavailable(error)) return isReported ? 'reported' : 'unavailable';
  return isServiceError(error) && !isReported ? 'busy' : undefined;
}

/**
 * The error classes that determine whether a task is retried. `classifyError` is the only place that assigns them.
 *
 * | class | errors |
 * |---|---|
 * | non_retryable | an HTTP status on the trigger's non-retryable list; an oversized request; a schema validation error; failed children |
 * | rate_limited | the server is throttling or overloaded, so waiting helps |
 * | closed | credits or a spend limit are exhausted, so a retry succeeds only after someone fixes the account |
 * | retryable | everything else: timeouts, lost connections, HTTP 5xx, unknown errors |
 *
 * Unknown errors are retried, because a needless retry only wastes an attempt, whereas a needless dead letter leaves
 * the task undone.
 */
export type ErrorClass = 'non_retryable' | 'rate_limited' | 'closed' | 'retryable';

export function classifyError(
  error: RunError,
  nonRetryableStatuses: readonly number[],
): ErrorClass {
  const { httpStatus: status = 0 } = error;
  const unless = (isFinal: boolean) => (isFinal ? 'non_retryable' : 'retryable');
  switch (conditionOf(error)) {
    case 'rate_limited':
    case 'overloaded':
      return 'rate_limited';
    case 'closed':
      return 'closed';
    case 'too_large':
    case 'final':
      return 'non_retryable';
    // Services reject a login with 400, 401, 403 or no status. The list's entry 401 stands for all of these.
    case 'unauthorized':
      return unless(nonRetryableStatuses.includes(401));
    // A service's error code outweighs a status such as 400, but not a status that the user has added to the list.
    case 'unavailable':
    case 'transient':
      return unless(nonRetryableStatuses.includes(status) && !LISTED_BY_DEFAULT.has(status));
    case 'ordinary':
      return unless(nonRetryableStatuses.includes(status));
  }
}

const LISTED_BY_DEFAULT: ReadonlySet<number> = new Set(NON_RETRYABLE_STATUSES);

/** Whether an LLM response could have caused this error: no server was unavailable or busy, and none refused a request. */
export const mayRejectResponse = (error: RunError): boolean =>
  ['ordinary', 'final'].includes(conditionOf(error));

/** The number of dead letters that share a cause. `cause` can be passed as a filter to select them. */
export interface CauseCount {
  readonly cause: string;
  /** The latest of these errors, with the numbers and addresses that `cause` masks. Absent if it masks none. */
  readonly example?: string;
  readonly count: number;
  /** ISO timestamps of the first and the last failure; null if unknown. */
  readonly first: string | null;
  readonly last: string | null;
}

/** Returns the text that people see for a cause, with its count unless it covers all `total` dead letters. */
export function describeCause({ cause, example, count }: CauseCount, total = count): string {
  // The code that ends a cause, such as `(budget_exceeded)`, tells causes apart, but says nothing new to a reader.
  const text = (example ?? cause).replace(/ \([a-z]+(?:_[a-z]+)+\)$/, '');
  return count === total ? text : `${figure(count)} of them: ${text}`;
}
