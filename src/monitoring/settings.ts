import { z } from 'zod/v4';

import { rateLimitNameSchema } from '../domain/rateLimits';
import { amqpName } from '../domain/settings';
import { DAY_MS, HOUR_MS } from '../core/time';
import { integer } from '../core/validation';

/**
 * Types of alerts.
 *
 * | alert | fires while |
 * |---|---|
 * | too_many_tasks | more tasks wait than the limit |
 * | tasks_too_old | a waiting task may be older than the limit |
 * | no_consumers | tasks wait and the queue has no consumer; a queue named in the settings also fires when it is empty or missing |
 * | outage | executions fail in a row because a server that they need is unavailable |
 * | dead_letters | tasks that no person stopped were dead-lettered recently, and their dead letters are still in the queue |
 * | stalled | tasks wait and there are consumers, but no task starts or ends, and no rate limit explains it |
 * | rate_limit_blocked | the provider asks to wait for longer than a minute, or has refused all calls for five, or a person paused the limit; or a limit named in the settings is missing |
 * | rate_limit_used_up | a daily limit is almost used up; or calls wait for long while half of a minute limit is used |
 * | redis_unavailable, rabbitmq_unavailable | the server does not respond or rejects the login |
 * | budget_almost_used | 80 % of a daily or monthly budget are spent, and it is not used up |
 * | budget_used_up | a daily or monthly budget refuses requests |
 * | callbacks_failed | a callback was given up or dropped within the last ten minutes |
 * | topology_missing | a trigger needs a queue or exchange that is missing, and may not declare it |
 * | lanes_exhausted | a backlog has found no spill lane within the last two minutes |
 * | resume_failed | executions that wait at Run in Parallel cannot be resumed, or their installation has no trigger |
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

/** The alerts of version 1.0. An existing monitor gets later ones only when they are selected. */
const WATCHED = ALERT_TYPES.slice(0, ALERT_TYPES.indexOf('budget_almost_used'));

/** While nobody has chosen another time, short blocks of a rate limit need longer. */
export const DEFAULT_BEGIN_MS = 30_000;

const upToOneDay = integer(0, DAY_MS);

export const monitorSchema = z.object({
  watch: z
    .array(z.enum(ALERT_TYPES))
    .min(1, 'is empty')
    .default([...WATCHED]),
  /** Queues to watch. Empty: all queues of the virtual host that a trigger has consumed with this Redis. */
  queues: z.array(amqpName).max(200).default([]),
  /** Rate limits to watch. Empty: all. */
  rateLimits: z.array(rateLimitNameSchema).max(200).default([]),
  /** Time between two checks, ms, 1 s to 1 h. */
  everyMs: integer(1000, HOUR_MS).default(15_000),
  /** An alert fires after its condition has held for this long, ms, up to 24 h. `dead_letters` fires at once. */
  beginMs: upToOneDay.default(DEFAULT_BEGIN_MS),
  /** An alert is resolved after its condition has not held for this long, ms, up to 24 h. */
  endMs: upToOneDay.default(60_000),
  /** Tasks that may wait in a queue, 1 to 100 million. */
  depth: integer(1, 100_000_000).default(1000),
  /** Age that a waiting task may have, ms, 1 s to 90 days. */
  ageMs: integer(1000, 90 * DAY_MS).default(HOUR_MS),
  /** `too_many_tasks`, `tasks_too_old` and `rate_limit_used_up` are resolved below this share of their limit, 0.1 to 1. */
  endBelow: z.number().min(0.1).max(1).default(0.8),
  /** `dead_letters` is resolved when none arrived for this long, ms, or none is left. */
  quietMs: upToOneDay.default(600_000),
  /** `stalled` needs this long without progress, ms. Set it longer than the longest run. */
  stalledMs: upToOneDay.default(1_800_000),
  /** A minute limit counts as used up when calls have waited for it for this long, ms. */
  fullMs: upToOneDay.default(900_000),
});

export type MonitorSettings = z.infer<typeof monitorSchema>;
export type MonitorOptions = z.input<typeof monitorSchema>;

/** An alert that started firing or was resolved: the item that the workflow receives. */
export interface MonitorEvent {
  /** The whole event in one sentence. */
  readonly text: string;
  readonly alert: AlertType;
  readonly status: 'firing' | 'resolved';
  readonly of: 'queue' | 'rate_limit' | 'server' | 'budget';
  /** Name of the queue, rate limit or budget, else `redis`, `rabbitmq` or `n8n`. */
  readonly name: string;
  /** Whose budget it is, if each tenant has one. */
  readonly tenant?: string | undefined;
  /** Set for a monthly budget, and absent for a daily one. */
  readonly period?: 'month' | undefined;
  /** Virtual host of a queue. */
  readonly vhost: string | null;
  /** ISO times. */
  readonly began_at: string;
  readonly ended_at: string | null;
  readonly lasted_seconds: number | null;
  /**
   * Tasks (too_many_tasks, stalled), seconds (tasks_too_old), consumers, dead letters, seconds left (rate_limit_blocked), percent
   * (rate_limit_used_up and budgets), executions (resume_failed).
   */
  readonly value: number | null;
  readonly limit: number | null;
  readonly hint: string;
}
