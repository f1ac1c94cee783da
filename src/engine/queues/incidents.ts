import type { RedisClient } from '../../base/redis/client';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';

/** The reasons for omitting a result that a person can remove. */
export const OMISSION_INCIDENTS = [
  'memory_limit',
  'too_large',
  'not_requested',
  'files_missing',
] as const;

/** What an alert reports for a while after it has happened. Each is a field of the queue's counters. */
export type Incident = 'memory_wait' | `omitted:${(typeof OMISSION_INCIDENTS)[number]}`;

/** Counts an incident, and stores its time in the field `<incident>_at`. Never rejects, because it only feeds an alert. */
export async function noteIncident(
  redis: RedisClient,
  queueId: string,
  incident: Incident,
): Promise<void> {
  const keys = { counts: redis.keys.counts(queueId) };
  await noteIncidentScript.run(redis, keys, { incident }).catch(() => undefined);
}

const noteIncidentScript = luaScript(__dirname, 'noteIncident', {
  keys: { counts: lua.key },
  args: { incident: lua.text },
});
