import { currentTime } from '../../core/time';
import type { TaskName } from '../../domain/task';
import { batchWithFallback } from '../../redis/batcher';
import type { RedisClient } from '../../redis/client';
import { luaScript, pairsOf } from '../../redis/script';
import { readTask } from '../../redis/taskRecord';

/*
 * The ID index leads from a task ID or a ref to the keys of its tasks. Each ID has a Redis string with lines of the form
 * `<expiry, ms since 1970> <JSON>`: up to ten `IdEntry`, `"more"` while further entries would exist, and a `PendingCancel`.
 * An entry outlives its task, and keys are reused, so readers check each entry against the task record.
 */

export type IdKind = 'task_id' | 'ref';

export type IdEntry =
  /** Valid while the task record has this ID. */
  | readonly [key: string]
  /** Valid while the record has this fingerprint: the ID is that of a duplicate, or Redis has lost the record's IDs. */
  | readonly [key: string, proof: 'content', fingerprint: string]
  /** Valid while Redis knows this message of a conversation. */
  | readonly [key: string, proof: 'message', name: string];

/** A Cancel by ID, for messages that are still in RabbitMQ. */
export interface PendingCancel {
  /** The Cancel applies to messages that were sent up to this time, ms since 1970. */
  readonly at: number;
  /** The Cancel has matched no task yet, so it also applies to the first message without a timestamp. */
  readonly isUnused: boolean;
}

export interface IdWrite {
  readonly kind: IdKind;
  readonly id: string;
  /** Undefined extends all entries of the ID. */
  readonly entry: IdEntry | PendingCancel | undefined;
}

/** A task ID that is the key needs no entry. */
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

/** Never shortens the life of an entry. @returns the pending Cancels of these IDs */
export async function writeIds(
  redis: RedisClient,
  queueId: string,
  writes: readonly IdWrite[],
  ttlMs: number,
): Promise<Map<IdWrite, PendingCancel>> {
  const cancels = new Map<IdWrite, PendingCancel>();
  if (writes.length === 0) return cancels;
  await batchWithFallback(writes, async (part) => {
    const reply = await redis.run(
      indexIdsScript,
      part.map(({ kind, id }) => redis.keys.idIndex(queueId, kind, id)),
      [Math.ceil(ttlMs), ...part.map(({ entry }) => (entry ? JSON.stringify(entry) : ''))],
    );
    for (const [at, json] of pairsOf(reply as string[])) {
      cancels.set(part[Number(at)] as IdWrite, JSON.parse(json) as PendingCancel);
    }
  });
  return cancels;
}

/** For a task whose record is kept for longer by a process that does not have its message. */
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
  return { entries, hasMore: values.includes('more') };
}

const indexIdsScript = luaScript(__dirname, 'indexIds', { each: true });
