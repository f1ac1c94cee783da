import { currentTime } from '../../../base/core/time';
import type { TaskName } from '../../../base/domain/task';
import { batchWithFallback } from '../../../base/redis/batcher';
import type { RedisClient } from '../../../base/redis/client';
import { luaScript } from '../../../base/redis/script';
import { lua } from '../../../base/redis/scriptTypes';
import { readTask } from '../../../base/redis/taskRecord';

/*
 * The ID index looks up task keys by task ID or ref. It stores one Redis string per ID. Each line of the string has the
 * form `<expiry (Unix time in ms)> <JSON>`. The JSON is one of:
 *
 * - an `IdEntry` (up to ten per ID)
 * - `"more"`, which means that further entries were evicted
 * - a `PendingCancel` (at most one per ID)
 *
 * An entry can outlive its task, and another task can reuse the key. Readers therefore check each entry against the
 * task record.
 */

const MORE = 'more';

export type IdKind = 'task_id' | 'ref';

export type IdEntry =
  /** The usual entry, valid as long as the task record contains the indexed ID. */
  | readonly [key: string]
  /**
   * An entry for an ID that is missing from the task record. This happens if the ID came from a duplicate message, or
   * if the record was rebuilt after data loss. The entry is valid as long as the record's content hash matches
   * `fingerprint`.
   */
  | readonly [key: string, proof: 'content', fingerprint: string]
  /** An entry for a chat message, valid as long as Redis stores that message. */
  | readonly [key: string, proof: 'message', name: string];

/**
 * A cancellation by task ID or ref, as release 1.2.0 stores it.
 *
 * @compat 1.2.0 data
 */
export interface PendingCancel {
  /** The cancellation applies to messages sent up to this time (Unix time in ms). */
  readonly at: number;
  /**
   * True until this pending cancellation has matched a task. While true, it also cancels a message that has no
   * timestamp.
   */
  readonly isUnused: boolean;
  /**
   * Release 1.3.0 stored this entry for triggers of 1.2.0. The cancellation is also in `Keys.cancellations`.
   *
   * @compat 1.3.0 data
   */
  readonly isCopy?: true;
}

export interface IdWrite {
  readonly kind: IdKind;
  readonly id: string;
  /** The entry to add, or undefined to extend the expiry of the ID's existing task entries. */
  readonly entry: IdEntry | undefined;
}

/** Returns the index writes for a task's ID and ref. A task ID that equals the key needs no entry. */
export function writesOf(
  entry: IdEntry,
  taskId: string | undefined,
  ref: string | null | undefined,
): IdWrite[] {
  const writes: IdWrite[] = [];
  if (taskId && taskId !== entry[0]) writes.push({ kind: 'task_id', id: taskId, entry });
  if (ref) writes.push({ kind: 'ref', id: ref, entry });
  return writes;
}

/** Writes index entries, never shortening an expiry. Returns the pending cancellations stored for these IDs. */
export async function writeIds(
  redis: RedisClient,
  queueId: string,
  writes: readonly IdWrite[],
  ttlMs: number,
): Promise<Map<IdWrite, PendingCancel>> {
  const cancels = new Map<IdWrite, PendingCancel>();
  if (writes.length === 0) return cancels;
  await batchWithFallback(writes, async (part) => {
    const ids = part.map(({ kind, id }) => redis.keys.idIndex(queueId, kind, id));
    const entries = part.map(({ entry }) => (entry ? JSON.stringify(entry) : ''));
    const found = await indexIdsScript.run(redis, { ids }, { ttlMs: Math.ceil(ttlMs), entries });
    for (const [at, json] of found) {
      cancels.set(part[at] as IdWrite, JSON.parse(json) as PendingCancel);
    }
  });
  return cancels;
}

/**
 * Extends the expiry of a task's ID index entries. The IDs are read from the task record, so the caller does not need
 * the task's message.
 */
export async function keepIds(redis: RedisClient, task: TaskName, ttlMs: number): Promise<void> {
  const { taskId, ref, conversation } = await readTask(
    redis,
    task,
    'taskId',
    'ref',
    'conversation',
  );
  if (conversation === undefined)
    await writeIds(redis, task.queueId, writesOf([task.key], taskId, ref), ttlMs);
}

export async function readIdEntries(
  redis: RedisClient,
  queueId: string,
  kind: IdKind,
  id: string,
): Promise<{ readonly entries: IdEntry[]; readonly hasMore: boolean }> {
  const text = await redis.ask((client) => client.get(redis.keys.idIndex(queueId, kind, id)));
  const values = (text?.split('\n') ?? [])
    .filter((line) => parseInt(line, 10) > currentTime())
    .map((line) => JSON.parse(line.slice(line.indexOf(' '))) as unknown);
  const entries = values.filter((value): value is IdEntry => Array.isArray(value));
  return { entries, hasMore: values.includes(MORE) };
}

const indexIdsScript = luaScript(__dirname, 'indexIds', {
  keys: { ids: lua.list(lua.key) },
  args: { ttlMs: lua.numeral, entries: lua.list(lua.text) },
  constants: { MORE: JSON.stringify(MORE) },
  reply: lua.reply<[position: number, cancel: string][]>(),
  each: true,
});
