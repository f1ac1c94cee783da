import type { Channel, ChannelModel, ConsumeMessage, Message } from 'amqplib';

import { messageOf } from '../core/errors';
import { type Ack, type Delivery, type Headers, MAX_TEXT } from '../domain/message';
import { closeWithTimeout, sleep } from '../core/retryWhileUnavailable';
import { sha256 } from '../core/json';

/** An unacked delivery, and the queue that it came from. */
export interface Held {
  readonly delivery: Delivery;
  readonly queue: string;
}

/**
 * Acks of one channel. All acks of one turn of the event loop are sent together: one frame for everything below the
 * first delivery that is still unacked, and one frame for each of the others. amqplib sends a packet for each frame,
 * the most costly part of an ack on both sides (measured).
 */
export class Acks {
  /** Tags of unacked deliveries, with their time and consumer. A map keeps the order of delivery, which is that of the tags. */
  private readonly unacked = new Map<
    number,
    { readonly at: number; readonly consumer?: string; readonly held?: Held }
  >();
  private pending: number[] = [];

  /** @param send sends a frame; `upTo` also acks every earlier delivery of the channel */
  constructor(private readonly send: (tag: number, upTo: boolean) => void) {}

  delivered(tag: number, consumer?: string, held?: Held): void {
    this.unacked.set(tag, { at: performance.now(), consumer, held });
  }

  get held(): Held[] {
    return [...this.unacked.values()].flatMap(({ held }) => held ?? []);
  }

  forget(tag: number): void {
    this.unacked.delete(tag);
  }

  /** How many deliveries of a consumer are unacked. */
  countOf(consumer: string): number {
    return this.unacked.size - this.countBesides([consumer]);
  }

  /** How many deliveries are unacked that came to none of these consumers. */
  countBesides(consumers: readonly string[]): number {
    return [...this.unacked.values()].filter(({ consumer = '' }) => !consumers.includes(consumer))
      .length;
  }

  /** Safe to call more than once: RabbitMQ would close the channel at a second ack (406). */
  ack(tag: number): void {
    if (!this.unacked.delete(tag)) return;
    if (this.pending.push(tag) === 1) process.nextTick(() => this.flush());
  }

  /** Forgets the unacked deliveries. @returns their tags in the order of delivery */
  drop(): number[] {
    const tags = [...this.unacked.keys()];
    this.unacked.clear();
    return tags;
  }

  /** How long the oldest delivery has been unacked, ms. */
  get longestMs(): number {
    const [first] = this.unacked.values();
    return first ? performance.now() - first.at : 0;
  }

  /** Sends the acks that wait for the end of the turn. */
  flush(): void {
    const [lowest = Infinity] = this.unacked.keys();
    let [below, highest] = [0, 0];
    for (const tag of this.pending) {
      if (tag > lowest) {
        this.send(tag, false);
        continue;
      }
      below += 1;
      highest = Math.max(highest, tag);
    }
    if (below > 0) this.send(highest, below > 1);
    this.pending = [];
  }
}

/** Members of amqplib's own connection that its types leave out. */
interface Wire {
  /** Bytes that were received and not read yet. */
  readonly rest: Buffer;
  /** The next frame, or false while there is no complete one. */
  recvFrame(): unknown;
}

const HEADER_FRAME = 2;
/** Bytes of a frame before its payload: type, channel, length. */
const FRAME_HEAD = 7;

/**
 * Headers may be tables within tables, 20,000 levels deep in one frame. amqplib reads them by recursion: the stack
 * overflows, the connection ends, and RabbitMQ delivers the message again, forever. With this the message is delivered
 * without its headers and properties.
 */
export function tolerateDeepHeaders({ connection }: ChannelModel): void {
  const wire = connection as unknown as Wire;
  const read = wire.recvFrame.bind(wire);
  wire.recvFrame = () => {
    // It calls itself until there is a complete frame, which is then the first in `rest`.
    const { rest } = wire;
    try {
      return read();
    } catch (error) {
      if (!(error instanceof RangeError) || rest[0] !== HEADER_FRAME) throw error;
      return {
        id: rest.readUInt16BE(FRAME_HEAD),
        channel: rest.readUInt16BE(1),
        size: Number(rest.readBigUInt64BE(FRAME_HEAD + 4)),
        fields: { headers: {} },
      };
    }
  };
}

