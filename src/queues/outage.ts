import type { RedisClient } from '../redis/client';

/** An ongoing outage: a queue's executions keep failing because a server that they need is unavailable. */
export interface KnownOutage {
  /** When the outage began, as an ISO 8601 timestamp. */
  readonly since: string;
  readonly error: string;
}

export async function readOutage(
  redis: RedisClient,
  queueId: string,
): Promise<KnownOutage | undefined> {
  const text = await redis.ask((client) => client.get(redis.keys.outage(queueId)));
  return text === null ? undefined : (JSON.parse(text) as KnownOutage);
}
