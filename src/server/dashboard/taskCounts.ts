import { sum } from '../../core/format';
import type { QueueSnapshot } from '../../monitoring/snapshot';
import type { RedisClient } from '../../redis/client';
import { countTasks } from '../../tasks/lists/listTasks';
import { countOlderRetries } from '../../tasks/retryNow';

/**
 * The number of unfinished tasks in a queue, by state. Each task is counted once, under the same state as on the Tasks
 * screen.
 */
export interface TaskCounts {
  /**
   * Tasks that are ready in RabbitMQ, or that a trigger has received but not started. Undefined while RabbitMQ is
   * unavailable.
   */
  readonly queued: number | undefined;
  readonly running: number;
  readonly retrying: number;
  readonly waiting: number;
}

/**
 * Counts unfinished tasks by combining the per-state task lists in Redis with the triggers' own counts. The lists alone
 * would miss tasks beyond their size limit and tasks run by older versions.
 *
 * @returns the counts, keyed by queue ID
 * @compat 1.1.0 data
 */
export async function readTaskCounts(
  redis: RedisClient,
  queues: readonly QueueSnapshot[],
): Promise<Map<string, TaskCounts>> {
  const ids = queues.map(({ queueId }) => queueId);
  const [lists, olderRetries] = await Promise.all([
    countTasks(redis, ids),
    Promise.all(ids.map((id) => countOlderRetries(redis, id))),
  ]);
  return new Map(
    queues.map(({ queueId, ready, now }, at) => {
      const listed = lists.get(queueId);
      const { running: started = 0, suspended = 0, heldBack = 0 } = now ?? {};
      const executing = started - suspended;
      const running = Math.max(executing, listed?.running.count ?? 0);
      // Avoid double counting: a task that a trigger has claimed but that still waits for a rate limit is included in
      // both `running` and `heldBack`.
      const held = Math.max(0, heldBack - (running - executing));
      const counts = {
        queued: ready === undefined ? undefined : ready + held,
        running,
        retrying: (listed?.retrying.count ?? 0) + (olderRetries[at] ?? 0),
        waiting: Math.max(suspended, listed?.waiting.count ?? 0),
      };
      return [queueId, counts];
    }),
  );
}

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
