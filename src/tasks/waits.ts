import type { TaskName } from '../domain/task';
import { reservationIdOf } from '../rateLimiter/reservation';
import type { RedisClient } from '../redis/client';
import type { TaskRecord } from '../redis/taskRecord';
import { registeredQueues } from '../queues/queues';

/** The reasons why a task's execution has not begun yet, with the wording shown to users. */
export const WAITS = {
  tenant: 'other tasks of its tenant: Parallel Tasks per Tenant, or Tasks per Minute per Tenant',
  outage: 'the end of an outage',
  rate_limit: 'its rate limit',
  worker: 'an n8n worker',
} as const;

export type TaskWait = keyof typeof WAITS;

/**
 * Returns what a task is waiting for, if known. Before a task gets its lease, the only reported reason is its tenant's
 * limits. The other reasons in `WAITS` apply after the task gets its lease.
 */
export async function waitOf(
  redis: RedisClient,
  { queueId, key }: TaskName,
  { state, execution, isIdle, fence = 0, isReleased }: TaskRecord,
): Promise<TaskWait | undefined> {
  const { keys } = redis;
  if (state === undefined || state === 'retrying') {
    const waits = await redis.ask((client) => client.exists(keys.tenantWait(queueId, key)));
    return waits === 1 ? 'tenant' : undefined;
  }
  if (state !== 'running' || execution !== undefined) return undefined;
  if (await redis.ask((client) => client.exists(keys.outage(queueId)))) return 'outage';
  const queue = (await registeredQueues(redis)).find((one) => one.queueId === queueId);
  const rateLimit = queue?.consumer?.rateLimit;
  if (rateLimit !== undefined) {
    const call = `h:${reservationIdOf(queueId, { key, fence })}`;
    const { counters } = keys.rateLimitKeys(rateLimit);
    const record = await redis.ask((client) => client.hget(counters, call));
    // A released lease means that the task was requeued until the rate limit is expected to have capacity.
    if (isReleased || record?.includes('"s":"waiting"')) return 'rate_limit';
  }
  return isIdle ? 'worker' : undefined;
}
