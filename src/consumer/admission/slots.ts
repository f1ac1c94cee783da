import { ClosedError } from '../../core/retryWhileUnavailable';
import type { Task } from '../../domain/task';
import { isUrgent } from '../../messages/backlogGroup';
import { type Gate, PASS, type Requeue } from './gate';
import { type HoldSettings, holdUntil, REQUEUE } from './holdTimes';
import type { Slot } from './ticket';
import { positionOf, Waiter, WaitQueues } from './waitQueues';

/**
 * A semaphore for running tasks, with a limit that can change. Urgent tasks go first, and the rest go in delivery
 * order. Ordering by send time would let old tasks from an overflow queue starve the main queue.
 */
export class Slots {
  private readonly queues = new WaitQueues();
  private count = 0;

  constructor(
    private readonly limit: () => number,
    private readonly settings: HoldSettings,
  ) {}

  get taken(): number {
    return this.count;
  }

  slotOf(task: Task, signal: AbortSignal): Slot {
    let isTaken = false;
    const slot: Slot = {
      isWaiting: false,
      take: async () => {
        if (isTaken) return true;
        if (this.queues.isEmpty && this.count < this.limit()) {
          this.count += 1;
          isTaken = true;
        } else {
          slot.isWaiting = true;
          isTaken = await this.wait(task, signal);
          slot.isWaiting = false;
        }
        return isTaken;
      },
      free: () => {
        if (!isTaken) return;
        isTaken = false;
        this.count -= 1;
        this.queues.wake('');
      },
    };
    return slot;
  }

  /**
   * Wakes all waiters. Call when the limit grows, when deliveries are aborted, and periodically to enforce timeouts.
   */
  wakeAll(): void {
    this.queues.wakeAll();
  }

  private async wait(task: Task, signal: AbortSignal): Promise<boolean> {
    const until = holdUntil('slot', task, this.settings);
    const position = positionOf(task.arrivedAt, task, isUrgent(task) ? 'urgent' : 'normal');
    const waiter = this.queues.join('', new Waiter(position));
    try {
      do {
        await waiter.woken();
        if (signal.aborted) throw new ClosedError('closed');
        if (performance.now() >= until) return false;
      } while (this.count >= this.limit());
      this.count += 1;
      return true;
    } finally {
      this.queues.leave('', waiter);
    }
  }
}

/**
 * Waits for a concurrency slot. RabbitMQ's prefetch count cannot enforce the concurrency limit, because the consumer
 * raises that count while deliveries are blocked, for example by a tenant limit.
 */
export const slotGate: Gate<Requeue, unknown> = async ({ slot }) =>
  (await slot.take()) ? PASS : REQUEUE;
