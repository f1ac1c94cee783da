import type { RedisClient } from '../redis/client';
import { abandonGroups, type CancelOptions, cancelSwarm } from '../tasks/cancelSwarm';
import { isFinished } from './states';
import type { Swarm } from './swarm';

/** Cancels the root, all groups and their joins. An execution that waits at Run in Parallel fails there. Safe to repeat. */
export async function cancelWholeSwarm(
  redis: RedisClient,
  { root, tree }: Swarm,
  options: CancelOptions,
): Promise<void> {
  if (root) await cancelSwarm(redis, root, options);
  // A cancel walks down through the records of tasks, so it would miss the groups below a task that has expired.
  const top = new Set(tree.topGroups);
  const groups = tree.groups.filter(
    (group) => top.has(group) || group.continuedAt === undefined || !group.states.every(isFinished),
  );
  await abandonGroups(
    redis,
    groups.map(({ group }) => group),
    options,
  );
  // Versions up to 1.1 do not tell a group which children they have started.
  const started = tree.knownChildren.flatMap(({ current }) =>
    current?.record.state && !isFinished(current.record.state) ? current : [],
  );
  await Promise.all(started.map((task) => cancelSwarm(redis, task, options)));
}
