import type { ITriggerFunctions } from 'n8n-workflow';

import {
  type MissingInternal,
  MISSING_INTERNALS_RENEWAL_MS,
  recordMissingInternals,
  type RedisSettings,
  withRedis,
} from '../../src';
import { redisOf, selectedRedisCredential } from '../shared/credentials';
import { type InternalId, INTERNALS } from './catalog';
import { n8nVersion } from './environment';

export type ReportContext = Pick<ITriggerFunctions, 'logger' | 'getNode' | 'getCredentials'>;

/** The advice appended to every message about a missing n8n internal. */
export const REMEDY =
  'Update n8n-nodes-agent-swarm, or switch to an n8n version that it fully supports.';

/** What this process has found missing. Internals do not come back while it runs. */
const missing = new Map<InternalId, MissingInternal>();
/** The Redis servers of the affected nodes, by credential ID. */
const servers = new Map<string, RedisSettings>();
let renewal: NodeJS.Timeout | undefined;

export const isMissing = (id: InternalId): boolean => missing.has(id);

/** What is missing in which n8n version, as a sentence. */
export const describeMissing = (id: InternalId): string =>
  `On n8n ${n8nVersion() ?? '(unknown version)'}, ${INTERNALS[id].problem}.`;

/**
 * Logs once per process which feature is off, and shows it in the doctor and the dashboard for as long as the process
 * lives. Never throws, and does not wait for Redis.
 */
export function reportMissing(context: ReportContext, id: InternalId): void {
  const isNew = !missing.has(id);
  if (isNew) {
    const message = `${describeMissing(id)} ${INTERNALS[id].effect}`;
    missing.set(id, { internal: id, message, hint: REMEDY });
    context.logger?.error(`Agent Swarm: ${message} ${REMEDY}`, { internal: id });
  }
  // A node without a Redis credential only logs.
  publish(context, isNew).catch(() => undefined);
}

async function publish(context: ReportContext, isNew: boolean): Promise<void> {
  const credential = selectedRedisCredential(context)?.id ?? '';
  // Read each time, so that renewals follow a rotated password.
  const settings = await redisOf(context);
  const isKnown = servers.has(credential);
  servers.set(credential, settings);
  renewal ??= setInterval(renew, MISSING_INTERNALS_RENEWAL_MS).unref();
  if (isNew || !isKnown) renew();
}

function renew(): void {
  const reports = [...missing.values()];
  for (const settings of servers.values()) {
    // The next renewal makes up for a failed one.
    withRedis(settings, (redis) => recordMissingInternals(redis, reports)).catch(() => undefined);
  }
}

/** Resets the process to its state at start, for tests. */
export function forgetMissing(): void {
  clearInterval(renewal);
  renewal = undefined;
  missing.clear();
  servers.clear();
}
