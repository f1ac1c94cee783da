import type { Lineage } from '../costs/swarms';
import type { RedisClient } from '../redis/client';
import { luaScript } from '../redis/script';

/*
 * The indexes by which the dashboard finds swarms and their groups. Entries can be stale, so readers check each against
 * the group itself.
 */

export const MAX_LISTED_SWARMS = 1000;
export const MAX_LISTED_GROUPS = 2000;
/** Number of fields in a swarm's hash that are not groups: `cost`, `root_cost` and `limit`. */
const OTHER_LEDGER_FIELDS = 3;

/**
 * Adds a group to the dashboard's indexes. Call this before `sealGroup.lua` marks the group as registered. In the
 * opposite order, a crash between the two steps would leave the group unindexed, because a retry skips registered
 * groups.
 */
export async function indexGroup(
  redis: RedisClient,
  group: string,
  { swarm, ancestors }: Lineage,
  ttlMs: number,
): Promise<void> {
  const { keys } = redis;
  await redis.run(
    indexGroupScript,
    [keys.swarm(swarm)],
    [group, MAX_LISTED_GROUPS + OTHER_LEDGER_FIELDS],
  );
  if (ancestors[0]?.child) return;
  await redis.run(
    indexSwarmScript,
    [keys.swarms(), keys.openSwarms()],
    [swarm, group, MAX_LISTED_SWARMS, ttlMs],
  );
}

/**
 * Removes a closed group from the list of open swarms. The list has a size limit, so finished swarms would otherwise
 * push out a swarm that is still running.
 *
 * Errors are ignored. The list only serves the dashboard, so it must not make a join fail.
 */
export async function unlistClosedGroup(redis: RedisClient, group: string): Promise<void> {
  await redis.ask((client) => client.zrem(redis.keys.openSwarms(), group)).catch(() => undefined);
}

const indexGroupScript = luaScript(__dirname, 'indexGroup');
const indexSwarmScript = luaScript(__dirname, 'indexSwarm');
