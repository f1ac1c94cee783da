import { chunksOf } from '../core/chunks';
import type { TaskName, TaskQuery } from '../domain/task';
import type { RedisClient } from '../redis/client';
import { readTask } from '../redis/taskRecord';
import { cancelQueried } from '../tasks/cancel';
import { type Canceled, cancelSwarm } from '../tasks/cancelSwarm';
import { cancelByName, type CanceledByName } from '../tasks/cancellations/cancelByName';
import type { NameKind } from '../tasks/locate';
import { retryNow, type RetryNowResult, retryQueueNow } from '../tasks/retryNow';
import { type Operator, queueRequest, type Report } from './operator';

/** How many tasks are canceled concurrently. */
const CHUNK = 100;

/**
 * Cancels a task and its descendants.
 *
 * @param task with `entered`, the name that the user gave, queued tasks with that name are canceled too
 */
export function cancelOneTask(
  operator: Operator,
  task: TaskQuery & { readonly entered?: TaskName & { readonly kinds: readonly NameKind[] } },
  stop: boolean,
): Promise<CanceledByName> {
  const { queueId, key, entered } = task;
  const request = { ...queueRequest('cancel', queueId), keys: [key], stop };
  return operator.perform(request, async (report) => {
    const result = await operator.withRedis((redis) =>
      entered
        ? cancelByName(redis, entered, { stop, cancelsAhead: true, isSingle: true })
        : cancelQueried(redis, task, { stop }),
    );
    reportCancel(result, stop, report);
    return result;
  });
}

/**
 * Cancels the unfinished tasks with exactly these keys, and their descendants. Returns how many are now canceled.
 *
 * @param selectedAt a task that arrived later is skipped, because it is a new task that reuses the key
 */
export function cancelTasks(
  operator: Operator,
  { queueId, keys }: { readonly queueId: string; readonly keys: readonly string[] },
  selectedAt: number,
  stop: boolean,
): Promise<number> {
  return operator.perform({ ...queueRequest('cancel', queueId), keys, stop }, async (report) => {
    let count = 0;
    const cancel = async (redis: RedisClient, key: string) => {
      const task = await readTask(redis, { queueId, key }, 'firstSeenAt', 'endedAt');
      if (task.endedAt !== undefined || (task.firstSeenAt ?? Infinity) > selectedAt) return;
      const result = await cancelSwarm(redis, { queueId, key }, { stop });
      reportCancel(result, stop, report);
      if (result.state === 'canceled') count += 1;
    };
    for (const chunk of chunksOf(keys, CHUNK))
      await operator.withRedis((redis) => Promise.all(chunk.map((key) => cancel(redis, key))));
    return count;
  });
}

function reportCancel(
  { canceled, state, canceledGroups }: Canceled,
  stop: boolean,
  report: Report,
): void {
  // `stop` also aborts the execution of a task that was canceled earlier.
  report(canceled || (stop && state === 'canceled'), { count: 1, [state]: 1 });
  if (canceledGroups) report(true, { canceled_groups: canceledGroups });
}

/** Runs the pending retries of the tasks with these keys now. */
export function retryTasks(
  operator: Operator,
  queueId: string,
  keys: readonly string[],
): ReturnType<typeof retryNow> {
  return operator.perform({ ...queueRequest('retry now', queueId), keys }, async (report) => {
    report(false, { count: keys.length });
    return reportRetry(await operator.withRedis((redis) => retryNow(redis, queueId, keys)), report);
  });
}

/** Runs all pending retries of a queue now. */
export function retryQueue(operator: Operator, queueId: string): Promise<RetryNowResult> {
  return operator.perform(queueRequest('retry now', queueId), async (report) =>
    reportRetry(await operator.withRedis((redis) => retryQueueNow(redis, queueId)), report),
  );
}

function reportRetry<T extends RetryNowResult>(result: T, report: Report): T {
  const { counts, startsTrial } = result;
  report(
    startsTrial || Boolean(counts.released ?? counts.queue_paused ?? counts.no_trigger),
    counts,
  );
  return result;
}
