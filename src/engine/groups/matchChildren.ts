import { chunksOf } from '../../base/core/chunks';
import { getOrInsert } from '../../base/core/maps';
import { sha256 } from '../../base/core/sha256';
import { mapYielding } from '../../base/core/yielding';
import { fingerprint } from '../../base/domain/taskBody';
import type { RedisClient } from '../../base/redis/client';
import { readGroupRecord } from '../../base/redis/groupRecord';
import type { Prepared } from '../dispatch/sendTask';

/*
 * A retry of a parent task finds the group of its earlier attempt, but its rows may have been reordered, edited, added
 * or removed since. A result must never go to another row, so the children are matched by content.
 */

/** For each child sent earlier, the index of the equal request in the parent's current attempt; undefined if none. */
export type Positions = readonly (number | undefined)[];

/** What is compared to tell whether a retry of the parent asks for the same child tasks as before. */
interface Requests {
  /** The name of the sending execution and a hash of the requests. A match of either is enough. */
  readonly asked: readonly string[] | undefined;
  readonly count: number;
}

const DIGEST_DIGITS = 20;
/** Number of children read per Redis command. */
const PAGE = 500;

/** A validated child, with its position in its group. */
type Indexed = Prepared & { readonly index: number };

/** Identifies a child's data, files, tenant and destination. Equal rows have the same content in every group. */
export function contentOf({ request, index }: Indexed): string {
  const { group_id: group, task_id: id } = request.reference;
  const row = fingerprint({ ...request.reference, group_id: undefined });
  const chosenId = id === `${group}.${index}` ? '' : id;
  const parts = [request.exchange, request.routingKey, chosenId, row];
  return sha256(JSON.stringify(parts)).slice(0, DIGEST_DIGITS);
}

/** Whether a group that was `sent` earlier has exactly the `current` requests. */
export const isSentFor = (sent: Requests, { asked = [], count }: Requests): boolean =>
  sent.count === count && asked.some((name) => sent.asked?.includes(name));

/** Pairs equal contents in order, so that each of several identical rows gets one child. */
export function matchContents(
  sent: readonly (string | undefined)[],
  current: readonly string[],
): Positions {
  const open = new Map<string | undefined, number[]>();
  for (const [position, content] of [...current.entries()].reverse())
    getOrInsert(open, content, () => []).push(position);
  return sent.map((content) => open.get(content)?.pop());
}

/**
 * Matches the children of an existing group with the current requests.
 *
 * @param asked see `Continuation.asked`
 * @returns undefined if the group was sent for exactly these requests
 */
export async function matchChildren(
  redis: RedisClient,
  group: string,
  current: readonly Indexed[],
  asked: readonly string[],
): Promise<Positions | undefined> {
  const { total = 0, joinSpec } = await readGroupRecord(redis, group, 'total', 'joinSpec');
  if (isSentFor({ asked: joinSpec?.asked, count: total }, { asked, count: current.length }))
    return undefined;
  return matchContents(
    await readContents(redis, group, total),
    await mapYielding(current, contentOf),
  );
}

/** Returns the `contentOf` of each child of a group, if the group has stored it. */
export async function readContents(
  redis: RedisClient,
  group: string,
  total: number,
): Promise<(string | undefined)[]> {
  const { children } = redis.keys.groupKeys(group);
  const sent: (string | undefined)[] = [];
  const indexes = Array.from({ length: total }, (_, index) => String(index));
  for (const page of chunksOf(indexes, PAGE)) {
    const stored = await redis.ask((client) => client.hmget(children, ...page));
    sent.push(
      ...stored.map((child) => (JSON.parse(child ?? '{}') as { content?: string }).content),
    );
  }
  return sent;
}
