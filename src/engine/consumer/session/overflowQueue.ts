import { Alarm } from '../../../base/core/alarm';
import { currentTime } from '../../../base/core/time';
import type { Delivery } from '../../../base/domain/message';
import { backlogKeyIn } from '../../../base/messages/backlogKey';
import { rankStampIn, rankOf } from '../../../base/messages/rank';
import type { SetAside } from '../../tasks/lifecycle/setAside';
import type { Driver, OverflowReader } from '../admission/driver';
import type { OverflowSource } from '../admission/ticket';

/**
 * An overflow queue is polled even when empty, because another process may add or requeue messages. The polling
 * interval grows exponentially between these two values.
 */
const FIRST_POLL_MS = 500;
const MAX_POLL_MS = 8000;

export interface OverflowQueueOptions {
  readonly driver: Driver;
  readonly setAside: SetAside;
  /** Fetches the next message from a queue, or undefined if it is empty. Rejects if the channel has closed. */
  pull(queue: string): Promise<Delivery | undefined>;
  /** Processes a delivery, and resolves when the scheduler knows of it or it is settled. Must not reject. */
  take(delivery: Delivery, source: OverflowSource): Promise<void>;
  /** Moves a delivery from the overflow queue back to the task queue. Must not reject. */
  giveBack(delivery: Delivery): Promise<void>;
  /**
   * Whether tasks may run straight from an overflow queue. False if RabbitMQ's `consumer_timeout` is too short for Task
   * Timeout, in which case they are moved back to the task queue.
   */
  readonly mayRun: boolean;
}

/**
 * Reads one overflow queue: a RabbitMQ queue for the waiting tasks of one tenant or idempotency key (its `backlogKey`).
 *
 * The queue is read with `basic.get`, whenever the scheduler says so. A subscription would prefetch many deliveries,
 * and under a low tenant limit they would wait long enough to exceed RabbitMQ's consumer timeout.
 */
export class OverflowQueue implements OverflowReader {
  backlogKey: string | undefined;
  private readonly turn = new Alarm();
  private readonly poll = new Alarm();
  private head: Delivery | undefined;

  /** @param changed called when a tenant or key has started or stopped using this queue, with the previous one */
  constructor(
    readonly queue: string,
    private readonly options: OverflowQueueOptions,
    private readonly signal: AbortSignal,
    private readonly changed: (before: string | undefined) => void,
  ) {
    options.setAside.reads(queue, signal);
    signal.addEventListener('abort', () => [this.turn, this.poll].forEach((one) => one.wake()));
  }

  pull(): void {
    this.turn.wake();
  }

  filled(): void {
    this.poll.wake();
  }

  usedBy(backlogKey: string | undefined): void {
    const before = this.backlogKey;
    this.backlogKey = backlogKey;
    this.changed(before);
  }

  /**
   * Fetches the first message to learn which tenant or key uses this queue. New tasks of that tenant or key can then be
   * queued behind the existing tasks.
   */
  async peek(): Promise<void> {
    this.head = await this.next();
  }

  /** Reads the overflow queue until the signal aborts. Rethrows errors from `pull`. */
  async read(): Promise<void> {
    for (let pollMs = FIRST_POLL_MS; !this.signal.aborted;) {
      const delivery = this.head ?? (await this.next());
      this.head = undefined;
      if (delivery) await this.admit(delivery);
      else await this.poll.woken(performance.now() + pollMs);
      pollMs = delivery ? FIRST_POLL_MS : Math.min(2 * pollMs, MAX_POLL_MS);
    }
  }

  private async next(): Promise<Delivery | undefined> {
    const { driver, setAside, mayRun } = this.options;
    const overflowQueue = this.queue;
    if (this.signal.aborted) return undefined;
    driver.step({ kind: 'overflow_ready', overflowQueue });
    await this.turn.woken();
    const askedAt = currentTime();
    const pulled = this.signal.aborted ? undefined : await this.options.pull(overflowQueue);
    if (this.signal.aborted) return undefined;
    setAside.hasRead(overflowQueue, pulled, askedAt);
    const delivery = pulled && { ...pulled, rank: rankOf(pulled) };
    const head = delivery && {
      backlogKey: backlogKeyIn(delivery),
      rank: delivery.rank,
      isRedelivered: delivery.redelivered,
      ageMs: Math.max(0, askedAt - (rankStampIn(delivery)?.movedAt ?? 0)),
    };
    driver.step({ kind: 'overflow_read', overflowQueue, head: mayRun ? head : undefined });
    return delivery;
  }

  private async admit(delivery: Delivery): Promise<void> {
    const { take, giveBack, mayRun } = this.options;
    // Overflow messages have a header that names their tenant or key. A message without it is left over from when this
    // queue had another use, such as fair queuing, and goes back to the task queue.
    const backlogKey = backlogKeyIn(delivery);
    if (!mayRun || backlogKey === undefined) await giveBack(delivery);
    else await take(delivery, { overflowQueue: this.queue, backlogKey });
  }
}
