import { sleep } from '../../core/retryWhileUnavailable';
import { currentTime } from '../../core/time';
import type { TaskName } from '../../domain/task';
import type { RedisClient } from '../../redis/client';
import { type Canceled, REMEMBER_CANCELED_MS } from '../cancelSwarm';
import { cancelQueried } from '../reportOutcome';
import { bestMatches, type NameKind, resolveTask } from './findTasks';
import { writeIds } from './idIndex';

export interface CanceledByName extends Canceled {
  /** The key of a task that was found by its task ID or ref. */
  readonly key?: string;
  /** Redis knows no such task. It is dropped if it arrives. */
  readonly isPending?: true;
}

/**
 * Cancels the task that `key` names as one of these kinds. RabbitMQ cannot be searched, so the Cancel is also recorded
 * under the ID, and triggers drop the messages with that ID that were sent before it.
 *
 * @throws ValidationError when Redis knows several tasks with the ID; nothing is canceled then
 */
export async function cancelByName(
  redis: RedisClient,
  task: TaskName,
  kinds: readonly NameKind[],
  stop: boolean,
): Promise<CanceledByName> {
  const { queueId, key: id } = task;
  const known = await resolveTask(redis, task, kinds);
  if (known?.by === 'key') return await cancelQueried(redis, task, stop);

  const idKinds = (known ? [known.by] : kinds).filter((kind) => kind !== 'key');
  const entry = { at: currentTime(), isUnused: !known };
  await writeIds(
    redis,
    queueId,
    // Any number of queued tasks may share a ref, so they are dropped only if the caller asked for a ref.
    idKinds
      .filter((kind) => kind !== 'ref' || kinds.length === 1)
      .map((kind) => ({ kind, id, entry })),
    REMEMBER_CANCELED_MS,
  );
  // A task that was leased since the first lookup has not seen the entry.
  const { matches } = await bestMatches(redis, [known?.queueId ?? queueId], id, idKinds);
  let result: CanceledByName | undefined;
  for (const match of matches) {
    const one = await cancelQueried(redis, match, stop);
    if (!result?.canceled) result = { ...one, key: match.key };
  }
  // The message in RabbitMQ may have the name as its key, as any has whose sender set only a task ID.
  const mayBeKey =
    kinds.includes('key') ||
    (kinds.includes('task_id') && !(await resolveTask(redis, task, ['key'])));
  // If the name meant another task, an early Cancel would drop an unrelated task that gets it as its key later.
  const early = mayBeKey && !result ? await cancelQueried(redis, task, stop) : undefined;
  // A task that the caller sends next must have a later time than the Cancel.
  if (currentTime() <= entry.at) await sleep(2);
  return result ?? { canceled: true, state: 'canceled', ...early, isPending: true };
}
