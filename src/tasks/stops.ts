import type { TaskName } from '../domain/task';
import type { RedisClient, WithRedis } from '../redis/client';
import { readTask } from '../redis/taskRecord';

/** How often the state of the task is read, ms: a message may be lost while a connection is down. */
const CHECK_MS = 10_000;

/** The first check finds a stop that was announced before the subscription began, ms. */
const FIRST_CHECK_MS = 1000;

/** Whether an execution with these tasks must end: one of them was stopped, and no other still needs it. */
export async function areStopped(redis: RedisClient, tasks: readonly TaskName[]): Promise<boolean> {
  const records = await Promise.all(
    tasks.map((task) => readTask(redis, task, 'isStopped', 'endedAt')),
  );
  return (
    records.some(({ isStopped }) => isStopped) &&
    records.every(({ isStopped, endedAt }) => isStopped || endedAt !== undefined)
  );
}

/** Calls `onStop` when a person stops the task (`stopTask`). @returns a function that ends it */
export function watchForStop(
  withRedis: WithRedis,
  { queueId, key }: TaskName,
  onStop: () => void,
): () => void {
  return watchBatchForStop(withRedis, [{ queueId, key }], onStop);
}

/** The same for all tasks of an execution, which are of one queue: see `areStopped`. */
export function watchBatchForStop(
  withRedis: WithRedis,
  batch: readonly TaskName[],
  onStop: () => void,
): () => void {
  let end = (): void => undefined;
  const ended = new Promise<void>((resolve) => {
    end = resolve;
  });
  const watching = withRedis(async (redis) => {
    let isWatching = true;
    const check = (): void =>
      void areStopped(redis, batch).then(
        (is) => is && isWatching && onStop(),
        () => undefined,
      );
    const stopListening = redis.listen(redis.keys.stops(batch[0]?.queueId ?? ''), (stopped) => {
      if (!batch.some(({ key }) => key === stopped)) return;
      if (batch.length === 1) onStop();
      else check();
    });
    const timers = [
      setTimeout(check, FIRST_CHECK_MS).unref(),
      setInterval(check, CHECK_MS).unref(),
    ];
    await ended;
    isWatching = false;
    timers.forEach(clearTimeout);
    stopListening();
  });
  // Without Redis nobody can stop a task either.
  watching.catch(() => undefined);
  return end;
}
