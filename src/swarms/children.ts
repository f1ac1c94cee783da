import { readJoinKey } from '../domain/groups';
import type { TaskName } from '../domain/task';
import { reportUsageOf, usageIn, type UsageReport } from '../domain/usage';
import { parseStartedTasks } from '../groups/cancel';
import type { RegisteredChild } from '../groups/children';
import { HANDED_OFF } from '../groups/handOff';
import type { ChildCompletion } from '../groups/progress';
import type { RedisClient } from '../redis/client';
import { readTask, type TaskRecord } from '../redis/taskRecord';
import { ATTEMPT_FIELDS, isRequeued } from '../tasks/attempts';
import { parseStored, type SwarmGroup } from './group';
import type { SwarmTaskState } from './states';

/** Where a swarm is read. */
export interface Scope {
  readonly redis: RedisClient;
  readonly vhost: string;
  /** The queues in which a task is looked for when its group does not know its queue. */
  readonly queueIds: readonly string[];
}

const FIELDS = [...ATTEMPT_FIELDS, 'retryAt', 'retryCopy', 'delegatedTo', 'childGroups'] as const;

export interface SwarmTask extends TaskName {
  /** Its state is undefined before its first delivery, and after it has expired. */
  readonly record: TaskRecord<(typeof FIELDS)[number]>;
}

/** The fields of `RegisteredChild` are missing while the group is being registered. */
export interface SwarmChild extends Partial<RegisteredChild> {
  readonly group: SwarmGroup;
  readonly index: number;
  /** The child's own task, followed by its hand-offs and joins. Empty while the child is queued. */
  readonly tasks: readonly SwarmTask[];
  /** The task that determines its state. */
  readonly current: SwarmTask | undefined;
  /** The outcome that the group recorded for this child. Replaying the child does not change it. */
  readonly completion: ChildCompletion | undefined;
  /** The child ended after its group had closed. */
  readonly isLate: boolean;
  /** Including its descendants. */
  readonly usage: UsageReport | undefined;
}

export async function readSwarmTask(
  redis: RedisClient,
  { queueId, key }: TaskName,
): Promise<SwarmTask> {
  return { queueId, key, record: await readTask(redis, { queueId, key }, ...FIELDS) };
}

export const isJoin = ({ key }: TaskName): boolean => readJoinKey(key) !== undefined;

/** The tasks that have one of these keys, in any queue. */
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

/** Reads children with the records of their tasks, and refines their entries in `group.states`. */
export async function readChildren(
  scope: Scope,
  group: SwarmGroup,
  indexes: readonly number[],
): Promise<SwarmChild[]> {
  if (indexes.length === 0) return [];
  const { redis } = scope;
  const [, children = '', , completions = ''] = redis.keys.group(group.group);
  const read = (hash: string, prefix = '') =>
    redis.ask((client) => client.hmget(hash, ...indexes.map((index) => `${prefix}${index}`)));
  const [entries, started, used, ends] = await Promise.all([
    read(children),
    read(children, 'tasks:'),
    read(children, 'usage:'),
    read(completions),
  ]);
  const registered = entries.map((entry) => parseStored(entry) as RegisteredChild | undefined);
  // A task that ends before its admission is not recorded in its group, and neither is a task of an earlier version.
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
      current:
        tasks.findLast(({ record }) => record.state && record.state !== 'done') ?? tasks.at(-1),
      completion: parseStored(ends[at]?.replace(/^!/, '')) as ChildCompletion | undefined,
      isLate: ends[at]?.startsWith('!') ?? false,
      usage: usage && reportUsageOf(usage),
    };
    group.states[index] = stateOf(child, Boolean(started[at]));
    return child;
  };
  return await Promise.all(indexes.map(readChild));
}

function stateOf(
  { group, index, current, completion }: SwarmChild,
  isRecorded: boolean,
): SwarmTaskState {
  const { state, delegatedTo } = current?.record ?? {};
  // Only a dead letter can run again.
  if (completion && (completion.end !== 'dead_lettered' || !state)) return completion.end;
  if (!current) return group.states[index] === 'unpublished' ? 'unpublished' : group.unstarted;
  if (isRequeued(current.record)) return group.unstarted;
  if (state && (state !== 'done' || delegatedTo === undefined)) return state;
  // Its record has expired, or its successor has not started.
  if (completion) return completion.end;
  if (group.isAbandoned || group.closedBy === 'canceled') return 'canceled';
  if (delegatedTo !== HANDED_OFF) return state ? 'waiting' : 'unfinished';
  return isRecorded ? group.unstarted : 'unfinished';
}
