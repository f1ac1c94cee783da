import { sum } from '../../base/core/format';
import type { QueueSnapshot } from '../../operations/monitoring/snapshot';

/** Sums a value over queues. Returns undefined if the value is unknown for any queue that still exists. */
export function totalOf(
  queues: readonly QueueSnapshot[],
  of: (queue: QueueSnapshot) => number | undefined,
): number | undefined {
  const values = queues.map((queue) => of(queue) ?? (queue.exists === false ? 0 : undefined));
  return values.every((value) => value !== undefined) ? sum(values) : undefined;
}

/** Returns the total number of dead letters, counting a shared dead-letter queue only once. */
export const deadLetterTotal = (queues: readonly QueueSnapshot[]): number | undefined =>
  totalOf(
    [...new Map(queues.map((queue) => [queue.deadQueue, queue])).values()],
    ({ deadLetters }) => deadLetters,
  );
