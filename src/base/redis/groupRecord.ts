import { GROUP_TTL_MS } from '../domain/groups';
import type { WaitingExecution } from '../domain/host';
import { reportSwarmUsageIn, reportUsageIn, SWARM_FIELDS, USED_FIELDS } from '../domain/usage';
import type { JoinCondition, JoinSpec } from '../messages/encode';
import type { RedisClient } from './client';
import {
  counter,
  type RecordField,
  flag,
  HashRecord,
  json,
  number,
  type RecordOf,
  type Stored,
  text,
} from './hashRecord';

/*
 * A group tracks the child tasks of one fan-out. The join is the task that receives their results.
 *
 * The record of a group is one Redis hash (`group` of `Keys.groupKeys`). Only Lua scripts write it, and all other code
 * reads it through this module. The stored field names are part of the released format and never change.
 */

const NONCE_DIGITS = 8;

/**
 * Returns a group's nonce. Group IDs can be reused while records of the old children still exist, so the nonce tells
 * the old and the new group apart.
 *
 * @param writer the random ID of the call that registered the group
 */
export const nonceOf = (writer: string): string => writer.slice(0, NONCE_DIGITS);

/** Properties whose names end in `At`, and `deadline`, are Unix time in ms, by the Redis clock. */
const FIELDS = {
  /** `opening` while the children are being registered. Undefined if Redis has no record of the group. */
  state: text('state') as RecordField<'opening' | 'open' | 'closed' | undefined>,
  nonce: { names: ['writer'], decode: ({ writer }: Stored) => writer && nonceOf(writer) },
  /** The requester and the call site of the fan-out, by which `openGroup.lua` recognises a repeated fan-out. */
  origin: text('origin'),
  place: text('place'),
  /** Where the last Fan Out node that opened or found the group ran: see `openGroup.lua`. */
  site: text('site'),
  /** The number of children. */
  total: number('total'),

  // When and how the group closes
  /** The hash has no field for this time. It follows from the deadline and the group's initial TTL. */
  openedAt: {
    names: ['due', 'ttl'],
    decode: ({ due, ttl }: Stored) =>
      due === undefined ? undefined : Number(due) - (Number(ttl) - GROUP_TTL_MS),
  },
  deadline: number('due'),
  /** The number of successes that closes the group. Undefined if the group waits for all children. */
  minDone: {
    names: ['min_done'],
    decode: ({ min_done: count }: Stored) => (count ? Number(count) : undefined),
  },
  /** The remaining children must not start once the group has closed. */
  stopsChildren: flag('stop'),
  /** The children that have not started by the deadline are canceled. */
  cancelsAtDeadline: flag('cancels_at_deadline'),
  /** The children do not start while Redis is nearly full: see `groups/memoryWait.ts`. */
  waitsForMemory: flag('waits_for_memory'),
  /** Since when they have waited, and whether that has lasted so long that the unstarted ones are canceled. */
  memoryWaitAt: number('memory_wait'),
  isOutOfMemory: flag('out_of_memory'),
  closedAt: number('closed'),
  canceledAt: number('canceled_at'),
  /** A later run of the group's list may take its results: see `engine/reruns`. */
  isContinuable: flag('continuable'),
  /** The group expires once its last child has ended: see `groups/lua/shared/drain.lua`. */
  isDraining: flag('draining'),
  /** The task or execution that started the group was stopped. May be set before the group is registered. */
  isAbandoned: flag('abandoned'),

  // The numbers of children, by how they ended
  done: counter('done'),
  /** How many of those have the result of an earlier run. */
  taken: counter('taken'),
  deadLettered: counter('dead_lettered'),
  canceled: counter('canceled'),
  unpublished: counter('unpublished'),
  /** Children that ended after the group had closed, and when the last of them ended. */
  late: counter('late'),
  lateAt: number('late_at'),
  /** The first 20 failures (comma-separated JSON), and their number. */
  failures: text('failures'),
  failureCount: counter('failure_count'),
  /** The number of children that have failed steps. */
  withFailedSteps: counter('with_failed_steps'),
  /** Some results are stored as separate payloads. */
  hasPayloads: flag('has_payloads'),

  // The join task, or the execution that waits instead
  joinSpec: json<JoinSpec>('plan'),
  /** The queue that receives the join task, or an `installationId` if an execution waits for the group. */
  queueId: text('queue_id'),
  /** Why the group closed, and its counts at that time. */
  joinCondition: json<JoinCondition>('join'),
  /** The execution to resume, until it has collected the results. */
  waiting: json<WaitingExecution>('waiting'),
  /** Whether the join task was published or the waiting execution has collected the results, and when. */
  isJoined: flag('joined'),
  joinedAt: number('sent'),
  /** When the join task ended, or the waiting execution resumed. */
  joinEndedAt: number('join_ended'),
  /** The join task was dead-lettered. */
  hasDeadJoin: flag('join_dead'),
  /** The group's TTL after the join has ended, in ms. */
  rememberMs: number('remember_ms'),

  // The group's swarm and costs
  /** The `Lineage` as JSON: see `spending/swarmLedger.ts`. */
  lineage: text('lineage'),
  /** The `GroupDescription` as JSON, for the dashboard. */
  about: text('about'),
  /** LLM usage of the children. Undefined if they made no LLM request. */
  usage: { names: USED_FIELDS, decode: reportUsageIn },
  /** LLM usage of the children and all their descendants. Undefined if the descendants made no LLM request. */
  swarmUsage: { names: [...USED_FIELDS, ...SWARM_FIELDS], decode: reportSwarmUsageIn },
} satisfies Record<string, RecordField<unknown>>;

export type GroupField = keyof typeof FIELDS;

export type GroupRecord<F extends GroupField = GroupField> = RecordOf<typeof FIELDS, F>;

/** For a script that returns hash fields: pass it `namesOf(fields)`, and decode its reply with `decodeValues`. */
export const groupRecord = new HashRecord(FIELDS);

/** Every hash field that a script may write. */
export const STORED_GROUP_FIELDS: ReadonlySet<string> = new Set(
  groupRecord.namesOf(groupRecord.properties),
);

/** Reads only the given properties: the whole hash may contain the join task's data. */
export function readGroupRecord<F extends GroupField>(
  redis: RedisClient,
  id: string,
  ...fields: readonly [F, ...F[]]
): Promise<GroupRecord<F>> {
  return groupRecord.read(redis, redis.keys.groupKeys(id).group, fields);
}
