import type { RedisClient } from '../../base/redis/client';
import {
  abandonGroups,
  type CancelOptions,
  cancelSwarm,
} from '../../engine/tasks/cancel/cancelSwarm';
import { isFinished } from './states';
import type { Swarm } from './swarm';

/**
 * Cancels a swarm's root task, all its groups and their joins. An execution that is waiting at Run in Parallel fails at
 * that node. Idempotent.
 */
export async function cancelWholeSwarm(
  redis: RedisClient,
  { root, tree }: Swarm,
  options: CancelOptions,
): Promise<void> {
  if (root) await cancelSwarm(redis, root, options);
  // Also cancel the groups directly: `cancelSwarm` follows task records, so it misses groups below an expired record.
  const top = new Set(tree.topGroups);
  const groups = tree.groups.filter(
    (group) => top.has(group) || group.continuedAt === undefined || !group.states.every(isFinished),
  );
  await abandonGroups(
    redis,
    groups.map(({ group }) => group),
    options,
  );
  // Versions up to 1.1 do not record in a group which children have started, so canceling the group can miss them.
  // Cancel those children individually.
  // @compat 1.1.0 data
  const started = tree.knownChildren.flatMap(({ current }) =>
    current?.record.state && !isFinished(current.record.state) ? current : [],
  );
  await Promise.all(started.map((task) => cancelSwarm(redis, task, options)));
}
