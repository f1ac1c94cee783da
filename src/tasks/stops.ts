import type { TaskName } from '../domain/task';
import type { WithRedis } from '../redis/client';
import { readTask } from '../redis/taskRecord';

/** How often the state of the task is read, ms: a message may be lost while a connection is down. */
const CHECK_MS = 10_000;

/** Calls `onStop` when a person stops the task (`stopTask`). @returns a function that ends it */
export function watchForStop(
  withRedis: WithRedis,
  { queueId, key }: TaskName,
  onStop: () => void,
): () => void {
  let end = (): void => undefined;
  const ended = new Promise<void>((resolve) => {
    end = resolve;
  });
  const watching = withRedis(async (redis) => {
    const stopListening = redis.listen(redis.keys.stops(queueId), (stopped) => {
      if (stopped === key) onStop();
    });
    const check = async (): Promise<void> => {
      const { isStopped } = await readTask(redis, { queueId, key }, 'isStopped');
      if (isStopped) onStop();
    };
    const timer = setInterval(() => void check().catch(() => undefined), CHECK_MS).unref();
    await ended;
    clearInterval(timer);
    stopListening();
  });
  // Without Redis nobody can stop a task either.
  watching.catch(() => undefined);
  return end;
}
