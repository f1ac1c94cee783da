import { sha256 } from '../../../base/core/sha256';
import { DAY_MS } from '../../../base/core/time';
import { closeWithTimeout, sleep } from '../../../base/core/timers';
import {
  type Delivery,
  type DeliveryTag,
  type Rank,
  wasReturned,
} from '../../../base/domain/message';
import type { ConsumerSettings } from '../../../base/domain/settings';
import { carriesRank, rankAsNew } from '../../../base/messages/rank';
import type { Held } from '../../../base/rabbitmq/acks';
import type { ConsumerChannel } from '../../../base/rabbitmq/consumerChannel';
import type { RedisClient } from '../../../base/redis/client';
import { luaScript } from '../../../base/redis/script';
import { lua } from '../../../base/redis/scriptTypes';

/*
 * Returns deliveries to RabbitMQ when a queue is paused, because holding them through a long pause would exceed the
 * consumer timeout. Simply closing the channels would not work: running tasks still need to ack, and RabbitMQ would
 * requeue the other deliveries out of order. Instead, the consumer:
 *
 * 1. fetches any messages that RabbitMQ has already requeued, so that they cannot overtake the deliveries it holds.
 *    A quorum queue requeues the messages that were in transit when their consumer was cancelled;
 * 2. stores a note in Redis on how far each unstarted delivery had progressed;
 * 3. requeues the unstarted deliveries in order, and closes each channel once its last task is settled.
 *
 * RabbitMQ flags every requeued message as redelivered. After the pause, the consumer uses the notes to restore the
 * original flag. A wrong flag would let a message overtake earlier tasks in an overflow queue. It could also make a
 * message without an ID look like a duplicate of an earlier message with the same content.
 *
 * A note also has the delivery's rank. The next consumer sorts the returned messages of the task queue by their ranks
 * (`redeliveries.ts`), so a shutdown needs step 3 only for lane queues.
 */

/**
 * Codes for how far a delivery had progressed when the queue was paused. Each is one character, so that the codes of
 * identical messages without an ID can be concatenated in one Redis hash field.
 */
const NEW = 'n';
const WAITED = 'w';
const LEASED = 'l';

const NOTES_MS = 30 * DAY_MS;
/** Poll interval while draining. The first wait also gives the queue's other triggers time to unsubscribe. */
const POLL_MS = 250;
/** Maximum time to wait for unstarted deliveries to release their leases. */
const UNWIND_MS = 10_000;
const UNWIND_POLL_MS = 20;
/**
 * How long to wait before closing a drained channel. Closing it at once could lose acks that RabbitMQ has not processed
 * yet.
 */
const LINGER_MS = 2000;
const MAX_TAKEN = 5000;
/** How long a shutdown collects unstarted deliveries. The rest of the closing timeout is left for saving the notes. */
const COLLECT_MS = 2000;
/** How long a shutdown requeues deliveries in order. Closing the channels returns the rest. */
const RETURN_MS = 1000;

export interface HandBackOptions {
  readonly redis: RedisClient;
  readonly queueId: string;
  readonly settings: ConsumerSettings;
  isInFlight(tag: DeliveryTag): boolean;
  /** Whether the consumer is still handling any deliveries other than those of running tasks. */
  isUnwinding(): boolean;
}

/** Returns the unstarted deliveries of a consumer that pauses or shuts down, and recognises them afterwards. */
export class HandBack {
  private readonly progress = new WeakMap<DeliveryTag, string>();
  private readonly ranks = new WeakMap<DeliveryTag, Rank>();
  private readonly draining = new Set<ConsumerChannel>();
  /**
   * The progress codes (`NEW`, `WAITED`, `LEASED`) of the messages that were handed back, and their ranks. The key is
   * a hash of the message. An entry is removed when its message is redelivered.
   */
  private notes = new Map<string, string>();

  constructor(private readonly options: HandBackOptions) {}

  /** Records how far a delivery had progressed when a pause, disconnect or shutdown interrupted it. */
  interrupted(tag: DeliveryTag, hadLease: boolean, rank: Rank): void {
    this.ranks.set(tag, rank);
    this.progress.set(tag, hadLease ? LEASED : WAITED);
  }

  /**
   * Records the rank of a delivery that is being republished, because a shutdown cannot interrupt a publish. The move
   * may still succeed and the task may run, so the note must not declare the task unstarted.
   */
  moving(tag: DeliveryTag, rank: Rank): void {
    this.interrupted(tag, true, rank);
  }

