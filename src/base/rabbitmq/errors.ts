import {
  type AgentSwarmError,
  isAgentSwarmError,
  messageOf,
  RejectedError,
  UnavailableError,
} from '../core/errors';
import type { Outgoing } from '../domain/message';
import type { BrokerSettings } from '../domain/settings';
import { explain, explainSocketError, type KnownError, type Matcher } from '../core/socketErrors';
import { shellCommand } from '../core/commands';

const PORTS = 'RabbitMQ listens for AMQP on 5672, or on 5671 with TLS; 15672 is its management UI.';
const RETRIED = 'The connection is retried automatically.';

/**
 * The error for a queue that does not exist. The likely causes are in the message rather than the hint, because n8n
 * only shows a hint when the user opens the node.
 */
export class MissingQueueError extends RejectedError {
  constructor(
    code: 'not_found' | 'unroutable',
    readonly queue: string,
    vhost?: string,
    options?: ErrorOptions,
  ) {
    const where = vhost === undefined ? '' : ` in virtual host "${vhost}"`;
    super(
      code,
      `Queue "${queue}" does not exist${where}: its workflow is not published, its trigger failed to start, or the name is wrong.`,
      "Agent Swarm Trigger creates the queue when it starts, unless Topology is Verify Only. If its workflow is published, look for the reason in that workflow's executions or run agent-swarm doctor. Also check Virtual Host in the credential.",
      options,
    );
  }
}

/** Returns the name of the queue if the error, or its cause, says that a queue does not exist. */
export function missingQueueOf(error: unknown): string | undefined {
  if (!(error instanceof RejectedError)) return undefined;
  return [error, error.cause].find((one) => one instanceof MissingQueueError)?.queue;
}

/** The error names that sockets and amqplib use. Other names, such as TypeError, indicate a programming error. */
const CONNECTION_ERRORS = ['Error', 'AggregateError', 'IllegalOperationError'];

/**
 * Converts the error from a RabbitMQ call to an AgentSwarmError with a code and a hint.
 *
 * @throws the original error if it is a programming error. Callers retry connection errors, and would otherwise retry a
 *   bug forever.
 */
export function brokerCause(error: unknown, settings: BrokerSettings): AgentSwarmError {
  const isFault = error instanceof Error && !CONNECTION_ERRORS.includes(error.name);
  if (isFault && !isAgentSwarmError(error)) throw error;
  return lossCause(error, settings);
}

/**
 * Converts the error that closed a connection or channel, or prevented opening it, to an AgentSwarmError. All
 * translation of amqplib's errors happens here. Unknown errors count as temporary: wrongly treating an error as
 * permanent stops a consumer, whereas the opposite mistake only causes retries.
 */
export function lossCause(error: unknown, settings: BrokerSettings): AgentSwarmError {
  if (isAgentSwarmError(error)) return error;
  const where = settings.hosts.map(({ host, port }) => `${host}:${port}`).join(', ');
  const text = messageOf(error);
  const tls = settings.tls !== undefined;
  const queue = NO_QUEUE.exec(text)?.at(-1);
  if (queue !== undefined) {
    return new MissingQueueError('not_found', queue, settings.vhost, { cause: error });
  }
  return (
    explain(BROKER_ERRORS, text, { ...settings, where }, error) ??
    explainSocketError(error, { name: 'RabbitMQ', where, tls, hostField: 'Hosts', ports: PORTS }) ??
    new UnavailableError('disconnected', `RabbitMQ at ${where}: ${text}`, RETRIED, { cause: error })
  );
}

/**
 * Returns a matcher for amqplib's error when RabbitMQ closes a channel or connection with one of the AMQP reply
 * `codes`, such as `Channel closed by server: 404 (NOT-FOUND) with message "NOT_FOUND - no queue 'a' in vhost '/'"`.
 * The reason must also match `wanted`. The matcher returns the reason, followed by the capture groups of `wanted`.
 */
function closedWith(codes: string, wanted = /^/): Matcher {
  return {
    exec(text) {
      const [, code = '', reason = ''] = CLOSED.exec(text) ?? [];
      const match = codes.split('|').includes(code) ? wanted.exec(reason) : null;
      return match && [reason, ...match.slice(1)];
    },
  };
}

