import type { RedisClient } from '../../../base/redis/client';
import { isResultWanted } from '../../../engine/groups/reopen';
import { isSwarmCapReached } from '../../../operations/monitoring/advice';
import type { SwarmChild } from '../../../operations/swarmTree/children';
import type { Swarm } from '../../../operations/swarmTree/swarm';

export const errorOf = ({ current, completion }: SwarmChild): string | undefined =>
  current?.record.error ?? completion?.message;

/**
 * Returns the dead-lettered children that "Retry failed tasks" replays: their parent still waits, and the swarm's cap
 * would not stop them again.
 */
export async function readRetryable(redis: RedisClient, { tree }: Swarm): Promise<SwarmChild[]> {
  const failed = tree.knownChildren.filter(
    (child) =>
      child.group.states[child.index] === 'dead_lettered' && !isSwarmCapReached(errorOf(child)),
  );
  const examples = [...new Map(failed.map(({ group, index }) => [group, index]))];
  const awaited = await Promise.all(
    examples.map(
      async ([group, index]) => (await isResultWanted(redis, { ...group, index })) && group,
    ),
  );
  return failed.filter(({ group }) => awaited.includes(group));
}