  /** Requeues the unstarted deliveries on `channels`, whose consumers must already have been cancelled. */
  async drain(channels: readonly ConsumerChannel[]): Promise<void> {
    for (const channel of channels) this.draining.add(channel);
    try {
      await awaitMissed(channels);
      for (const channel of channels) await this.takeReturned(channel);
      await sleep(POLL_MS);
      await this.unwound();
      await closeWithTimeout(this.saveNotes(channels.flatMap((one) => this.unstartedOn(one))));
      for (const channel of channels) await this.requeueUnstarted(channel);
    } catch {
      // A channel has closed, so RabbitMQ requeues that channel's deliveries itself.
    }
    for (const channel of channels) void this.closeWhenSettled(channel);
  }

  /**
   * Cancels the consumers with `cancel`. If any message lacks an order number or an ID, also saves notes on the
   * unstarted deliveries, because their order could not be restored from the messages alone.
   */
  async shutDown(channels: readonly ConsumerChannel[], cancel: () => Promise<void>): Promise<void> {
    const held = () => channels.flatMap((channel) => channel.held);
    const canceled = cancel();
    const collect = async () => {
      await canceled;
      // Skip the wait if the trigger is idle, because no task can be overtaken. n8n closes its triggers one after
      // another, so the waits would add up.
      if (held().length > 0) await awaitMissed(channels);
      for (const channel of channels) {
        const mayHaveReturns =
          channel.mayHaveMissed ||
          this.fromLanes(channel).some(({ delivery }) => wasReturned(delivery));
        if (mayHaveReturns) await this.takeReturned(channel);
      }
      if (held().some(needsNote)) await this.unwound();
    };
    // A delivery that is still being moved returns to the queue too, unless RabbitMQ confirms the move in time.
    const returns = ({ delivery: { tag } }: Held) =>
      !this.options.isInFlight(tag) || this.ranks.has(tag);
    const note = async () => {
      await closeWithTimeout(collect(), COLLECT_MS);
      if (held().some(needsNote)) await this.saveNotes(held().filter(returns));
      // Requeue the fetched messages now, so that another trigger can take them. The channels close only after the
      // running tasks have drained.
      for (const channel of channels) {
        if (channel.mayHaveMissed && this.isSettled(channel)) await this.requeueUnstarted(channel);
      }
    };
    await Promise.all([canceled, closeWithTimeout(note())]);
  }

  /** Requeues all deliveries from lane queues in order, just before a shutdown closes the channels. */
  async returnToLanes(channels: readonly ConsumerChannel[]): Promise<void> {
    const requeued = channels.map(async (channel) => {
      const held = this.fromLanes(channel);
      // eslint-disable-next-line no-restricted-syntax -- The consumers are cancelled, so the nack cannot cause a redelivery loop.
      if (held.length > 1) await channel.requeueSome(held);
    });
    await closeWithTimeout(Promise.all(requeued), RETURN_MS);
  }

  /**
   * Loads from Redis how far each delivery had progressed when it was handed back. Call this before consuming.
   * If Redis is unavailable, these deliveries are treated as ordinary redeliveries.
   */
  async prepare(): Promise<void> {
    const { redis, queueId } = this.options;
    for (const channel of this.draining) {
      if (this.unstartedOn(channel).length > 0) await channel.close();
    }
    const reading = redis.ask((client) => client.hgetall(redis.keys.handedBack(queueId)));
    await closeWithTimeout(reading.then((all) => (this.notes = new Map(Object.entries(all)))));
  }

  /** If this message was handed back, returns the delivery with the state that it had then. */
  restore(delivery: Delivery): Delivery {
    if (this.notes.size === 0) return delivery;
    const name = nameOf(delivery);
    const note = this.notes.get(name);
    if (!note) return delivery;
    const [rank, ...later] = this.notes.get(ranksField(name))?.split(' ') ?? [];
    const rest = [
      { name, progress: note.slice(1) },
      { name: ranksField(name), progress: later.join(' ') },
    ];
    for (const one of rest) {
      if (one.progress) this.notes.set(one.name, one.progress);
      else this.notes.delete(one.name);
    }
    this.write(rest).catch(() => undefined);
    if (note.startsWith(LEASED)) return { ...delivery, rank };
    return { ...delivery, rank, redelivered: note.startsWith(WAITED), isUnstarted: true };
  }

  /** Closes the channels that are still draining. Called when the consumer shuts down. */
  async close(): Promise<void> {
    await Promise.all([...this.draining].map((channel) => channel.close()));
  }

  /**
   * Whether deliveries can safely be requeued in order with a nack. True for internal queues, and for a task queue that
   * the trigger declared. Any other queue may have unsuitable settings:
   *
   * - With a single active consumer, it rejects `basic.get`.
   * - Without a delivery limit, it puts nacked messages at the back.
   *
   * If the result is false, the consumer returns the deliveries by closing the channel.
   */
  private canRequeue(queue: string): boolean {
    const { topology } = this.options.settings;
    return topology.mode === 'declare' || queue !== topology.queue;
  }

