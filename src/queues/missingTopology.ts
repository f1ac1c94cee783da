import type { RedisClient } from '../redis/client';

/** Queues and exchanges that a trigger needs and cannot declare. */
export interface MissingTopology {
  /** Such as `queue "orders.dead"`. */
  readonly names: readonly string[];
  /** Why the trigger does not declare them. */
  readonly reason: string;
}

/** The first names, for a sentence. */
export function listNames(names: readonly string[], max = 8): string {
  const more = names.length > max ? ` and ${names.length - max} more` : '';
  return `${names.slice(0, max).join(', ')}${more}`;
}

/** A trigger renews its report with every check, so the report of a closed trigger disappears, ms. */
const TTL_MS = 45_000;

/** @param missing undefined removes the report */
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
