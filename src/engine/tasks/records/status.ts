import { fieldsIn } from '../../../base/core/fields';
import { jsonIn } from '../../../base/core/json';
import { currentTime } from '../../../base/core/time';
import type { TaskName } from '../../../base/domain/task';
import type { Wait } from '../../../base/domain/waits';
import type { RedisClient } from '../../../base/redis/client';
import type { TaskRecord } from '../../../base/redis/taskRecord';
import { RateLimits } from '../../../llm/rateLimiter/rateLimits';
import { reservationIdOf } from '../../../llm/rateLimiter/reservation';
import { readPause } from '../../queues/controls';
import { describeHold } from '../../queues/holdWording';
import { isQuota, readHoldOf } from '../../queues/queueHolds';
import { registeredQueues } from '../../queues/queues';

/** Where a task can be, and the `state` that the nodes, the CLI, the HTTP API and the dashboard report for it. */
export const STATUSES = {
  /** No trigger has received the task, or its record has expired. */
  unknown: 'unknown',
  /** Redis has no record, but the caller knows that the task was sent: see `Evidence`. */
  sent: 'queued',
  /** A chat message that no task has taken yet. */
  in_mailbox: 'queued',
  /** A trigger has received the task, but not leased it. */
  held_back: 'queued',
  /** The lease was released before an execution began, and the message is back in RabbitMQ. */
  requeued: 'queued',
  running: 'running',
  retrying: 'retrying',
  waiting: 'waiting',
  done: 'done',
  dead_lettered: 'dead_lettered',
  canceled: 'canceled',
} as const;

/** The waits that a task's status can show, with their wording. Redis has no record of the others. */
export const WAITS = {
  tenant: 'other tasks of its tenant: Parallel Tasks per Tenant, or Tasks per Minute per Tenant',
  budget: 'a daily or monthly budget',
  quota: "a service's daily quota",
  pause: 'its queue to be resumed',
  outage: 'the end of an outage',
  rate_limit: 'its rate limit',
  worker: 'an n8n worker',
} as const satisfies Partial<Record<Wait | 'quota', string>>;

export type TaskWait = keyof typeof WAITS;

export interface TaskStatus {
  readonly kind: keyof typeof STATUSES;
  readonly waitsFor?: TaskWait | undefined;
  /** Names the budget or quota that holds the task. */
  readonly hold?: string | undefined;
}

type Waiting = Omit<TaskStatus, 'kind'>;

/** What the caller knows about a task of which Redis has no record. */
export type Evidence = 'unknown' | 'sent' | 'in_mailbox';

/** Whether the lease was released before an execution began. This does not count as an attempt. */
export const isRequeued = ({
  state,
  isReleased,
  execution,
}: TaskRecord<'state' | 'isReleased' | 'execution'>): boolean =>
  state === 'running' && isReleased && execution === undefined;

/** Returns what a task waits for if a trigger has received it, but holds it back without a lease. */
export async function waitBeforeLease(
  redis: RedisClient,
  { queueId, key }: TaskName,
): Promise<Waiting | undefined> {
  const marker = await redis.ask((client) => client.get(redis.keys.tenantWait(queueId, key)));
  if (marker === null) return undefined;
  const { isHeld, tenant } = fieldsIn(jsonIn(marker));
  if (!isHeld) return { waitsFor: 'tenant' };
  const hold = await readHoldOf(redis, queueId, typeof tenant === 'string' ? tenant : '');
  // After the hold, the task waits only for the backlog before it.
  if (!hold) return {};
  return { waitsFor: isQuota(hold) ? 'quota' : 'budget', hold: describeHold(hold) };
}

export async function readStatus(
  redis: RedisClient,
  task: TaskName,
  record: TaskRecord,
  evidence: Evidence,
): Promise<TaskStatus> {
  const { state } = record;
  if (state === undefined || state === 'retrying') {
    const waiting = await waitBeforeLease(redis, task);
    if (waiting) return { kind: state ?? 'held_back', ...waiting };
    return { kind: state ?? (record.conversation ? 'in_mailbox' : evidence) };
  }
  if (state !== 'running' || record.execution !== undefined) return { kind: state };
  const kind = isRequeued(record) ? 'requeued' : state;
  if (record.isReleased) {
    if (await readPause(redis, task.queueId)) return { kind, waitsFor: 'pause' };
    const waiting = await waitBeforeLease(redis, task);
    if (waiting?.hold) return { kind, ...waiting };
  }
  return { kind, waitsFor: await waitAfterLease(redis, task, record) };
}

async function waitAfterLease(
  redis: RedisClient,
  { queueId, key }: TaskName,
  { isIdle, fence = 0, isReleased, leaseUntil = 0 }: TaskRecord,
): Promise<TaskWait | undefined> {
  if (await redis.ask((client) => client.exists(redis.keys.outage(queueId)))) return 'outage';
  const queue = (await registeredQueues(redis)).find((one) => one.queueId === queueId);
  const rateLimit = queue?.consumer?.rateLimit;
  if (rateLimit !== undefined) {
    // A rate limit requeues a task with a delay, which ends at `leaseUntil`. A trigger that closes adds no delay.
    const isHeldUp = isReleased
      ? leaseUntil > currentTime()
      : await new RateLimits(redis).holdsUp(rateLimit, reservationIdOf(queueId, { key, fence }));
    if (isHeldUp) return 'rate_limit';
  }
  return isIdle && !isReleased ? 'worker' : undefined;
}
