import { currentTime } from '../../../base/core/time';
import { type ConsumerSettings, TIMEOUT_MARGIN_MS } from '../../../base/domain/settings';
import type { Task } from '../../../base/domain/task';
import type { DeliveryWait } from '../../../base/domain/waits';
import type { Requeue } from './exits';

/*
 * Limits how long a waiting delivery stays unacknowledged (its hold time) before it is requeued. If one delivery
 * exceeds the consumer timeout, RabbitMQ requeues all deliveries of its channel.
 *
 * Below, T is the Task Timeout setting and H is the Max Hold Time setting. A delivery that waits for its tenant's
 * limits or its idempotency key may be held for longer than H, because it occupies no concurrency slot.
 *
 * | the delivery waits for | hold time | requeue delay afterwards |
 * |---|---|---|
 * | memory, an n8n slot, its tenant's limits, or an earlier task with its key | 4 x H, at most 4 min (5 s without a message ID) | 0.8 s |
 * | a budget | the same, or until the task's deadline | 0.8 s |
 * | a lease that another process holds | H | 30 s |
 * | an execution in another process | T | 30 s |
 * | a concurrency slot | T / 2 from the start of this wait | 30 s |
 * | the end of an outage | 90 s | 0.8 s, so that the task is back when the outage ends |
 * | a rate limit | H | until the limit may have capacity, at most 5 min |
 *
 * Waiting and running together take at most T + 4 minutes:
 *
 * - Hold times count from the delivery's arrival, so they do not add up. The total wait is at most max(T, 4 min).
 * - The time waited is deducted from the execution's time limit T, but the limit never drops below min(T, 4 min).
 *
 * The consumer timeout is at least T + 5 minutes (see `consumerTimeout`). That leaves a minute to record the outcome
 * and acknowledge the delivery.
 */

export type HoldSettings = Pick<ConsumerSettings, 'holdMs' | 'taskTimeoutMs'>;

const SETTLE_MS = 60_000;
/**
 * How far a task's waiting time plus running time may exceed Task Timeout. It leaves a minute to acknowledge the
 * delivery before RabbitMQ's consumer timeout.
 */
const OVERRUN_MS = TIMEOUT_MARGIN_MS - SETTLE_MS;
/**
 * Multiplier for Max Hold Time when a delivery is blocked by a tenant limit or a busy idempotency key. Such a delivery
 * may wait longer because it occupies no concurrency slot.
 */
const BACKLOG_FACTOR = 4;
/**
 * Maximum wait for a message without an ID. It is requeued early because requeuing gives it an ID. Without an ID, a
 * redelivery after a crash could be mistaken for an earlier message with the same content.
 */
const WITHOUT_ID_MS = 5000;
/**
 * How long a delivery is held during an outage. This exceeds the circuit breaker's maximum backoff, so that a delivery
 * is always available for the next trial execution.
 */
const OUTAGE_MS = 90_000;

export const REQUEUE: Requeue = { kind: 'requeue', delayMs: 30_000 };
/**
 * A brief requeue that resets RabbitMQ's consumer timeout. 800 ms is the delay of a single delay queue, so the message
 * needs only one hop.
 */
export const RENEWAL: Requeue = { kind: 'requeue', delayMs: 800 };
/** Cap on the requeue delay of a rate-limited task, because the limit may have capacity earlier than predicted. */
export const MAX_RATE_LIMIT_DELAY_MS = 5 * 60_000;

/** Returns the deadline (`performance.now()`) at which a delivery must stop waiting and be requeued. */
export function holdUntil(wait: DeliveryWait, task: Task, settings: HoldSettings): number {
  const longestMs = Math.max(settings.taskTimeoutMs, OVERRUN_MS);
  return task.arrivedAt + Math.min(holdMsFor(wait, task, settings), longestMs);
}

function holdMsFor(
  wait: DeliveryWait,
  task: Task,
  { holdMs, taskTimeoutMs }: HoldSettings,
): number {
  switch (wait) {
    case 'budget': {
      const deadlineMs = heldMs(task) + (task.deadline ?? Infinity) - currentTime();
      return Math.min(holdMsFor('tenant', task, { holdMs, taskTimeoutMs }), deadlineMs);
    }
    case 'memory':
    case 'n8n_slot':
    case 'tenant':
    case 'key':
      return task.messageId === '' && !task.seenBefore
        ? Math.min(holdMs, WITHOUT_ID_MS)
        : Math.min(BACKLOG_FACTOR * holdMs, OVERRUN_MS);
    case 'lease':
    case 'rate_limit':
      return holdMs;
    case 'execution':
      return taskTimeoutMs;
    case 'slot':
      return heldMs(task) + taskTimeoutMs / 2;
    case 'outage':
      return OUTAGE_MS;
  }
}

/** Returns the time limit in ms for an execution that starts now, allowing for the time that the task has waited. */
export function runTimeLeft(task: Task, { taskTimeoutMs }: HoldSettings): number {
  return Math.max(taskTimeoutMs - heldMs(task), Math.min(taskTimeoutMs, OVERRUN_MS));
}

const heldMs = ({ arrivedAt }: Task): number => performance.now() - arrivedAt;
