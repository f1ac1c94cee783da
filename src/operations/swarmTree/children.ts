import { readJoinKey } from '../../base/domain/groups';
import type { TaskName } from '../../base/domain/task';
import { reportUsageOf, usageIn, type UsageReport } from '../../base/domain/usage';
import type { RedisClient } from '../../base/redis/client';
import { readTask, type TaskRecord } from '../../base/redis/taskRecord';
import { parseStartedTasks } from '../../engine/groups/cancel';
import type { RegisteredChild } from '../../engine/groups/children';
import { HANDED_OFF } from '../../engine/groups/handOff';
import type { ChildCompletion } from '../../engine/groups/progress';
import { ATTEMPT_FIELDS } from '../../engine/tasks/lookup/attempts';
import { isRequeued } from '../../engine/tasks/records/status';
import { collectedAtOf, parseStored, type SwarmGroup } from './group';
import type { SwarmTaskState } from './states';

/** The Redis connection, virtual host and queues in which to look up a swarm. */
export interface Scope {
  readonly redis: RedisClient;
  readonly vhost: string;
  /** The queues to search for a task whose group has not recorded its queue. */
  readonly queueIds: readonly string[];
}

const FIELDS = [
  ...ATTEMPT_FIELDS,
  'retryAt',
  'retryCopy',
  'delegatedTo',
  'childGroups',
  'deadLetterId',
  'failedSteps',
] as const;

export interface SwarmTask extends TaskName {
  /** The task record. `state` is undefined before the first delivery, and after the record has expired. */
  readonly record: TaskRecord<(typeof FIELDS)[number]>;
}

/** A child in a swarm. The fields of `RegisteredChild` are missing while its group is still being registered. */
export interface SwarmChild extends Partial<RegisteredChild> {
  readonly group: SwarmGroup;
  readonly index: number;
  /** The child's own task, then any tasks that continued its work after Hand Off or Fan Out. Empty while queued. */
  readonly tasks: readonly SwarmTask[];
  /** The entry of `tasks` that determines the child's state. */
  readonly current: SwarmTask | undefined;
  /** The outcome that the group recorded for this child. A replay removes it only while the group is open. */
  readonly completion: ChildCompletion | undefined;
  /** The child ended after its group had closed. */
  readonly isLate: boolean;
  /** LLM usage of the child and its descendants. */
  readonly usage: UsageReport | undefined;
}

export async function readSwarmTask(
  redis: RedisClient,
  { queueId, key }: TaskName,
): Promise<SwarmTask> {
  return { queueId, key, record: await readTask(redis, { queueId, key }, ...FIELDS) };
}

export const isJoin = ({ key }: TaskName): boolean => readJoinKey(key) !== undefined;

/** Finds the tasks with the given keys in all of the scope's queues. */
export async function findTasks(
  { redis, queueIds }: Scope,
  keys: readonly string[],
): Promise<SwarmTask[]> {
  if (keys.length === 0) return [];
  const inQueue = async (queueId: string) => {
    const hashes = keys.map((key) => redis.keys.task(queueId, key));
    if ((await redis.ask((client) => client.exists(...hashes))) === 0) return [];
    return await Promise.all(keys.map((key) => readSwarmTask(redis, { queueId, key })));
  };
  return (await Promise.all(queueIds.map(inQueue))).flat().filter(({ record }) => record.state);
}

/**
 * Reads the group's children at `indexes`, including their task records. Also updates each child's entry in
 * `group.states` to match its record.
 */
