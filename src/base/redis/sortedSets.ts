import type { RedisClient } from './client';
import { pairsOf } from './script';

/** Reads the scores of some members. A missing member has the score 0. */
export async function readScores(
  redis: RedisClient,
  key: string,
  names: readonly string[],
): Promise<Map<string, number>> {
  const scores = await redis.ask((client) =>
    Promise.all(names.map((name) => client.zscore(key, name))),
  );
  return new Map(names.map((name, at) => [name, Number(scores[at])]));
}

/** Reads a whole set in batches, because it can have tens of thousands of members. */
export async function scanScores(redis: RedisClient, key: string): Promise<Map<string, number>> {
  // Use a map to deduplicate, because ZSCAN may return a member more than once.
  const scores = new Map<string, number>();
  let cursor = '0';
  do {
    const [next, found] = await redis.ask((client) => client.zscan(key, cursor, 'COUNT', 1000));
    for (const [member, score] of pairsOf(found)) scores.set(member, Number(score));
    cursor = next;
  } while (cursor !== '0');
  return scores;
}
