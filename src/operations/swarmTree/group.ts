import type { Lineage } from '../../llm/spending/swarmLedger';
import { type ClosedBy, type GroupName, joinKey } from '../../base/domain/groups';
import type { TaskName } from '../../base/domain/task';
import type { UsageReport } from '../../base/domain/usage';
import { installationId } from '../../engine/groups/continuation';
import type { GroupDescription } from '../../engine/groups/description';
import type { JoinSpec } from '../../base/messages/encode';
import type { RedisClient } from '../../base/redis/client';
import { type GroupRecord, groupRecord, readGroupRecord } from '../../base/redis/groupRecord';
import type { HashValues } from '../../base/redis/hashRecord';
import { parseQueueId } from '../../base/redis/keys';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';
import { GROUP_KEYS } from '../../base/redis/scriptKeys';
import type { SwarmTaskState } from './states';

/** The group and index of a child task. A follow-up task that continues the child's work has the same position. */
export interface Position extends GroupName {
  readonly index: number;
}

/** A group without its children. Timestamps are Unix time in ms. */
export interface GroupHead extends GroupName {
  readonly about: GroupDescription;
  /**
   * The group's swarm and ancestor tasks. Undefined if version 1.1 or earlier registered the group.
   *
   * @compat 1.1.0 data
   */
  readonly lineage: Lineage | undefined;
  /** The position of the child task that fanned this group out. Undefined for a top-level group. */
  readonly outer: Position | undefined;
  /** The key of the task that fanned this group out. Set only if `lineage` is missing. */
  readonly parentKey: string | undefined;
  readonly vhost: string | undefined;
  /** The group's join task. Undefined if a waiting execution collects the results instead. */
  readonly join: TaskName | undefined;
  readonly minDone: number | undefined;
  readonly openedAt: number;
  readonly deadline: number;
  readonly closedAt: number | undefined;
  readonly closedBy: ClosedBy | undefined;
  /** The last time that a child ended after the group had closed. */
  readonly lateAt: number | undefined;
  /** When the join task ended, or the waiting execution resumed. */
  readonly continuedAt: number | undefined;
  readonly hasDeadJoin: boolean;
  /** The number of children that have the result of an earlier run. */
  readonly taken: number;
  /** The number of children that have failed steps. */
  readonly withFailedSteps: number;
  readonly isAbandoned: boolean;
  readonly usage: UsageReport | undefined;
  readonly swarmUsage: UsageReport | undefined;
}

export interface SwarmGroup extends GroupHead {
  /** The state of each child, by index. `readChildren` refines these states from the task records. */
  readonly states: SwarmTaskState[];
  /** The state to show for children that have not started: `canceled` if they will be dropped on delivery. */
  readonly unstarted: 'queued' | 'canceled';
}

const FIELDS = [
  'nonce',
  'about',
  'lineage',
  'queueId',
  'minDone',
  'openedAt',
  'deadline',
  'closedAt',
  'joinCondition',
  'lateAt',
  'joinEndedAt',
  'hasDeadJoin',
  'taken',
  'withFailedSteps',
  'isAbandoned',
  'stopsChildren',
  'cancelsAtDeadline',
  'unpublished',
  'usage',
  'swarmUsage',
] as const;

/** Maps the one-character status marks of `groups/lua/shared/marks.lua` to states. */
const MARKED: Readonly<Record<string, SwarmTaskState>> = {
  s: 'unfinished',
  d: 'done',
  x: 'dead_lettered',
  c: 'canceled',
  u: 'unpublished',
  // Only `deriveMarks.lua` returns this mark.
  l: 'too_late',
};

/** Number of children per call of `deriveMarks.lua`. */
const PAGE = 1000;

export const parseStored = (json: string | null | undefined): unknown =>
  json ? JSON.parse(json) : undefined;

export function positionOfKey(key = ''): Position | undefined {
  const [, group, nonce = '', index] =
    /^child-(.{1,255})-([0-9a-f]{8})-(\d{1,6})$/s.exec(key) ?? [];
  return group === undefined ? undefined : { group, nonce, index: Number(index) };
}

/**
 * Returns whether a group belongs to the RabbitMQ virtual host `vhost`. The check is needed because several
 * environments can share one Redis. A group with no recorded virtual host always matches.
 */
export const isInVhost = (group: GroupHead, vhost: string): boolean =>
  (group.vhost ?? vhost) === vhost;

/** Returns when an execution continued without the results that had missed its deadline, if it did. */
export const collectedAtOf = ({ closedBy, join, continuedAt }: GroupHead): number | undefined =>
  closedBy === 'deadline' && !join ? continuedAt : undefined;

