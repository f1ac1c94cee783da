import type { Json } from '../core/json';
import type { ResultReport, StoredResult } from '../domain/result';
import { expireResult, loadResult } from '../payloads/resultPayloads';
import type { RedisClient } from '../redis/client';

/*
 * The payload of a child's result lives as long as its group. Counting the child extends it to the group's time to live,
 * which is months while the group is open. When the join has ended, the group's time to live shrinks, and the payloads
 * follow: they are in other slots of a Redis Cluster, so no script of the group can change them.
 */

/** Results that are loaded at once. Each may have 1 MiB. */
const AT_ONCE = 20;
const PAGE = 500;

/** The children with their whole results. An execution that waited for the group reads them right after it has taken it. */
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

/** Lets the payloads of a group's results expire with the group. Safe to repeat. */
export async function expireResults(redis: RedisClient, id: string): Promise<void> {
  const ttlMs = await payloadTtl(redis, id);
  if (ttlMs === undefined) return;
  const [base = '', , , completions = '', results = ''] = redis.keys.group(id);
  const total = Number(await redis.ask((client) => client.hget(base, 'total')));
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

/** The time to live of a group, ms. Undefined when none of its results is a payload. */
async function payloadTtl(redis: RedisClient, id: string): Promise<number | undefined> {
  const [base = ''] = redis.keys.group(id);
  const hasPayloads = await redis.ask((client) => client.hget(base, 'has_payloads'));
  return hasPayloads ? await redis.ask((client) => client.pttl(base)) : undefined;
}
