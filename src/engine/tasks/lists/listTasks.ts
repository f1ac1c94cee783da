import { chunksOf } from '../../../base/core/chunks';
import { currentTime } from '../../../base/core/time';
import { isSameName } from '../../../base/core/values/text';
import type { TaskName } from '../../../base/domain/task';
import { isGeneratedId } from '../../../base/domain/taskTitle';
import type { RedisClient } from '../../../base/redis/client';
import { pairsOf } from '../../../base/redis/script';
import { readTasks, type TaskField, type TaskRecord } from '../../../base/redis/taskRecord';
import { describeRecord, type InputAccess } from './describeTasks';
import {
  LISTED_STATES,
  type ListedState,
  listKey,
  MAX_LISTED,
  reconcile,
  relist,
  TASKS_PER_CALL,
} from './relist';
import {
  FILTER_FIELDS,
  type LastError,
  lastErrorOf,
  ROW_FIELDS,
  rowOf,
  type TaskRow,
} from './taskRow';

export interface TaskFilter extends InputAccess {
  /** The state to list. `retrying` excludes retries that are already due, which count as queued in RabbitMQ. */
  readonly state: ListedState;
  /** Case-insensitive search words. Each must occur in the name, IDs, ref, tenant, group, last error or failed steps. */
  readonly text?: string | undefined;
  readonly tenant?: string | undefined;
  /** Selects tasks whose last error has this `LastError.cause`. */
  readonly error?: string | undefined;
  /** Selects the tasks that have failed steps. */
  readonly steps?: 'failed' | undefined;
  /**
   * Sort direction. Retrying tasks are sorted by their next attempt, soonest first by default. Other tasks are sorted
   * by when they entered the state, newest first by default.
   */
  readonly order?: 'asc' | 'desc' | undefined;
}

export interface TaskCount {
  readonly count: number;
  /** True if `count` is only a lower bound, because a list is full or the filter did not examine every entry. */
  readonly isCapped: boolean;
}

export interface TaskPage extends TaskCount {
  readonly rows: readonly TaskRow[];
}

export interface CommonError extends LastError {
  /** The number of retrying tasks that failed with this error, out of `total` tasks examined. */
  readonly count: number;
  readonly total: number;
  readonly isCapped: boolean;
  /** When the last task with this cause is due for its retry (Unix time in ms). */
  readonly lastDueAt: number;
}

interface Entry extends TaskName {
  readonly time: number;
}

type FilterRecord = TaskRecord<(typeof FILTER_FIELDS)[number]>;

/** Maximum number of list entries that a filter examines, across all queues. */
const MAX_SCANNED = 50_000;
/** Number of tasks sampled to find the most common error. Kept small because every dashboard refresh does this. */
const MAX_SAMPLED = 2000;
/** Maximum number of times that a page is read if it turns out to contain stale entries. */
const MAX_READS = 3;

/** Returns one page of the tasks in a state, merged across queues. `count` is the total over all pages. */
export async function listTasks(
  redis: RedisClient,
  queueIds: readonly string[],
  query: TaskFilter & { readonly offset?: number | undefined; readonly limit: number },
): Promise<TaskPage> {
  const { state, offset = 0, limit } = query;
  const end = offset + limit;
  const readRows = async (page: readonly Entry[]) =>
    (await verified(redis, page, state, ROW_FIELDS)).map(([task, record]) =>
      rowOf(task, record, query),
    );
  await reconcileAll(redis, queueIds);
  if (query.text?.trim() || query.tenant || query.error || query.steps) {
    const { entries, isCapped } = await scan(redis, queueIds, query, MAX_SCANNED, matcherOf(query));
    return { rows: await readRows(entries.slice(offset, end)), count: entries.length, isCapped };
  }
  for (let reads = 1; ; reads += 1) {
    const page = (await readEntries(redis, queueIds, query, end)).slice(offset);
    const rows = await readRows(page);
    if (rows.length < page.length && reads < MAX_READS) continue;
    return { rows, ...(await countAll(redis, queueIds, state)) };
  }
}

