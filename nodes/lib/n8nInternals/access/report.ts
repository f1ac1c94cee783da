import type { ITriggerFunctions } from 'n8n-workflow';

import {
  type MissingInternal,
  MISSING_INTERNALS_RENEWAL_MS,
  recordMissingInternals,
  type RedisSettings,
  withRedis,
} from '../../../../src/internal';
import { readRedisSettings, selectedRedisCredential } from '../../forms/credentials';
import { type InternalId, INTERNALS } from './catalog';
import { n8nVersion } from './environment';

export type ReportContext = Pick<ITriggerFunctions, 'logger' | 'getNode' | 'getCredentials'>;

/** The advice appended to every message about a missing n8n internal. */
export const REMEDY =
  'Update n8n-nodes-agent-swarm, or switch to an n8n version that it fully supports.';

/**
 * The n8n internals that this process has found to be missing. Entries are never removed, because n8n's code cannot
 * change while it runs.
 */
const missing = new Map<InternalId, MissingInternal>();
/** The Redis servers to which missing internals are reported, by credential ID. */
const servers = new Map<string, RedisSettings>();
let renewal: NodeJS.Timeout | undefined;

export const isMissing = (id: InternalId): boolean => missing.has(id);

/** Returns a sentence that names the missing internal and the n8n version. */
export const describeMissing = (id: InternalId): string =>
  `On n8n ${n8nVersion() ?? '(unknown version)'}, ${INTERNALS[id].problem}.`;

/**
 * Reports that an n8n internal is missing and which feature is disabled as a result. The report is logged once per
 * process, and appears in `agent-swarm doctor` and the dashboard while the process is running. Never throws, and does
 * not wait for Redis.
 */
export function reportMissing(context: ReportContext, id: InternalId): void {
  const isNew = !missing.has(id);
  if (isNew) {
    const message = `${describeMissing(id)} ${INTERNALS[id].effect}`;
    missing.set(id, { internal: id, message, hint: REMEDY });
    context.logger?.error(`Agent Swarm: ${message} ${REMEDY}`, { internal: id });
  }
  // Ignore errors: if the node has no Redis credential, the problem is only logged.
  publish(context, isNew).catch(() => undefined);
}

async function publish(context: ReportContext, isNew: boolean): Promise<void> {
  const credential = selectedRedisCredential(context)?.id ?? '';
  // Re-read the credential each time, so that the periodic writes to Redis pick up a rotated password.
  const settings = await readRedisSettings(context);
  const isKnown = servers.has(credential);
  servers.set(credential, settings);
  renewal ??= setInterval(renew, MISSING_INTERNALS_RENEWAL_MS).unref();
  if (isNew || !isKnown) renew();
}

function renew(): void {
  const reports = [...missing.values()];
  for (const settings of servers.values()) {
    // Ignore errors, because the next periodic renewal writes the reports again.
    withRedis(settings, (redis) => recordMissingInternals(redis, reports)).catch(() => undefined);
  }
}

/** Resets this module's state. For tests only. */
export function forgetMissing(): void {
  clearInterval(renewal);
  renewal = undefined;
  missing.clear();
  servers.clear();
}
