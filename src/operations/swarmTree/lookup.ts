import { memoize } from '../../base/core/maps';
import type { RedisClient } from '../../base/redis/client';
import type { RegisteredChild } from '../../engine/groups/children';
import type { Scope } from './children';
import {
  type GroupHead,
  isInVhost,
  parseStored,
  type Position,
  positionOfKey,
  readGroupHead,
} from './group';
import { swarmName } from './names';
import { readSwarm, SUMMARY_LIMITS, type Swarm } from './swarm';
import { readLedger } from './tree';

export async function hasGroup(redis: RedisClient, vhost: string, id: string): Promise<boolean> {
  const head = await readGroupHead(redis, id);
  return head !== undefined && isInVhost(head, vhost);
}

/** Maps the ID of each running swarm to one of its open groups, newest swarm first. */
async function runningSwarms(redis: RedisClient, vhost: string): Promise<Map<string, string>> {
  const ids = await redis.ask((client) => client.zrange(redis.keys.openSwarms(), 0, -1));
  const heads = await Promise.all(ids.reverse().map((id) => readGroupHead(redis, id)));
  return new Map(
    heads.flatMap((head) =>
      head?.lineage && !head.closedBy && isInVhost(head, vhost)
        ? [[head.lineage.swarm, head.group]]
        : [],
    ),
  );
}

/** Counts the running swarms. Costs one Redis command per open top-level group. */
export const countRunningSwarms = async (redis: RedisClient, vhost: string): Promise<number> =>
  (await runningSwarms(redis, vhost)).size;

/** Number of groups that `findOldestGroup` tries at each end of a swarm's group list. */
const TRIED_GROUPS = 5;

/**
 * Returns a swarm's oldest unexpired group. To limit Redis reads, it tries only the oldest few groups and then, as a
 * fallback, the newest few groups. Returns undefined if all of those have expired.
 */
async function findOldestGroup(redis: RedisClient, swarm: string): Promise<GroupHead | undefined> {
  const { groups } = await readLedger(redis, swarm);
  for (const id of new Set([...groups.slice(0, TRIED_GROUPS), ...groups.slice(-TRIED_GROUPS)])) {
    const head = await readGroupHead(redis, id);
    if (head?.lineage?.swarm === swarm) return head;
  }
  return undefined;
}

export interface SwarmList {
  readonly swarms: readonly Swarm[];
  readonly running: number;
  /** The `from` argument for the next page; undefined on the last page. */
  readonly next: number | undefined;
}

/** Returns a page of swarms: running swarms first, then the rest, both ordered by most recent fan-out. */
export async function listSwarms(scope: Scope, from: number, count: number): Promise<SwarmList> {
  const { redis, vhost } = scope;
  const [running, recent] = await Promise.all([
    runningSwarms(redis, vhost),
    redis.ask((client) => client.zrange(redis.keys.swarms(), 0, -1)),
  ]);
  const ids = [...new Set([...running.keys(), ...recent.reverse()])];
  const expired = new Set<string>();
  const findGroup = async (swarm: string) => {
    if (running.has(swarm)) return running.get(swarm);
    const head = await findOldestGroup(redis, swarm);
    if (!head) expired.add(swarm);
    return head && isInVhost(head, vhost) ? head.group : undefined;
  };
  const found: { readonly group: string; readonly at: number }[] = [];
  for (let at = from; at < ids.length && found.length <= count; at += count + 1) {
    const groups = await Promise.all(ids.slice(at, at + count + 1).map(findGroup));
    found.push(
      ...groups.flatMap((group, offset) => (group === undefined ? [] : { group, at: at + offset })),
    );
  }
  // Remove expired swarms from the index, or every refresh of the list would check them again.
  if (expired.size > 0) await redis.ask((client) => client.zrem(redis.keys.swarms(), ...expired));
  const following = found[count];
  const swarms = await Promise.all(
    found.slice(0, count).map(({ group }) => readSwarm(scope, group, SUMMARY_LIMITS)),
  );
  return {
    swarms: swarms.filter((swarm) => swarm !== undefined),
    running: running.size,
    next: following && ids.slice(0, following.at).filter((id) => !expired.has(id)).length,
  };
}

/**
 * Maps each group that still exists to the display name of its swarm.
 *
 * @param withInput whether the user may see task input. If true, a display name may include text from that input.
 */
export async function swarmNames(
  redis: RedisClient,
  groups: readonly string[],
  withInput: boolean,
): Promise<Map<string, string>> {
  const names = new Map<string, string>();
  const findOldest = memoize((swarm: string) => findOldestGroup(redis, swarm));
  const readName = async (id: string) => {
    const head = await readGroupHead(redis, id);
    if (!head) return;
    const swarm = head.lineage?.swarm;
    names.set(id, swarmName((swarm && (await findOldest(swarm))) || head, withInput));
  };
  await Promise.all([...new Set(groups)].map(readName));
  return names;
}

/**
 * Finds a child, even a queued one, by its key or its generated task ID (`<group>.<index>`). A custom task ID cannot be
 * found this way, because it does not contain the group ID.
 */
export async function findChild(
  redis: RedisClient,
  vhost: string,
  id: string,
): Promise<(Position & RegisteredChild) | undefined> {
  const [, group = '', digits] = /^(.{1,255})\.(\d{1,6})$/s.exec(id) ?? [];
  const named = positionOfKey(id) ?? { group, index: Number(digits) };
  if (named.group === '' || !(await hasGroup(redis, vhost, named.group))) return undefined;
  const { children } = redis.keys.groupKeys(named.group);
  const child = parseStored(
    await redis.ask((client) => client.hget(children, String(named.index))),
  ) as RegisteredChild | undefined;
  const position = positionOfKey(child?.key);
  return position && (child?.key === id || child?.task_id === id)
    ? { ...position, ...child }
    : undefined;
}
