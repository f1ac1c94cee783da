import { findChats, findMessage, readMessage } from '../../conversations/lookup';
import { ValidationError } from '../../core/errors';
import { cleanText } from '../../core/values/text';
import type { TaskName, TaskQuery } from '../../domain/task';
import { earlierQueues } from '../../queues/queues';
import type { RedisClient } from '../../redis/client';
import { readTask } from '../../redis/taskRecord';
import { type IdEntry, type IdKind, readIdEntries } from './idIndex';

/** The identifiers by which a task can be looked up. `key` also matches chat message keys and chat IDs. */
export type NameKind = 'key' | IdKind;

/** The lookup order. For example, if "42" is the key of task A and the ID of task B, the lookup finds task A. */
export const ANY_NAME: readonly NameKind[] = ['key', 'task_id', 'ref'];

/** A task that a lookup found. It can be passed to `queryTask` and `cancelQueried`. */
export interface TaskMatch extends TaskQuery {
  readonly by: NameKind;
}

export interface TaskMatches {
  readonly matches: readonly TaskMatch[];
  /** True if some matches are missing. A queue's index stores at most ten tasks per ID. */
  readonly hasMore: boolean;
}

const NONE: TaskMatches = { matches: [], hasMore: false };

/** Finds every task in these queues whose key, task ID or ref is `name`. Matches are ordered as in `kinds`. */
export async function searchTasks(
  redis: RedisClient,
  queueIds: readonly string[],
  name: string,
  kinds: readonly NameKind[] = ANY_NAME,
): Promise<TaskMatches> {
  const found = await Promise.all(
    kinds.flatMap((kind) =>
      queueIds.map((queueId) =>
        kind === 'key'
          ? findByKey(redis, { queueId, key: name })
          : findById(redis, queueId, kind, name),
      ),
    ),
  );
  const unique = new Map<string, TaskMatch>();
  for (const match of found.flatMap(({ matches }) => matches)) {
    const identity = JSON.stringify([match.queueId, match.key, match.scope?.message]);
    if (!unique.has(identity)) unique.set(identity, match);
  }
  const clean = cleanText(name);
  if (unique.size === 0 && clean !== name)
    return await searchTasks(
      redis,
      queueIds,
      clean,
      kinds.filter((kind) => kind !== 'key'),
    );
  return { matches: [...unique.values()], hasMore: found.some(({ hasMore }) => hasMore) };
}

/** Tries each kind of identifier in turn, and returns the matches for the first kind that has any. */
export async function bestMatches(
  redis: RedisClient,
  queueIds: readonly string[],
  name: string,
  kinds: readonly NameKind[],
): Promise<TaskMatches> {
  for (const kind of kinds) {
    const found = await searchTasks(redis, queueIds, name, [kind]);
    if (found.matches.length > 0) return found;
  }
  return NONE;
}

/**
 * Resolves an identifier to a single task in a queue, trying it as a key, then as a task ID, then as a ref.
 *
 * @param isAllowed filters the matches; excluded tasks do not appear in the error message either
 * @returns undefined if Redis has no such task, for example because its message is still queued
 * @throws ValidationError when several tasks have the ID
 */
export async function resolveTask(
  redis: RedisClient,
  { queueId, key: name }: TaskName,
  kinds: readonly NameKind[] = ANY_NAME,
  isAllowed?: (key: string) => boolean,
): Promise<TaskMatch | undefined> {
  let found = await bestMatches(redis, [queueId], name, kinds);
  if (found === NONE) {
    // The queue may have had a different ID before a move to a new RabbitMQ cluster, so search its former IDs too. Skip
    // the lookup by key, because `queryTask` already looks for keys under the former IDs.
    const ids = kinds.filter((kind) => kind !== 'key');
    found = await bestMatches(redis, await earlierQueues(redis, queueId), name, ids);
  }
  if (!isAllowed) return onlyMatch(name, found);
  const matches: TaskMatch[] = [];
  for (const match of found.matches.filter(({ key }) => isAllowed(key))) {
    // If several chat messages share a key, return only the latest. The earlier messages may be from other senders, so
    // the caller must not see them.
    const message = match.scope?.message;
    if (!message || message === (await findMessage(redis, match))?.name) matches.push(match);
  }
  return onlyMatch(name, { ...found, matches });
}

/**
 * Returns the single task that a lookup found, or undefined if it found none.
 *
 * @throws ValidationError if several tasks match; the error lists their keys
 */
export function onlyMatch(name: string, { matches, hasMore }: TaskMatches): TaskMatch | undefined {
  const [first] = matches;
  if (!first || (matches.length === 1 && !hasMore)) return first;
  const keys = matches.map(({ key }) => `"${key}"`).join(', ');
  const count = hasMore ? `more than ${matches.length}` : matches.length;
  throw new ValidationError(
    'Key',
    `"${name}" is the ${first.by === 'ref' ? 'ref' : 'task ID'} of ${count} tasks`,
    `Use the key of one task instead${hasMore ? ', such as' : ':'} ${keys}. Nothing was changed.`,
  );
}

async function findByKey(redis: RedisClient, task: TaskName): Promise<TaskMatches> {
  const { state, fingerprint, conversation } = await readTask(
    redis,
    task,
    'state',
    'fingerprint',
    'conversation',
  );
  // If a key is cancelled before its task arrives, Redis holds only a placeholder record. Ignore that record, so that
  // the search can go on to match a real task by task ID or ref.
  const isKnown =
    (fingerprint ?? conversation ?? (state === 'canceled' ? undefined : state)) !== undefined ||
    (await waitsForTenant(redis, task)) ||
    (await findMessage(redis, task)) !== undefined ||
    (await findChats(redis, task)).length > 0;
  return isKnown ? { matches: [{ ...task, by: 'key' }], hasMore: false } : NONE;
}

async function findById(
  redis: RedisClient,
  queueId: string,
  by: IdKind,
  id: string,
): Promise<TaskMatches> {
  const { entries, hasMore } = await readIdEntries(redis, queueId, by, id);
  if (by === 'task_id') {
    // A task ID that equals the task's key is not indexed, so also try the ID as a key.
    const message = await findMessage(redis, { queueId, key: id });
    if (message) return { matches: [{ queueId, key: id, by, scope: { match: 'key' } }], hasMore };
    entries.push([id]);
  }
  const valid = await Promise.all(entries.map((entry) => isValid(redis, queueId, entry, by, id)));
  const matches = entries
    .filter((_entry, at) => valid[at])
    .map(([key, proof, message]): TaskMatch => ({
      ...{ queueId, key, by },
      scope: proof === 'message' ? { match: 'key', message } : { match: 'delivery' },
    }));
  return { matches: matches.reverse(), hasMore };
}

async function isValid(
  redis: RedisClient,
  queueId: string,
  [key, proof, value = '']: IdEntry,
  kind: IdKind,
  id: string,
): Promise<boolean> {
  if (proof === 'message') return (await readMessage(redis, queueId, value)) !== undefined;
  const task = { queueId, key };
  const {
    fingerprint,
    taskId = key,
    ref,
  } = await readTask(redis, task, 'fingerprint', 'taskId', 'ref');
  if (fingerprint === undefined) return await waitsForTenant(redis, task);
  return proof === 'content'
    ? fingerprint.startsWith(value)
    : (kind === 'ref' ? ref : taskId) === id;
}

const waitsForTenant = async (redis: RedisClient, { queueId, key }: TaskName): Promise<boolean> =>
  (await redis.ask((client) => client.exists(redis.keys.tenantWait(queueId, key)))) === 1;
