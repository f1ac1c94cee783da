import type { RedisClient } from '../../base/redis/client';

/** Queues and exchanges that a trigger needs and cannot declare. */
export interface MissingTopology {
  /** Labels of the missing queues and exchanges, such as `queue "orders.dead"`. */
  readonly names: readonly string[];
  /** Why the trigger cannot declare the missing queues and exchanges. */
  readonly reason: string;
}

/** Formats up to `max` names as a comma-separated list, followed by "and N more" if there are others. */
export function listNames(names: readonly string[], max = 8): string {
  const more = names.length > max ? ` and ${names.length - max} more` : '';
  return `${names.slice(0, max).join(', ')}${more}`;
}

/** TTL of a missing-topology report. Each check renews it, so it only expires once the trigger has stopped. */
const TTL_MS = 45_000;

/** Stores a queue's missing-topology report in Redis, or deletes it if `missing` is undefined. */
export async function reportMissingTopology(
  redis: RedisClient,
  queueId: string,
  missing: MissingTopology | undefined,
): Promise<void> {
  const key = redis.keys.missingTopology(queueId);
  await redis.ask<unknown>((client) =>
    missing ? client.set(key, JSON.stringify(missing), 'PX', TTL_MS) : client.del(key),
  );
}

export async function readMissingTopology(
  redis: RedisClient,
  queueId: string,
): Promise<MissingTopology | undefined> {
  const text = await redis.ask((client) => client.get(redis.keys.missingTopology(queueId)));
  return text === null ? undefined : (JSON.parse(text) as MissingTopology);
}