/** All listed tasks that match a filter, for bulk actions. */
export async function matchingTasks(
  redis: RedisClient,
  queueIds: readonly string[],
  filter: TaskFilter,
): Promise<{ readonly tasks: readonly TaskName[]; readonly isCapped: boolean }> {
  await reconcileAll(redis, queueIds);
  const { entries, isCapped } = await scan(redis, queueIds, filter, MAX_SCANNED, matcherOf(filter));
  return { tasks: entries.map(({ queueId, key }) => ({ queueId, key })), isCapped };
}

/** Returns the number of listed tasks in these queues, by state. */
export async function countTasks(
  redis: RedisClient,
  queueIds: readonly string[],
): Promise<Record<ListedState, TaskCount>> {
  await reconcileAll(redis, queueIds);
  const all = LISTED_STATES.map(async (state) => [state, await countAll(redis, queueIds, state)]);
  return Object.fromEntries(await Promise.all(all)) as Record<ListedState, TaskCount>;
}

/** Returns the most common last error among the retrying tasks that match a filter, sampling those due soonest. */
export async function commonError(
  redis: RedisClient,
  queueIds: readonly string[],
  given: Omit<TaskFilter, 'state' | 'order'> = { mayReadInput: false },
): Promise<CommonError | undefined> {
  const filter = { ...given, state: 'retrying', order: 'asc' } as const;
  const matches = matcherOf(filter);
  const causes = new Map<string, { readonly error: LastError; readonly tasks: Entry[] }>();
  const { entries, isCapped } = await scan(redis, queueIds, filter, MAX_SAMPLED, (task, record) => {
    if (!matches(task, record)) return false;
    const error = lastErrorOf(record);
    if (error && !causes.get(error.cause)?.tasks.push(task))
      causes.set(error.cause, { error, tasks: [task] });
    return true;
  });
  const [top] = [...causes.values()].sort((one, other) => other.tasks.length - one.tasks.length);
  return (
    top && {
      ...top.error,
      count: top.tasks.length,
      total: entries.length,
      isCapped,
      lastDueAt: Math.max(...top.tasks.map(({ time }) => time)),
    }
  );
}

/** The tenants of recent tasks, sorted; at most 1,000 per queue. */
export async function listTenants(
  redis: RedisClient,
  queueIds: readonly string[],
): Promise<string[]> {
  const lists = await redis.ask((client) =>
    Promise.all(queueIds.map((queueId) => client.zrange(redis.keys.listedTenants(queueId), 0, -1))),
  );
  return [...new Set(lists.flat())].sort((one, other) => one.localeCompare(other));
}

async function reconcileAll(redis: RedisClient, queueIds: readonly string[]): Promise<void> {
  await Promise.all(queueIds.map((queueId) => reconcile(redis, queueId)));
}

const minScoreOf = (state: ListedState): string =>
  state === 'retrying' ? `(${currentTime()}` : '-inf';

async function countAll(
  redis: RedisClient,
  queueIds: readonly string[],
  state: ListedState,
): Promise<TaskCount> {
  const counts = await redis.ask((client) =>
    Promise.all(
      queueIds.map((id) => client.zcount(listKey(redis, id, state), minScoreOf(state), '+inf')),
    ),
  );
  return {
    count: counts.reduce((sum, count) => sum + count, 0),
    isCapped: state !== 'retrying' && counts.some((count) => count >= MAX_LISTED),
  };
}

/** Merges the task lists of several queues and returns the first `count` entries. */
async function readEntries(
  redis: RedisClient,
  queueIds: readonly string[],
  { state, order = state === 'retrying' ? 'asc' : 'desc' }: TaskFilter,
  count: number,
): Promise<Entry[]> {
  const min = minScoreOf(state);
  const read = async (queueId: string): Promise<Entry[]> => {
    const list = listKey(redis, queueId, state);
    const reply = await redis.ask((client) =>
      order === 'asc'
        ? client.zrange(list, min, '+inf', 'BYSCORE', 'LIMIT', 0, count, 'WITHSCORES')
        : client.zrange(list, '+inf', min, 'BYSCORE', 'REV', 'LIMIT', 0, count, 'WITHSCORES'),
    );
    return pairsOf(reply).map(([key, time]) => ({ queueId, key, time: Number(time) }));
  };
  const lists: Entry[][] = [];
  // Concurrent reads are sent as one pipeline, which delays other Redis clients. Read fewer queues at a time when
  // `count` is large.
  for (const part of chunksOf(queueIds, Math.ceil(MAX_LISTED / (count + 1)))) {
    lists.push(...(await Promise.all(part.map(read))));
  }
  const sign = order === 'asc' ? 1 : -1;
  return lists
    .flat()
    .sort((one, other) => sign * (one.time - other.time))
    .slice(0, count);
}