export async function readChildren(
  scope: Scope,
  group: SwarmGroup,
  indexes: readonly number[],
): Promise<SwarmChild[]> {
  if (indexes.length === 0) return [];
  const { redis } = scope;
  const { children, completions } = redis.keys.groupKeys(group.group);
  const read = (hash: string, prefix = '') =>
    redis.ask((client) => client.hmget(hash, ...indexes.map((index) => `${prefix}${index}`)));
  const [entries, started, used, ends, replaying, replayed] = await Promise.all([
    read(children),
    read(children, 'tasks:'),
    read(children, 'usage:'),
    read(completions),
    read(children, 'replaying:'),
    read(children, 'replayed:'),
  ]);
  const registered = entries.map((entry) => parseStored(entry) as RegisteredChild | undefined);
  // A group normally records which queue each started child ran in. That entry is missing if the child ended before
  // `admitChild.lua` ran, or was started by an earlier version. Search all queues for such children.
  // @compat 1.1.0 data
  const unrecorded = indexes.flatMap((index, at) =>
    started[at] || group.states[index] === 'queued' ? [] : (registered[at]?.key ?? []),
  );
  const found = new Map((await findTasks(scope, unrecorded)).map((task) => [task.key, [task]]));
  const readChild = async (index: number, at: number): Promise<SwarmChild> => {
    const tasks =
      found.get(registered[at]?.key ?? '') ??
      (await Promise.all(parseStartedTasks(started[at]).map((task) => readSwarmTask(redis, task))));
    const usage = usageIn(JSON.parse(used[at] ?? '{}') as Record<string, string>, '');
    const child = {
      ...registered[at],
      ...{ group, index, tasks },
      current: currentOf(tasks),
      completion: parseStored(ends[at]?.replace(/^!/, '')) as ChildCompletion | undefined,
      isLate: ends[at]?.startsWith('!') ?? false,
      usage: usage && reportUsageOf(usage),
    };
    group.states[index] =
      stateOfReopened(child, replaying[at], replayed[at]) ?? stateOf(child, Boolean(started[at]));
    return child;
  };
  return await Promise.all(indexes.map(readChild));
}

/** A task that was replayed to another queue appears once for each queue. Only its last record counts. */
function currentOf(tasks: readonly SwarmTask[]): SwarmTask | undefined {
  const latest = [...new Map(tasks.map((task) => [task.key, task])).values()];
  return latest.findLast(({ record }) => record.state && record.state !== 'done') ?? tasks.at(-1);
}

/**
 * Returns the state of a reopened child where `stateOf` would be wrong: until its replay starts, the task record still
 * describes the failure, and the group may close before the replay ends.
 *
 * `groups/lua/shared/replays.lua` describes `replaying` and `replayed`.
 */
function stateOfReopened(
  { group, current, completion, isLate }: SwarmChild,
  replaying: string | null | undefined,
  replayed: string | null | undefined,
): SwarmTaskState | undefined {
  if (replayed && isLate && completion?.end === 'done') return 'too_late';
  const { state = 'dead_lettered', deadLetterId = '' } = current?.record ?? {};
  if (completion || state !== 'dead_lettered') return undefined;
  if (replaying) return 'dead_lettered';
  return deadLetterId && replayed?.includes(deadLetterId) ? group.unstarted : undefined;
}

function stateOf(
  { group, index, current, completion }: SwarmChild,
  isRecorded: boolean,
): SwarmTaskState {
  const { state, delegatedTo } = current?.record ?? {};
  if (
    completion?.end === 'done' &&
    (completion.span?.[1] ?? 0) > (collectedAtOf(group) ?? Infinity)
  )
    return 'too_late';
  // The recorded completion is final, unless the child was dead-lettered and may have been replayed since.
  if (completion && (completion.end !== 'dead_lettered' || !state)) return completion.end;
  if (!current) return group.states[index] === 'unpublished' ? 'unpublished' : group.unstarted;
  if (isRequeued(current.record)) return group.unstarted;
  if (completion && group.closedBy && state === 'done' && delegatedTo === undefined)
    return 'too_late';
  if (state && (state !== 'done' || delegatedTo === undefined)) return state;
  // Either the task record has expired, or the task passed its work to a follow-up task that has not started yet.
  if (completion) return completion.end;
  if (group.isAbandoned || group.closedBy === 'canceled') return 'canceled';
  if (delegatedTo !== HANDED_OFF) return state ? 'waiting' : 'unfinished';
  return isRecorded ? group.unstarted : 'unfinished';
}
