import type { LaneShortage } from '../domain/events';
import type { RedisClient } from '../redis/client';
import { luaScript, pairsOf } from '../redis/script';

/** Who uses the spill lanes of a queue. */
export interface SpillLaneState {
  /** By the number of each lane that was used lately: its backlog group, or '' if it is free. */
  readonly groups: ReadonlyMap<number, string>;
  /** Why a backlog found no lane within the last two minutes. */
  readonly shortage: LaneShortage | undefined;
}

/** For logs and alerts. */
export const SHORTAGE_REMEDIES: Readonly<Record<LaneShortage, string>> = {
  all_in_use: 'All lanes are in use: raise Spill Lanes in the trigger.',
  not_declared:
    'The trigger cannot declare or use the lanes: import the output of "agent-swarm topology export", and allow its user to read the lanes and to write to amq.default.',
  consumer_timeout:
    'Task Timeout is too long for Broker Consumer Timeout, which applies to lanes: raise consumer_timeout in RabbitMQ and set Broker Consumer Timeout to match.',
};

export interface Loan {
  readonly lane: number;
  readonly group: string;
  /** How long the group keeps the lane from now, ms. */
  readonly ms: number;
}

export interface LaneRequest {
  readonly group: string;
  /** The lanes that may be lent. */
  readonly first: number;
  readonly count: number;
  readonly ms: number;
  /** Recorded if none of them is free. */
  readonly shortage: LaneShortage;
}

/** Renews or shortens loans, and lends a lane to a group that has none. Safe to repeat. */
export async function lendSpillLanes(
  redis: RedisClient,
  queueId: string,
  loans: readonly Loan[],
  request?: LaneRequest,
): Promise<SpillLaneState> {
  const { group = '', first = 0, count = 0, ms = 0, shortage = '' } = request ?? {};
  const renewals = loans.flatMap((loan) => [loan.lane, loan.group, loan.ms]);
  const args = [group, first, count, ms, shortage, ...renewals];
  const reply = await redis.run(lendSpillLanesScript, [redis.keys.spillLanes(queueId)], args);
  const { shortage: recorded, ...groups } = Object.fromEntries(pairsOf(reply as string[]));
  return {
    groups: new Map(Object.entries(groups).map(([lane, owner]) => [Number(lane), owner])),
    shortage: recorded ? (recorded as LaneShortage) : undefined,
  };
}

export async function readSpillLanes(redis: RedisClient, queueId: string): Promise<SpillLaneState> {
  return await lendSpillLanes(redis, queueId, []);
}

const lendSpillLanesScript = luaScript(__dirname, 'lendSpillLanes');
