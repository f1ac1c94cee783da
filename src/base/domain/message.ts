export type Headers = Record<string, unknown>;

export interface MessageProperties {
  readonly messageId?: string | undefined;
  readonly type?: string | undefined;
  readonly correlationId?: string | undefined;
  readonly replyTo?: string | undefined;
  readonly contentType?: string | undefined;
  readonly contentEncoding?: string | undefined;
  readonly priority?: number | undefined;
  /** Unix time in seconds. */
  readonly timestamp?: number | undefined;
  /** The message TTL in ms, as a string. */
  readonly expiration?: string | undefined;
  readonly userId?: string | undefined;
  readonly appId?: string | undefined;
}

/** One delivery of a message. Its tag is valid only on the channel that received it, which `tag.epoch` identifies. */
export interface Delivery {
  readonly body: Buffer;
  readonly properties: MessageProperties;
  readonly headers: Headers;
  readonly exchange: string;
  readonly routingKey: string;
  readonly redelivered: boolean;
  /** True if the message was redelivered only because of a pause or a shutdown, and its task never started. */
  readonly isUnstarted?: boolean;
  /** True if the trigger went beyond its prefetch to collect the redeliveries that this message came with. */
  readonly exceedsPrefetch?: boolean;
  /** The message's rank, if it has already been determined. */
  readonly rank?: Rank | undefined;
  readonly tag: DeliveryTag;
}

/** Whether RabbitMQ has put the message back into its queue before. */
export const wasReturned = ({ redelivered, isUnstarted }: Delivery): boolean =>
  redelivered || isUnstarted === true;

/** A message's place in the order of sending. Ranks are compared as strings. See `messages/rank.ts`. */
export type Rank = string;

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

/** Maximum length of an AMQP string property, in bytes. */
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

/**
 * Acks a delivery. Does nothing if the delivery's channel has closed, in which case RabbitMQ redelivers the message.
 */
export type Ack = (tag: DeliveryTag) => void;

/** W3C Trace Context: version, trace, span, flags. */
export const TRACEPARENT = /^([0-9a-f]{2})-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})$/;

/** Returns the value if it is a valid W3C traceparent, and undefined otherwise. */
export function readTraceparent(text: unknown): string | undefined {
  return typeof text === 'string' && TRACEPARENT.test(text) ? text : undefined;
}

/**
 * The lowest priority that counts as urgent. Quorum queues in RabbitMQ 4.0 to 4.2 have only two levels, split at this
 * value.
 */
export const URGENT = 5;
/**
 * How many urgent tasks run per normal task while both kinds are waiting, so that normal tasks do not starve. RabbitMQ
 * 4.0's quorum queues use the same ratio.
 */
export const URGENT_IN_TURN = 2;
