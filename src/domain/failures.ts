import type { RunError, RunResult } from './outcome';
import { readRefusal } from './refusal';

/** What an execution says about the servers that it needs. `other`: it failed in another way. */
export type HealthSignal = 'available' | 'unavailable' | 'other';

/**
 * Errors without an HTTP status: codes of Node and its HTTP clients, and the sentences that n8n and the SDKs of
 * providers write instead. In queue mode only these are left.
 */
const CONNECTION_FAILURE =
  /\b(ECONN(REFUSED|RESET|ABORTED)|ENOTFOUND|EAI_AGAIN|E(SOCKET)?TIMEDOUT|E(HOST|NET)UNREACH|EPIPE|UND_ERR_(SOCKET|\w+_TIMEOUT))\b|perhaps (it|the server) is offline|socket hang up|fetch failed|connection error|(connection|request) timed out|timeout of \d+ ?ms exceeded|connection cannot be established/i;

/**
 * Whether a server could not be reached, could not do its work, or answers nobody, as after a key has expired: no task is
 * at fault.
 */
export function isServerUnavailable(error: RunError): boolean {
  const { refusal, httpStatus, code, message } = error;
  if (refusal === 'closed') return true;
  if (httpStatus === undefined) return CONNECTION_FAILURE.test(`${code} ${message}`);
  return httpStatus === 401 || httpStatus >= 500;
}

/** The error of an execution that failed or was stopped. */
export function errorOf(result: RunResult): RunError | undefined {
  const end = result.kind === 'ended' ? result.end : result;
  return 'error' in end ? end.error : undefined;
}

/** An execution that waits, or whose workflow reports another outcome than a failure, got what it needed. */
export function healthSignalOf(result: RunResult): HealthSignal {
  const error = errorOf(result);
  if (error) return isServerUnavailable(error) ? 'unavailable' : 'other';
  return result.kind === 'run_timeout' ? 'other' : 'available';
}

/**
 * Whether a task is tried again after an error. Nothing else decides this.
 *
 * | class | errors |
 * |---|---|
 * | non_retryable | HTTP statuses of the trigger's list; a request above a limit; a value that a schema rejected |
 * | rate_limited | the server has no room for the request now, so waiting helps |
 * | closed | credits or a spend limit are used up: waiting helps once a person has changed that |
 * | retryable | everything else: timeouts, lost connections, HTTP 5xx, unknown errors |
 *
 * Unknown errors are retried: a wrong retry costs an attempt, a wrong dead letter costs the task.
 */
export type ErrorClass = 'non_retryable' | 'rate_limited' | 'closed' | 'retryable';

/**
 * Errors that the same input causes again. An output parser's error is not one: the model's next answer may be valid.
 */
const INVALID = /^(ZodError|\$?ZodError|ValidationError|SchemaValidationError)$/;

export function classifyError(
  error: RunError,
  nonRetryableStatuses: readonly number[],
): ErrorClass {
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

/** The refusal in an error that a workflow reports with its own words. */
function refusalOf({ httpStatus: status, code, message, retryAfterMs }: RunError) {
  const codes = code === undefined ? [] : [code];
  return readRefusal({ status, codes, texts: [message], hasWait: retryAfterMs !== undefined });
}
