import type { TaskName } from '../../../base/domain/task';
import type { RedisClient, WithRedis } from '../../../base/redis/client';
import { readTask } from '../../../base/redis/taskRecord';

/**
 * Poll interval for a task's stop flag, in ms. Polling catches a stop whose Pub/Sub notification was missed while the
 * Redis connection was down.
 */
const CHECK_MS = 10_000;

/** Delay of the first poll, in ms. It catches a stop that was announced before the subscription became active. */
const FIRST_CHECK_MS = 1000;

/** Returns whether an execution must stop: at least one of its tasks was stopped, and the rest have ended. */
export async function areStopped(redis: RedisClient, tasks: readonly TaskName[]): Promise<boolean> {
  const records = await Promise.all(
    tasks.map((task) => readTask(redis, task, 'isStopped', 'endedAt')),
  );
  return (
    records.some(({ isStopped }) => isStopped) &&
    records.every(({ isStopped, endedAt }) => isStopped || endedAt !== undefined)
  );
}

/**
 * Watches the tasks of one execution, which must share a queue. Calls `onStop` once a user has stopped at least one of
 * them and the rest have ended.
 *
 * @returns a function that stops watching
 */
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
  // Ignore connection errors: while Redis is unavailable, a task cannot be stopped anyway.
  watching.catch(() => undefined);
  return end;
}
