import { URGENT_IN_TURN } from '../../domain/message';

/** Ranks are times in ms. Subtracting this one puts an urgent waiter ahead of all others. */
const URGENT_LEAD = 2 ** 43;

/** @param time ms of any clock that all waiters of a queue share */
export const rankOf = (time: number, isUrgent: boolean): number =>
  isUrgent ? time - URGENT_LEAD : time;

/** An entry in a wait queue. */
export class Waiter {
  private isWoken = false;
  private resolve = (): void => undefined;
  /** When the waiter is woken even if it is not the head, ms of the monotonic clock. */
  until = Infinity;

  /**
   * @param rank the lowest goes first, and equal ranks are FIFO
   * @param key the task key that the waiter needs, as passed to `isInUse`
   */
  constructor(
    public rank: number,
    readonly isUrgent = false,
    readonly key = '',
  ) {}

  /**
   * Resolves when the waiter should check its condition and its deadline again.
   *
   * @param at when to resolve without a wake-up, ms of the monotonic clock; 0: never
   */
  async woken(at = 0): Promise<void> {
    const timer =
      at > 0 ? setTimeout(() => this.wake(), Math.max(0, at - performance.now())) : undefined;
    if (!this.isWoken) await new Promise<void>((resolve) => (this.resolve = resolve));
    clearTimeout(timer);
    this.isWoken = false;
  }

  wake(): void {
    this.isWoken = true;
    this.resolve();
  }
}

interface WaitQueue {
  readonly waiters: Waiter[];
  /** Urgent waiters that have left as the head since the last normal one did. */
  urgentInTurn: number;
}

/**
 * Named in-process wait queues, ordered by rank. A waiter is woken when it becomes the head of its queue, and again
 * whenever its condition may have changed. Wake-ups can be spurious, so waiters check in a loop.
 */
export class WaitQueues {
  private readonly queues = new Map<string, WaitQueue>();

  get isEmpty(): boolean {
    return this.queues.size === 0;
  }

  join(name: string, waiter: Waiter): Waiter {
    const queue = this.queues.get(name) ?? { waiters: [], urgentInTurn: 0 };
    this.queues.set(name, queue);
    const at = queue.waiters.findLastIndex(({ rank }) => rank <= waiter.rank) + 1;
    queue.waiters.splice(at, 0, waiter);
    if (at === 0) waiter.wake();
    return waiter;
  }

  leave(name: string, waiter: Waiter): void {
    const queue = this.queues.get(name);
    if (!queue) return;
    const at = queue.waiters.indexOf(waiter);
    queue.waiters.splice(at, 1);
    if (queue.waiters.length === 0) this.queues.delete(name);
    else if (at === 0) countTurn(queue, waiter);
    this.wake(name);
  }

  /** Whether another waiter is ahead of a delivery, which may not have joined yet. Ranks of -Infinity do not count. */
  isBehind(name: string, rank: number, waiter?: Waiter): boolean {
    const first = this.queues.get(name)?.waiters.find((one) => one.rank > -Infinity);
    return first !== undefined && first !== waiter && (waiter !== undefined || first.rank <= rank);
  }

  /** Wakes the head of a queue. */
  wake(name: string): void {
    this.queues.get(name)?.waiters[0]?.wake();
  }

  wakeAll(): void {
    for (const { waiters } of this.queues.values()) waiters.forEach((waiter) => waiter.wake());
  }

  /**
   * Wakes waiters whose deadline has passed, and the head of each queue in case a notification was lost.
   *
   * @param isInUse whether this process knows that the key is still in use
   */
  wakeDue(isInUse: (key: string) => boolean): void {
    const now = performance.now();
    for (const { waiters } of this.queues.values()) {
      waiters.forEach((waiter, at) => {
        if (waiter.until <= now || (at === 0 && !isInUse(waiter.key))) waiter.wake();
      });
    }
  }
}

/** Moves the first normal waiter to the head when urgent ones have had their turns. */
function countTurn(queue: WaitQueue, left: Waiter): void {
  queue.urgentInTurn = left.isUrgent ? queue.urgentInTurn + 1 : 0;
  if (queue.urgentInTurn < URGENT_IN_TURN) return;
  const normal = queue.waiters.find(({ isUrgent }) => !isUrgent);
  if (!normal) return;
  normal.rank = -2 * URGENT_LEAD;
  queue.waiters.splice(queue.waiters.indexOf(normal), 1);
  queue.waiters.unshift(normal);
}
