import { Alarm } from '../core/alarm';
import type { Delivery } from '../domain/message';
import { groupIn } from '../messages/backlogGroup';
import { sentAtOf } from '../messages/decode';
import type { Backlog, OpenLane } from './admission/backlog';
import type { LaneTurn } from './admission/ticket';

/** How an empty lane is polled, ms: another process may fill it, or return its deliveries. The interval doubles. */
const FIRST_POLL_MS = 500;
const MAX_POLL_MS = 8000;

export interface SpillLaneOptions {
  readonly backlog: Backlog;
  /** The next message of a queue; undefined when it has none. Rejects when the channel has ended. */
  pull(queue: string): Promise<Delivery | undefined>;
  /** Processes a delivery, and resolves when it is settled. Must not reject. */
  take(delivery: Delivery, turn: LaneTurn): Promise<void>;
  /** Moves a delivery back to the queue. Must not reject. */
  giveBack(delivery: Delivery): Promise<void>;
  /** False if tasks must not run from a lane, because its consumer timeout is too short for them. */
  readonly mayRun: boolean;
}

/**
 * One spill lane, as this process sees it. The lane is open for a group from the moment that it is lent, or one of the
 * group's tasks is found in it, until it is found empty.
 *
 * It is read with `basic.get`, one task ahead of those that run: a consumer would hold its whole prefetch, at the speed of
 * the tenant's limit, and outlast the consumer timeout.
 */
export class SpillLane implements OpenLane {
  group: string | undefined;
  front = Infinity;
  private readonly reader = new Alarm();
  /** Tasks on their way into the lane, and how many have arrived so far. */
  private expected = 0;
  private arrivals = 0;
  private head: Delivery | undefined;
  /** Reading is paused until tasks that wait in the trigger have left the backlog. Each backlog change wakes the reader. */
  private isHeldUp = false;

  /** @param changed called when the reader opens or closes the lane */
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

  /** Finds out whose lane this is, before new tasks of that group come from the queue. */
  async peek(): Promise<void> {
    this.head = await this.pull();
  }

  /** Runs until the signal aborts. @throws what `pull` throws */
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
    // What was unacknowledged before is read at once. RabbitMQ may return it out of order, and a task must not wait for an
    // earlier one that is behind it in the lane.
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

  /** Resolves when the delivery runs, has a place in the backlog, or is settled. */
  private async admit(delivery: Delivery): Promise<void> {
    const { backlog, take, giveBack, mayRun } = this.options;
    // A message without a group is left from a time when the trigger had more lanes for other purposes.
    const group = groupIn(delivery);
    if (!mayRun || group === undefined) return await giveBack(delivery);
    // Redeliveries are read at once, however many there are. They must not hold up other lanes.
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
