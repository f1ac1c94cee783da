import { Alarm } from '../../../base/core/alarm';
import { sleep } from '../../../base/core/timers';
import { type Delivery, wasReturned } from '../../../base/domain/message';
import { rankAsNew, rankOf } from '../../../base/messages/rank';
import type { ConsumerChannel } from '../../../base/rabbitmq/consumerChannel';

/** How long to wait for a message that is ready. Another consumer may get it instead. */
const PATIENCE_MS = 1000;

type Channel = Pick<
  ConsumerChannel,
  'depth' | 'isFull' | 'mayHaveMissed' | 'capacity' | 'takeOneMore' | 'renewCredit'
>;

export interface RedeliveriesOptions {
  /** The channel goes beyond its prefetch only while it holds fewer deliveries than this. */
  readonly maxHeld: number;
  /** Whether the queue may have `x-single-active-consumer`, so that a second consumer would receive nothing. */
  readonly isExclusive: boolean;
  /**
   * Whether every task is moved to a lane queue. Tasks move in order, so a message that is still in the task queue must
   * be ranked behind those in the lanes, even if it is a redelivery.
   */
  readonly isForwarded: boolean;
  readonly transitMs: number;
  readonly signal: AbortSignal;
  readonly pass: (delivery: Delivery) => void;
}

/** The deliveries that are held back, in the order of their arrival. */
interface Collection {
  readonly deliveries: Delivery[];
  /** Resolves when the consumer that was last cancelled is gone. */
  cancel?: Promise<unknown>;
  /** Whether the returned messages were only in transit to a cancelled consumer. */
  wereInTransit?: boolean | undefined;
  exceedsPrefetch: boolean;
}

/**
 * Restores the order of the messages that RabbitMQ has returned to the task queue.
 *
 * RabbitMQ puts them ahead of all new messages, but consumer by consumer. There may also be more of them than the
 * prefetch allows, if the previous trigger was reading ahead. This class therefore holds them back until a new message
 * arrives or the queue is empty, and passes them on by rank. At all other times it passes deliveries straight on.
 */
export class Redeliveries {
  private collection: Collection | undefined = { deliveries: [], exceedsPrefetch: false };
  private channel: Channel | undefined;
  private readonly arrival = new Alarm();

  constructor(private readonly options: RedeliveriesOptions) {}

  /** Resolves when the messages that were returned before the channel opened have been passed on. */
  async start(channel: Channel): Promise<void> {
    this.channel = channel;
    this.options.signal.addEventListener('abort', () => this.arrival.wake());
    await this.collect();
  }

  receive(delivery: Delivery): void {
    const { collection } = this;
    if (collection) this.arrival.wake();
    if (collection?.cancel || collection?.deliveries.length || wasReturned(delivery)) {
      this.open().deliveries.push(delivery);
    } else {
      this.collection = undefined;
      this.options.pass(delivery);
    }
  }

  /** Called when a consumer is cancelled. RabbitMQ returns the messages that are on their way to it. */
  canceling(cancel: Promise<unknown>): void {
    this.open().cancel = cancel;
  }

  private open(): Collection {
    if (this.collection) return this.collection;
    const wereInTransit = this.channel?.mayHaveMissed;
    this.collection = { deliveries: [], wereInTransit, exceedsPrefetch: false };
    queueMicrotask(() => void this.collect());
    return this.collection;
  }

  private async collect(): Promise<void> {
    const { channel, collection } = this;
    if (!channel || !collection) return;
    try {
      await this.complete(collection, channel);
    } catch {
      // The channel has closed, so RabbitMQ returns the messages again.
      return;
    }
    if (!this.isOpen(collection)) return;
    this.collection = undefined;
    inOrder(collection, this.options.isForwarded).forEach(this.options.pass);
  }

  private isOpen(collection: Collection): boolean {
    return collection === this.collection && !this.options.signal.aborted;
  }

  /** Waits until the queue has no returned message left. */
  private async complete(collection: Collection, channel: Channel): Promise<void> {
    const { deliveries } = collection;
    let cancel: Promise<unknown> | undefined;
    do {
      await (cancel = collection.cancel);
      if (cancel) await this.awaitTransit(channel);
      if (cancel && deliveries.length === 0) continue;
      // A new message proves nothing if it was delivered before the cancelled consumer's messages were back.
      const from = cancel ? deliveries.length : 0;
      const isIncomplete = () =>
        this.isOpen(collection) && deliveries.slice(from).every(wasReturned);
      while (isIncomplete() && (await channel.depth()) > 0 && isIncomplete()) {
        if (!(await this.awaitNext(collection, channel))) break;
      }
      if (this.isOpen(collection)) await this.awaitTransit(channel);
    } while (cancel !== collection.cancel);
  }

  private async awaitTransit(channel: Channel): Promise<void> {
    const { transitMs, signal } = this.options;
    if (transitMs > 0) await sleep(transitMs, signal);
    await channel.depth();
  }

  /** @returns whether another message has arrived */
  private async awaitNext(collection: Collection, channel: Channel): Promise<boolean> {
    const { length } = collection.deliveries;
    const hasArrived = () => collection.deliveries.length > length;
    const arrival = async () => {
      const until = performance.now() + PATIENCE_MS;
      while (!hasArrived() && this.isOpen(collection) && performance.now() < until)
        await this.arrival.woken(until);
    };
    if (!channel.isFull) await arrival();
    else if (channel.capacity < this.options.maxHeld) {
      collection.exceedsPrefetch = true;
      if (this.options.isExclusive) await channel.renewCredit().then(arrival);
      else await channel.takeOneMore(arrival);
    }
    return hasArrived();
  }
}

/** Sorts the deliveries up to the last returned one. Those after it are in the order of the queue. */
function inOrder(
  { deliveries, cancel, wereInTransit, exceedsPrefetch }: Collection,
  isForwarded: boolean,
): Delivery[] {
  const ranked = deliveries.map((delivery) => ({
    ...delivery,
    exceedsPrefetch,
    // A message that was only on its way to a cancelled consumer is as new as those around it.
    rank: cancel || wereInTransit || isForwarded ? rankAsNew(delivery) : rankOf(delivery),
  }));
  const later = ranked.splice(deliveries.findLastIndex(wasReturned) + 1);
  return [
    ...ranked.sort((one, other) => Number(one.rank > other.rank) - Number(one.rank < other.rank)),
    ...later,
  ];
}
