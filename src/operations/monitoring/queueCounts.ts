import type { RedisClient } from '../../base/redis/client';
import { countOlderRetries } from '../../engine/tasks/lifecycle/retryNow';
import { countTasks } from '../../engine/tasks/lists/listTasks';
import type { QueueSnapshot } from './snapshot';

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
  const read = async ({ queueId, ready, now }: QueueSnapshot) => {
    const listed = await countTasks(redis, [queueId]);
    const { running: started = 0, suspended = 0, heldBack = 0 } = now ?? {};
    const executing = started - suspended;
    const running = Math.max(executing, listed.running.count);
    // Avoid double counting: a task that a trigger has claimed but that still waits for a rate limit is included in
    // both `running` and `heldBack`.
    const held = Math.max(0, heldBack - (running - executing));
    const counts = {
      queued: ready === undefined ? undefined : ready + held,
      running,
      retrying: listed.retrying.count + (await countOlderRetries(redis, queueId)),
      waiting: Math.max(suspended, listed.waiting.count),
    };
    return [queueId, counts] as const;
  };
  return new Map(await Promise.all(queues.map(read)));
}

/** The columns that the dashboard, `top` and `doctor` have in common. */
export const QUEUE_COLUMNS = {
  queued: 'Queued',
  running: 'Running',
  retrying: 'Retrying',
  waiting: 'Waiting',
  deadLetters: 'Dead letters',
  doneLastHour: 'Done (last hour)',
} as const;

type QueueColumn = keyof typeof QUEUE_COLUMNS;

export const QUEUE_COLUMN_ORDER = Object.keys(QUEUE_COLUMNS) as QueueColumn[];

/** Returns a queue's count for each column. A count is undefined if the server that provides it is unavailable. */
export function queueCounts(
  { queueId, deadLetters, doneLastHour }: QueueSnapshot,
  taskCounts: ReadonlyMap<string, TaskCounts> | undefined,
): Partial<Record<QueueColumn, number | undefined>> {
  return { ...taskCounts?.get(queueId), deadLetters, doneLastHour };
}
