import type { Job } from '../../base/core/jobs';
import { GROUP_TTL_MS } from '../../base/domain/groups';
import type { WaitingExecution } from '../../base/domain/host';
import type { UsageReport } from '../../base/domain/usage';
import { type JoinCondition, joinMessage, type JoinSpec } from '../../base/messages/encode';
import type { Outgoing } from '../../base/domain/message';
import type { RedisClient } from '../../base/redis/client';
import { type Declined, DueSet, type DueSetOptions } from '../../base/redis/dueSet';
import { groupRecord } from '../../base/redis/groupRecord';
import type { HashValues } from '../../base/redis/hashRecord';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';
import { GROUP_KEYS } from '../../base/redis/scriptKeys';
import { unlistClosedGroup } from './swarmIndex';

const CLOSED_FIELDS = [
  'joinSpec',
  'joinCondition',
  'closedAt',
  'waiting',
  'usage',
  'swarmUsage',
] as const;

/** A closed group whose join task has yet to be published, or whose waiting execution has yet to be resumed. */
export interface ClosedGroup {
  readonly group: string;
  readonly spec: JoinSpec;
  readonly condition: JoinCondition;
  /** When the group closed, as Unix time in ms. */
  readonly closedAt: number;
  readonly usage: UsageReport | undefined;
  readonly swarmUsage?: UsageReport | undefined;
  /** The execution to resume, for a group that has no join task. */
  readonly waiting: WaitingExecution | undefined;
}

/**
 * Delivers a closed group, by publishing its join task or by resuming the execution that waits for it.
 *
 * @returns the delay until the next try in ms, `Declined` to leave the group to other processes, or undefined when done
 */
export type Deliver = (
  closed: ClosedGroup,
  signal: AbortSignal,
) => Promise<number | Declined | undefined>;

export interface ClosedGroupsOptions extends Pick<DueSetOptions, 'redis' | 'leaseMs'> {
  /**
   * The ID of the queue that receives the join tasks. To resume waiting executions instead, pass the ID of their n8n
   * installation.
   */
  readonly queueId: string;
  readonly deliver: Deliver;
}

/** Returns a `Deliver` function that publishes the join task of a closed group. */
export function joinPublisher(options: {
  readonly redis: RedisClient;
  readonly queue: string;
  /** Resolves on the publisher confirm. Waits while RabbitMQ is unavailable, until the signal aborts. */
  publish(message: Outgoing, signal: AbortSignal): Promise<void>;
  /** Called after a group's join task has been published. */
  joined(group: string, condition: JoinCondition): void;
}): Deliver {
  const { redis, queue, publish, joined } = options;
  return async (closed, signal) => {
    const { group, condition } = closed;
    await publish(joinMessage(queue, closed), signal);
    await markJoinedScript.run(redis, redis.keys.groupKeys(group), {});
    joined(group, condition);
    return undefined;
  };
}

/**
 * Returns a job that calls `deliver` for each closed group of one queue, whichever process closed the group. It also
 * closes groups whose deadline has passed.
 */
export function closedGroupsJob({ redis, queueId, leaseMs, deliver }: ClosedGroupsOptions): Job {
  return new DueSet({
    redis,
    leaseMs,
    set: redis.keys.joins(queueId),
    channel: redis.keys.joinsDue(queueId),
    ttlMs: GROUP_TTL_MS,
    async handle(group, signal) {
      const keys = redis.keys.groupKeys(group);
      const fields = groupRecord.namesOf(CLOSED_FIELDS);
      const [kind, detail] = await closeGroupScript.run(redis, keys, { fields });
      if (kind === 'wait') return detail;
      await unlistClosedGroup(redis, group);
      if (kind !== 'closed') return undefined;
      const {
        joinSpec: spec,
        joinCondition: condition,
        closedAt,
        ...rest
      } = groupRecord.decodeValues(detail, CLOSED_FIELDS);
      if (!spec || !condition || !closedAt)
        throw new Error(`The record of group "${group}" is incomplete`);
      return await deliver({ group, spec, condition, closedAt, ...rest }, signal);
    },
  });
}

export const closeGroupScript = luaScript(__dirname, 'closeGroup', {
  keys: GROUP_KEYS,
  args: { fields: lua.list(lua.text) },
  reply: lua.reply<
    | [kind: 'gone' | 'joined']
    | [kind: 'wait', leftMs: number]
    | [kind: 'closed', values: HashValues]
  >(),
});

const markJoinedScript = luaScript(__dirname, 'markJoined', { keys: GROUP_KEYS });
