import type { TaskName } from '../../../base/domain/task';
import type { RedisClient } from '../../../base/redis/client';
import { luaScript } from '../../../base/redis/script';
import { lua } from '../../../base/redis/scriptTypes';
import type { TaskView } from './getTask';

/*
 * A replayed task keeps the state `dead_lettered` until a trigger leases it, and programs get that state. The dashboard
 * and the CLI's text show `replayed` instead, so that nobody takes the old failure for a new one.
 */

const script = luaScript(__dirname, 'markReplayed', {
  keys: { task: lua.key },
  args: { deadId: lua.text },
  reply: lua.reply<number>(),
});

export async function markReplayed(
  redis: RedisClient,
  { queueId, key }: TaskName,
  deadId: string,
): Promise<void> {
  await script.run(redis, { task: redis.keys.task(queueId, key) }, { deadId });
}

export type ShownState = TaskView['report']['state'] | 'replayed';

export function shownState({ record, report }: Pick<TaskView, 'record' | 'report'>): ShownState {
  const isReplayed = record.replayedId !== undefined && record.replayedId === record.deadLetterId;
  return report.state === 'dead_lettered' && isReplayed ? 'replayed' : report.state;
}

export const REPLAYED = 'Its dead letter was replayed, and the task has not started again yet.';