const CLOSED = /^[^"]*\b(\d{3}) \([^"(]* with message "(?:[A-Z_]+ - )?(.*)"$/s;
const NO_QUEUE = closedWith('404', /^no queue '(.*?)(?:\.dead)?' in vhost '/s);

const BROKER_ERRORS: readonly KnownError<BrokerSettings & { readonly where: string }>[] = [
  {
    seen: /^Handshake terminated by server: 403/,
    code: 'authentication_failed',
    problem: ({ where, username }) =>
      `RabbitMQ at ${where} rejected the login of user "${username}".`,
    hint: ({ username }) =>
      username === 'guest'
        ? 'Check Username and Password. The user "guest" can only log in from localhost, so remote connections need another user.'
        : 'Check Username and Password.',
  },
  {
    seen: closedWith('530', /consumers per channel/),
    code: 'disconnected',
    problem: ({ where }, reason) =>
      `RabbitMQ at ${where} closed the connection at its limit of consumers per channel: ${reason}`,
    hint: 'Raise consumer_max_per_channel in rabbitmq.conf, or in the configuration of your hosted broker.',
  },
  {
    seen: closedWith('530', /^number of channels/),
    code: 'disconnected',
    problem: ({ where }, reason) =>
      `RabbitMQ at ${where} closed the connection at a channel limit: ${reason}`,
    hint: 'Raise max-channels of the user (rabbitmqctl set_user_limits), or channel_max or channel_max_per_node in rabbitmq.conf.',
  },
  {
    seen: /^No channels left to allocate/,
    code: 'disconnected',
    problem: ({ where }) => `The connection to RabbitMQ at ${where} has reached its channel limit.`,
    hint: 'Raise channel_max in rabbitmq.conf.',
  },
  {
    // A connection limit is a temporary error: it clears when another client disconnects.
    seen: closedWith('530', /connection limit/),
    code: 'unreachable',
    problem: ({ where, username, vhost }, reason) =>
      `RabbitMQ at ${where} accepts user "${username}", but not in virtual host "${vhost}", because a connection limit has been reached: ${reason}`,
    hint: 'Close other connections, or raise the limit: max-connections of the virtual host or user (rabbitmqctl set_vhost_limits, set_user_limits), or connection_max in rabbitmq.conf.',
  },
  {
    seen: closedWith('530', /^vhost .* not found$/s),
    code: 'vhost_not_found',
    problem: ({ where, vhost }) =>
      `The virtual host "${vhost}" does not exist on RabbitMQ at ${where}.`,
    hint: ({ vhost }) =>
      `Correct Virtual Host, or run ${shellCommand('rabbitmqctl add_vhost', [vhost])} to create it.`,
  },
  {
    seen: closedWith('530', /^access to vhost '.*' refused for user '/s),
    code: 'vhost_not_found',
    problem: ({ where, username, vhost }) =>
      `RabbitMQ at ${where} accepts user "${username}", but not in virtual host "${vhost}": the user has no permissions in it.`,
    hint: ({ username, vhost }) =>
      `Correct Virtual Host, or run ${shellCommand('rabbitmqctl set_permissions', [username, '.*', '.*', '.*'], { vhost })} to grant the permissions.`,
  },
  {
    seen: closedWith('530'),
    code: 'disconnected',
    problem: ({ where }, reason) => `RabbitMQ at ${where} rejected the operation: ${reason}`,
    hint: `Check RabbitMQ's log and limits. ${RETRIED}`,
  },
  {
    seen: closedWith('403', /internal exchange/),
    code: 'permission_denied',
    problem: (_, reason) =>
      `The exchange is internal: only other exchanges may send to it (${reason}).`,
    hint: 'Publish to another exchange, such as the one that is bound to it.',
  },
  {
    seen: closedWith('403'),
    code: 'permission_denied',
    problem: ({ username, vhost }, reason) =>
      `User "${username}" lacks a permission in virtual host "${vhost}": ${reason}`,
    hint: 'Grant configure, write and read on the names shown.',
  },
  {
    seen: closedWith('404', /^no exchange '(.*)' in vhost '/s),
    code: 'not_found',
    problem: ({ vhost }, exchange) =>
      `The exchange "${exchange}" does not exist in virtual host "${vhost}".`,
    hint: 'Create the exchange, or correct the name. A trigger that binds its queue to the exchange creates it on start.',
  },
  {
    seen: closedWith('404'),
    code: 'not_found',
    problem: (_, reason) => reason,
    hint: 'Create it, or correct the name.',
  },
  {
    seen: closedWith('406', /queue limit/),
    code: 'conflict',
    problem: (_, reason) => reason,
    hint: 'Delete unused queues, or raise max-queues of the virtual host (rabbitmqctl set_vhost_limits).',
  },
  {
    seen: closedWith('406'),
    code: 'conflict',
    problem: (_, reason) => reason,
    hint: 'Use the same arguments, or another name.',
  },
  {
    // 320: an operator closed the connection. 541: an internal error, such as a timeout while creating a quorum queue.
    seen: closedWith('320|541'),
    code: 'disconnected',
    problem: ({ where }, reason) => `RabbitMQ at ${where} closed the connection: ${reason}`,
    hint: RETRIED,
  },
  {
    seen: /Frame size \d+ exceeds|Invalid frame|Expected ConnectionStart/,
    code: 'disconnected',
    problem: ({ where }) => `The server at ${where} does not speak AMQP.`,
    hint: `Check the port. ${PORTS}`,
  },
  {
    seen: /closed abruptly/,
    code: 'disconnected',
    problem: ({ where }) => `RabbitMQ at ${where} closed the connection during the handshake.`,
    hint: ({ tls }) =>
      `It may be starting or stopping.${tls ? '' : ' If this port uses TLS, switch TLS on.'}`,
  },
];

/** Returns the error for a message that matched no binding, or whose destination queue does not exist. */
export function unroutable(message: Outgoing, reply: string): RejectedError {
  const { exchange, routingKey } = message;
  if (exchange === '') return new MissingQueueError('unroutable', routingKey);
  return new RejectedError(
    'unroutable',
    `No queue received the message sent to ${target(message)} (${reply}).`,
    'Bind a queue to the exchange with a matching key, or correct the routing key.',
  );
}

/** Returns the error for a message that was not sent because a queue on its route does not exist. */
export function missingOnPath(queue: string): RejectedError {
  return new RejectedError(
    'not_found',
    `Queue "${queue}", which the message must pass through, does not exist.`,
    'A trigger redeclares the queue if its Topology and permissions allow it. Otherwise import the output of agent-swarm topology export.',
  );
}

/**
 * Whether a publish failed because a queue, exchange or binding does not exist. If so, the message reached no queue.
 */
export const isMissing = (error: unknown): boolean =>
  error instanceof RejectedError && (error.code === 'unroutable' || error.code === 'not_found');

/** Returns the error for a publish that made RabbitMQ close the channel. The message reached no queue. */
export function notAccepted(message: Outgoing, { code, message: why, hint, cause }: RejectedError) {
  return new RejectedError(
    code,
    `RabbitMQ did not accept the message sent to ${target(message)}: ${why}`,
    code === 'conflict' ? 'Change the message: RabbitMQ would reject it again.' : hint,
    { cause },
  );
}

export function notEncodable(error: unknown): RejectedError {
  return new RejectedError(
    'too_large',
    `The message cannot be encoded: ${messageOf(error)}`,
    'Use fewer or shorter headers and properties.',
    { cause: error },
  );
}

export function nacked(message: Outgoing): RejectedError {
  const others =
    message.exchange === '' ? '' : ' Other queues bound to the exchange may have received it.';
  return new RejectedError(
    'nacked',
    `RabbitMQ rejected the message sent to ${target(message)}.${others}`,
    'The queue is full or unavailable: check its length limit, its policies and the state of its node.',
  );
}

const SEE_ALARMS = 'rabbitmq-diagnostics alarms';

/** Returns the error for a message that was not sent because of a memory or disk alarm (`connection.blocked`). */
export function blocked(reason: string): UnavailableError {
  return new UnavailableError(
    'blocked',
    `RabbitMQ is blocking publishers: ${reason}.`,
    `Free memory or disk space on the server, or adjust the alarm threshold (see ${SEE_ALARMS}). This message was not sent.`,
  );
}

/**
 * Returns the error for a message that was not sent because RabbitMQ has stopped reading from the connection.
 *
 * @param reason RabbitMQ's reason for blocking publishers, if it gave any
 */
export function stuck(reason: string | undefined, waitMs: number): UnavailableError {
  if (reason !== undefined) return blocked(reason);
  return new UnavailableError(
    'timeout',
    `RabbitMQ has accepted no messages for ${waitMs / 1000} s.`,
    `Look for a memory or disk alarm on the server (${SEE_ALARMS}). This message was not sent.`,
  );
}

/** Returns the error for a message that was sent but not confirmed, and so may or may not have arrived. */
export function unconfirmed(message: Outgoing, why: string): UnavailableError {
  return new UnavailableError(
    'unconfirmed',
    `RabbitMQ did not confirm message ${message.messageId}: ${why}. It may or may not be in the queue.`,
    `Resend it with the same idempotency key: a second copy is dropped as a duplicate. Look for a memory or disk alarm on the server (${SEE_ALARMS}).`,
  );
}

function target({ exchange, routingKey }: Outgoing): string {
  return exchange === ''
    ? `queue "${routingKey}"`
    : `exchange "${exchange}" with key "${routingKey}"`;
}
