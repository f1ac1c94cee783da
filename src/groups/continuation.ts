import { messageOf } from '../core/errors';
import { currentTime } from '../core/time';
import type { RunHost, WaitingExecution } from '../domain/host';
import type { JoinSpec } from '../messages/encode';
import type { RunEnd } from '../domain/outcome';
import type { RedisClient } from '../redis/client';
import { luaScript } from '../redis/script';
import { type Deliver, JoinDispatcher, type JoinDispatcherOptions } from './joins';

/**
 * Stands where other groups have the id of the queue that gets their join. Every trigger of the installation can
 * continue its executions, whatever started them.
 */
export const installationId = (installation: string): string => `installation|${installation}`;

/**
 * Takes a group that has ended. It is kept for the next attempt, in case that a later node fails. Before its end the
 * execution is continued when it comes.
 *
 * @returns what the group was asked for; undefined when the execution has to wait
 */
export async function takeGroup(
  redis: RedisClient,
  group: string,
  waiting: WaitingExecution,
): Promise<{ readonly asked?: readonly string[] | undefined } | undefined> {
  const plan = (await redis.run(takeGroupScript, redis.keys.group(group), [
    JSON.stringify(waiting),
  ])) as string;
  return plan === '' ? undefined : (JSON.parse(plan) as JoinSpec);
}

const takeGroupScript = luaScript(__dirname, 'takeGroup');

const MIN_BACKOFF_MS = 250;
const MAX_BACKOFF_MS = 60_000;
/** What has waited for a time is tried again after this part of it. */
const BACKOFF_FACTOR = 0.2;
/** From then on an execution counts as ended if the host says so, ms. */
const GIVE_UP_MS = 600_000;
/** What keeps one execution from continuing usually keeps all, so it is told once in this time, ms. */
const QUIET_MS = 600_000;

/**
 * Continues the executions that wait for groups, until they have taken them. The host may refuse: the last child may
 * end before it has stored that the execution waits.
 */
export function executionResumer(options: {
  readonly host: Pick<RunHost, 'resume' | 'endOf'>;
  failed(execution: string, error: string): void;
}): Deliver {
  const { host, failed } = options;
  let quietUntil = 0;
  return async ({ waiting, closedAt }) => {
    // The execution has not asked yet, and takes the group when it does.
    if (!waiting) return undefined;
    const { execution } = waiting;
    const waitedMs = Math.max(0, currentTime() - closedAt);
    const isOver = async () => {
      const end = await host.endOf?.(execution).catch((): RunEnd => ({ kind: 'waiting' }));
      return end?.kind !== 'waiting';
    };
    try {
      await host.resume?.(waiting);
      if (waitedMs > GIVE_UP_MS && (await isOver())) return undefined;
    } catch (error) {
      if (await isOver()) {
        if (waitedMs > GIVE_UP_MS) return undefined;
      } else if (performance.now() >= quietUntil) {
        quietUntil = performance.now() + QUIET_MS;
        failed(execution, messageOf(error));
      }
    }
    return Math.round(
      Math.min(Math.max(waitedMs * BACKOFF_FACTOR, MIN_BACKOFF_MS), MAX_BACKOFF_MS),
    );
  };
}

interface SharedDispatcher {
  readonly dispatcher: JoinDispatcher;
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
  const { dispatcher, triggers } = one;
  triggers.add(options);
  return {
    request: () => dispatcher.request(),
    stop() {
      if (!triggers.delete(options) || triggers.size > 0) return;
      dispatcher.stop();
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
  return { dispatcher, triggers };
}
