import { attemptsOf, type TaskName } from '../../../base/domain/task';
import type { RedisClient } from '../../../base/redis/client';
import { readTask } from '../../../base/redis/taskRecord';
import { listKey } from '../lists/relist';
import type { HistoryEntry } from '../records/historyEntries';

/** Returns whether another task of the queue has succeeded since this task first found a server unavailable. */
export async function failsAlone(redis: RedisClient, task: TaskName): Promise<boolean> {
  const record = await readTask(redis, task, 'historyBeforeReplay', 'history');
  const first = [record.historyBeforeReplay, record.history]
    .flatMap((history): HistoryEntry[] => attemptsOf(history))
    .find(({ obstacle }) => obstacle === 'unavailable' || obstacle === 'reported');
  if (!first) return false;
  const done = listKey(redis, task.queueId, 'done');
  return (await redis.ask((client) => client.zcount(done, `(${Date.parse(first.at)}`, '+inf'))) > 0;
}
