import { RejectedError } from '../core/errors';
import type { RedisClient } from './client';
import { primariesOf } from './connection';

const SAMPLE = 200;
/** Maximum number of SCAN calls per server, because Redis may hold millions of keys from other applications. */
const MAX_ROUNDS = 50;

/**
 * Samples keys that match a pattern, and returns their number and total memory usage in bytes. Both are 0 if the Redis
 * user may not run the required commands.
 */
export async function sampleKeys(
  redis: RedisClient,
  pattern: string,
): Promise<{ count: number; bytes: number }> {
  try {
    const { keys } = await findKeys(redis, pattern, SAMPLE);
    const sizes = await redis.ask((client) =>
      Promise.all(keys.map((key) => client.memory('USAGE', key))),
    );
    const known = sizes.filter((size) => size !== null);
    return { count: known.length, bytes: known.reduce((sum, size) => sum + size, 0) };
  } catch (error) {
    if (error instanceof RejectedError && error.code === 'permission_denied')
      return { count: 0, bytes: 0 };
    throw error;
  }
}

/** Returns up to `max` keys that match a pattern, from all servers. `isComplete` is false if there may be more. */
export async function findKeys(
  redis: RedisClient,
  pattern: string,
  max: number,
  maxRounds = MAX_ROUNDS,
): Promise<{ keys: string[]; isComplete: boolean }> {
  // SCAN may return a key twice.
  const keys = new Set<string>();
  const nodes = primariesOf(redis.client);
  let finished = 0;
  for (const node of nodes) {
    let cursor = '0';
    for (let round = 0; round < maxRounds && keys.size < max; round += 1) {
      const [next, page] = await redis.ask(() =>
        node.scan(cursor, 'MATCH', pattern, 'COUNT', 1000),
      );
      for (const key of page) keys.add(key);
      if (next === '0') {
        finished += 1;
        break;
      }
      cursor = next;
    }
  }
  return {
    keys: [...keys].slice(0, max),
    isComplete: finished === nodes.length && keys.size <= max,
  };
}
