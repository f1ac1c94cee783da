import { Sweeper } from '../core/sweeper';
import { GROUP_TTL_MS } from '../domain/groups';
import type { WaitingExecution } from '../domain/host';
import type { JoinSpec } from '../messages/encode';
import { recordResumer, RESUMER_HEARTBEAT_MS } from '../monitoring/resumeHealth';
import type { RedisClient } from '../redis/client';
import { DueSet, type DueSetOptions } from '../redis/dueSet';
import { luaScript } from '../redis/script';
import { JoinDispatcher, type JoinDispatcherOptions } from './joins';
import { unlistClosedGroup } from './swarmIndex';

export { executionResumer } from './resumer';

/**
 * Stands where other groups have the id of the queue that gets their join. Every trigger of the installation can
 * continue its executions, whatever started them.
 */
export const installationId = (installation: string): string => `installation|${installation}`;

export interface TakenGroup extends Pick<JoinSpec, 'asked'> {
  /** Whoever started it was stopped, so nobody may continue with its results. */
  readonly isAbandoned?: boolean;
}

/**
 * Takes a group that has closed or is past its deadline, and keeps it for the next attempt in case a later node fails.
 * An open group remembers the execution, which is resumed when the group closes.
 *
 * @returns what the group was asked for; undefined when the execution has to wait
 */
export async function takeGroup(
  redis: RedisClient,
  group: string,
  waiting: WaitingExecution,
): Promise<TakenGroup | undefined> {
  const [plan, installation, abandoned] = (await redis.run(
    takeGroupScript,
    redis.keys.group(group),
    [JSON.stringify(waiting)],
  )) as [string, string?, string?];
  if (plan === '') return undefined;
  await unlistClosedGroup(redis, group);
  // In an installation without a trigger nothing else would remove it.
  if (installation) await redis.ask((client) => client.zrem(redis.keys.joins(installation), group));
  return { ...(JSON.parse(plan) as JoinSpec), ...(abandoned && { isAbandoned: true }) };
}

const takeGroupScript = luaScript(__dirname, 'takeGroup');

interface SharedDispatcherOptions extends JoinDispatcherOptions {
  /** Handles the members of `Keys.suspended`. */
  readonly checkSuspended?: DueSetOptions['handle'];
}

/** Independent of the trigger's own lease, because a stop must be noticed within a minute, ms. */
const SUSPENDED_LEASE_MS = 15_000;

interface SharedDispatcher {
  readonly dispatcher: JoinDispatcher;
  /** What runs as long as it does. */
  readonly sweepers: readonly Sweeper[];
  readonly triggers: Set<SharedDispatcherOptions>;
}

const shared = new WeakMap<RedisClient, Map<string, SharedDispatcher>>();

/**
 * The dispatcher of an installation. All triggers of this process with the same Redis have one: the end of a group would
 * wake hundreds otherwise. The oldest of these triggers does the work for all.
 */
export function sharedDispatcher(
  options: SharedDispatcherOptions,
): Pick<JoinDispatcher, 'request' | 'stop'> {
  const { redis, queueId } = options;
  const all = shared.get(redis) ?? new Map<string, SharedDispatcher>();
  shared.set(redis, all);
  const one = all.get(queueId) ?? newDispatcher(options);
  all.set(queueId, one);
  const { dispatcher, sweepers, triggers } = one;
  triggers.add(options);
  return {
    request: () => dispatcher.request(),
    stop() {
      if (!triggers.delete(options) || triggers.size > 0) return;
      for (const part of [dispatcher, ...sweepers]) part.stop();
      all.delete(queueId);
    },
  };
}

function newDispatcher(options: SharedDispatcherOptions): SharedDispatcher {
  const triggers = new Set([options]);
  const oldest = () => [...triggers][0] ?? options;
  const dispatcher = new JoinDispatcher({
    ...options,
    deliver: (...closed) => oldest().deliver(...closed),
    onUnavailable: (error) => oldest().onUnavailable(error),
  });
  const beat = () => recordResumer(options.redis, options.queueId);
  // The dispatcher reports an unavailable Redis.
  const heartbeat = new Sweeper(RESUMER_HEARTBEAT_MS, beat, () => undefined);
  heartbeat.request();
  const set = options.redis.keys.suspended(options.queueId);
  const suspended = new DueSet({
    redis: options.redis,
    set,
    channel: set,
    ttlMs: GROUP_TTL_MS,
    leaseMs: SUSPENDED_LEASE_MS,
    handle: async (...due) => await oldest().checkSuspended?.(...due),
    onUnavailable: () => undefined,
  });
  return { dispatcher, sweepers: [heartbeat, suspended], triggers };
}