export interface ConsumerChannelOptions {
  readonly queue: string;
  /** 0: nothing is delivered, and `pull` takes single messages. */
  readonly prefetch: number;
  /** Sent as `x-consumer-timeout`, ms; undefined for a RabbitMQ that does not know it. */
  readonly consumerTimeoutMs: number | undefined;
  /** A queue delivers to a consumer only while those with a higher priority are at their prefetch. The default is 0. */
  readonly priority?: number | undefined;
  onDelivery(delivery: Delivery): void;
  /** May replace a redelivery, whether it is pushed or pulled. */
  restore?(delivery: Delivery): Delivery;
  /** RabbitMQ cancelled the consumer. The channel stays open. */
  onCanceled(reason: string): void;
  /** The channel ended without a call of `close`; undefined when its connection was lost. */
  onLost(error: Error | undefined): void;
}

const TIMEOUT = 'x-consumer-timeout';
/** Hosted brokers limit the consumers of a channel, and close the whole connection when there are more. */
const MAX_CONSUMERS = 6;
/** Messages that are requeued together. */
const MAX_REQUEUED = 30;
/** Longest wait until requeued messages are back in the queue, ms. */
const REQUEUE_WAIT_MS = 500;

/**
 * Counts the consumer channels of this process, so that a tag of an older channel is never acked on a newer one (406).
 */
let epochs = 0;

/** A consuming channel. Deliveries that are not acked go back to the queue when it closes. */
export class ConsumerChannel {
  readonly epoch = ++epochs;
  /** Consumers at RabbitMQ. Deliveries of a cancelled one stay with the channel. */
  private readonly consumers: { readonly tag: string; readonly prefetch: number }[] = [];
  /** The last delivery to a consumer. */
  lastPushed: Held | undefined;
  private open = true;
  private isCanceled = false;
  private registrations = 0;
  private deliveryListener: (() => void) | undefined;
  private readonly acks = new Acks((tag, upTo) => this.sendAck(tag, upTo));

  private constructor(
    private readonly channel: Channel,
    private readonly options: ConsumerChannelOptions,
  ) {}

  /** Throws the errors of amqplib; `brokerCause` explains them. */
  static async start(
    model: ChannelModel,
    options: ConsumerChannelOptions,
  ): Promise<ConsumerChannel> {
    const channel = await model.createChannel();
    const consumerChannel = new ConsumerChannel(channel, options);
    let cause: Error | undefined;
    channel.on('error', (error: Error) => (cause = error));
    let isStarting = true;
    channel.on('close', () => {
      if (!consumerChannel.open || isStarting) return;
      consumerChannel.open = false;
      options.onLost(cause);
    });
    try {
      if (options.prefetch > 0) await consumerChannel.register(options.prefetch);
    } catch (error) {
      // RabbitMQ 4.3 refuses the argument for a classic queue, which has no such timeout.
      if (options.consumerTimeoutMs === undefined || !messageOf(error).includes(TIMEOUT))
        throw error;
      return await ConsumerChannel.start(model, { ...options, consumerTimeoutMs: undefined });
    }
    isStarting = false;
    return consumerChannel;
  }

  /** How many deliveries can be unacked now: the prefetch, and what canceled consumers still hold. */
  get capacity(): number {
    return this.prefetch + this.acks.countBesides(this.consumers.map(({ tag }) => tag));
  }

  /** Whether the oldest consumer holds its whole prefetch, so that no delivery can be in flight to it. */
  get isSaturated(): boolean {
    const [oldest] = this.consumers;
    return oldest !== undefined && this.acks.countOf(oldest.tag) >= oldest.prefetch;
  }

  /** In the order of delivery. Only a channel with `restore` keeps them. */
  get held(): Held[] {
    return this.open ? this.acks.held : [];
  }

  /** Sets the listener that is called after each `onDelivery`. */
  afterDelivery(listener: () => void): void {
    this.deliveryListener = listener;
  }

  private get prefetch(): number {
    return this.consumers.reduce((sum, { prefetch }) => sum + prefetch, 0);
  }

