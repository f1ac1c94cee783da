import type { DeliveryItem } from '../../../src/base/domain/host';
import { replay, type Replayed, type ReplayOptions } from '../../../src/engine/deadLetters/replay';
import type { DeadLetterQueue } from '../../../src/engine/deadLetters/deadLetter';
import { withPublisher } from '../../../src/base/rabbitmq/publisher';
import { withRedisOf } from '../../../src/base/redis/client';
import { NO_RETRY, TestHost, type RunningConsumer, type World } from './world';

export const QUEUE = 'work';
export const DEAD = 'work.dead';

/** A task that fails permanently. */
export interface FailingTask {
  readonly task_id: string;
  readonly intent?: string;
  readonly tenant?: string;
  /** The error message that the task fails with. If omitted, the task is published as invalid JSON instead. */
  readonly error?: string;
}

export const queueOf = ({ broker }: World, queue = DEAD): DeadLetterQueue => ({ broker, queue });

/** Dead-letters the tasks one at a time, so that the dead-letter queue keeps their order, then closes the consumer. */
export async function makeDeadLetters(world: World, tasks: readonly FailingTask[]): Promise<void> {
  const errors = new Map(tasks.map(({ task_id, error }) => [task_id, error]));
  const host = new TestHost(([item]) => {
    const message = errors.get(item?.task_id ?? '') ?? '';
    const error = { name: 'ApiError', message, httpStatus: 404, stack: 'at a.ts:1' };
    return { kind: 'failed', error };
  });
  const consumer = await world.consume({ queue: QUEUE, prefetch: 1, ...NO_RETRY }, host);
  for (const [index, { error, ...task }] of tasks.entries()) {
    const body = error === undefined ? 'no json' : { intent: 'summarise', ...task };
    await world.plain.publish(QUEUE, body, { messageId: task.task_id });
    await consumer.settled(index + 1);
  }
  await consumer.close();
}

/** Starts a consumer that runs all tasks in the queue. `items()` returns the tasks that it has run so far. */
export async function runAll(
  world: World,
  queue = QUEUE,
): Promise<RunningConsumer & { items(): DeliveryItem[] }> {
  const consumer = await world.consume({ queue, prefetch: 500 });
  return { ...consumer, items: () => consumer.host.runs.flatMap(({ items }) => items) };
}

export async function replayed(
  world: World,
  options: ReplayOptions,
  queue: DeadLetterQueue = queueOf(world),
  control: Parameters<typeof replay>[4] = {},
): Promise<Replayed> {
  return await withPublisher(queue.broker, (publisher) =>
    replay(queue, publisher, withRedisOf(world.redis), options, control),
  );
}

/** Counts the occurrences of each name. */
export function timesOf(names: readonly string[]): Record<string, number> {
  const times: Record<string, number> = {};
  for (const name of names) times[name] = (times[name] ?? 0) + 1;
  return times;
}