  private async unwound(): Promise<void> {
    const until = performance.now() + UNWIND_MS;
    while (this.options.isUnwinding() && performance.now() < until) await sleep(UNWIND_POLL_MS);
  }

  private isSettled(channel: ConsumerChannel): boolean {
    return channel.held.length === this.unstartedOn(channel).length;
  }

  private fromLanes(channel: ConsumerChannel): Held[] {
    return channel.held.filter(({ queue }) => queue !== this.options.settings.topology.queue);
  }

  private unstartedOn(channel: ConsumerChannel): Held[] {
    return channel.held.filter(({ delivery }) => !this.options.isInFlight(delivery.tag));
  }

  /** Fetches the messages that RabbitMQ has requeued, and marks those that were only in transit as `NEW`. */
  private async takeReturned(channel: ConsumerChannel): Promise<void> {
    const { subscribedTo, held, mayHaveMissed } = channel;
    const queues = subscribedTo === undefined ? held.map(({ queue }) => queue) : [subscribedTo];
    for (const queue of new Set(queues)) {
      if (!mayHaveMissed && !this.canRequeue(queue)) continue;
      for await (const { tag } of this.returnedTo(queue, channel)) {
        if (mayHaveMissed) this.progress.set(tag, NEW);
      }
    }
  }

  /** Fetches messages until one is new or the queue is empty, and yields the requeued ones. */
  private async *returnedTo(queue: string, channel: ConsumerChannel): AsyncGenerator<Delivery> {
    for (let taken = 0; taken < MAX_TAKEN;) {
      // A temporary consumer is slow to set up, so each one takes twice as many messages as the last.
      const deliveries = this.canRequeue(queue)
        ? [(await channel.pull(queue)) ?? []].flat()
        : await channel.takeReady(taken + 1);
      yield* deliveries.filter(wasReturned);
      if (deliveries.length === 0 || !deliveries.every(wasReturned)) return;
      taken += deliveries.length;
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
      const progress = this.progressOf(delivery);
      // A delivery without a rank arrived after those that have one.
      const rank = this.ranks.get(delivery.tag) ?? rankAsNew(delivery);
      notes.set(name, (notes.get(name) ?? '') + progress);
      notes.set(ranksField(name), `${notes.get(ranksField(name)) ?? ''} ${rank}`.trimStart());
    }
    if (notes.size > 0)
      await this.write([...notes].map(([name, progress]) => ({ name, progress })));
  }

  private async write(notes: readonly { name: string; progress: string }[]): Promise<void> {
    const { redis, queueId } = this.options;
    const keys = { notes: redis.keys.handedBack(queueId) };
    await noteHandedBackScript.run(redis, keys, { ttlMs: NOTES_MS, notes });
  }

  private async requeueUnstarted(channel: ConsumerChannel): Promise<void> {
    // eslint-disable-next-line no-restricted-syntax -- The consumers are cancelled, so the nack cannot cause a redelivery loop.
    await channel.requeueSome(
      this.unstartedOn(channel).filter(({ queue }) => this.canRequeue(queue)),
    );
  }

  private async closeWhenSettled(channel: ConsumerChannel): Promise<void> {
    while (!this.isSettled(channel)) {
      await sleep(POLL_MS);
      // If a batch failed while the queue was paused, its tasks are waiting to be rerun individually. Requeue them,
      // because nothing may start during the pause.
      await this.requeueUnstarted(channel).catch(() => undefined);
    }
    await sleep(LINGER_MS);
    await channel.close();
    this.draining.delete(channel);
  }
}

const awaitMissed = (channels: readonly ConsumerChannel[]): Promise<unknown> =>
  Promise.all(channels.map((channel) => channel.awaitMissed()));

const needsNote = ({ delivery }: Held): boolean =>
  !carriesRank(delivery) || delivery.properties.messageId === undefined;

/** Names the field with the ranks for a note, one for each progress code. */
const ranksField = (name: string): string => `${name}:ranks`;

const nameOf = ({ properties, body }: Delivery): string =>
  sha256(`${properties.messageId ?? ''} ${body.toString('latin1')}`).slice(0, 24);

const noteHandedBackScript = luaScript(__dirname, 'noteHandedBack', {
  keys: { notes: lua.key },
  args: {
    ttlMs: lua.numeral,
    notes: lua.list({ name: lua.text, progress: lua.optional(lua.text) }),
  },
});
