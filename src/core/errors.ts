/**
 * Errors, by who can solve them:
 *
 * | class | means | what to do |
 * |---|---|---|
 * | ValidationError | a value is wrong; nothing was sent or changed | correct the field that it names |
 * | RejectedError | a server refused for good: login, rights, a conflicting declaration, an unroutable message | follow its hint |
 * | UnavailableError | a server does not answer or closed the connection; the outcome may be unknown | wait, or try again |
 */
export type AgentSwarmError = ValidationError | RejectedError | UnavailableError;

/**
 * A value that cannot be used. `field` is its label in the form. `problem` goes on with the sentence that the field
 * begins, as in "Children is empty". `hint` says how to correct it.
 */
export class ValidationError extends Error {
  override readonly name = 'ValidationError';
  readonly code = 'invalid_input';

  constructor(
    readonly field: string,
    readonly problem: string,
    readonly hint: string,
  ) {
    super(`${field} ${problem}`);
  }
}

class ServerError<Code extends string> extends Error {
  constructor(
    readonly code: Code,
    message: string,
    readonly hint: string,
    options?: ErrorOptions,
  ) {
    super(message, options);
  }
}

export type RejectedCode =
  | 'authentication_failed'
  | 'vhost_not_found'
  | 'permission_denied'
  | 'tls'
  | 'not_found'
  | 'conflict'
  | 'unroutable'
  | 'nacked'
  | 'too_large'
  | 'invalid_option'
  | 'unsupported';

/** A server refused a request, and would refuse it again. */
export class RejectedError extends ServerError<RejectedCode> {
  override readonly name = 'RejectedError';
}

/**
 * A server is unavailable. `unconfirmed`: a message was sent but not confirmed, so it may or may not be in its queue.
 * `blocked`: RabbitMQ accepts no messages (memory or disk alarm), or Redis is too full for payloads; this one was not
 * sent. `queue_full`: not sent, because too many tasks already wait in the queue.
 */
export class UnavailableError extends ServerError<
  'unreachable' | 'disconnected' | 'timeout' | 'blocked' | 'unconfirmed' | 'closed' | 'queue_full'
> {
  override readonly name = 'UnavailableError';
}

/** Whether the server certainly received nothing, and would not accept the next message either. */
export function wasNotSent(error: unknown): error is UnavailableError {
  return (
    error instanceof UnavailableError && (error.code === 'unreachable' || error.code === 'blocked')
  );
}

export function isAgentSwarmError(error: unknown): error is AgentSwarmError {
  return error instanceof ValidationError || error instanceof ServerError;
}

/** The message of an error, followed by its hint if it has one. */
export function formatError(error: unknown): string {
  const message = messageOf(error).replace(/\.?$/, '.');
  return isAgentSwarmError(error) ? `${message} ${error.hint}` : message;
}

/** The message of anything that was thrown. */
export function messageOf(error: unknown): string {
  if (error instanceof AggregateError && error.message === '') {
    return error.errors.map(messageOf).join('; ');
  }
  return error instanceof Error ? error.message : String(error);
}
