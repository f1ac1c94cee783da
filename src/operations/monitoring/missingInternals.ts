import type { RedisClient } from '../../base/redis/client';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';

/*
 * Nodes record in Redis which n8n internals they could not find, so that `agent-swarm doctor` and the dashboard, which
 * run outside n8n, can report them. Each process keeps renewing its reports, so stale reports expire after n8n or the
 * package is upgraded.
 */

export interface MissingInternal {
  /** Name of the internal n8n API that is missing, such as `execution_hooks`. */
  readonly internal: string;
  /** Says which API is missing in which n8n version, and which feature is disabled as a result. */
  readonly message: string;
  readonly hint: string;
}

/** How often a process must renew its reports, in ms. */
export const MISSING_INTERNALS_RENEWAL_MS = 20_000;

/**
 * Stores or renews this process's reports of missing n8n internals in Redis.
 *
 * @param ttlMs the time after which a report expires unless it is renewed
 */
export async function recordMissingInternals(
  redis: RedisClient,
  reports: readonly MissingInternal[],
  ttlMs = 3 * MISSING_INTERNALS_RENEWAL_MS,
): Promise<void> {
  const members = reports.map((report) => JSON.stringify(report));
  await script.run(redis, { reports: redis.keys.missingInternals() }, { ttlMs, reports: members });
}

/** Returns the internal n8n APIs that running processes have reported as missing, sorted by name. */
export async function readMissingInternals(redis: RedisClient): Promise<MissingInternal[]> {
  const members = await script.run(
    redis,
    { reports: redis.keys.missingInternals() },
    { reports: [] },
  );
  return members.sort().map((member) => JSON.parse(member) as MissingInternal);
}

const script = luaScript(__dirname, 'missingInternals', {
  keys: { reports: lua.key },
  args: { ttlMs: lua.optional(lua.number), reports: lua.list(lua.text) },
  reply: lua.reply<string[]>(),
});
