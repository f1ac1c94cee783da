export type Headers = Record<string, unknown>;

export interface MessageProperties {
  readonly messageId?: string | undefined;
  readonly type?: string | undefined;
  readonly correlationId?: string | undefined;
  readonly replyTo?: string | undefined;
  readonly contentType?: string | undefined;
  readonly contentEncoding?: string | undefined;
  readonly priority?: number | undefined;
  /** Seconds since 1970. */
  readonly timestamp?: number | undefined;
  /** Time to live in ms, as text. */
  readonly expiration?: string | undefined;
  readonly userId?: string | undefined;
  readonly appId?: string | undefined;
}

/** One delivery of a message. Its tag is valid only on the channel of its epoch. */
export interface Delivery {
  readonly body: Buffer;
  readonly properties: MessageProperties;
  readonly headers: Headers;
  readonly exchange: string;
  readonly routingKey: string;
  readonly redelivered: boolean;
  /** A pause returned the message to its queue before it had a lease. */
  readonly isUnstarted?: boolean;
  readonly tag: DeliveryTag;
}

export interface DeliveryTag {
  readonly epoch: number;
  readonly number: number;
}

/**
 * A message to publish: always persistent, mandatory and confirmed. With an empty exchange the routing key names the
 * queue.
 */
export interface Outgoing {
  readonly exchange: string;
  readonly routingKey: string;
  readonly body: Buffer;
  readonly messageId: string;
  readonly properties: Omit<MessageProperties, 'messageId'>;
  readonly headers: Headers;
}

/** Longest string property in AMQP, in bytes. */
export const MAX_TEXT = 255;

/**
 * Publishes messages and waits for their confirms.
 *
 * @throws RejectedError `unroutable` (no queue took it), `nacked` (RabbitMQ refused it), `not_found` (no such exchange)
 * @throws UnavailableError `unconfirmed` (the connection was lost before the confirm: the message may or may not be in
 *   its queue)
 */
export interface Publisher {
  publish(message: Outgoing): Promise<void>;
  /** @throws RejectedError `not_found` when the exchange does not exist */
  checkExchange(name: string): Promise<void>;
}

/** Acks a delivery. Does nothing when its channel is closed: RabbitMQ delivers the message again. */
export type Ack = (tag: DeliveryTag) => void;

/** W3C Trace Context: version, trace, span, flags. */
export const TRACEPARENT = /^([0-9a-f]{2})-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})$/;

/** Undefined for an invalid traceparent. */
export function readTraceparent(text: unknown): string | undefined {
  return typeof text === 'string' && TRACEPARENT.test(text) ? text : undefined;
}

/** From this priority on a message is urgent for quorum queues of RabbitMQ 4.0 to 4.2, which have two levels. */
export const URGENT = 5;
/** Urgent tasks for each normal one while both wait, as in the quorum queues of RabbitMQ 4.0. Nothing starves. */
export const URGENT_IN_TURN = 2;
