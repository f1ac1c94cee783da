import { RejectedError } from '../../base/core/errors';
import type { BrokerSettings } from '../../base/domain/settings';
import { readQueueSnapshots } from '../../base/rabbitmq/brokerState';
import type { RedisClient } from '../../base/redis/client';
import { findKeys } from '../../base/redis/sampleKeys';
import { readTaskAt } from '../../base/redis/taskRecord';
import { queuesOf, type RegisteredQueue } from '../../engine/queues/queues';
import { readQueueState } from '../../engine/queues/queueState';
import { type Finding, Findings } from './findings';

/** A task's message is presumed lost if it is overdue by this many ms and is not waiting in its queue. */
const OVERDUE_MS = 60_000;
const MAX_TASKS = 20_000;
const MAX_NAMED = 5;

/**
 * Reports tasks that are unfinished in Redis but have no message in RabbitMQ. This happens if RabbitMQ was restored
 * from an older backup than Redis, or if its delay queues were purged.
 */
export async function lostTaskFindings(
  broker: BrokerSettings,
  redis: RedisClient,
  queues: readonly RegisteredQueue[],
): Promise<Finding[]> {
  const found = new Findings('Redis: tasks; RabbitMQ: AMQP');
  const scan = findKeys(redis, redis.keys.anyTask(), MAX_TASKS);
  const { keys, isComplete } = await scan.catch((error: unknown) => {
    if (!(error instanceof RejectedError) || error.code !== 'permission_denied') throw error;
    return { keys: [] as string[], isComplete: false };
  });
  if (!isComplete) {
    const text = `Only ${keys.length} task records were checked for lost messages: Redis has too many keys, or the user may not run SCAN.`;
    found.add('unknown', 'lost_tasks', text, {
      hint: 'After restoring a backup, also look for overdue running and retrying tasks in the dashboard.',
    });
  }
  const now = await redis.ask(async (client) => Number((await client.time())[0]) * 1000);
  for (const registered of queues) {
    const { queueId, queue } = registered;
    const start = redis.keys.task(queueId, '');
    const names = keys.filter((key) => key.startsWith(start));
    const records = await Promise.all(
      names.map((name) => readTaskAt(redis, name, 'state', 'retryAt', 'leaseUntil')),
    );
    const overdue = names.filter((_name, at) => {
      const { state, retryAt, leaseUntil } = records[at] ?? {};
      const due = state === 'retrying' ? retryAt : state === 'running' ? leaseUntil : undefined;
      return due !== undefined && due + OVERDUE_MS < now;
    });
    if (overdue.length === 0) continue;
    const { work } = queuesOf(registered);
    const snapshot = await readQueueSnapshots(broker, work);
    // Messages that a trigger holds back, for example because of a tenant limit, also count as waiting.
    const { heldBack } = await readQueueState(redis, queueId);
    const ready = work.map((name) => snapshot.queues.get(name)?.ready ?? 0);
    const waiting = ready.reduce((sum, count) => sum + count, heldBack);
    if (overdue.length <= waiting) continue;
    const some = overdue.slice(0, MAX_NAMED).map((key) => `"${key.slice(start.length)}"`);
    const text = `${overdue.length - waiting} tasks of queue "${queue}" are unfinished but have no message in RabbitMQ, such as ${some.join(', ')}. RabbitMQ may have been restored from a backup that is older than the data in Redis.`;
    found.add('problem', 'lost_tasks', text, {
      hint: 'Dispatch the tasks again. They run five minutes after their last attempt was due.',
    });
  }
  return found.all;
}
