import { Alarm } from '../../core/alarm';
import { URGENT_IN_TURN } from '../../domain/message';
import type { Task } from '../../domain/task';

/** Ranks are times in ms. Subtracting a multiple of this one puts a waiter ahead of all those with a smaller multiple. */
const LEAD = 2 ** 43;
const LEADS = { normal: 0, urgent: LEAD, redelivered: 2 * LEAD, promoted: 3 * LEAD };

export type Precedence = keyof typeof LEADS;

/** A position in a wait queue. The lowest rank goes first, and of equal ranks the delivery that arrived first. */
export interface Position {
  readonly rank: number;
  /** ms of the monotonic clock. */
  readonly arrivedAt: number;
  readonly precedence: Precedence;
}

/** @param time ms of any clock that all waiters of a queue share */
export const positionOf = (
  time: number,
  { arrivedAt }: Task,
  precedence: Precedence = 'normal',
): Position => ({
  rank: time - LEADS[precedence],
  arrivedAt,
  precedence,
});

export const goesBefore = (one: Position, other: Position): boolean =>
  one.rank === other.rank ? one.arrivedAt <= other.arrivedAt : one.rank < other.rank;

/** An entry in a wait queue. */
export class Waiter extends Alarm {
  /** When the waiter is woken even if it is not the head, ms of the monotonic clock. */
  until = Infinity;

  /** @param key the task key that the waiter needs, as passed to `isInUse` */
  constructor(
    public position: Position,
    readonly key = '',
  ) {
    super();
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
    const at =
      queue.waiters.findLastIndex(({ position }) => goesBefore(position, waiter.position)) + 1;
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
  isBehind(name: string, position: Position, waiter?: Waiter): boolean {
    const first = this.queues.get(name)?.waiters.find((one) => one.position.rank > -Infinity);
    if (first === undefined || first === waiter) return false;
    return waiter !== undefined || goesBefore(first.position, position);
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
  queue.urgentInTurn = left.position.precedence === 'urgent' ? queue.urgentInTurn + 1 : 0;
  if (queue.urgentInTurn < URGENT_IN_TURN) return;
  const normal = queue.waiters.find(({ position }) => position.precedence === 'normal');
  if (!normal) return;
  normal.position = { ...normal.position, rank: -LEADS.promoted, precedence: 'promoted' };
  queue.waiters.splice(queue.waiters.indexOf(normal), 1);
  queue.waiters.unshift(normal);
}
