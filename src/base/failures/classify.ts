import { figure } from '../core/format';
import type { RunError, RunResult } from '../domain/outcome';
import { readRefusal } from './rules';

/**
 * Tells the circuit breaker whether an execution could reach the servers it depends on. `other` means that the
 * execution failed for an unrelated reason.
 */
export type HealthSignal = 'available' | 'unavailable' | 'other';

/**
 * Matches connection errors, which have no HTTP status. It covers both codes such as ECONNREFUSED and messages such as
 * "connection error". n8n and provider SDKs replace the codes with such messages, and in n8n's queue mode the trigger
 * receives only the message.
 */
const CONNECTION_FAILURE =
  /\b(ECONN(REFUSED|RESET|ABORTED)|ENOTFOUND|EAI_AGAIN|E(SOCKET)?TIMEDOUT|E(HOST|NET)UNREACH|EPIPE|UND_ERR_(SOCKET|\w+_TIMEOUT))\b|perhaps (it|the server) is offline|socket hang up|fetch failed|connection error|(connection|request) timed out|timeout of \d+ ?ms exceeded|connection cannot be established/i;

/** Matches the messages of database nodes and drivers for a server that is down, restarting or full. */
const DATABASE_FAILURE =
  /connection (refused|terminated|lost|is closed)|host not found|terminating connection|database system is (starting up|shutting down|in recovery)|too many (clients|connections)|server selection timed out/i;

/**
 * Part of the error that ends an execution in which tasks of Run in Parallel failed. The error is recognised by this
 * text, because n8n passes only the message on to a calling workflow.
 */
export const UNHANDLED_FAILURES = 'failed, and nothing is connected to the Failed output of';

/**
 * Whether an execution failed only because some of its children did. They have had their own retries. The error quotes
 * one of theirs, so a status or a refusal in it says nothing about the parent.
 */
const isOfChildren = ({ message }: RunError): boolean => message.includes(UNHANDLED_FAILURES);

/**
 * Whether an error would affect any task, not just this one: the server is unreachable, returns 5xx, or rejects all
 * requests, for example because an API key has expired.
 */
export function isServerUnavailable(error: RunError): boolean {
  const { refusal, httpStatus, code, message } = error;
  if (isOfChildren(error)) return false;
  if (refusal === 'closed') return true;
  if (httpStatus !== undefined) return httpStatus === 401 || httpStatus >= 500;
  return CONNECTION_FAILURE.test(`${code} ${message}`) || DATABASE_FAILURE.test(message);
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
  error.httpStatus === 408 ||
  classifyError(error, []) === 'rate_limited';

/**
 * What kept an attempt from finishing, if that was neither the task's data nor the workflow. The names are stored in the
 * task's history.
 *
 * | obstacle | meaning |
 * |---|---|
 * | unavailable | see `isServerUnavailable` |
 * | reported | the same, but the workflow handled the error and passed it to Task: Fail |
 * | busy | a server is throttling, or gave up on the request with HTTP 408 |
 * | held | this package postponed the task for a budget or an n8n slot |
 * | quota | like busy, and the task was held until a daily quota renews |
 */
export type Obstacle = 'unavailable' | 'reported' | 'busy' | 'held' | 'quota';

export function obstacleOf(result: RunResult): Obstacle | undefined {
  if (result.kind === 'retry_later') return result.isFree ? 'held' : undefined;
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

/**
 * Names of validation errors, which recur with the same input. Output parser errors are excluded, because the model's
 * next response may be valid.
 */
const INVALID = /^(ZodError|\$?ZodError|ValidationError|SchemaValidationError)$/;

export function classifyError(
  error: RunError,
  nonRetryableStatuses: readonly number[],
): ErrorClass {
  if (isOfChildren(error)) return 'non_retryable';
  const { httpStatus, name } = error;
  const refusal = error.refusal ?? refusalOf(error);
  switch (refusal) {
    case 'rate_limited':
    case 'overloaded':
      return 'rate_limited';
    case 'closed':
      return 'closed';
    case 'too_large':
      return 'non_retryable';
    case undefined: {
      const isFinal =
        httpStatus === undefined ? INVALID.test(name) : nonRetryableStatuses.includes(httpStatus);
      return isFinal ? 'non_retryable' : 'retryable';
    }
  }
}

/** Whether an LLM response could have caused this error: no server was unavailable, and none refused a request. */
export const mayRejectResponse = (error: RunError): boolean =>
  !isServerUnavailable(error) && (error.refusal ?? refusalOf(error)) === undefined;

/**
 * Checks whether an error means that the provider refused the request, for example because of a rate limit. This is
 * needed for errors that arrive unclassified, as they do when a workflow reports them.
 */
function refusalOf({ httpStatus: status, code, message, retryAfterMs }: RunError) {
  const codes = code === undefined ? [] : [code];
  return readRefusal({ status, codes, texts: [message], hasWait: retryAfterMs !== undefined });
}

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
  const text = example ?? cause;
  const mayDiffer = example !== undefined && count > 1;
  if (count !== total)
    return `${figure(count)} of them${mayDiffer ? ', for example' : ''}: ${text}`;
  return mayDiffer ? `For example: ${text}` : text;
}
