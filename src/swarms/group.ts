import type { Lineage } from '../costs/swarms';
import { type ClosedBy, GROUP_TTL_MS, type GroupName, joinKey } from '../domain/groups';
import type { TaskName } from '../domain/task';
import {
  reportSwarmUsageIn,
  reportUsageIn,
  SWARM_FIELDS,
  type UsageReport,
  USED_FIELDS,
} from '../domain/usage';
import { NONCE_DIGITS } from '../groups/children';
import { installationId } from '../groups/continuation';
import type { GroupDescription } from '../groups/description';
import type { JoinCondition, JoinSpec } from '../messages/encode';
import type { RedisClient } from '../redis/client';
import { parseQueueId } from '../redis/keys';
import { luaScript } from '../redis/script';
import type { SwarmTaskState } from './states';

/** The group and index of a child task. A follow-up task that continues the child's work has the same position. */
export interface Position extends GroupName {
  readonly index: number;
}

/** A group without its children. Timestamps are Unix time in ms. */
export interface GroupHead extends GroupName {
  readonly about: GroupDescription;
  /** The group's swarm and ancestor tasks. Undefined if version 1.1 or earlier registered the group. */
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
  ...'writer about lineage queue_id min_done due ttl closed join late_at join_ended join_dead abandoned stop unpublished'.split(
    ' ',
  ),
  ...USED_FIELDS,
  ...SWARM_FIELDS,
];

/** Maps the one-character status marks of `groups/lua/shared/marks.lua` to states. */
const MARKED: Readonly<Record<string, SwarmTaskState>> = {
  s: 'unfinished',
  d: 'done',
  x: 'dead_lettered',
  c: 'canceled',
  u: 'unpublished',
};

/** Number of children per call of `deriveMarks.lua`. */
const PAGE = 1000;

type Stored = Readonly<Record<string, string | undefined>>;

export const parseStored = (json: string | null | undefined): unknown =>
  json ? JSON.parse(json) : undefined;

const numberIn = (text: string | undefined) => (text ? Number(text) : undefined);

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

const storedOf = (values: readonly (string | null)[]): Stored =>
  Object.fromEntries(FIELDS.map((name, at) => [name, values[at] ?? undefined]));

function headOf(group: string, stored: Stored, planJson: string | null): GroupHead {
  const { writer = '', queue_id: queueId = '' } = stored;
  const name = { group, nonce: writer.slice(0, NONCE_DIGITS) };
  const plan = parseStored(planJson) as JoinSpec | undefined;
  const about = (parseStored(stored.about) as GroupDescription | undefined) ?? {
    tenant: plan?.tenant,
  };
  const lineage = parseStored(stored.lineage) as Lineage | undefined;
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
    minDone: numberIn(stored.min_done),
    openedAt: Number(stored.due) - (Number(stored.ttl) - GROUP_TTL_MS),
    deadline: Number(stored.due),
    closedAt: numberIn(stored.closed),
    closedBy: (parseStored(stored.join) as JoinCondition | undefined)?.closed_by,
    lateAt: numberIn(stored.late_at),
    continuedAt: numberIn(stored.join_ended),
    hasDeadJoin: stored.join_dead !== undefined,
    isAbandoned: stored.abandoned !== undefined,
    usage: reportUsageIn(stored),
    swarmUsage: reportSwarmUsageIn(stored),
  };
}

/** Reads a group without its children. Returns undefined if the group does not exist or has expired. */
export async function readGroupHead(
  redis: RedisClient,
  id: string,
): Promise<GroupHead | undefined> {
  const [base = ''] = redis.keys.group(id);
  const stored = storedOf(await redis.ask((client) => client.hmget(base, ...FIELDS)));
  if (stored.writer === undefined) return undefined;
  return headOf(
    id,
    stored,
    stored.about ? null : await redis.ask((client) => client.hget(base, 'plan')),
  );
}

/** Like `readGroupHead`, but includes the state of every child, at a cost of one byte per child. */
export async function readGroup(redis: RedisClient, id: string): Promise<SwarmGroup | undefined> {
  const keys = redis.keys.group(id);
  const [, , unpublished = '', completions = ''] = keys;
  const [values, written = '', ended, plan = null] = (await redis.run(
    readGroupScript,
    keys,
    FIELDS,
  )) as [(string | null)[]?, string?, number?, (string | null)?];
  if (!values) return undefined;
  const stored = storedOf(values);
  const head = headOf(id, stored, plan);
  const isComplete = written.replace(/[.s]+/g, '').length === ended;
  let marks = isComplete ? written : '';
  for (let from = marks.length; from < written.length; from += PAGE) {
    marks += (await redis.run(
      deriveMarksScript,
      [completions],
      [from, written.slice(from, from + PAGE)],
    )) as string;
  }
  const unstarted = head.closedBy && stored.stop === '1' ? 'canceled' : 'queued';
  // A child with no stored status normally has not started. Versions up to 1.1 store no status for running children, so
  // in their groups such a child is only known to be unfinished.
  const unmarked = isComplete && head.lineage ? unstarted : 'unfinished';
  const states = Array.from(marks, (mark) => MARKED[mark] ?? unmarked);
  const neverSent = (parseStored(stored.join) as JoinCondition | undefined)?.unpublished ?? 0;
  if (neverSent === states.length && ended === 0) states.fill('unpublished');
  else if (neverSent > Number(stored.unpublished)) {
    const indexes = (await redis.ask((client) => client.hkeys(unpublished))).map(Number);
    for (const index of indexes) if (marks[index] === '.') states[index] = 'unpublished';
  }
  return { ...head, states, unstarted };
}

const readGroupScript = luaScript(__dirname, 'readGroup');
const deriveMarksScript = luaScript(__dirname, 'deriveMarks');
