import type { Delivery } from '../domain/message';

/** An unacked delivery, and the queue that it came from. */
export interface Held {
  readonly delivery: Delivery;
  readonly queue: string;
}

/**
 * Collects a channel's acks and sends them once per event loop tick. One cumulative ack covers all tags below the
 * oldest unacked delivery. Higher tags are acked individually.
 *
 * This saves network packets, because amqplib sends each ack in its own packet. In measurements, the packet was the
 * main cost of an ack for both client and server.
 */
export class Acks {
  /** The unacked deliveries by tag, with their arrival time and consumer. Insertion order keeps the tags sorted. */
  private readonly unacked = new Map<
    number,
    { readonly at: number; readonly consumer?: string; readonly held?: Held }
  >();
  private pending: number[] = [];
  private withheld: Set<number> | undefined;

  /** @param send sends an ack frame; if `upTo` is true, it also acks every earlier delivery on the channel */
  constructor(private readonly send: (tag: number, upTo: boolean) => void) {}

  delivered(tag: number, consumer?: string, held?: Held): void {
    this.unacked.set(tag, { at: performance.now(), consumer, held });
  }

  get held(): Held[] {
    return [...this.unacked].flatMap(([tag, { held }]) =>
      held && !this.withheld?.has(tag) ? held : [],
    );
  }

  /** @returns whether the delivery was unacked */
  forget(tag: number): boolean {
    return this.unacked.delete(tag);
  }

  /** Returns the number of a consumer's unacked deliveries. */
  countOf(consumer: string): number {
    return this.unacked.size - this.countBesides([consumer]);
  }

  /** Returns the number of unacked deliveries that do not belong to any of `consumers`. */
  countBesides(consumers: readonly string[]): number {
    return [...this.unacked.values()].filter(({ consumer = '' }) => !consumers.includes(consumer))
      .length;
  }

  /** Queues an ack. Repeated calls are ignored, because RabbitMQ closes the channel (406) on a duplicate ack. */
  ack(tag: number): void {
    if (this.withheld) return void this.withheld.add(tag);
    if (!this.unacked.delete(tag)) return;
    if (this.pending.push(tag) === 1) process.nextTick(() => this.flush());
  }

  /** Delays further acks until `release`. Their deliveries still count toward the prefetch. */
  withhold(): void {
    this.flush();
    this.withheld ??= new Set();
  }

  /** Sends all acks, including those that were withheld. */
  release(): void {
    const { withheld = [] } = this;
    this.withheld = undefined;
    for (const tag of withheld) this.ack(tag);
    this.flush();
  }

  /** The tags of the unacked deliveries, in delivery order. */
  get tags(): number[] {
    return [...this.unacked.keys()];
  }

  /** The age of the oldest unacked delivery, or 0 if there is none. */
  get longestMs(): number {
    const [first] = this.unacked.values();
    return first ? performance.now() - first.at : 0;
  }

  /** Sends the queued acks immediately. */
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
