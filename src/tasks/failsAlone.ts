import { attemptsOf, type TaskName } from '../domain/task';
import type { RedisClient } from '../redis/client';
import { readTask } from '../redis/taskRecord';
import type { HistoryEntry } from './historyEntries';
import { listKey } from './lists/relist';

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