  /**
   * Changes the prefetch. A quorum queue reads the prefetch of a consumer only when the consumer is registered. So a
   * higher prefetch adds a consumer, or replaces the smallest, and a lower one cancels the latest consumers. The deliveries
   * of a canceled consumer stay unacked until they are settled, in addition to the prefetch.
   *
   * Wait for the result before the next call.
   *
   * @param maxUnacked the prefetch is set lower than asked for if `capacity` would exceed this
   */
  async resize(prefetch: number, maxUnacked = Infinity): Promise<void> {
    const { consumers } = this;
    while (this.prefetch > prefetch) await this.cancelOne(consumers.length - 1);
    if (this.prefetch === prefetch || this.capacity >= maxUnacked) return;
    if (consumers.length >= MAX_CONSUMERS) {
      const sizes = consumers.map((consumer) => consumer.prefetch);
      await this.cancelOne(sizes.indexOf(Math.min(...sizes)));
    }
    const more = Math.min(prefetch - this.prefetch, maxUnacked - this.capacity);
    if (more > 0 && this.open && !this.isCanceled) await this.register(more);
  }

  private async cancelOne(index: number): Promise<void> {
    for (const { tag } of this.consumers.splice(index, 1)) await this.channel.cancel(tag);
  }

  private async register(prefetch: number): Promise<void> {
    const { queue, consumerTimeoutMs, priority, onDelivery, onCanceled } = this.options;
    await this.channel.prefetch(prefetch);
    const { consumerTag } = await this.channel.consume(
      queue,
      (message) => {
        if (!message) return onCanceled(this.whyCanceled());
        this.lastPushed = this.hold(message, queue);
        onDelivery(this.lastPushed.delivery);
        this.deliveryListener?.();
      },
      {
        // When a channel closes, RabbitMQ 3 requeues consumer by consumer, sorted by tag. Random tags would shuffle a backlog.
        consumerTag: `agent-swarm-${this.epoch}-${String(++this.registrations).padStart(9, '0')}`,
        noAck: false,
        ...(priority !== undefined && { priority }),
        ...(consumerTimeoutMs !== undefined && {
          arguments: { [TIMEOUT]: consumerTimeoutMs },
        }),
      },
    );
    this.consumers.push({ tag: consumerTag, prefetch });
    if (this.isCanceled) await this.cancel();
  }

  /** RabbitMQ gives no reason. From 4.3 on it cancels a consumer at its timeout; before, it closes the channel. */
  private whyCanceled(): string {
    const { consumerTimeoutMs = Infinity } = this.options;
    return this.acks.longestMs < consumerTimeoutMs
      ? 'RabbitMQ canceled the consumer: its queue was deleted or moved'
      : `consumer timeout: a task was not acknowledged for ${Math.round(consumerTimeoutMs / 60_000)} minutes`;
  }

  /** Takes the next message of any queue; undefined when it has none. */
  async pull(queue: string): Promise<Delivery | undefined> {
    const message = await this.channel.get(queue, { noAck: false });
    return message ? this.hold(message, queue).delivery : undefined;
  }

  /** Ready messages of the queue, without the unacked ones. A queue that does not exist ends the channel. */
  async depth(queue = this.options.queue): Promise<number> {
    return (await this.channel.checkQueue(queue)).messageCount;
  }

  readonly ack: Ack = (tag) => {
    if (this.open && tag.epoch === this.epoch) this.acks.ack(tag.number);
  };

  /**
   * Waits until closing the channel can no longer lose an ack. While 32 commands to a quorum queue are pending, RabbitMQ
   * buffers further acks in the channel and drops them when it closes. AMQP does not confirm acks, but `basic.get` passes
   * through the queue's log: the first returns when the pending commands are applied, and the second when the channel has
   * been notified of that, which flushes its buffer.
   *
   * Takes up to two messages, which stay unacked until `requeue` or `close`.
   */
  async drainAcks(): Promise<void> {
    this.acks.flush();
    await this.pull(this.options.queue);
    await this.pull(this.options.queue);
  }

  /** Stops new deliveries; unacked ones stay with this channel. */
  async cancel(): Promise<void> {
    if (!this.open) return;
    this.isCanceled = true;
    const all = this.consumers.splice(0);
    await closeWithTimeout(Promise.all(all.map(({ tag }) => this.channel.cancel(tag))));
  }

