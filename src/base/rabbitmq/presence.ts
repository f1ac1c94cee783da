import type { Channel } from 'amqplib';

import { getOrInsert } from '../core/maps';
import { closeWithTimeout, withTimeout } from '../core/timers';
import { type BrokerConnection, type Model, openChannel } from './connection';
import { check, type Declaration } from './declare';

/** A queue or an exchange. AMQP cannot check bindings. */
export type Resource = Pick<Exclude<Declaration, { kind: 'binding' }>, 'kind' | 'name'>;

interface Probe {
  readonly exists: Promise<boolean>;
  /**
   * When RabbitMQ confirmed that the resource exists (`performance.now()`), and how long the check took. Undefined
   * until RabbitMQ has replied.
   */
  answered?: { readonly at: number; readonly tookMs: number };
}

/** Cache of existence checks, by connection and resource. Negative results are not cached. */
const probes = new WeakMap<Model, Map<string, Probe>>();

/**
 * The cache TTL of an existence check, as a multiple of the time that the check took. A high-latency broker is thus
 * checked less often, which protects throughput.
 */
const ROUND_TRIPS = 50;
const MAX_REUSE_MS = 5000;
const ANSWER_LIMIT_MS = 30_000;
const NOT_FOUND = 404;
/** AMQP reply codes for an inaccessible resource: 403 (no permission) and 405 (exclusive to another connection). */
const HIDDEN = [403, 405];

/**
 * Returns the queues and exchanges that do not exist, using passive declarations. Callers on the same connection share
 * cached results. A resource that the user may not access counts as present.
 *
 * @param maxAgeMs how long a cached positive result may be reused
 * @throws AgentSwarmError when RabbitMQ is unavailable
 */
export async function findMissing<R extends Resource>(
  connection: BrokerConnection,
  resources: readonly R[],
  maxAgeMs: number,
): Promise<R[]> {
  const model = await connection.whenUp();
  const known = getOrInsert(probes, model, () => new Map());
  let channel: Channel | undefined;
  const ask = async (resource: Resource, probe: () => Probe) => {
    channel ??= await openChannel(model);
    const startedAt = performance.now();
    const code = await check(channel, resource).catch((error: unknown) => {
      // RabbitMQ closes the channel after a failed check, so the next check needs a new channel.
      channel = undefined;
      const { code = 0 } = error as { code?: number };
      if (code !== NOT_FOUND && !HIDDEN.includes(code)) throw error;
      return code;
    });
    const at = performance.now();
    if (code !== NOT_FOUND) probe().answered = { at, tookMs: at - startedAt };
    return code !== NOT_FOUND;
  };
  const start = (id: string, resource: Resource): Probe => {
    const late = () => new Error(`the presence check for ${id} timed out`);
    const asking = ask(resource, () => probe);
    const exists = withTimeout(ANSWER_LIMIT_MS, asking, late).finally(() => {
      if (!probe.answered) known.delete(id);
    });
    const probe: Probe = { exists };
    known.set(id, probe);
    return probe;
  };
  const missing: R[] = [];
  try {
    for (const resource of resources) {
      const id = labelOf(resource);
      const last = known.get(id);
      const probe = last && isCurrent(last, maxAgeMs) ? last : start(id, resource);
      if (!(await probe.exists)) missing.push(resource);
    }
    return missing;
  } catch (error) {
    throw connection.causeOf(error);
  } finally {
    if (channel) void closeWithTimeout(channel.close());
  }
}

function isCurrent({ answered }: Probe, maxAgeMs: number): boolean {
  if (!answered) return true;
  const reuseMs = Math.min(ROUND_TRIPS * answered.tookMs, MAX_REUSE_MS);
  return performance.now() - answered.at <= Math.max(maxAgeMs, reuseMs);
}

/** Returns a human-readable label, such as `queue "orders.dead"`. */
export const labelOf = ({ kind, name }: Resource): string => `${kind} "${name}"`;
