import { sha256 } from '../core/json';
import { closeWithTimeout, sleep } from '../core/retryWhileUnavailable';
import { DAY_MS } from '../core/time';
import type { Delivery, DeliveryTag } from '../domain/message';
import type { ConsumerSettings } from '../domain/settings';
import type { ConsumerChannel, Held } from '../rabbitmq/consumerChannel';
import type { RedisClient } from '../redis/client';
import { luaScript } from '../redis/script';

/*
 * A paused consumer must hold no delivery, or a long pause would exceed the consumer timeout. It cannot simply close its
 * channels: running tasks still need their acks, and RabbitMQ would return the rest in another order. So it
 *
 * 1. takes the messages that were returned earlier, or were in flight when its consumers were canceled, because RabbitMQ
 *    would put them in front of those that it returns now;
 * 2. notes in Redis how far each unstarted delivery had got;
 * 3. requeues them in the order of delivery, and closes each channel when its last task is settled.
 *
 * The notes matter because RabbitMQ flags all of them as redelivered. A redelivery goes ahead of its group's spill lane, and
 * without a message ID it counts as a duplicate of earlier equal content.
 */

/** How far a delivery had got. One character each, because equal messages without an ID share a note. */
const NEW = 'n';
const WAITED = 'w';
const LEASED = 'l';

const NOTES_MS = 30 * DAY_MS;
/** Also gives the other triggers of the queue the time to cancel their consumers, ms. */
const POLL_MS = 250;
/** Longest wait for unstarted deliveries to give up their leases, ms. */
const UNWIND_MS = 10_000;
/** RabbitMQ drops the acks that it still buffers when a channel closes, ms. */
const LINGER_MS = 2000;
const MAX_TAKEN = 5000;

export interface HandBackOptions {
  readonly redis: RedisClient;
  readonly queueId: string;
  readonly settings: ConsumerSettings;
  isInFlight(tag: DeliveryTag): boolean;
  /** Whether a delivery is being processed whose task is not running. */
  isUnwinding(): boolean;
}

/** Returns the unstarted deliveries of a paused consumer to their queues, and recognizes them after the pause. */
export class HandBack {
  private readonly progress = new WeakMap<DeliveryTag, string>();
  private readonly draining = new Set<ConsumerChannel>();
  /** By message: the progress of each delivery that has yet to come back. */
  private notes = new Map<string, string>();

  constructor(private readonly options: HandBackOptions) {}

  /** The end of a session has interrupted the admission of a delivery. */
  interrupted(tag: DeliveryTag, hadLease: boolean): void {
    this.progress.set(tag, hadLease ? LEASED : WAITED);
  }

  /** Where step 1 is impossible, lets the consumers fill their prefetch, so that nothing is in flight when they are canceled. */
  async beforeCancel(): Promise<void> {
    if (!this.canRequeue(this.options.settings.topology.queue)) await sleep(POLL_MS);
  }

  /** Resolves when the unstarted deliveries are back in their queues. @param channels without consumers */
  async drain(channels: readonly ConsumerChannel[]): Promise<void> {
    for (const channel of channels) this.draining.add(channel);
    try {
      for (const channel of channels) await this.takeReturned(channel);
      const until = performance.now() + UNWIND_MS;
      do await sleep(POLL_MS);
      while (this.options.isUnwinding() && performance.now() < until);
      await closeWithTimeout(this.saveNotes(channels.flatMap((one) => this.unstartedOn(one))));
      for (const channel of channels) await this.requeueUnstarted(channel);
    } catch {
      // A channel has ended, so RabbitMQ returns its deliveries.
    }
    for (const channel of channels) void this.closeWhenSettled(channel);
  }

  /** To be called before a session consumes. Without Redis, deliveries count as ordinary redeliveries. */
  async prepare(): Promise<void> {
    const { redis, queueId } = this.options;
    for (const channel of this.draining) {
      if (this.unstartedOn(channel).length > 0) await channel.close();
    }
    const reading = redis.ask((client) => client.hgetall(redis.keys.handedBack(queueId)));
    await closeWithTimeout(reading.then((all) => (this.notes = new Map(Object.entries(all)))));
  }

