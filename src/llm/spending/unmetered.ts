import type { LiveToken } from '../../base/domain/task';
import type { UnmeteredChange } from '../../base/domain/usage';
import type { WithRedis } from '../../base/redis/client';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';
import { HISTORY_TTL_MS } from './history';
import { dayIn } from './periods';
import { addToTask, persist } from './recordCosts';

/**
 * Marks cost totals as incomplete by storing the names of unmetered nodes (nodes whose paid requests could not be
 * measured). Updates the daily total and the totals of the tasks, their groups and their ancestors.
 *
 * @returns whether any of the tasks has inherited a Max Cost per Swarm, which these nodes bypass
 */
export async function recordUnmetered(
  withRedis: WithRedis,
  tasks: readonly LiveToken[],
  { added, removed, workflow, timeZone, day = dayIn(timeZone) }: UnmeteredChange,
): Promise<boolean> {
  const counts = [...added.map((name) => [name, 1]), ...removed.map((name) => [name, -1])];
  if (counts.length === 0) return false;
  const unmetered = JSON.stringify(Object.fromEntries(counts));
  const queues = tasks.slice(0, 1).map(({ queueId }) => `queue\n${queueId}\n`);
  const prefixes = ['all\n\n', `workflow\n${workflow.id}\n`, ...queues];
  const args = {
    ttlMs: HISTORY_TTL_MS,
    change: unmetered,
    workflowId: workflow.id,
    workflowName: workflow.name,
    prefixes,
  };
  const [ofTasks] = await Promise.all([
    Promise.all(tasks.map((task) => addToTask(withRedis, task, { unmetered }))),
    persist(withRedis, (redis) => addToDayScript.run(redis, redis.keys.costs(day), args)),
  ]);
  return ofTasks.some(({ swarmLimit }) => swarmLimit !== undefined);
}

/**
 * Stores a list of the unmetered nodes that are expected to run after a Wait node. A node is unmetered if its cost
 * cannot be measured. The consumer uses this list if n8n does not save which nodes actually ran.
 */
export async function expectUnmetered(
  withRedis: WithRedis,
  { queueId, key, fence }: LiveToken,
  change: UnmeteredChange,
): Promise<void> {
  const args = { fence, change: JSON.stringify({ ...change, fence }) };
  await persist(withRedis, (redis) =>
    expectScript.run(redis, { task: redis.keys.task(queueId, key) }, args),
  );
}

const addToDayScript = luaScript(__dirname, 'addUnmeteredToDay', {
  keys: { usage: lua.key },
  args: {
    ttlMs: lua.numeral,
    change: lua.text,
    workflowId: lua.text,
    workflowName: lua.text,
    prefixes: lua.list(lua.text),
  },
});

const expectScript = luaScript(__dirname, 'expectUnmetered', {
  keys: { task: lua.key },
  args: { fence: lua.numeral, change: lua.text },
});
