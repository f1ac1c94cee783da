import { ValidationError } from '../core/errors';
import type { SwarmTask } from '../costs/swarms';
import { type GroupMembership, parseMembership } from '../domain/groups';
import type { TaskName, TaskTenant } from '../domain/task';
import type { RedisClient } from '../redis/client';
import { luaScript } from '../redis/script';

/** A task that fans out or is handed off, and the fence of the run that does it. */
export interface Parent extends SwarmTask {
  /** How many tasks led to it, each of which sent the next. */
  readonly round?: number | undefined;
  /** The API client that sent it. */
  readonly client?: string | undefined;
  readonly tenant?: TaskTenant | undefined;
}

interface ParentTask {
  /** ms since 1970: when its first attempt began. It tells the task from a later one with the same key. */
  readonly since: string;
  /** The group that it is a child of. */
  readonly membership: GroupMembership | undefined;
  /** What replaces the task in its own group: the join of a group, or the task that it was handed off as. */
  readonly delegate: string | undefined;
  /** Who is called back at its end. What replaces it takes them over. */
  readonly callbacks: readonly string[];
  /** Key of the join or handed-off task whose end its callbacks report. */
  readonly successor: string | undefined;
}

/** A task whose end is reported to the senders of the task that it replaces. */
interface Successor {
  readonly key: string;
  /** The recipients that its message is known to name. */
  readonly callbacks: readonly string[];
}

const readParentScript = luaScript(__dirname, 'readParent');

const delegateTaskScript = luaScript(__dirname, 'delegateTask');

/** The lease is extended to at least this time for the fan-out, ms. */
const LEASE_MS = 30_000;

/** @throws ValidationError when the run no longer owns the task: another run may fan out instead */
export async function readParentTask(redis: RedisClient, parent: Parent): Promise<ParentTask> {
  const key = redis.keys.task(parent.queueId, parent.key);
  const [owns, state, since = '', membership, delegated, callbacks = '{}', successor] =
    (await redis.run(readParentScript, [key], [String(parent.fence), LEASE_MS])) as string[];
  if (owns !== '1') throw lostTask(parent, state);
  return {
    since,
    membership: parseMembership(membership),
    delegate: delegated || undefined,
    callbacks: Object.keys(JSON.parse(callbacks) as object),
    successor: successor || undefined,
  };
}

/**
 * Records what replaces a task in its own group.
 *
 * @param to a group, or the mark of a hand-off; '' when the task still ends itself
 * @param childGroup the group that it fanned out
 * @throws ValidationError when the run no longer owns the task
 */
export async function delegate(
  redis: RedisClient,
  parent: Parent,
  to: string,
  childGroup = '',
  successor?: Successor,
): Promise<void> {
  const key = redis.keys.task(parent.queueId, parent.key);
  const passed = successor ? [successor.key, ...successor.callbacks] : [''];
  const args = [String(parent.fence), to, childGroup, ...passed];
  const done = await redis.run(
    delegateTaskScript,
    [key, redis.keys.furtherGroups(parent.queueId, parent.key)],
    args,
  );
  if (done !== 1) throw lostTask(parent);
}

/** As in `delegateTask.lua`. */
const MAX_LISTED = 4000;

/** All groups that a task has fanned out. @param listed `childGroups` of its record */
export async function childGroupsOf(
  redis: RedisClient,
  { queueId, key }: TaskName,
  listed = '',
): Promise<string[]> {
  const groups = listed.split(',').filter(Boolean);
  if (listed.length < MAX_LISTED) return groups;
  const further = redis.keys.furtherGroups(queueId, key);
  return [...groups, ...(await redis.ask((client) => client.smembers(further)))];
}

function lostTask({ key }: Parent, state = ''): ValidationError {
  // With the word "canceled" in its error, n8n's main process would never learn that the execution has ended.
  const now = state && ` (${state === 'canceled' ? 'stopped' : state})`;
  return new ValidationError(
    'Delivery',
    `no longer owns task "${key}"${now}: nothing was sent`,
    state === 'canceled'
      ? 'The task was canceled together with its subtasks, so this execution ends here.'
      : "Fan out before Complete, and within the trigger's Task Timeout. If the task is retried, the next attempt fans out.",
  );
}
