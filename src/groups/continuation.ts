import { Sweeper } from '../core/sweeper';
import { GROUP_TTL_MS } from '../domain/groups';
import type { WaitingExecution } from '../domain/host';
import type { JoinSpec } from '../messages/encode';
import { recordResumer, RESUMER_HEARTBEAT_MS } from '../monitoring/resumeHealth';
import type { RedisClient } from '../redis/client';
import { DueSet, type DueSetOptions } from '../redis/dueSet';
import { luaScript } from '../redis/script';
import { lua } from '../redis/scriptTypes';
import { GROUP_KEYS } from '../redis/scriptKeys';
import { JoinDispatcher, type JoinDispatcherOptions } from './joins';
import { unlistClosedGroup } from './swarmIndex';

export { executionResumer } from './resumer';

/**
 * Returns a pseudo queue ID that stands for a whole n8n installation. A group normally stores the ID of the queue that
 * receives its join task. If an execution waits for the group instead, this ID is stored, so that any trigger in the
 * installation can resume the execution.
 */
export const installationId = (installation: string): string => `installation|${installation}`;

export interface TakenGroup extends Pick<JoinSpec, 'asked'> {
  /** The task or execution that started the group was stopped, so the results must not be used. */
  readonly isAbandoned?: boolean;
}

/**
 * Hands a group of child tasks over to the execution that is waiting for their results.
 *
 * If the group has closed or timed out, it is marked as received. It stays in Redis, so that a retry can reuse the
 * results if a later node fails.
 *
 * If the group is still open, the execution is registered and will be resumed when the group closes.
 *
 * @returns the stored details of the group; undefined if the execution has to wait
 */
export async function takeGroup(
  redis: RedisClient,
  group: string,
  waiting: WaitingExecution,
): Promise<TakenGroup | undefined> {
  const [plan, installation, abandoned] = await takeGroupScript.run(
    redis,
    redis.keys.groupKeys(group),
    { waiting: JSON.stringify(waiting) },
  );
  if (plan === '') return undefined;
  await unlistClosedGroup(redis, group);
  // The group needs no more completion checks, so remove it from the `joins` set. A trigger normally does this, but
  // this n8n installation may have no trigger.
  if (installation) await redis.ask((client) => client.zrem(redis.keys.joins(installation), group));
  return { ...(JSON.parse(plan) as JoinSpec), ...(abandoned && { isAbandoned: true }) };
}

const takeGroupScript = luaScript(__dirname, 'takeGroup', {
  keys: GROUP_KEYS,
  args: { waiting: lua.text },
  reply: lua.reply<[joinSpec: string, installation?: string, abandoned?: '1']>(),
});

interface SharedDispatcherOptions extends JoinDispatcherOptions {
  /** Checks whether a suspended execution has been stopped. Called for each due member of `Keys.suspended`. */
  readonly checkSuspended?: DueSetOptions['handle'];
}

/**
 * How long a process may take to check whether a suspended execution was stopped, in ms. After that, another process
 * can take over the check. The trigger's lease setting is not used here, because a stop must be noticed within a
 * minute.
 */
const SUSPENDED_LEASE_MS = 15_000;

interface SharedDispatcher {
  readonly dispatcher: JoinDispatcher;
  /** Periodic jobs that start and stop together with the dispatcher. */
  readonly sweepers: readonly Sweeper[];
  readonly triggers: Set<SharedDispatcherOptions>;
}

const shared = new WeakMap<RedisClient, Map<string, SharedDispatcher>>();

/**
 * Returns the dispatcher that resumes an installation's waiting executions. Triggers in this process share a dispatcher
 * if they use the same Redis. Without sharing, hundreds of dispatchers could wake each time a group closes. The shared
 * dispatcher calls the handlers of the oldest trigger.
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
  // Ignore heartbeat errors: the dispatcher already reports when Redis is unavailable.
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
