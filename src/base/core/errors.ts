/**
 * The package's three error classes, which differ in how the problem is resolved:
 *
 * | class | meaning | what to do |
 * |---|---|---|
 * | ValidationError | a value is invalid; nothing was sent or changed | correct the named field |
 * | RejectedError | a permanent rejection: login, permissions, a conflicting declaration, an unroutable message | follow the hint |
 * | UnavailableError | a server does not respond or closed the connection; the outcome may be unknown | wait, or retry |
 */
export type AgentSwarmError = ValidationError | RejectedError | UnavailableError;

/**
 * An invalid input value. The message is `field` (the label in the node's form) followed by `problem`, as in "Children
 * is empty". `hint` says how to correct the value.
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

/** A server rejected a request, and retrying will not help. */
export class RejectedError extends ServerError<RejectedCode> {
  override readonly name = 'RejectedError';
}

/**
 * A server is temporarily unavailable. Three codes need explaining:
 *
 * - `unconfirmed`: the message was published but not confirmed, so it may or may not be in its queue.
 * - `blocked`: nothing was sent, because RabbitMQ has a memory or disk alarm, or Redis is too full for payloads.
 * - `queue_full`: nothing was sent, because too many tasks are already waiting in the queue.
 */
export class UnavailableError extends ServerError<
  'unreachable' | 'disconnected' | 'timeout' | 'blocked' | 'unconfirmed' | 'closed' | 'queue_full'
> {
  override readonly name = 'UnavailableError';
}

/** Thrown when a wait is interrupted because its consumer or channel is closing. */
export class ClosedError extends Error {
  override readonly name = 'ClosedError';
}

/** Whether the error proves that the message never reached the server, and that the next message would fail too. */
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
