import type { RedisClient } from '../../base/redis/client';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';
import type { Lineage } from '../../llm/spending/swarmLedger';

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
  const maxFields = MAX_LISTED_GROUPS + OTHER_LEDGER_FIELDS;
  await indexGroupScript.run(redis, { ledger: keys.swarm(swarm) }, { group, maxFields });
  if (ancestors[0]?.child) return;
  const lists = { swarms: keys.swarms(), openSwarms: keys.openSwarms() };
  await indexSwarmScript.run(redis, lists, { swarm, group, maxLength: MAX_LISTED_SWARMS, ttlMs });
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

const indexGroupScript = luaScript(__dirname, 'indexGroup', {
  keys: { ledger: lua.key },
  args: { group: lua.text, maxFields: lua.number },
});

const indexSwarmScript = luaScript(__dirname, 'indexSwarm', {
  keys: { swarms: lua.key, openSwarms: lua.key },
  args: { swarm: lua.text, group: lua.text, maxLength: lua.number, ttlMs: lua.number },
});
