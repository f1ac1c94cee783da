import { z } from 'zod/v4';

import { rateLimitNameSchema } from '../domain/rateLimits';
import { amqpName } from '../domain/settings';
import { DAY_MS, HOUR_MS } from '../core/time';
import { integer } from '../core/validation';

/**
 * The alert types, and when each fires:
 *
 * - `too_many_tasks`: the number of waiting tasks exceeds the threshold.
 * - `tasks_too_old`: the estimated age of the oldest waiting task exceeds the threshold.
 * - `no_consumers`: tasks are waiting and the queue has no consumer. A queue named in the settings fires even if it is
 *   empty or missing.
 * - `outage`: the circuit breaker is open, because executions keep failing on an unavailable upstream API.
 * - `dead_letters`: tasks were recently dead-lettered, and the dead-letter queue is not empty. Tasks that a user
 *   stopped do not count.
 * - `stalled`: the queue has waiting tasks and consumers, but no task starts or ends, and no rate limit explains this.
 * - `rate_limit_blocked`: the provider asks for a wait of over a minute or has rejected all requests for five minutes,
 *   a user paused the rate limit, or a rate limit named in the settings is missing.
 * - `rate_limit_used_up`: a daily limit is almost exhausted, or requests keep waiting while at least half of a
 *   per-minute limit is used.
 * - `redis_unavailable`, `rabbitmq_unavailable`: the server does not respond or rejects the login.
 * - `budget_almost_used`: 80 % of a daily or monthly budget is spent, but the budget is not yet exhausted.
 * - `budget_used_up`: a daily or monthly budget is exhausted and rejects requests.
 * - `callbacks_failed`: a callback was abandoned or dropped in the last ten minutes.
 * - `topology_missing`: a queue or exchange is missing, and the trigger is not allowed to declare it.
 * - `lanes_exhausted`: no overflow queue was available for waiting tasks in the last two minutes.
 * - `resume_failed`: executions waiting at Run in Parallel cannot be resumed, or their n8n installation has no trigger.
 */
export const ALERT_TYPES = [
  'too_many_tasks',
  'tasks_too_old',
  'no_consumers',
  'outage',
  'dead_letters',
  'stalled',
  'rate_limit_blocked',
  'rate_limit_used_up',
  'redis_unavailable',
  'rabbitmq_unavailable',
  'budget_almost_used',
  'budget_used_up',
  'callbacks_failed',
  'topology_missing',
  'lanes_exhausted',
  'resume_failed',
] as const;

export type AlertType = (typeof ALERT_TYPES)[number];

/**
 * The alerts that are watched by default: the types that 1.0 had. Newer types are opt-in, so that an upgrade does not
 * change existing monitors.
 *
 * @compat 1.0.0 setup
 */
const WATCHED = ALERT_TYPES.slice(0, ALERT_TYPES.indexOf('budget_almost_used'));

/**
 * The default for how long a problem must last before its alert fires, in ms.
 *
 * With this default, short pauses after HTTP 429 are an exception. They raise an alert only if they keep recurring for
 * five minutes (`LONG_STREAK_MS` in limitRules.ts).
 */
export const DEFAULT_BEGIN_MS = 30_000;

const upToOneDay = integer(0, DAY_MS);

export const monitorSchema = z.object({
  watch: z
    .array(z.enum(ALERT_TYPES))
    .min(1, 'is empty')
    .default([...WATCHED]),
  /**
   * Queues to watch. An empty list watches every queue in the virtual host that a trigger has registered in this Redis.
   */
  queues: z.array(amqpName).max(200).default([]),
  /** Rate limits to watch. An empty list watches all rate limits. */
  rateLimits: z.array(rateLimitNameSchema).max(200).default([]),
  /** Poll interval in ms, from 1 s to 1 h. */
  everyMs: integer(1000, HOUR_MS).default(15_000),
  /**
   * How long a problem must last before its alert fires, in ms, up to 24 h. Some alerts, such as `dead_letters`, fire
   * at once.
   */
  beginMs: upToOneDay.default(DEFAULT_BEGIN_MS),
  /** How long a problem must be absent before its alert is resolved, in ms, up to 24 h. */
  endMs: upToOneDay.default(60_000),
  /** Threshold for `too_many_tasks`: the number of waiting tasks per queue, from 1 to 100 million. */
  depth: integer(1, 100_000_000).default(1000),
  /** Threshold for `tasks_too_old` in ms, from 1 s to 90 days. */
  ageMs: integer(1000, 90 * DAY_MS).default(HOUR_MS),
  /**
   * An alert resolves once the measured value falls to this fraction of the alert's threshold. The range is 0.1 to 1.
   * Applies to `too_many_tasks`, `tasks_too_old` and, for daily limits only, `rate_limit_used_up`.
   */
  endBelow: z.number().min(0.1).max(1).default(0.8),
  /**
   * The `dead_letters` alert resolves after this many ms without a new dead letter, or when the dead-letter queue is
   * empty.
   */
  quietMs: upToOneDay.default(600_000),
  /** The `stalled` alert fires after this many ms without progress. It should exceed the longest execution. */
  stalledMs: upToOneDay.default(1_800_000),
  /** `rate_limit_used_up` fires once a per-minute limit has kept requests waiting for this many ms. */
  fullMs: upToOneDay.default(900_000),
});

export type MonitorSettings = z.infer<typeof monitorSchema>;
export type MonitorOptions = z.input<typeof monitorSchema>;

/** An alert that started firing or was resolved: the item that the workflow receives. */
export interface MonitorEvent {
  /** A human-readable summary of the event. */
  readonly text: string;
  readonly alert: AlertType;
  readonly status: 'firing' | 'resolved';
  readonly of: 'queue' | 'rate_limit' | 'server' | 'budget';
  /** Name of the queue, rate limit or budget. For a server it is `redis`, `rabbitmq` or `n8n`. */
  readonly name: string;
  /** The tenant, if the alert is about a per-tenant budget. */
  readonly tenant?: string | undefined;
  /** Set for a monthly budget, and absent for a daily one. */
  readonly period?: 'month' | undefined;
  /** The virtual host, if the alert is about a queue. */
  readonly vhost: string | null;
  /** When the problem began. Like `ended_at`, this is an ISO 8601 timestamp. */
  readonly began_at: string;
  readonly ended_at: string | null;
  readonly lasted_seconds: number | null;
  /**
   * The measured value. Its unit depends on the alert:
   *
   * - `too_many_tasks`, `stalled`: tasks
   * - `tasks_too_old`: seconds
   * - `rate_limit_blocked`: seconds remaining
   * - `rate_limit_used_up` and budget alerts: percent
   * - `resume_failed`: executions
   * - `no_consumers`: consumers
   * - `dead_letters`: dead letters
   */
  readonly value: number | null;
  readonly limit: number | null;
  readonly hint: string;
}
