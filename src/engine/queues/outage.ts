import type { RedisClient } from '../../base/redis/client';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';

/*
 * Each trigger detects outages by itself, but a queue has one outage record. Every trigger that is in an outage keeps
 * writing it, and a trigger deletes only what it wrote.
 */

/** How often a trigger must write its outage again. The record expires after three intervals, if the trigger dies. */
export const WRITE_OUTAGE_EVERY_MS = 20_000;

/** An ongoing outage: a queue's executions keep failing because a server that they need is unavailable. */
export interface KnownOutage {
  /** When the outage began, as an ISO 8601 timestamp. */
  readonly since: string;
  readonly error: string;
  /** The name of the n8n credential, if the server rejects its login. */
  readonly credential?: string | undefined;
}

export async function readOutage(
  redis: RedisClient,
  queueId: string,
): Promise<KnownOutage | undefined> {
  const text = await redis.ask((client) => client.get(redis.keys.outage(queueId)));
  return text === null ? undefined : (JSON.parse(text) as KnownOutage);
}

export async function writeOutage(
  redis: RedisClient,
  queueId: string,
  outage: KnownOutage,
): Promise<void> {
  const key = redis.keys.outage(queueId);
  await redis.ask((client) =>
    client.set(key, JSON.stringify(outage), 'PX', 3 * WRITE_OUTAGE_EVERY_MS),
  );
}

/** Deletes the record if it describes `outage`, and announces that on `Keys.controlsChanged`. */
export async function deleteOutage(
  redis: RedisClient,
  queueId: string,
  outage: KnownOutage,
): Promise<void> {
  const args = { record: JSON.stringify(outage), channel: redis.keys.controlsChanged(queueId) };
  await deleteOutageScript.run(redis, { outage: redis.keys.outage(queueId) }, args);
}

const deleteOutageScript = luaScript(__dirname, 'deleteOutage', {
  keys: { outage: lua.key },
  args: { record: lua.text, channel: lua.text },
});
