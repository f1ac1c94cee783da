import { currentTime, HOUR_MS } from '../../base/core/time';
import type { RedisClient } from '../../base/redis/client';

/** Each series has one value per minute, oldest first, and ends with the current minute. */
type Series<Name extends string> = Readonly<Record<Name, readonly number[]>>;

export type QueueMinutes = Series<'done' | 'canceled' | 'retried' | 'deadLettered'>;
export type RateLimitMinutes = Series<'requests' | 'inputTokens' | 'outputTokens' | 'refused'>;

/**
 * Reads a queue's per-minute counts of finished tasks and retried attempts.
 *
 * @param minutes how far back to read, from 1 to 1440
 */
export async function readQueueMinutes(
  redis: RedisClient,
  queueId: string,
  minutes = 1440,
): Promise<QueueMinutes> {
  const read = await readMinutes(redis, minutes, (at) => redis.keys.queueMinutes(queueId, at));
  return {
    done: read('done'),
    canceled: read('canceled'),
    retried: read('retried'),
    deadLettered: read('dead'),
  };
}

/**
 * Reads a rate limit's per-minute counts of admitted requests, used tokens, and requests that the provider rejected.
 */
export async function readRateLimitMinutes(
  redis: RedisClient,
  name: string,
  minutes = 1440,
): Promise<RateLimitMinutes> {
  const read = await readMinutes(redis, minutes, (at) => redis.keys.rateLimitMinutes(name, at));
  const tokens = { inputTokens: read('used:i'), outputTokens: read('used:o') };
  return { requests: read('granted'), ...tokens, refused: read('pushed_back') };
}

/**
 * Reads the hourly hashes that `shared/minutes.lua` writes. Returns a function that gives a named counter's per-minute
 * values, with 0 for gaps.
 */
async function readMinutes(redis: RedisClient, minutes: number, keyAt: (ms: number) => string) {
  const first = Math.floor(currentTime() / 60_000) - minutes + 1;
  const hours = Array.from({ length: Math.ceil(minutes / 60) + 1 }, (_, hour) =>
    keyAt(first * 60_000 + hour * HOUR_MS),
  );
  const found = await redis.ask((client) => Promise.all(hours.map((key) => client.hgetall(key))));
  const counts = new Map(found.flatMap((hour) => Object.entries(hour)));
  return (name: string): readonly number[] =>
    Array.from({ length: minutes }, (_, at) => Number(counts.get(`${first + at}:${name}`) ?? 0));
}
