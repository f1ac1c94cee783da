import type { DeliveryItem } from '../../src/domain/host';
import { replay, type Replayed, type ReplayOptions } from '../../src/deadLetters/replay';
import type { DeadLetterQueue } from '../../src/deadLetters/deadLetter';
import { withPublisher } from '../../src/rabbitmq/publisher';
import { withRedisOf } from '../../src/redis/client';
import { NO_RETRY, TestHost, type RunningConsumer, type World } from './world';

export const QUEUE = 'work';
export const DEAD = 'work.dead';

/** A task that fails for good. */
export interface FailingTask {
  readonly task_id: string;
  readonly intent?: string;
  readonly tenant?: string;
  /** The message of the error. Without it the message of the task is not JSON. */
  readonly error?: string;
}

export const queueOf = ({ broker }: World, queue = DEAD): DeadLetterQueue => ({ broker, queue });

/** Makes dead letters, one after the other, so that the queue has them in this order. No trigger is left. */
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

/** Runs the tasks of a queue. `items` are those that have run. */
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

/** How often each name occurs. */
export function timesOf(names: readonly string[]): Record<string, number> {
  const times: Record<string, number> = {};
  for (const name of names) times[name] = (times[name] ?? 0) + 1;
  return times;
}
