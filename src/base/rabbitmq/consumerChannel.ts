import type { Channel, ChannelModel, ConsumeMessage, Message } from 'amqplib';

import { Alarm } from '../core/alarm';
import { messageOf } from '../core/errors';
import { stringIn } from '../core/fields';
import { sha256 } from '../core/sha256';
import { closeWithTimeout, sleep } from '../core/timers';
import { type Ack, type Delivery, MAX_TEXT, wasReturned } from '../domain/message';
import { Acks, type Held } from './acks';

export interface ConsumerChannelOptions {
  readonly queue: string;
  /** The prefetch count. If 0, no consumer is registered, and messages must be fetched with `pull`. */
  readonly prefetch: number;
  /** Sent as `x-consumer-timeout`. Undefined for RabbitMQ versions that do not support that argument. */
  readonly consumerTimeoutMs: number | undefined;
  /** The consumer priority (default 0). A consumer only gets messages while all higher-priority consumers are full. */
  readonly priority?: number | undefined;
  /** Defaults to `TRANSIT_MS`. */
  readonly transitMs?: number | undefined;
  onDelivery(delivery: Delivery): void;
  /** A hook that can transform a redelivered message before it is processed, whether it was pushed or pulled. */
  restore?(delivery: Delivery): Delivery;
  /** Called on cancelling a consumer to which messages may be in transit. */
  onCanceling?(cancel: Promise<unknown>): void;
  /** Called when RabbitMQ cancels the consumer. The channel stays open. */
  onCanceled(reason: string): void;
  /** Called when the channel closes unexpectedly. `error` is undefined if the connection was lost. */
  onLost(error: Error | undefined): void;
}

interface Subscription {
  readonly tag: string;
  readonly prefetch: number;
  readonly priority: number | undefined;
}

/** How long a message that has left its queue may take to arrive. */
export const TRANSIT_MS = 50;
/** How long to wait for ready messages, as a multiple of the transit time. Another consumer may get them instead. */
const PATIENCE = 5;

const TIMEOUT = 'x-consumer-timeout';
/** Hosted brokers limit the number of consumers per channel, and close the whole connection if it is exceeded. */
const MAX_CONSUMERS = 6;
/** Maximum number of messages nacked per batch. Above 32 pending commands, a quorum queue may reorder them. */
const MAX_REQUEUED = 30;
/** Maximum time to wait for a batch of nacked messages to reappear in the queue. */
const REQUEUE_WAIT_MS = 500;

/**
 * A counter that gives each consumer channel in this process a unique number (epoch). The epoch prevents acking an old
 * channel's delivery tag on a new channel; RabbitMQ would close the new channel with a 406 error.
 */
let epochs = 0;

/**
 * An AMQP channel for consuming. It can have several consumers, and its prefetch is the sum of their prefetch counts.
 * `resize` changes that sum by adding or cancelling consumers.
 *
 * When the channel closes, unacked deliveries return to their queue, and later acks are ignored.
 */
export class ConsumerChannel {
  readonly epoch = ++epochs;
  /** The active consumers on this channel. A cancelled consumer's deliveries stay unacked on the channel. */
  private readonly consumers: Subscription[] = [];
  /** Whether the front of the queue may have messages that were in transit to a cancelled consumer of this channel. */
  mayHaveMissed = false;
  private readonly arrival = new Alarm();
  private open = true;
  private isCanceled = false;
  private registrations = 0;
  private lastChange: Promise<unknown> = Promise.resolve();
  private deliveryListener: (() => void) | undefined;
  private readonly acks = new Acks((tag, upTo) => this.sendAck(tag, upTo));

  private constructor(
    private readonly channel: Channel,
    private readonly options: ConsumerChannelOptions,
  ) {}

