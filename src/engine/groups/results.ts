import type { Json } from '../../base/core/json';
import type { GroupMembership } from '../../base/domain/groups';
import { resultOf } from '../../base/domain/outcome';
import {
  hasStubKey,
  keptInGroup,
  type ResultReport,
  type StoredResult,
} from '../../base/domain/result';
import type { TaskName } from '../../base/domain/task';
import type { RedisClient } from '../../base/redis/client';
import { readGroupRecord } from '../../base/redis/groupRecord';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';
import { expireResult, loadResult } from '../payloads/resultPayloads';

/*
 * A child task's large result is stored as a separate payload. The payload must live as long as the child's group, so
 * its TTL is updated twice:
 *
 * 1. When the child ends, the payload gets the group's TTL. For an open group, that is months.
 * 2. When the join task ends, the group's TTL shrinks. This module then shortens the payload's TTL to match.
 *
 * The group's Lua scripts cannot update the payloads, which are in other Redis Cluster slots.
 */

/** Number of results loaded concurrently. Each can be up to 1 MiB. */
const AT_ONCE = 20;
const PAGE = 500;

/**
 * Loads the full result of each child.
 *
 * Also copies the group's TTL to any result that is stored as a separate payload. That normally happens when the
 * group's join task ends. But if an execution collects the results itself, the group has no join task.
 */
export async function withResults<Child extends StoredResult>(
  redis: RedisClient,
  id: string,
  children: readonly Child[],
): Promise<(Omit<Child, keyof StoredResult> & ResultReport)[]> {
  const ttlMs = await payloadTtl(redis, id);
  const load = async ({ result, claims, ...child }: Child) => {
    const stored = { ...(result !== undefined && { result }), ...(claims && { claims }) };
    if (ttlMs !== undefined) await expireResult(redis, stored, ttlMs);
    return { ...child, ...(await loadResult(redis, stored)) };
  };
  const loaded = [];
  for (let at = 0; at < children.length; at += AT_ONCE) {
    loaded.push(...(await Promise.all(children.slice(at, at + AT_ONCE).map(load))));
  }
  return loaded;
}

/** Copies a group's TTL to its result payloads, so that they expire with the group. Idempotent. */
export async function expireResults(redis: RedisClient, id: string): Promise<void> {
  const ttlMs = await payloadTtl(redis, id);
  if (ttlMs === undefined) return;
  const { completions, results } = redis.keys.groupKeys(id);
  const { total = 0 } = await readGroupRecord(redis, id, 'total');
  for (let from = 0; from < total; from += PAGE) {
    const indexes = Array.from({ length: PAGE }, (_, at) => String(from + at));
    const [values, ends] = await redis.ask((client) =>
      Promise.all([client.hmget(results, ...indexes), client.hmget(completions, ...indexes)]),
    );
    const stored = values.flatMap((value, at) => {
      if (value === null) return [];
      const { claims } = JSON.parse(ends[at]?.replace(/^!/, '') ?? '{}') as StoredResult;
      return { result: JSON.parse(value) as Json, claims };
    });
    await Promise.all(stored.map((each) => expireResult(redis, each, ttlMs)));
  }
}

/** A shorter result takes hardly more memory than the stub that would replace it. */
const MIN_SHARED_LENGTH = 400;

/**
 * Replaces the result in a child's task record with a stub that points to the group's copy, unless the record would
 * outlive the group.
 *
 * @param stored the result as the task record has it
 * @param keptMs for how long the group keeps its copy at least
 */
export async function storeOnce(
  redis: RedisClient,
  { queueId, key }: TaskName,
  { group, nonce, index }: GroupMembership,
  stored: string | undefined,
  keptMs: number,
): Promise<void> {
  if (stored === undefined || stored.length < MIN_SHARED_LENGTH) return;
  const { result, claims } = resultOf(stored);
  // A stub's payloads are found and renewed through the task record.
  if (hasStubKey(result)) return;
  const stub = JSON.stringify({
    result: keptInGroup({ group, nonce, field: String(index) }),
    claims,
  });
  await shareResultScript.run(
    redis,
    { task: redis.keys.task(queueId, key) },
    { stored, stub, keptMs },
  );
}

const shareResultScript = luaScript(__dirname, 'shareResult', {
  keys: { task: lua.key },
  args: { stored: lua.text, stub: lua.text, keptMs: lua.number },
});

/** Returns the group's TTL in ms, or undefined if none of its results is stored as a separate payload. */
async function payloadTtl(redis: RedisClient, id: string): Promise<number | undefined> {
  const { group } = redis.keys.groupKeys(id);
  const { hasPayloads } = await readGroupRecord(redis, id, 'hasPayloads');
  return hasPayloads ? await redis.ask((client) => client.pttl(group)) : undefined;
}
