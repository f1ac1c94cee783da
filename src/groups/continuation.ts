import { Sweeper } from '../core/sweeper';
import type { WaitingExecution } from '../domain/host';
import type { JoinSpec } from '../messages/encode';
import { recordResumer, RESUMER_HEARTBEAT_MS } from '../monitoring/resumeHealth';
import type { RedisClient } from '../redis/client';
import { luaScript } from '../redis/script';
import { JoinDispatcher, type JoinDispatcherOptions } from './joins';

export { executionResumer } from './resumer';

/**
 * Stands where other groups have the id of the queue that gets their join. Every trigger of the installation can
 * continue its executions, whatever started them.
 */
export const installationId = (installation: string): string => `installation|${installation}`;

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
): Promise<{ readonly asked?: readonly string[] | undefined } | undefined> {
  const [plan, installation] = (await redis.run(takeGroupScript, redis.keys.group(group), [
    JSON.stringify(waiting),
  ])) as [string, string?];
  if (plan === '') return undefined;
  // In an installation without a trigger nothing else would remove it.
  if (installation) await redis.ask((client) => client.zrem(redis.keys.joins(installation), group));
  return JSON.parse(plan) as JoinSpec;
}

const takeGroupScript = luaScript(__dirname, 'takeGroup');

interface SharedDispatcher {
  readonly dispatcher: JoinDispatcher;
  readonly heartbeat: Sweeper;
  readonly triggers: Set<JoinDispatcherOptions>;
}

const shared = new WeakMap<RedisClient, Map<string, SharedDispatcher>>();

/**
 * The dispatcher of an installation. All triggers of this process with the same Redis have one: the end of a group would
 * wake hundreds otherwise. The oldest of these triggers does the work for all.
 */
export function sharedDispatcher(
  options: JoinDispatcherOptions,
): Pick<JoinDispatcher, 'request' | 'stop'> {
  const { redis, queueId } = options;
  const all = shared.get(redis) ?? new Map<string, SharedDispatcher>();
  shared.set(redis, all);
  const one = all.get(queueId) ?? newDispatcher(options);
  all.set(queueId, one);
  const { dispatcher, heartbeat, triggers } = one;
  triggers.add(options);
  return {
    request: () => dispatcher.request(),
    stop() {
      if (!triggers.delete(options) || triggers.size > 0) return;
      dispatcher.stop();
      heartbeat.stop();
      all.delete(queueId);
    },
  };
}

function newDispatcher(options: JoinDispatcherOptions): SharedDispatcher {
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
  return { dispatcher, heartbeat, triggers };
}
