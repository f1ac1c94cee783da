import { chunksOf } from '../../base/core/chunks';
import type { Json } from '../../base/core/json';
import { currentTime, DAY_MS } from '../../base/core/time';
import { claimsOfStub, keptInGroup, type StoredResult, stubOf } from '../../base/domain/result';
import { claimId } from '../../base/messages/claims';
import type { RedisClient } from '../../base/redis/client';
import { readGroupRecord } from '../../base/redis/groupRecord';
import { luaScript } from '../../base/redis/script';
import { GROUP_KEYS } from '../../base/redis/scriptKeys';
import { lua } from '../../base/redis/scriptTypes';
import type { RegisteredChild } from '../groups/children';
import type { ChildCompletion, TakenResult } from '../groups/progress';
import { extendPayloads } from '../payloads/payloads';
import { abandonGroups, cancelGroup } from '../tasks/cancel/cancelSwarm';

/* Finds the results in the group of an earlier run that a later run may take. In any doubt, a row runs again. */

/** How long after its task has ended a result may be taken, in ms. */
export const TAKEN_WITHIN_MS = DAY_MS;
/** Number of children read per Redis command. */
const PAGE = 200;

export interface EarlierResult extends TakenResult {
  readonly row: string;
  readonly group: string;
  /** The version of the worker that has produced the result. */
  readonly worker: string;
  /** The payloads that hold the result and its files. */
  readonly payloads: readonly string[];
}

interface Search {
  readonly group: string;
  /** The execution that has sent the group. */
  readonly execution: string;
  readonly isWanted: (row: string) => boolean;
}

/**
 * Returns the results that a group has for the wanted rows. If one of those rows is unfinished, the group is canceled
 * first, because the new run is about to send that row again.
 */
export async function readEarlierResults(
  redis: RedisClient,
  search: Search,
): Promise<EarlierResult[]> {
  const { group } = search;
  const {
    state,
    nonce = '',
    total = 0,
  } = await readGroupRecord(redis, group, 'state', 'nonce', 'total');
  if (state === undefined) return [];
  const read = async () => {
    const pages = [];
    const indexes = Array.from({ length: total }, (_, index) => String(index));
    for (const page of chunksOf(indexes, PAGE))
      pages.push(await readPage(redis, search, nonce, page));
    return pages.flat();
  };
  let children = await read();
  if (state === 'opening' || children.includes('unfinished')) {
    if (state === 'closed') await cancelGroup(redis, group, { stop: true });
    else await abandonGroups(redis, [group], { stop: true });
    // A row may have ended before the cancellation reached it.
    children = await read();
  }
  return children.filter((child) => child !== 'unfinished');
}

const parse = (json: string | null | undefined): unknown =>
  json ? JSON.parse(json.replace(/^!/, '')) : undefined;

async function readPage(
  redis: RedisClient,
  { group, execution, isWanted }: Search,
  nonce: string,
  indexes: readonly string[],
): Promise<(EarlierResult | 'unfinished')[]> {
  const { children, completions, results } = redis.keys.groupKeys(group);
  const read = (hash: string, prefix = '') =>
    redis.ask((client) => client.hmget(hash, ...indexes.map((index) => prefix + index)));
  const [registered, ends, values, lateEnds, lateValues, failedSteps] = await Promise.all([
    read(children),
    read(completions),
    read(results),
    read(children, 'late:'),
    read(results, 'late:'),
    read(children, 'steps:'),
  ]);
  const found = indexes.map(async (index, at) => {
    const child = parse(registered[at]) as RegisteredChild | undefined;
    if (child?.content === undefined || !isWanted(child.content)) return [];
    if (!ends[at]) return ['unfinished' as const];
    const isLate = Boolean(lateEnds[at]);
    const completion = parse(isLate ? lateEnds[at] : ends[at]) as ChildCompletion;
    const { end, madeBy, span, claims, source, isEmpty } = completion;
    const stored = {
      result: parse((isLate ? lateValues : values)[at]) as Json | undefined,
      claims,
    };
    const isRecent = currentTime() - (span?.[1] ?? 0) < TAKEN_WITHIN_MS;
    if (!madeBy || madeBy.fingerprint !== child.fingerprint || !isRecent || failedSteps[at])
      return [];
    const isWhole = stored.result === undefined ? isEmpty : await isIntact(redis, stored);
    if (!isWhole) return [];
    const field = isLate ? `late:${index}` : index;
    return {
      ...{ row: child.content, group, worker: madeBy.worker },
      payloads: claimsOfStub(stubOf(stored)),
      completion: { end, claims, source, isEmpty, takenFrom: { execution, key: child.key } },
      result: stored.result === undefined ? undefined : keptInGroup({ group, nonce, field }),
    };
  });
  return (await Promise.all(found)).flat();
}

/** Whether a result was stored, and its payloads still exist. */
async function isIntact(redis: RedisClient, stored: StoredResult): Promise<boolean> {
  const stub = stubOf(stored);
  if (!stub) return true;
  const { omitted = 'binary_data', filesError } = stub;
  if (omitted !== 'binary_data' || filesError !== undefined) return false;
  const exists = (claim: string) =>
    redis.ask((client) => client.exists(redis.keys.claim(claimId(claim))));
  return (await Promise.all(claimsOfStub(stub).map(exists))).every(Boolean);
}

/** Keeps taken results where they are for at least `ttlMs`, because the new groups only point to them. */
export async function keepResults(
  redis: RedisClient,
  taken: readonly EarlierResult[],
  ttlMs: number,
): Promise<void> {
  for (const group of new Set(taken.map((result) => result.group)))
    await keepGroupScript.run(redis, redis.keys.groupKeys(group), { ttlMs });
  const payloads = taken.flatMap((result) => result.payloads);
  for (const chunk of chunksOf(payloads, PAGE)) await extendPayloads(redis, chunk, ttlMs);
}

const keepGroupScript = luaScript(__dirname, 'keepGroup', {
  keys: GROUP_KEYS,
  args: { ttlMs: lua.number },
});
