import type { RedisClient } from '../../base/redis/client';
import { pairsOf } from '../../base/redis/script';
import { readScores, scanScores } from '../../base/redis/sortedSets';
import type { TenantFigures } from './report';

/** Number of top tenants read from each period to determine the overall top tenants. */
const DEPTH = 100;

/**
 * Sums per-tenant costs over several days or months.
 *
 * @param most the result contains at least this many of the most expensive tenants, and may omit the others
 */
export async function sumTenants(
  redis: RedisClient,
  periods: readonly string[],
  most = Infinity,
): Promise<TenantFigures> {
  const all = periods.map((period) => redis.keys.costs(period));
  const names =
    most < DEPTH
      ? await findLeaders(
          redis,
          all.map(({ tenants }) => tenants),
          most,
        )
      : undefined;
  const readSums = async (set: 'tenants' | 'unpricedTenants' | 'estimatedTenants') => {
    const sums = new Map<string, number>();
    for (const { [set]: key } of all) {
      const scores = names ? await readScores(redis, key, names) : await scanScores(redis, key);
      for (const [name, score] of scores) sums.set(name, (sums.get(name) ?? 0) + score);
    }
    return sums;
  };
  const [costs, unpriced, estimated] = await Promise.all([
    readSums('tenants'),
    readSums('unpricedTenants'),
    readSums('estimatedTenants'),
  ]);
  return { costs, unpriced, estimated };
}

/**
 * Returns a shortlist that is certain to include the most expensive tenants across all periods.
 *
 * Only the top `DEPTH` tenants of each period are read. No other tenant can have spent more in that period than the
 * last tenant read. Returns undefined if this is not enough to rule out the unread tenants.
 *
 * @param most how many top tenants are wanted
 */
async function findLeaders(
  redis: RedisClient,
  keys: readonly string[],
  most: number,
): Promise<string[] | undefined> {
  const replies = await redis.ask((client) =>
    Promise.all(keys.map((key) => client.zrevrange(key, 0, DEPTH - 1, 'WITHSCORES'))),
  );
  const tops = replies.map((reply) => ({
    scores: new Map(pairsOf(reply)),
    floor: Number(reply[2 * DEPTH - 1] ?? 0),
  }));
  const total = (of: (top: (typeof tops)[number]) => string | number) =>
    tops.reduce((sum, top) => sum + Number(of(top)), 0);
  const bounds = [...new Set(tops.flatMap(({ scores }) => [...scores.keys()]))].map((name) => ({
    name,
    lower: total(({ scores }) => scores.get(name) ?? 0),
    upper: total(({ scores, floor }) => scores.get(name) ?? floor),
  }));
  const threshold = bounds.sort((one, other) => other.lower - one.lower)[most - 1]?.lower ?? 0;
  if (total(({ floor }) => floor) > threshold) return undefined;
  return bounds
    .filter(({ upper }, rank) => rank < most || upper > threshold)
    .map(({ name }) => name);
}
