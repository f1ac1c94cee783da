import { sleep } from '../../core/retryWhileUnavailable';
import { currentTime } from '../../core/time';
import type { TaskName } from '../../domain/task';
import type { RedisClient } from '../../redis/client';
import { type Canceled, REMEMBER_CANCELED_MS } from '../cancelSwarm';
import { cancelQueried } from '../cancel';
import { findMatches, isKnown, locate, type NameKind } from '../locate';
import { writeIds } from '../ids/idIndex';

export interface CanceledByName extends Canceled {
  /** The key of a task that was found by its task ID or ref. */
  readonly key?: string;
  /** Set if the task has not reached a trigger yet. It will be dropped if it arrives. */
  readonly isPending?: true;
}

/**
 * Cancels the task whose ID is given in `task.key`. `kinds` says what that ID may be: a key, a task ID or a ref.
 *
 * The task may still be in RabbitMQ, where messages cannot be searched. The ID and the time of the cancellation are
 * therefore also stored in Redis. Triggers drop a message with that ID if it was sent before that time.
 *
 * @throws ValidationError if several known tasks have the ID. Nothing is cancelled in that case.
 */
export async function cancelByName(
  redis: RedisClient,
  task: TaskName,
  kinds: readonly NameKind[],
  stop: boolean,
): Promise<CanceledByName> {
  const { queueId, key: id } = task;
  const found = await locate(redis, { queueId, key: id, kinds });
  const known = isKnown(found) ? found : undefined;
  if (known?.by === 'key') return await cancelQueried(redis, task, stop);

  const idKinds = (known ? [known.by] : kinds).filter((kind) => kind !== 'key');
  const entry = { at: currentTime(), isUnused: !known };
  await writeIds(
    redis,
    queueId,
    // Many queued tasks may share a `ref`. To avoid cancelling them all by accident, skip `ref` when the caller allows
    // several kinds of ID.
    idKinds
      .filter((kind) => kind !== 'ref' || kinds.length === 1)
      .map((kind) => ({ kind, id, entry })),
    REMEMBER_CANCELED_MS,
  );
  // Look for matching tasks again. A consumer may have leased a task after the first lookup but before the cancellation
  // was recorded, and that task must be cancelled directly.
  const matchesOf = async (kind: NameKind, inQueue = queueId) =>
    (await findMatches(redis, { queueId: inQueue, key: id }, kind)).matches.filter(isKnown);
  let result: CanceledByName | undefined;
  for (const kind of idKinds) {
    for (const match of result ? [] : await matchesOf(kind, found.storedIn)) {
      const one = await cancelQueried(redis, match, stop);
      if (!result?.canceled) result = { ...one, key: match.key };
    }
  }
  // The ID may also be the key of a queued message, because a task's key defaults to its task ID.
  const mayBeKey =
    kinds.includes('key') || (kinds.includes('task_id') && (await matchesOf('key')).length === 0);
  // If no known task has this ID, treat the ID as the key of a task that is still queued, and cancel that key. Skip
  // this step if a task was found, because an unrelated task might use the key later and be dropped.
  const early = mayBeKey && !result ? await cancelQueried(redis, task, stop) : undefined;
  // Let the clock advance, so that a task sent right after this call is newer than the cancellation and is not dropped.
  if (currentTime() <= entry.at) await sleep(2);
  return result ?? { canceled: true, state: 'canceled', ...early, isPending: true };
}
