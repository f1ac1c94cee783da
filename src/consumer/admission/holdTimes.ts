import { type ConsumerSettings, TIMEOUT_MARGIN_MS } from '../../domain/settings';
import type { Task } from '../../domain/task';
import type { Requeue } from './gate';

/*
 * How long a delivery may stay unacknowledged. RabbitMQ takes back all deliveries of a channel when one of them exceeds the
 * consumer timeout, which is at least Task Timeout (T) + 5 minutes: see `consumerTimeout`.
 *
 * | a delivery waits for | until | then it is requeued for |
 * |---|---|---|
 * | tenant, key | 4 x Max Hold Time, at most 4 min; 5 s for a message without an ID | 0.8 s |
 * | lease of another process | Max Hold Time | 30 s |
 * | execution in another process | T | 30 s |
 * | slot | T / 2 from the start of this wait | 30 s |
 * | end of an outage | 90 s | 0.8 s, so that it is back when the outage ends |
 * | rate limit | Max Hold Time | until the limit may have capacity, at most 5 min |
 *
 * Times count from the delivery, so the waits do not add up, and each ends by max(T, 4 min). The execution gets the rest of
 * T, but at least min(T, 4 min). So it ends by T + 4 minutes, which leaves a minute for settling.
 */

export type Wait = 'tenant' | 'key' | 'lease' | 'execution' | 'slot' | 'outage' | 'rate_limit';

export type HoldSettings = Pick<ConsumerSettings, 'holdMs' | 'taskTimeoutMs'>;

const SETTLE_MS = 60_000;
/** The part of the margin that waiting and running may use, ms. */
const OVERRUN_MS = TIMEOUT_MARGIN_MS - SETTLE_MS;
/** Waiting for a tenant or key uses no slot, so it may last so many times longer than other waits. */
const BACKLOG_FACTOR = 4;
/** If the process dies, only the content tells whether a message without an ID had its turn. Requeuing gives it an ID. */
const WITHOUT_ID_MS = 5000;
/** Longer than the circuit breaker's backoff, so that a delivery is always there for the next trial. */
const OUTAGE_MS = 90_000;

export const REQUEUE: Requeue = { kind: 'requeue', delayMs: 30_000 };
/** Only restarts the consumer timeout. The delay is that of a single delay queue. */
export const RENEWAL: Requeue = { kind: 'requeue', delayMs: 800 };
/** A rate limit may be resumed earlier than it says, ms. */
export const MAX_RATE_LIMIT_DELAY_MS = 5 * 60_000;

/** When a wait that starts now must end, ms of the monotonic clock. */
export function holdUntil(wait: Wait, task: Task, settings: HoldSettings): number {
  const longestMs = Math.max(settings.taskTimeoutMs, OVERRUN_MS);
  return task.arrivedAt + Math.min(holdMsFor(wait, task, settings), longestMs);
}

function holdMsFor(wait: Wait, task: Task, { holdMs, taskTimeoutMs }: HoldSettings): number {
  switch (wait) {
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

/** How long an execution that starts now may take, ms. */
export function runTimeLeft(task: Task, { taskTimeoutMs }: HoldSettings): number {
  return Math.max(taskTimeoutMs - heldMs(task), Math.min(taskTimeoutMs, OVERRUN_MS));
}

const heldMs = ({ arrivedAt }: Task): number => performance.now() - arrivedAt;
