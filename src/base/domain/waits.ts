import { DAY_MS } from '../core/time';

/** Why a task's execution has not begun. The scheduler, the hold times and a task's status all use these names. */
export type Wait =
  | LimitWait
  /** An earlier task with the same idempotency key has not ended. */
  | 'key'
  /** Another delivery of the same task holds its lease. */
  | 'lease'
  /** Like `lease`, and an execution is working on the task. */
  | 'execution'
  /** All concurrency slots of the trigger are in use. */
  | 'slot'
  /** The circuit breaker is open. */
  | 'outage'
  | 'rate_limit'
  /** The queue is paused. */
  | 'pause'
  /** The execution is in n8n's own queue. */
  | 'worker';

/** The waits for a permit, during which a task holds neither a concurrency slot nor a lease. Each has a `Limit`. */
export type LimitWait =
  /** A spent daily or monthly budget, or a daily quota, holds the queue, or the task's tenant. */
  | 'budget'
  /** Redis is too full for the task's result. */
  | 'memory'
  /** n8n has no slot in which the task could wait for its children. */
  | 'n8n_slot'
  /** The task's tenant is at one of its limits. */
  | 'tenant';

/** The waits during which a trigger holds back the task's delivery. */
export type DeliveryWait = Exclude<Wait, 'pause' | 'worker'>;

/**
 * How long a daily quota may hold a queue or a task for free. After that, its failures count as snoozes again, so that
 * every task ends even if the quota never renews.
 */
export const MAX_QUOTA_WAIT_MS = 7 * DAY_MS;

/** What follows for a task that has failed at a daily quota. `cause` is a sentence that names the quota. */
export type QuotaVerdict =
  | { readonly kind: 'held'; readonly delayMs: number }
  | { readonly kind: 'cannot_wait'; readonly cause: string };
