import { DAY_MS } from '../core/time';
import { parseMembership } from '../domain/groups';
import { MAX_DELAY_MS } from '../domain/settings';
import type { TaskName } from '../domain/task';
import { haltGroup } from '../groups/cancel';
import { unknownGroup } from '../groups/get';
import { childGroupsOf } from '../groups/parent';
import { GroupProgress } from '../groups/progress';
import type { RedisClient } from '../redis/client';
import { luaScript } from '../redis/script';
import { readTask } from '../redis/taskRecord';
import { keepIds } from './ids/idIndex';
import { relist } from './lists/relist';

/*
 * A cancel walks down a swarm: from a task to the groups that it fanned out, and from a group to the children that have
 * started. Queued children are not visited: their trigger drops them when it sees that their group is halted. Each step
 * blocks new work below it before it reads what exists there, so no child or nested group escapes, and each is safe to repeat.
 */

/** How long a canceled task is kept, ms: its first delivery may come after the longest delay. */
export const REMEMBER_CANCELED_MS = MAX_DELAY_MS + DAY_MS;

export interface Canceled {
  /** Whether this call canceled the task. */
  readonly canceled: boolean;
  /** The state of the task now. It is not canceled if it had already ended. */
  readonly state: 'canceled' | 'done' | 'dead_lettered';
  /** How many of the groups that it fanned out were still open and are canceled now. Absent for none. */
  readonly canceledGroups?: number;
}

export interface CancelOptions {
  /** Whether to abort the running LLM requests of the canceled tasks, and to refuse their next ones. */
  readonly stop: boolean;
}

/** Cancels the task with exactly this key, and everything below it. The groups of a task that has ended are canceled too. */
export async function cancelSwarm(
  redis: RedisClient,
  task: TaskName,
  options: CancelOptions,
): Promise<Canceled> {
  return (await cancelTree(redis, task, options, 'also if unknown')) as Canceled;
}

/** Cancels everything below a task, but not the task itself. */
export async function cancelDescendants(
  redis: RedisClient,
  task: TaskName,
  options: CancelOptions,
): Promise<void> {
  const { childGroups } = await readTask(redis, task, 'childGroups');
  await abandonGroups(redis, await childGroupsOf(redis, task, childGroups), options);
}

/**
 * Cancels the children of a group that have not ended, and everything below them. Its join still arrives, or the execution
 * that waits for it continues.
 *
 * @returns whether this call closed the group
 * @throws ValidationError when the group does not exist, or is no longer kept
 */
export async function cancelGroup(
  redis: RedisClient,
  group: string,
  options: CancelOptions,
): Promise<{ readonly canceled: boolean }> {
  const halted = await haltGroup(redis, group, false);
  if (!halted) throw unknownGroup(group);
  for await (const tasks of halted.startedTasks()) await cancelAll(redis, tasks, options);
  await halted.announce();
  return { canceled: halted.wasOpen };
}

/**
 * Cancels groups whose starter was stopped, with their joins. Unknown groups are skipped.
 *
 * @returns how many were open
 */
export async function abandonGroups(
  redis: RedisClient,
  groups: readonly string[],
  options: CancelOptions,
): Promise<number> {
  const abandon = async (group: string): Promise<number> => {
    const halted = await haltGroup(redis, group, true);
    if (!halted) return 0;
    const { join } = halted;
    // The join is still published, and dropped as canceled: that tells its outer group and its callbacks.
    const ofJoin =
      join && (await cancelTree(redis, join, options, join.hasEnded ? 'known' : 'also if unknown'));
    for await (const tasks of halted.startedTasks()) await cancelAll(redis, tasks, options);
    await halted.announce();
    return Number(halted.wasOpen) + (ofJoin?.canceledGroups ?? 0);
  };
  return (await Promise.all(groups.map(abandon))).reduce((sum, count) => sum + count, 0);
}

async function cancelAll(
  redis: RedisClient,
  tasks: readonly TaskName[],
  options: CancelOptions,
): Promise<void> {
  await Promise.all(tasks.map((task) => cancelTree(redis, task, options, 'known')));
}

/**
 * @param which `known` leaves a task alone that Redis has forgotten, which would otherwise be recorded as canceled
 * @returns undefined for such a task
 */
async function cancelTree(
  redis: RedisClient,
  { queueId, key }: TaskName,
  options: CancelOptions,
  which: 'known' | 'also if unknown',
): Promise<Canceled | undefined> {
  const { keys } = redis;
  const stops = options.stop ? keys.stops(queueId) : '';
  const [reply, membership, childGroups] = (await redis.run(
    cancelTaskScript,
    [keys.task(queueId, key), keys.pendingOutcomes(queueId), ...keys.ends(queueId)],
    [REMEMBER_CANCELED_MS, keys.outcomes(queueId), key, stops, which === 'known' ? 1 : 0],
  )) as [Canceled['state'] | 'already' | 'unknown', string, string];
  if (reply === 'unknown') return undefined;
  const groups = await childGroupsOf(redis, { queueId, key }, childGroups);
  const canceledGroups = await abandonGroups(redis, groups, options);
  // No trigger may hold a delivery of the task, so its group is updated here.
  const child = parseMembership(membership);
  if (child) await new GroupProgress(redis, { limitMs: 0 }).countTask(child, { queueId, key });
  if (reply === 'canceled' || reply === 'already') {
    // The task is canceled even if these fail, and readers repair the lists.
    await Promise.allSettled([
      keepIds(redis, { queueId, key }, REMEMBER_CANCELED_MS),
      relist(redis, queueId, [key]),
    ]);
  }
  return {
    canceled: reply === 'canceled',
    state: reply === 'already' ? 'canceled' : reply,
    ...(canceledGroups > 0 && { canceledGroups }),
  };
}

const cancelTaskScript = luaScript(__dirname, 'cancelTask');