  /** Opens the channel and starts consuming. Throws raw amqplib errors, which `brokerCause` can convert. */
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
      // Retry without `x-consumer-timeout`: RabbitMQ 4.3 rejects it for a classic queue, which has no such timeout.
      if (options.consumerTimeoutMs === undefined || !messageOf(error).includes(TIMEOUT))
        throw error;
      return await ConsumerChannel.start(model, { ...options, consumerTimeoutMs: undefined });
    }
    isStarting = false;
    return consumerChannel;
  }

  /** The current limit on unacked deliveries: the prefetch, plus the deliveries that cancelled consumers still hold. */
  get capacity(): number {
    return this.prefetch + this.acks.countBesides(this.consumers.map(({ tag }) => tag));
  }

  /** Whether the oldest consumer has reached its prefetch limit, so that no delivery can be in transit to it. */
  get isSaturated(): boolean {
    const [oldest] = this.consumers;
    return oldest !== undefined && !this.hasCredit(oldest);
  }

  /** Whether no consumer can receive another delivery. */
  get isFull(): boolean {
    return !this.consumers.some(this.hasCredit);
  }

  /** The unacked deliveries, in delivery order. They are only tracked if the `restore` option is set. */
  get held(): Held[] {
    return this.open ? this.acks.held : [];
  }

  /** The queue that the channel has subscribed to, if any. */
  get subscribedTo(): string | undefined {
    return this.registrations > 0 ? this.options.queue : undefined;
  }

  /** Sets the listener that is called after each `onDelivery`. */
  afterDelivery(listener: () => void): void {
    this.deliveryListener = listener;
  }

  private readonly hasCredit = ({ tag, prefetch }: Subscription): boolean =>
    this.acks.countOf(tag) < prefetch;

  private get transitMs(): number {
    return this.options.transitMs ?? TRANSIT_MS;
  }

  private get prefetch(): number {
    return this.consumers.reduce((sum, { prefetch }) => sum + prefetch, 0);
  }

  /**
   * Changes the channel's total prefetch by adding or cancelling consumers. A quorum queue cannot change the prefetch
   * of an existing consumer.
   *
   * - An increase adds a consumer. At `MAX_CONSUMERS`, a small one is cancelled first.
   * - A decrease cancels the newest consumers.
   *
   * A cancelled consumer's deliveries stay unacked, so the channel may hold more than `prefetch` deliveries.
   *
   * @param maxUnacked limits an increase, so that the channel's `capacity` does not grow beyond this number
   */
  async resize(prefetch: number, maxUnacked = Infinity): Promise<void> {
    await this.inTurn(() => this.setPrefetch(prefetch, maxUnacked));
  }

  /** Lets one delivery exceed the prefetch, through a consumer that lasts until `arrival` resolves. */
  async takeOneMore(arrival: () => Promise<void>): Promise<void> {
    await this.inTurn(async () => {
      if (this.isCanceled) return;
      await this.register(1);
      await arrival();
      for (const { tag } of this.consumers.splice(-1)) await this.channel.cancel(tag);
    });
  }

  /** Replaces the consumers, so that their deliveries no longer count toward the prefetch. */
  async renewCredit(): Promise<void> {
    await this.inTurn(async () => {
      const { prefetch } = this;
      await this.setPrefetch(0);
      await this.setPrefetch(prefetch);
    });
  }

  private inTurn(change: () => Promise<void>): Promise<unknown> {
    return (this.lastChange = this.lastChange.then(change, change));
  }

  private async setPrefetch(prefetch: number, maxUnacked = Infinity): Promise<void> {
    const { consumers } = this;
    await this.cancelInOrder(() => (this.prefetch > prefetch ? consumers.at(-1) : undefined));
    if (this.prefetch === prefetch || this.capacity >= maxUnacked) return;
    await this.cancelInOrder(() => {
      if (consumers.length < MAX_CONSUMERS) return undefined;
      const candidates = consumers.filter(
        (one) => one === consumers.at(-1) || !this.hasCredit(one),
      );
      return candidates.sort((one, other) => one.prefetch - other.prefetch)[0];
    });
    const more = Math.min(prefetch - this.prefetch, maxUnacked - this.capacity);
    if (more > 0 && this.open && !this.isCanceled) await this.register(more);
  }

  /**
   * Cancels consumers without reordering the queue. A quorum queue takes back the messages that are in transit to a
   * cancelled consumer. No later message may be delivered until they are back:
   *
   * - Acks are withheld, so a full consumer stays full. Nothing is in transit to it.
   * - If messages are ready, the consumers first get time to become full.
   * - Older consumers have higher priority, so the newest one only gets a message when all others are full.
   *
   * @param next returns the next consumer to cancel, which must be full or the newest
   */
  private async cancelInOrder(next: () => Subscription | undefined): Promise<void> {
    if (!next()) return;
    this.acks.withhold();
    try {
      if (!this.isFull && (await this.depth()) > 0) await this.awaitDeliveries(() => this.isFull);
      let hadCredit = false;
      for (let consumer = next(); consumer; consumer = next()) {
        this.consumers.splice(this.consumers.indexOf(consumer), 1);
        const cancel = this.channel.cancel(consumer.tag);
        if (this.hasCredit(consumer)) this.options.onCanceling?.(cancel);
        await cancel;
        hadCredit ||= this.hasCredit(consumer);
      }
      this.mayHaveMissed ||= hadCredit;
      if (hadCredit && !this.isCanceled) await this.awaitMissed();
    } finally {
      this.acks.release();
    }
  }

  /** Gives RabbitMQ time to take back the messages that were in transit to a cancelled consumer. */
  async awaitMissed(): Promise<void> {
    if (this.mayHaveMissed && this.transitMs > 0) await sleep(this.transitMs);
  }

  private async awaitDeliveries(haveArrived: () => boolean): Promise<void> {
    const until = performance.now() + PATIENCE * this.transitMs;
    while (!haveArrived() && performance.now() < until) await this.arrival.woken(until);
  }

  private async register(prefetch: number): Promise<void> {
    const newest = this.consumers.at(-1);
    const priority = this.options.priority ?? (newest && (newest.priority ?? 0) - 1);
    const tag = await this.subscribe(prefetch, priority, (delivery) => {
      if (!wasReturned(delivery)) this.mayHaveMissed = false;
      this.options.onDelivery(delivery);
      this.deliveryListener?.();
    });
    this.consumers.push({ tag, prefetch, priority });
  }

  /** @returns the consumer tag */
  private async subscribe(
    prefetch: number,
    priority: number | undefined,
    receive: (delivery: Delivery) => void,
  ): Promise<string> {
    const { queue, consumerTimeoutMs, onCanceled } = this.options;
    await this.channel.prefetch(prefetch);
    const { consumerTag } = await this.channel.consume(
      queue,
      (message) => {
        if (!message) return onCanceled(this.whyCanceled());
        receive(this.hold(message, queue).delivery);
        this.arrival.wake();
      },
      {
        // Use sequential consumer tags. When a channel closes, RabbitMQ 3 requeues its deliveries by consumer, in tag
        // order, so random tags would reorder the waiting tasks.
        consumerTag: `agent-swarm-${this.epoch}-${String(++this.registrations).padStart(9, '0')}`,
        noAck: false,
        ...(priority !== undefined && { priority }),
        ...(consumerTimeoutMs !== undefined && {
          arguments: { [TIMEOUT]: consumerTimeoutMs },
        }),
      },
    );
    return consumerTag;
  }

  /**
   * Infers why RabbitMQ cancelled the consumer, since it gives no reason. From 4.3 on, the cause may be the consumer
   * timeout; earlier versions close the channel in that case.
   */
  private whyCanceled(): string {
    const { consumerTimeoutMs = Infinity } = this.options;
    return this.acks.longestMs < consumerTimeoutMs
      ? 'RabbitMQ canceled the consumer: its queue was deleted or moved'
      : `consumer timeout: a task was not acknowledged for ${Math.round(consumerTimeoutMs / 60_000)} minutes`;
  }

  /** Fetches the next message from `queue` with `basic.get`, or returns undefined if the queue is empty. */
  async pull(queue: string): Promise<Delivery | undefined> {
    const message = await this.channel.get(queue, { noAck: false });
    return message ? this.hold(message, queue).delivery : undefined;
  }

  /**
   * Fetches up to `limit` ready messages through a temporary consumer, which also works on a queue that rejects
   * `basic.get`. That consumer is cancelled when it is full, so no message is then in transit to it.
   */
  async takeReady(limit: number): Promise<Delivery[]> {
    const count = Math.min(limit, await this.depth());
    const taken: Delivery[] = [];
    if (count === 0) return taken;
    await this.inTurn(async () => {
      const tag = await this.subscribe(count, undefined, (delivery) => taken.push(delivery));
      await this.awaitDeliveries(() => taken.length === count);
      await this.channel.cancel(tag);
    });
    return taken;
  }

  /** Returns the number of ready (not unacked) messages in a queue. If the queue does not exist, the channel closes. */
  async depth(queue = this.options.queue): Promise<number> {
    return (await this.channel.checkQueue(queue)).messageCount;
  }

  readonly ack: Ack = (tag) => {
    if (this.open && tag.epoch === this.epoch) this.acks.ack(tag.number);
  };

  /**
   * Waits until the channel can be closed without losing acks. When 32 commands to a quorum queue are pending, RabbitMQ
   * buffers further acks, and drops them if the channel closes.
   *
   * AMQP does not confirm acks, so two `basic.get` calls act as a barrier. The first call returns once the queue has
   * applied the pending commands. The second returns once the channel has learnt of that and flushed its buffer.
   *
   * The calls may fetch up to two messages, which stay unacked until `requeue` or `close`.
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
    await closeWithTimeout(this.resize(0));
  }

  /**
   * Requeues the unacked deliveries in their original order. Use it for messages fetched with `pull` from a queue
   * without consumers. Just closing the channel would requeue them in the order 1, 10, 11, 2 (seen on RabbitMQ 3.10).
   *
   * A quorum queue reorders messages once 32 commands are pending (see `unsent_commands` in rabbit_fifo_client). This
   * method therefore nacks a small batch, waits until the batch is back in the queue, and repeats. Pending acks are
   * sent first, and the first batch has only one message.
   *
   * @param signal stops the requeuing early. Closing the channel then requeues the rest, faster but out of order.
   */
  async requeue(signal?: AbortSignal): Promise<void> {
    if (!this.open) return;
    this.acks.flush();
    await this.requeueInOrder(this.acks.tags, this.options.queue, signal);
  }

  /** Like `requeue`, but only for the given deliveries, which may come from different queues. */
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
      // Track a delivery until its nack is sent. Otherwise a cumulative ack for a later delivery could include this
      // message, which would then be lost. Skip a delivery that has been acked in the meantime.
      const unacked = group.filter((tag) => this.acks.forget(tag));
      for (const deliveryTag of unacked)
        this.channel.nack({ fields: { deliveryTag } } as ConsumeMessage, false, true);
      await this.waitForDepth(queue, before + unacked.length);
      from += group.length;
    }
  }

  /** Polls until the queue has `depth` ready messages. Times out, because another consumer may take them first. */
  private async waitForDepth(queue: string, depth: number): Promise<void> {
    const until = performance.now() + REQUEUE_WAIT_MS;
    while (this.open && performance.now() < until && (await this.depth(queue)) < depth)
      await sleep(2);
  }

  /** Closes the channel. No nacks are needed, because RabbitMQ requeues a closed channel's unacked deliveries. */
  async close(): Promise<void> {
    if (!this.open) return;
    this.acks.release();
    this.open = false;
    await closeWithTimeout(this.channel.close());
  }

  private sendAck(tag: number, upTo: boolean): void {
    if (!this.open) return;
    try {
      this.channel.ack({ fields: { deliveryTag: tag } } as ConsumeMessage, upTo);
    } catch {
      // The channel is closing, but its close event has not fired yet. RabbitMQ will redeliver the message.
    }
  }

  private hold(message: Message, queue: string): Held {
    const read = this.read(message);
    const held = { delivery: (read.redelivered && this.options.restore?.(read)) || read, queue };
    // Only keep a reference to the message if the `restore` option is set. Otherwise a scan of the dead-letter queue,
    // which acks nothing, would keep every message body in memory.
    this.acks.delivered(read.tag.number, message.fields.consumerTag, this.options.restore && held);
    return held;
  }

  private read(message: Message): Delivery {
    const { content, fields, properties } = message;
    return {
      body: content,
      headers: properties.headers ?? {},
      properties: {
        messageId: shortId(stringIn(properties.messageId)),
        type: stringIn(properties.type),
        correlationId: stringIn(properties.correlationId),
        replyTo: stringIn(properties.replyTo),
        contentType: stringIn(properties.contentType),
        contentEncoding: stringIn(properties.contentEncoding),
        priority: number(properties.priority),
        timestamp: number(properties.timestamp),
        expiration: stringIn(properties.expiration),
        userId: stringIn(properties.userId),
        appId: stringIn(properties.appId),
      },
      exchange: fields.exchange,
      routingKey: fields.routingKey,
      redelivered: fields.redelivered,
      tag: { epoch: this.epoch, number: fields.deliveryTag },
    };
  }
}

/**
 * Hashes a message ID that is too long for AMQP, so that retries can still carry a stable ID. An ID can exceed the
 * limit because bytes that are not valid UTF-8 expand when they are decoded.
 */
function shortId(id: string | undefined): string | undefined {
  return id === undefined || Buffer.byteLength(id) <= MAX_TEXT ? id : sha256(id);
}

function number(value: unknown): number | undefined {
  return typeof value === 'number' ? value : undefined;
}