function headOf(
  group: string,
  record: GroupRecord<(typeof FIELDS)[number]>,
  plan: JoinSpec | undefined,
): GroupHead {
  const { nonce = '', queueId = '', openedAt = 0, deadline = 0 } = record;
  const name = { group, nonce };
  const about = (parseStored(record.about) as GroupDescription | undefined) ?? {
    tenant: plan?.tenant,
  };
  const lineage = parseStored(record.lineage) as Lineage | undefined;
  const join = queueId.startsWith(installationId('')) ? undefined : { queueId, key: joinKey(name) };
  const task = lineage?.ancestors[0] ?? join;
  return {
    ...name,
    about,
    lineage,
    outer: lineage ? lineage.ancestors[0]?.child : (plan?.outer ?? positionOfKey(plan?.parent)),
    parentKey: lineage ? undefined : plan?.parent,
    vhost: task ? parseQueueId(task.queueId).vhost : about.vhost,
    join,
    minDone: record.minDone,
    taken: record.taken,
    withFailedSteps: record.withFailedSteps,
    openedAt,
    deadline,
    closedAt: record.closedAt,
    closedBy: record.joinCondition?.closed_by,
    lateAt: record.lateAt,
    continuedAt: record.joinEndedAt,
    hasDeadJoin: record.hasDeadJoin,
    isAbandoned: record.isAbandoned,
    usage: record.usage,
    swarmUsage: record.swarmUsage,
  };
}

/** Reads a group without its children. Returns undefined if the group does not exist or has expired. */
export async function readGroupHead(
  redis: RedisClient,
  id: string,
): Promise<GroupHead | undefined> {
  const record = await readGroupRecord(redis, id, ...FIELDS);
  if (record.nonce === undefined) return undefined;
  const { joinSpec } = record.about ? {} : await readGroupRecord(redis, id, 'joinSpec');
  return headOf(id, record, joinSpec);
}

/** Like `readGroupHead`, but includes the state of every child, at a cost of one byte per child. */
export async function readGroup(redis: RedisClient, id: string): Promise<SwarmGroup | undefined> {
  const keys = redis.keys.groupKeys(id);
  const reply = await readGroupScript.run(redis, keys, { fields: groupRecord.namesOf(FIELDS) });
  if (reply.length === 0) return undefined;
  const [values, written, ended, plan] = reply;
  const record = groupRecord.decodeValues(values, FIELDS);
  const head = headOf(id, record, parseStored(plan) as JoinSpec | undefined);
  const isComplete = written.replace(/[.s]+/g, '').length === ended;
  const collectedAt = collectedAtOf(head);
  const hasLateResults = collectedAt !== undefined && (head.lateAt ?? 0) > collectedAt;
  let marks = isComplete && !hasLateResults ? written : '';
  for (let from = marks.length; from < written.length; from += PAGE) {
    const page = written.slice(from, from + PAGE);
    marks += await deriveMarksScript.run(redis, keys, { from, marks: page, collectedAt });
  }
  const isDropping =
    record.stopsChildren || (record.cancelsAtDeadline && head.closedBy === 'deadline');
  const unstarted = head.closedBy && isDropping ? 'canceled' : 'queued';
  // A child with no stored status normally has not started. Versions up to 1.1 store no status for running children, so
  // in their groups such a child is only known to be unfinished.
  // @compat 1.1.0 data
  const unmarked = isComplete && head.lineage ? unstarted : 'unfinished';
  const states = Array.from(marks, (mark) => MARKED[mark] ?? unmarked);
  const neverSent = record.joinCondition?.unpublished ?? 0;
  if (neverSent === states.length && ended === 0) states.fill('unpublished');
  else if (neverSent > record.unpublished) {
    const indexes = (await redis.ask((client) => client.hkeys(keys.unpublished))).map(Number);
    for (const index of indexes) if (marks[index] === '.') states[index] = 'unpublished';
  }
  return { ...head, states, unstarted };
}

const readGroupScript = luaScript(__dirname, 'readGroup', {
  keys: GROUP_KEYS,
  args: { fields: lua.list(lua.text) },
  reply: lua.reply<[] | [values: HashValues, marks: string, ended: number, plan: string | null]>(),
});

const deriveMarksScript = luaScript(__dirname, 'deriveMarks', {
  keys: { completions: lua.key },
  args: { from: lua.number, marks: lua.text, collectedAt: lua.optional(lua.number) },
  reply: lua.reply<string>(),
});
