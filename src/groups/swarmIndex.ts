import type { Lineage } from '../costs/swarms';
import type { RedisClient } from '../redis/client';
import { luaScript } from '../redis/script';

/* Where the dashboard finds swarms and their groups. Entries are hints: readers check each against its group. */

export const MAX_LISTED_SWARMS = 1000;
export const MAX_LISTED_GROUPS = 2000;
/** `cost`, `root_cost` and `limit`. */
const OTHER_LEDGER_FIELDS = 3;

/** Call it before the group is sealed: a repeated fan-out skips a sealed group, which would stay unlisted after a crash. */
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

/** Keeps short swarms from displacing a long one in the list of open swarms. Never throws: no join may fail for a hint. */
export async function unlistClosedGroup(redis: RedisClient, group: string): Promise<void> {
  await redis.ask((client) => client.zrem(redis.keys.openSwarms(), group)).catch(() => undefined);
}

const indexGroupScript = luaScript(__dirname, 'indexGroup');
const indexSwarmScript = luaScript(__dirname, 'indexSwarm');
