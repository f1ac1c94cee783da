import { pauseQueue, readPause, resumeQueue } from '../../../../src/engine/queues/controls';
import { registeredQueues } from '../../../../src/engine/queues/queues';
import { readQueueState } from '../../../../src/engine/queues/queueState';
import { type RedisClient, withRedis } from '../../../../src/base/redis/client';
import { readWholeTask } from '../../../../src/base/redis/taskRecord';
import { retryNow, retryQueueNow } from '../../../../src/engine/tasks/lifecycle/retryNow';
import { eventually, until } from '../../../support/time/until';
import type { RunningConsumer, World } from '../../../support/engine/world';

/** Retry settings with a backoff of up to 15 minutes, which is longer than any test waits. */
export const LATE = { retry: { baseMs: 900_000, factor: 1 } } as const;

/** Returns helpers for operator actions on the queue `work`, such as pause, resume and retry. */
export function controlsOf(world: World) {
  const onQueue = <T>(act: (redis: RedisClient, queueId: string) => Promise<T>) =>
    withRedis(world.redis, async (redis) => {
      const { queueId } = await until('the queue is registered', async () =>
        (await registeredQueues(redis)).find(({ queue }) => queue === 'work'),
      );
      return await act(redis, queueId);
    });
  return {
    onQueue,
    send: (id: string, data: object = {}, messageId = id) =>
      world.plain.publish('work', { task_id: id, intent: 'ask', data }, { messageId }),
    retry: (...keys: string[]) => onQueue((redis, id) => retryNow(redis, id, keys)),
    retryAll: () => onQueue(retryQueueNow),
    /** Pauses the queue and waits until every trigger has confirmed the pause. */
    async pause() {
      await onQueue((redis, id) => pauseQueue(redis, id, 'operator'));
      return await until('the pause is confirmed', async () => {
        const pause = await onQueue(readPause);
        return pause?.confirmed === pause?.triggers && pause;
      });
    },
    resume: () => onQueue(resumeQueue),
    state: () => onQueue(readQueueState),
    record: (key: string) => onQueue((redis, queueId) => readWholeTask(redis, { queueId, key })),
  };
}

export const resultsOf = ({ happened }: RunningConsumer): string[] =>
  happened.flatMap((one) => (one.name === 'settled' ? one.event.result.kind : []));

export async function untilSettled(consumer: RunningConsumer, kind: string, count = 1) {
  await eventually(() =>
    expect(resultsOf(consumer).filter((one) => one === kind).length).toBeGreaterThanOrEqual(count),
  );
}
