import type { LaneShortage } from '../../base/domain/events';
import type { RedisClient } from '../../base/redis/client';
import { luaScript, pairsOf } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';

/**
 * The state of a task queue's overflow queues. Each holds the waiting tasks of one tenant
 * or idempotency key.
 */
export interface OverflowQueueState {
  /** The owner (a tenant or idempotency key) of each recently used overflow queue, by queue index. '' means free. */
  readonly backlogs: ReadonlyMap<number, string>;
  /** Why no overflow queue could be assigned. Only set if that happened within the last two minutes. */
  readonly shortage: LaneShortage | undefined;
}

/** What the operator should do when no overflow queue is available, keyed by cause. Shown in logs and alerts. */
export const SHORTAGE_REMEDIES: Readonly<Record<LaneShortage, string>> = {
  all_in_use: 'All lanes are in use: raise Spill Lanes in the trigger.',
  not_declared:
    'The trigger cannot declare or use the lanes: import the output of "agent-swarm topology export", and allow its user to read the lanes and to write to amq.default.',
  consumer_timeout:
    'Task Timeout is too long for Broker Consumer Timeout, which applies to lanes: raise consumer_timeout in RabbitMQ and set Broker Consumer Timeout to match.',
};

export interface Loan {
  readonly lane: number;
  readonly backlogKey: string;
  /** How much longer the overflow queue stays assigned to `backlogKey` (a tenant or idempotency key), in ms. */
  readonly ms: number;
}

export interface LoanRequest {
  readonly backlogKey: string;
  /** The overflow queues to choose from: `count` queues, starting at index `first`. */
  readonly first: number;
  readonly count: number;
  readonly ms: number;
  /** The reason to record if no overflow queue is free. */
  readonly shortage: LaneShortage;
}

/**
 * Updates which tenant or idempotency key each overflow queue is assigned to. Idempotent.
 *
 * @param loans existing assignments to renew or shorten
 * @param request asks for a free overflow queue for the waiting tasks of one tenant or idempotency key
 */
export async function lendOverflowQueues(
  redis: RedisClient,
  queueId: string,
  loans: readonly Loan[],
  request?: LoanRequest,
): Promise<OverflowQueueState> {
  const keys = { loans: redis.keys.overflowQueues(queueId) };
  const reply = await lendOverflowQueuesScript.run(redis, keys, { ...request, loans });
  const { shortage: recorded, ...backlogs } = Object.fromEntries(pairsOf(reply));
  return {
    backlogs: new Map(Object.entries(backlogs).map(([lane, owner]) => [Number(lane), owner])),
    shortage: recorded ? (recorded as LaneShortage) : undefined,
  };
}

export async function readOverflowQueues(
  redis: RedisClient,
  queueId: string,
): Promise<OverflowQueueState> {
  return await lendOverflowQueues(redis, queueId, []);
}

const lendOverflowQueuesScript = luaScript(__dirname, 'lendOverflowQueues', {
  keys: { loans: lua.key },
  args: {
    backlogKey: lua.optional(lua.text),
    first: lua.optional(lua.number),
    count: lua.optional(lua.number),
    ms: lua.optional(lua.number),
    shortage: lua.optional(lua.choice<LaneShortage>()),
    loans: lua.list({ lane: lua.numeral, backlogKey: lua.text, ms: lua.number }),
  },
  reply: lua.reply<string[]>(),
});