/** Returns the entries whose task really is in `state`, with their records. Moves stale entries to the right list. */
async function verified<F extends TaskField>(
  redis: RedisClient,
  entries: readonly Entry[],
  state: ListedState,
  fields: readonly (F | 'state')[],
): Promise<[Entry, TaskRecord<F | 'state'>][]> {
  const records = new Map<Entry, TaskRecord<F | 'state'>>();
  const readQueue = async (queueId: string): Promise<void> => {
    const own = entries.filter((entry) => entry.queueId === queueId);
    const found = await readTasks(
      redis,
      queueId,
      own.map(({ key }) => key),
      fields,
    );
    const stale: string[] = [];
    for (const entry of own) {
      const record = found.get(entry.key);
      if (record && (record as TaskRecord<'state'>).state === state) records.set(entry, record);
      else stale.push(entry.key);
    }
    await relist(redis, queueId, stale).catch(() => undefined);
  };
  await Promise.all([...new Set(entries.map(({ queueId }) => queueId))].map(readQueue));
  return entries.flatMap((entry): [Entry, TaskRecord<F | 'state'>][] => {
    const record = records.get(entry);
    return record ? [[entry, record]] : [];
  });
}

/** Reads task records in small batches and filters them in this process, so that Redis is never blocked for long. */
async function scan(
  redis: RedisClient,
  queueIds: readonly string[],
  filter: TaskFilter,
  max: number,
  matches: (task: Entry, record: FilterRecord) => boolean,
): Promise<{ readonly entries: Entry[]; readonly isCapped: boolean }> {
  const { count, isCapped } = await countAll(redis, queueIds, filter.state);
  const entries: Entry[] = [];
  for (const part of chunksOf(await readEntries(redis, queueIds, filter, max), TASKS_PER_CALL)) {
    for (const [entry, record] of await verified(redis, part, filter.state, FILTER_FIELDS)) {
      if (matches(entry, record)) entries.push(entry);
    }
  }
  return { entries, isCapped: isCapped || count > max };
}

/** Folds case. Upper case also unites ß with ss and ı with i. The dot of İ is removed, so that it matches i too. */
const folded = (text: string): string => text.normalize('NFKC').toUpperCase().replaceAll('İ', 'I');

/**
 * Builds the predicate for a task filter. It searches only text that the user may see, because repeated searches could
 * reveal hidden titles and masked secrets letter by letter.
 */
function matcherOf(filter: TaskFilter): (task: TaskName, record: FilterRecord) => boolean {
  const words = folded(filter.text ?? '')
    .split(/\s+/)
    .filter(Boolean);
  return (task, record) => {
    if (filter.tenant && !isSameName(record.tenant ?? '', filter.tenant)) return false;
    if (filter.steps && !record.failedSteps) return false;
    if (!filter.error && words.length === 0) return true;
    const error = lastErrorOf(record);
    if (filter.error && error?.cause !== filter.error) return false;
    const { name, key, taskId, ref, tenant, group } = describeRecord(task, record, filter);
    const ids = [key, taskId, group].flatMap((id) => id ?? []);
    const errors = [error, ...(record.failedSteps ?? [])].flatMap((one) => [
      one?.message,
      one?.node,
    ]);
    const [all = '', readable = ''] = [ids, ids.filter((id) => !isGeneratedId(id))].map((some) =>
      folded([name, ref, tenant, ...errors, ...some].join('\n')),
    );
    // Do not search generated IDs for short words, because a word such as "401" occurs in many hashes by chance.
    return words.every((word) => (word.length < 8 ? readable : all).includes(word));
  };
}
