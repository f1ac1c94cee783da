import { chunksOf } from '../../../base/core/chunks';
import type { RedisClient } from '../../../base/redis/client';
import { luaScript } from '../../../base/redis/script';
import { lua } from '../../../base/redis/scriptTypes';
import { INPUT_KEYS } from '../../../base/redis/scriptKeys';

/*
 * Each queue has one sorted set of task keys per state. The task record is the source of truth, and these lists are
 * eventually consistent with it:
 *
 * 1. A consumer adds a task to `running` as soon as it has the lease, except under high load: see `ListWriter.leased`.
 * 2. The process that changes a task's state then calls `relist`, which moves the task according to its record.
 * 3. If that process dies first, the task stays in its old list until `reconcile` or the next reader moves it.
 *
 * The scripts that lease and finish tasks do not write the lists, because using a key that all tasks share would block
 * them during a Cluster slot migration.
 */

export const LISTED_STATES = ['running', 'waiting', 'done', 'canceled', 'retrying'] as const;
export type ListedState = (typeof LISTED_STATES)[number];

/** Maximum length of a task list. The oldest entries are dropped first. */
export const MAX_LISTED = 10_000;
const MAX_TENANTS = 1000;
/** Number of tasks per script call. A call of this size blocks Redis for about a millisecond. */
export const TASKS_PER_CALL = 250;

export const listKey = ({ keys }: RedisClient, queueId: string, state: ListedState): string =>
  state === 'retrying' ? keys.retries(queueId) : keys.taskList(queueId, state);

/** Moves tasks to the lists of their current states. @returns how many entries were out of date */
export async function relist(
  redis: RedisClient,
  queueId: string,
  taskKeys: readonly string[],
): Promise<number> {
  const { keys } = redis;
  const listOf = (state: ListedState) => listKey(redis, queueId, state);
  const shared = {
    running: listOf('running'),
    waiting: listOf('waiting'),
    done: listOf('done'),
    canceled: listOf('canceled'),
    retrying: listOf('retrying'),
    tenants: keys.listedTenants(queueId),
    ...keys.inputs(queueId),
    retriesById: keys.retrySets(queueId).retriesById,
  };
  let removed = 0;
  for (const part of chunksOf(taskKeys, TASKS_PER_CALL)) {
    removed += await relistTasksScript.run(
      redis,
      { ...shared, tasks: part.map((key) => keys.task(queueId, key)) },
      { maxLength: MAX_LISTED, maxTenants: MAX_TENANTS, taskKeys: part },
    );
  }
  return removed;
}

/**
 * Repairs a queue's task lists. The `running` list is checked in full. In the other lists, only the oldest tasks are
 * checked, because their records expire first.
 *
 * Errors are ignored, because the caller may have read-only access to Redis. The caller verifies each listed task
 * anyway.
 */
export async function reconcile(redis: RedisClient, queueId: string): Promise<void> {
  const check = async (state: ListedState, count: number): Promise<number> => {
    const list = listKey(redis, queueId, state);
    return await relist(redis, queueId, await redis.ask((one) => one.zrange(list, 0, count - 1)));
  };
  const checkOldest = async (state: ListedState): Promise<void> => {
    let removed = await check(state, 10);
    while (removed > 0) removed = await check(state, TASKS_PER_CALL);
  };
  await Promise.allSettled(
    LISTED_STATES.map((state) =>
      state === 'running' ? check(state, MAX_LISTED) : checkOldest(state),
    ),
  );
}

const relistTasksScript = luaScript(__dirname, 'relistTasks', {
  keys: {
    running: lua.key,
    waiting: lua.key,
    done: lua.key,
    canceled: lua.key,
    retrying: lua.key,
    tenants: lua.key,
    ...INPUT_KEYS,
    retriesById: lua.key,
    tasks: lua.list(lua.key),
  },
  args: { maxLength: lua.number, maxTenants: lua.number, taskKeys: lua.list(lua.text) },
  reply: lua.reply<number>(),
  each: true,
});
