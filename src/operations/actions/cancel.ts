import { chunksOf } from '../../base/core/chunks';
import { currentTime } from '../../base/core/time';
import { sleep } from '../../base/core/timers';
import type { TaskQuery } from '../../base/domain/task';
import type { RedisClient } from '../../base/redis/client';
import { signerOf } from '../../base/redis/signingKeys';
import { readTask } from '../../base/redis/taskRecord';
import {
  cancelByName,
  type CancelByNameOptions,
  type CanceledByName,
  type CancelQuery,
} from '../../engine/tasks/cancel/cancelByName';
import {
  type Canceled,
  type CancelOptions,
  cancelSwarm,
} from '../../engine/tasks/cancel/cancelSwarm';
import { cancelQueried } from '../../engine/tasks/cancel/cancelTask';
import { ExecutionStops, type WithStop } from '../../engine/tasks/cancel/stopRequests';
import { type Operator, queueRequest, type Report } from './operator';

/** What happens to the executions of canceled tasks. */
export type Stop =
  | { readonly kind: 'none' }
  /** Only the executions' LLM requests are aborted, as before node version 4. */
  | { readonly kind: 'abort_requests' }
  /** The executions are stopped, except those whose IDs are in `spared`. */
  | { readonly kind: 'end_executions'; readonly spared: readonly string[] };

export const NO_STOP: Stop = { kind: 'none' };

export const END_EXECUTIONS: Stop = { kind: 'end_executions', spared: [] };

/** Runs a cancellation, and waits until the executions that it stops have ended. */
export async function stopping<T extends object>(
  { withRedis }: Operator,
  stop: Stop,
  cancel: (redis: RedisClient, options: CancelOptions) => Promise<T>,
): Promise<WithStop<T>> {
  const executions = stop.kind === 'end_executions' ? new ExecutionStops(stop.spared) : undefined;
  return await withRedis(async (redis) => {
    const result = await cancel(redis, { stop: stop.kind !== 'none', executions });
    const state = await executions?.confirm(redis);
    return { ...result, ...(state && { stop: state }) };
  });
}

/** Makes `currentTime` follow the Redis clock, as it does in the processes that date the tasks. */
export const syncClock = (redis: RedisClient): Promise<unknown> => signerOf(redis).ready();

/**
 * Waits until the current second is over, unless all of the queue's tasks have come from this package. Other senders
 * date their messages in whole seconds, and one that is sent after a Cancel must not seem to be older.
 */
export async function outlastTimestamps({ withRedis }: Operator, queueId: string): Promise<void> {
  const until = Math.floor(currentTime() / 1000) * 1000 + 1000;
  const [runs, foreign] = await withRedis((redis) =>
    redis.ask((client) => client.hmget(redis.keys.counts(queueId), 'runs', 'foreign')),
  );
  await sleep(runs && !foreign ? 2 : until + 2 - currentTime());
}

/**
 * Cancels a task and its descendants. With `kinds`, it cancels all tasks that have been sent with this name: call
 * `outlastTimestamps` after the last name.
 */
export function cancelOneTask(
  operator: Operator,
  task: TaskQuery | CancelQuery,
  stop: Stop,
  byName: Omit<CancelByNameOptions, keyof CancelOptions> = {},
): Promise<WithStop<CanceledByName>> {
  const request = {
    ...queueRequest('cancel', task.queueId),
    keys: [task.key],
    stop: stop.kind !== 'none',
  };
  return operator.perform(request, (report) =>
    stopping(operator, stop, async (redis, options) => {
      await syncClock(redis);
      const result: CanceledByName =
        'kinds' in task
          ? await cancelByName(redis, task, { ...options, ...byName })
          : await cancelQueried(redis, task, options);
      if (result.isPending) report(true, { count: 1, pending: 1 });
      else reportCancel(result, options.stop, report);
      // Even if the known task has ended, the stored cancellation may drop a queued one.
      report('kinds' in task);
      return result;
    }),
  );
}

/** How many tasks are canceled concurrently. */
const CHUNK = 100;

/**
 * Cancels the unfinished tasks with exactly these keys, and their descendants. Returns how many are now canceled.
 *
 * @param selectedAt a task that arrived later is skipped, because it is a new task that reuses the key
 */
export function cancelTasks(
  operator: Operator,
  { queueId, keys }: { readonly queueId: string; readonly keys: readonly string[] },
  selectedAt: number,
  stop: Stop,
): Promise<WithStop<{ readonly count: number }>> {
  return operator.perform(
    { ...queueRequest('cancel', queueId), keys, stop: stop.kind !== 'none' },
    (report) =>
      stopping(operator, stop, async (redis, options) => {
        let count = 0;
        const cancel = async (key: string) => {
          const task = await readTask(redis, { queueId, key }, 'firstSeenAt', 'endedAt');
          if (task.endedAt !== undefined || (task.firstSeenAt ?? Infinity) > selectedAt) return;
          const date = { at: currentTime(), allowsResend: true } as const;
          const result = await cancelSwarm(redis, { queueId, key }, { ...options, date });
          reportCancel(result, options.stop, report);
          if (result.state === 'canceled') count += 1;
        };
        for (const chunk of chunksOf(keys, CHUNK)) await Promise.all(chunk.map(cancel));
        return { count };
      }),
  );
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
