import type { GroupMembership, GroupName } from '../../../base/domain/groups';
import type { TaskName } from '../../../base/domain/task';
import type { RedisClient } from '../../../base/redis/client';
import { GroupProgress } from '../../groups/progress';
import { relist } from '../lists/relist';
import { keepIds } from '../records/idIndex';

export interface EndedTask extends TaskName {
  readonly child?: GroupMembership | undefined;
  /** The group whose join task this is. */
  readonly joined?: GroupName | undefined;
  /**
   * How long Redis keeps the record of a task that ended outside its trigger, in ms. Unset for a trigger's delivery,
   * whose list entry and IDs are written in batches by `ListWriter` and `IdWriter`.
   */
  readonly rememberedMs?: number | undefined;
}

/**
 * Applies the effects of a task's end that `end_task` cannot, because their keys are in other Cluster slots or are
 * shared by all tasks. Everything that ends a task calls this, and calls it again after a crash. Each effect must
 * therefore be idempotent, and follow the task's record: the task may not have ended, or may be running again.
 *
 * @param progress by default, fails at once while Redis is unavailable
 */
export async function afterEnd(
  redis: RedisClient,
  task: EndedTask,
  progress = new GroupProgress(redis, { limitMs: 0 }),
): Promise<void> {
  const { child, joined, rememberedMs } = task;
  if (child) await progress.countTask(child, task);
  if (joined) await progress.countJoin(joined, task);
  if (rememberedMs === undefined) return;
  // Best effort: the task has ended even if these updates fail, and readers repair the task lists.
  await Promise.allSettled([
    keepIds(redis, task, rememberedMs),
    relist(redis, task.queueId, [task.key]),
  ]);
}
