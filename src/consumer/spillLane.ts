import { Alarm } from '../core/alarm';
import type { Delivery } from '../domain/message';
import { groupIn } from '../messages/backlogGroup';
import { sentAtOf } from '../messages/decode';
import type { Backlog, OpenLane } from './admission/backlog';
import type { LaneTurn } from './admission/ticket';

/**
 * An overflow queue is polled even when empty, because another process may add or requeue messages. The polling
 * interval grows exponentially between these two values.
 */
const FIRST_POLL_MS = 500;
const MAX_POLL_MS = 8000;

export interface SpillLaneOptions {
  readonly backlog: Backlog;
  /** Fetches the next message from a queue, or undefined if it is empty. Rejects if the channel has closed. */
  pull(queue: string): Promise<Delivery | undefined>;
  /** Processes a delivery, and resolves when it is settled. Must not reject. */
  take(delivery: Delivery, turn: LaneTurn): Promise<void>;
  /** Moves a delivery from the overflow queue back to the task queue. Must not reject. */
  giveBack(delivery: Delivery): Promise<void>;
  /**
   * Whether tasks may run straight from an overflow queue. False if RabbitMQ's `consumer_timeout` is too short for Task
   * Timeout, in which case they are moved back to the task queue.
   */
  readonly mayRun: boolean;
}

/**
 * A `SpillLane` reads one overflow queue: a RabbitMQ queue for the waiting tasks of one tenant or idempotency key (its
 * `group`). `group` is set when the queue is assigned or a task is found in it, and cleared when the queue is empty.
 *
 * The queue is read with `basic.get`, one task ahead of the running tasks. A subscription would prefetch many
 * deliveries, and under a low tenant limit they would wait long enough to exceed RabbitMQ's consumer timeout.
 */
export class SpillLane implements OpenLane {
  group: string | undefined;
  front = Infinity;
  private readonly reader = new Alarm();
  /** `expected` counts the tasks being moved into this overflow queue, and `arrivals` counts the completed moves. */
  private expected = 0;
  private arrivals = 0;
  private head: Delivery | undefined;
  /** Whether reading is paused until the in-process backlog shrinks. If so, each backlog change wakes the reader. */
  private isHeldUp = false;

  /** @param changed called when a read shows that a tenant or key has started or stopped using this queue */
  constructor(
    readonly queue: string,
    private readonly options: SpillLaneOptions,
    private readonly changed: (group: string) => void,
  ) {}

  expect(sentAt: number): () => void {
    if (this.front === Infinity) this.front = sentAt;
    this.expected += 1;
    return () => {
      this.expected -= 1;
      this.arrivals += 1;
      this.reader.wake();
    };
  }

  /**
   * Fetches the first message to learn which tenant or key uses this queue. New tasks of that tenant or key can then be
   * queued behind the existing tasks.
   */
  async peek(): Promise<void> {
    this.head = await this.pull();
  }

  /** Reads the overflow queue until the signal aborts. Rethrows errors from `pull`. */
  async read(signal: AbortSignal): Promise<void> {
    this.options.backlog.onChange(() => this.isHeldUp && this.reader.wake(), signal);
    signal.addEventListener('abort', () => this.reader.wake(), { once: true });
    let pollMs = FIRST_POLL_MS;
    for (let last: Delivery | undefined; !signal.aborted;) {
      this.isHeldUp = this.mustWaitAfter(last);
      if (this.isHeldUp) {
        await this.reader.woken();
        continue;
      }
      last = this.head ?? (await this.pull());
      this.head = undefined;
      if (last) {
        pollMs = FIRST_POLL_MS;
        await this.admit(last);
      } else {
        await this.reader.woken(performance.now() + pollMs);
        pollMs = Math.min(2 * pollMs, MAX_POLL_MS);
      }
    }
  }

  private mustWaitAfter(last: Delivery | undefined): boolean {
    // Never pause after a redelivered message. RabbitMQ may requeue messages out of order, so the redelivered task
    // could be waiting for a task that has yet to be read from this queue.
    if (this.head || last?.redelivered || !this.options.mayRun) return false;
    const group = (last && groupIn(last)) ?? this.group;
    return group !== undefined && this.options.backlog.holdsUp(this, group);
  }

  private async pull(): Promise<Delivery | undefined> {
    const { arrivals, group: before } = this;
    const delivery = await this.options.pull(this.queue);
    if (delivery && this.options.mayRun) {
      this.group ??= groupIn(delivery);
      this.front = sentAtOf(delivery) ?? Infinity;
    } else if (this.expected === 0 && this.arrivals === arrivals) {
      this.group = undefined;
      this.front = Infinity;
    }
    const group = this.group ?? before;
    if (group !== undefined && this.group !== before) this.changed(group);
    return delivery;
  }

  /** Starts processing a delivery, and resolves once it is running, is waiting in the backlog, or is settled. */
  private async admit(delivery: Delivery): Promise<void> {
    const { backlog, take, giveBack, mayRun } = this.options;
    // Overflow messages have a header that names their tenant or key. A message without it is left over from when this
    // queue had another use, such as fair queuing, and goes back to the task queue.
    const group = groupIn(delivery);
    if (!mayRun || group === undefined) return await giveBack(delivery);
    // All overflow queues share a limit on messages that are fetched but not yet running. Redelivered messages do not
    // count towards it. They are fetched without pausing, so they could use up the limit and stall the other queues.
    const release = delivery.redelivered ? undefined : backlog.pulledFrom(this.queue);
    await new Promise<void>((waits) => {
      const runs = () => {
        release?.();
        waits();
      };
      void take(delivery, { lane: this.queue, group, waits, runs }).then(runs);
    });
  }
}
