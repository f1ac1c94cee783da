import type { QueueSnapshot } from '../../monitoring/snapshot';
import type { RedisClient } from '../../redis/client';
import { countTasks } from '../../tasks/lists/listTasks';
import { countOlderRetries } from '../../tasks/retryNow';
import { sum } from './ui/format';

/** The unfinished tasks of a queue. Each task counts once, in the state whose list has it. */
export interface TaskCounts {
  /** Ready in RabbitMQ, or held by a trigger. Undefined while RabbitMQ is unavailable. */
  readonly queued: number | undefined;
  readonly running: number;
  readonly retrying: number;
  readonly waiting: number;
}

/**
 * Combines the lists with what the triggers report, which includes the tasks beyond a full list and those of older
 * versions.
 *
 * @returns by queue ID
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
      // A leased task that waits for its rate limit is listed as running, and reported as held back.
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

/** Undefined if the value of an existing queue is unknown. */
export function totalOf(
  queues: readonly QueueSnapshot[],
  of: (queue: QueueSnapshot) => number | undefined,
): number | undefined {
  const values = queues.map((queue) => of(queue) ?? (queue.exists === false ? 0 : undefined));
  return values.every((value) => value !== undefined) ? sum(values) : undefined;
}

/** Queues may share a dead-letter queue, which counts once. */
export const deadLetterTotal = (queues: readonly QueueSnapshot[]): number | undefined =>
  totalOf(
    [...new Map(queues.map((queue) => [queue.deadQueue, queue])).values()],
    ({ deadLetters }) => deadLetters,
  );
