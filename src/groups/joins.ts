import { GROUP_TTL_MS } from '../domain/groups';
import type { WaitingExecution } from '../domain/host';
import {
  reportSwarmUsageIn,
  reportUsageIn,
  SWARM_FIELDS,
  USED_FIELDS,
  type UsageReport,
} from '../domain/usage';
import { type JoinCondition, joinMessage, type JoinSpec } from '../messages/encode';
import type { Outgoing } from '../domain/message';
import type { RedisClient } from '../redis/client';
import { type Declined, DueSet, type DueSetOptions } from '../redis/dueSet';
import { luaScript } from '../redis/script';
import { unlistClosedGroup } from './swarmIndex';

const USAGE = [...USED_FIELDS, ...SWARM_FIELDS];

/** A group whose join is due. */
export interface ClosedGroup {
  readonly group: string;
  readonly spec: JoinSpec;
  readonly condition: JoinCondition;
  /** ms since 1970. */
  readonly closedAt: number;
  readonly usage: UsageReport | undefined;
  readonly swarmUsage?: UsageReport | undefined;
  /** The execution that continues instead of a join. */
  readonly waiting: WaitingExecution | undefined;
}

/**
 * Tells who waits for a group that it has ended.
 *
 * @returns ms until that is to be repeated; undefined when it is done
 */
export type Deliver = (
  closed: ClosedGroup,
  signal: AbortSignal,
) => Promise<number | Declined | undefined>;

export interface JoinDispatcherOptions extends Pick<
  DueSetOptions,
  'redis' | 'leaseMs' | 'onUnavailable'
> {
  /** Id of the queue that gets the joins, or of the installation whose executions wait for the groups. */
  readonly queueId: string;
  readonly deliver: Deliver;
}

/** Publishes the join of a group. */
export function joinPublisher(options: {
  readonly redis: RedisClient;
  readonly queue: string;
  /** Resolves after the confirm. Waits while RabbitMQ is unavailable, until the signal aborts. */
  publish(message: Outgoing, signal: AbortSignal): Promise<void>;
  /** The join of a group is in the queue. */
  joined(group: string, condition: JoinCondition): void;
}): Deliver {
  const { redis, queue, publish, joined } = options;
  return async ({ group, spec, condition, closedAt, usage, swarmUsage }, signal) => {
    await publish(joinMessage(group, spec, condition, queue, closedAt, usage, swarmUsage), signal);
    await redis.run(markJoinedScript, redis.keys.group(group), []);
    joined(group, condition);
    return undefined;
  };
}

/**
 * Delivers the joins of a queue: for groups that the end of a child closed, in any process, and for groups whose
 * deadline has passed.
 */
export class JoinDispatcher extends DueSet {
  constructor({ queueId, deliver, ...options }: JoinDispatcherOptions) {
    const { redis } = options;
    super({
      ...options,
      set: redis.keys.joins(queueId),
      channel: redis.keys.joinsDue(queueId),
      ttlMs: GROUP_TTL_MS,
      async handle(group, signal) {
        const [kind, ...reply] = (await redis.run(closeGroupScript, redis.keys.group(group), [
          'waiting',
          ...USAGE,
        ])) as string[];
        if (kind === 'wait') return Number(reply[0]);
        await unlistClosedGroup(redis, group);
        if (kind !== 'closed') return undefined;
        const [plan = '', join = '', closedAt, waiting, ...values] = reply;
        const used = Object.fromEntries(USAGE.map((name, at) => [name, values[at]]));
        const closed = {
          group,
          spec: JSON.parse(plan) as JoinSpec,
          condition: JSON.parse(join) as JoinCondition,
          closedAt: Number(closedAt),
          usage: reportUsageIn(used),
          swarmUsage: reportSwarmUsageIn(used),
          waiting: waiting ? (JSON.parse(waiting) as WaitingExecution) : undefined,
        };
        return await deliver(closed, signal);
      },
    });
  }
}

export const closeGroupScript = luaScript(__dirname, 'closeGroup');

const markJoinedScript = luaScript(__dirname, 'markJoined');
