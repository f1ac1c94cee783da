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

/** The position of a child. The tasks that continue it, after a hand-off or as a join, share that position. */
export interface Position extends GroupName {
  readonly index: number;
}

/** A group without its children. Times are ms since 1970. */
export interface GroupHead extends GroupName {
  readonly about: GroupDescription;
  /** Undefined if a version up to 1.1 registered it. */
  readonly lineage: Lineage | undefined;
  /** The child that fanned it out. Undefined for a group of the root. */
  readonly outer: Position | undefined;
  /** Only without a lineage: the key of the task that fanned it out. */
  readonly parentKey: string | undefined;
  readonly vhost: string | undefined;
  /** Undefined when an execution continues instead. */
  readonly join: TaskName | undefined;
  readonly minDone: number | undefined;
  readonly openedAt: number;
  readonly deadline: number;
  readonly closedAt: number | undefined;
  readonly closedBy: ClosedBy | undefined;
  /** When the last late child ended. */
  readonly lateAt: number | undefined;
  /** When its join ended, or its execution continued. */
  readonly continuedAt: number | undefined;
  readonly hasDeadJoin: boolean;
  readonly isAbandoned: boolean;
  readonly usage: UsageReport | undefined;
  readonly swarmUsage: UsageReport | undefined;
}

export interface SwarmGroup extends GroupHead {
  /** By index. `readChildren` refines them with the records of the tasks. */
  readonly states: SwarmTaskState[];
  /** What a child is that has not started: it will run, or be dropped. */
  readonly unstarted: 'queued' | 'canceled';
}

const FIELDS = [
  ...'writer about lineage queue_id min_done due ttl closed join late_at join_ended join_dead abandoned stop unpublished'.split(
    ' ',
  ),
  ...USED_FIELDS,
  ...SWARM_FIELDS,
];

/** See `groups/lua/shared/marks.lua`. */
const MARKED: Readonly<Record<string, SwarmTaskState>> = {
  s: 'unfinished',
  d: 'done',
  x: 'dead_lettered',
  c: 'canceled',
  u: 'unpublished',
};

/** Children whose marks one script call derives. */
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

/** Whether a group belongs to this virtual host, or may. Several environments can share one Redis. */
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

/** Undefined when the group does not exist, or has expired. */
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

/** The same with the states of its children, for which it reads one byte each. */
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
  // An earlier version may have started a child without marking it.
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