  /**
   * Requeues the unacked deliveries in the order in which they were delivered. For messages that were taken by `pull`
   * from a queue without consumers: a channel that closes requeues them in the order of their tags as text, 1, 10, 11,
   * 2 (seen on 3.10).
   *
   * In groups, each after the one before it is back: while 32 commands to a quorum queue are pending, RabbitMQ buffers
   * further ones, and keeps no order among messages that were taken one by one (rabbit_fifo_client, `unsent_commands`).
   * The first message goes alone, after the acks.
   *
   * @param signal leaves the rest to the end of the channel, which is faster and keeps no order
   */
  async requeue(signal?: AbortSignal): Promise<void> {
    if (!this.open) return;
    this.acks.flush();
    await this.requeueInOrder(this.acks.drop(), this.options.queue, signal);
  }

  /** Like `requeue`, for some deliveries of any queues. */
  async requeueSome(some: readonly Held[]): Promise<void> {
    for (const queue of new Set(some.map((held) => held.queue))) {
      const own = some.filter((held) => held.queue === queue);
      await this.requeueInOrder(
        own.map(({ delivery }) => delivery.tag.number),
        queue,
      );
    }
  }

  private async requeueInOrder(tags: number[], queue: string, signal?: AbortSignal): Promise<void> {
    for (let from = 0; from < tags.length && this.open && !signal?.aborted;) {
      const group = tags.slice(from, from + (from === 0 ? 1 : MAX_REQUEUED));
      const before = await this.depth(queue);
      for (const deliveryTag of group) {
        this.channel.nack({ fields: { deliveryTag } } as ConsumeMessage, false, true);
        // Not earlier: the cumulative ack of a later delivery would then cover this one, and lose it.
        this.acks.forget(deliveryTag);
      }
      await this.waitForDepth(queue, before + group.length);
      from += group.length;
    }
  }

  /** Has a limit, because another consumer may take the messages at once. */
  private async waitForDepth(queue: string, depth: number): Promise<void> {
    const until = performance.now() + REQUEUE_WAIT_MS;
    while (this.open && performance.now() < until && (await this.depth(queue)) < depth)
      await sleep(2);
  }

  /** Ends the channel without nacks: RabbitMQ requeues its unacked deliveries. */
  async close(): Promise<void> {
    if (!this.open) return;
    this.acks.flush();
    this.open = false;
    await closeWithTimeout(this.channel.close());
  }

  private sendAck(tag: number, upTo: boolean): void {
    if (!this.open) return;
    try {
      this.channel.ack({ fields: { deliveryTag: tag } } as ConsumeMessage, upTo);
    } catch {
      // The channel is ending, and its event has not arrived yet: RabbitMQ will deliver the message again.
    }
  }

  private hold(message: Message, queue: string): Held {
    const read = this.read(message);
    const held = { delivery: (read.redelivered && this.options.restore?.(read)) || read, queue };
    // A scan of a dead-letter queue leaves all its messages unacked, and must not keep their bodies in memory.
    this.acks.delivered(read.tag.number, message.fields.consumerTag, this.options.restore && held);
    return held;
  }

  private read(message: Message): Delivery {
    const { content, fields, properties } = message;
    return {
      body: content,
      headers: ownHeaders(properties.headers),
      properties: {
        messageId: shortId(text(properties.messageId)),
        type: text(properties.type),
        correlationId: text(properties.correlationId),
        replyTo: text(properties.replyTo),
        contentType: text(properties.contentType),
        contentEncoding: text(properties.contentEncoding),
        priority: number(properties.priority),
        timestamp: number(properties.timestamp),
        expiration: text(properties.expiration),
        userId: text(properties.userId),
        appId: text(properties.appId),
      },
      exchange: fields.exchange,
      routingKey: fields.routingKey,
      redelivered: fields.redelivered,
      tag: { epoch: this.epoch, number: fields.deliveryTag },
    };
  }
}

/** A header table named `__proto__` would become the prototype of the headers. */
function ownHeaders(headers: Headers = {}): Headers {
  return Object.getPrototypeOf(headers) === Object.prototype ? headers : { ...headers };
}

/**
 * A text in another encoding than UTF-8 grows when it is decoded. AMQP accepts its hash, so retries can carry the same
 * id.
 */
function shortId(id: string | undefined): string | undefined {
  return id === undefined || Buffer.byteLength(id) <= MAX_TEXT ? id : sha256(id);
}

function text(value: unknown): string | undefined {
  return typeof value === 'string' && value !== '' ? value : undefined;
}

function number(value: unknown): number | undefined {
  return typeof value === 'number' ? value : undefined;
}
