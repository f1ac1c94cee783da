import { Alarm } from '../../core/alarm';
import { URGENT_IN_TURN } from '../../domain/message';
import type { Task } from '../../domain/task';

/**
 * The rank offset between priority classes. Ranks are timestamps in ms and this offset exceeds any timestamp, so a
 * higher class always sorts first.
 */
const LEAD = 2 ** 43;
const LEADS = { normal: 0, urgent: LEAD, redelivered: 2 * LEAD, promoted: 3 * LEAD };

export type Precedence = keyof typeof LEADS;

/** A position in a wait queue. The lowest rank goes first, and ties are broken by arrival time. */
export interface Position {
  readonly rank: number;
  /** When the delivery arrived (`performance.now()`). */
  readonly arrivedAt: number;
  readonly precedence: Precedence;
}

/** Returns a task's position in a wait queue. `time` is in ms, on a clock that all waiters in that queue share. */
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
  /** The deadline (`performance.now()`) at which the waiter is woken even if it is not at the head of the queue. */
  until = Infinity;

  /** @param key the task's idempotency key. The waiter does not poll while a task in this process holds that key. */
  constructor(
    public position: Position,
    readonly key = '',
  ) {
    super();
  }
}

interface WaitQueue {
  readonly waiters: Waiter[];
  /** Number of urgent waiters served consecutively. It is capped, so that normal waiters do not starve. */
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

  has(name: string): boolean {
    return this.queues.has(name);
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

  /**
   * Whether another waiter is ahead of a delivery. Omit `waiter` if the delivery has not joined the queue yet.
   *
   * Waiters with rank -Infinity are ignored, because they are duplicates of a task that has already started.
   */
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
   * Wakes every waiter whose deadline has passed. Also wakes the first waiter of each queue, in case it missed a Redis
   * notification.
   *
   * @param isInUse returns whether a task in this process holds the waiter's idempotency key. If so, the waiter is not
   *   woken before its deadline.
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

/**
 * Prevents starvation: after `URGENT_IN_TURN` consecutive urgent waiters, moves the first normal waiter to the head.
 */
function countTurn(queue: WaitQueue, left: Waiter): void {
  queue.urgentInTurn = left.position.precedence === 'urgent' ? queue.urgentInTurn + 1 : 0;
  if (queue.urgentInTurn < URGENT_IN_TURN) return;
  const normal = queue.waiters.find(({ position }) => position.precedence === 'normal');
  if (!normal) return;
  normal.position = { ...normal.position, rank: -LEADS.promoted, precedence: 'promoted' };
  queue.waiters.splice(queue.waiters.indexOf(normal), 1);
  queue.waiters.unshift(normal);
}