  /** Takes a redelivery, and restores the state that it had before a pause. */
  restore(delivery: Delivery): Delivery {
    if (this.notes.size === 0) return delivery;
    const name = nameOf(delivery);
    const note = this.notes.get(name);
    if (!note) return delivery;
    if (note.length > 1) this.notes.set(name, note.slice(1));
    else this.notes.delete(name);
    this.write([name, note.slice(1)]).catch(() => undefined);
    if (note.startsWith(LEASED)) return delivery;
    return { ...delivery, redelivered: note.startsWith(WAITED), isUnstarted: true };
  }

  /** The consumer closes. */
  async close(): Promise<void> {
    await Promise.all([...this.draining].map((channel) => channel.close()));
  }

  /**
   * The arguments of a queue that the trigger has not declared are unknown. With a single active consumer it refuses
   * `basic.get`, and without a delivery limit it requeues at its end. Its deliveries return when their channel closes.
   */
  private canRequeue(queue: string): boolean {
    const { topology } = this.options.settings;
    return topology.mode === 'declare' || queue !== topology.queue;
  }

  private unstartedOn(channel: ConsumerChannel): Held[] {
    return channel.held.filter(({ delivery }) => !this.options.isInFlight(delivery.tag));
  }

  private async takeReturned(channel: ConsumerChannel): Promise<void> {
    const { lastPushed } = channel;
    const queues = [lastPushed ?? [], channel.held].flat().map(({ queue }) => queue);
    for (const queue of new Set(queues.filter((one) => this.canRequeue(one)))) {
      // Returned messages are delivered first, so a redelivery that follows a new message was only in flight.
      const wereInFlight = lastPushed !== undefined && !wasReturned(lastPushed.delivery);
      for (let taken = 0; taken < MAX_TAKEN; taken += 1) {
        const delivery = await channel.pull(queue);
        if (!delivery || !wasReturned(delivery)) break;
        if (wereInFlight) this.progress.set(delivery.tag, NEW);
      }
    }
  }

  private progressOf({ tag, redelivered, isUnstarted }: Delivery): string {
    const known = this.progress.get(tag);
    if (known === NEW || known === LEASED || !redelivered) return known ?? NEW;
    return isUnstarted ? WAITED : LEASED;
  }

  private async saveNotes(unstarted: readonly Held[]): Promise<void> {
    const notes = new Map<string, string>();
    for (const { delivery } of unstarted) {
      const name = nameOf(delivery);
      notes.set(name, (notes.get(name) ?? '') + this.progressOf(delivery));
    }
    if (notes.size > 0) await this.write([...notes].flat());
  }

  private async write(pairs: readonly string[]): Promise<void> {
    const { redis, queueId } = this.options;
    await redis.run(noteHandedBackScript, [redis.keys.handedBack(queueId)], [NOTES_MS, ...pairs]);
  }

  private async requeueUnstarted(channel: ConsumerChannel): Promise<void> {
    // eslint-disable-next-line no-restricted-syntax -- The consumers are canceled, so this cannot loop.
    await channel.requeueSome(
      this.unstartedOn(channel).filter(({ queue }) => this.canRequeue(queue)),
    );
  }

  private async closeWhenSettled(channel: ConsumerChannel): Promise<void> {
    while (channel.held.length > this.unstartedOn(channel).length) {
      await sleep(POLL_MS);
      // The tasks of a batch that has failed, which would otherwise run one by one.
      await this.requeueUnstarted(channel).catch(() => undefined);
    }
    await sleep(LINGER_MS);
    await channel.close();
    this.draining.delete(channel);
  }
}

const wasReturned = ({ redelivered, isUnstarted }: Delivery): boolean =>
  redelivered || isUnstarted === true;

const nameOf = ({ properties, body }: Delivery): string =>
  sha256(`${properties.messageId ?? ''} ${body.toString('latin1')}`).slice(0, 24);

const noteHandedBackScript = luaScript(__dirname, 'noteHandedBack');
