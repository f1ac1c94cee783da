import type { RedisClient } from '../redis/client';
import { luaScript } from '../redis/script';

/*
 * The nodes report here which internals of n8n they could not find, so that the doctor and the dashboard, which run
 * outside n8n, can show it. A process renews its reports for as long as it lives: they disappear by themselves after n8n
 * or the package was replaced.
 */

export interface MissingInternal {
  /** Name of the internal, such as `execution_hooks`. */
  readonly internal: string;
  /** What is missing in which n8n version, and which feature is off. */
  readonly message: string;
  readonly hint: string;
}

/** How often a process must renew its reports, ms. */
export const MISSING_INTERNALS_RENEWAL_MS = 20_000;

/** @param ttlMs how long the reports are shown without a renewal */
export async function recordMissingInternals(
  redis: RedisClient,
  reports: readonly MissingInternal[],
  ttlMs = 3 * MISSING_INTERNALS_RENEWAL_MS,
): Promise<void> {
  const members = reports.map((report) => JSON.stringify(report));
  await redis.run(script, [redis.keys.missingInternals()], [ttlMs, ...members]);
}

/** The reports of all running n8n processes, sorted by internal. */
export async function readMissingInternals(redis: RedisClient): Promise<MissingInternal[]> {
  const members = (await redis.run(script, [redis.keys.missingInternals()], [])) as string[];
  return members.sort().map((member) => JSON.parse(member) as MissingInternal);
}

const script = luaScript(__dirname, 'missingInternals');
