import { z } from 'zod/v4';

import { ALERT_TYPES, type AlertType } from './problems/catalog';
import type { Subject } from './problems/kind';
import { thresholdsSchema } from './problems/thresholds';

/**
 * The alert types that release 1.2.0 had. All Alerts in node version 3 means these types, and `AlertStore` stores
 * them as that release did.
 *
 * @compat 1.2.0 setup
 */
export const ALERT_TYPES_OF_1_2 = [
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

/**
 * The alerts that are watched by default: the types that 1.0 had. Newer types are opt-in, so that an upgrade does not
 * change existing monitors.
 *
 * @compat 1.0.0 setup
 */
const WATCHED = ALERT_TYPES_OF_1_2.slice(0, ALERT_TYPES_OF_1_2.indexOf('budget_almost_used'));

export const monitorSchema = z.object({
  watch: z
    .array(z.enum(ALERT_TYPES))
    .min(1, 'is empty')
    .default([...WATCHED]),
  ...thresholdsSchema.shape,
});

export type MonitorSettings = z.infer<typeof monitorSchema>;
export type MonitorOptions = z.input<typeof monitorSchema>;

/** An alert that started firing or was resolved: the item that the workflow receives. */
export interface MonitorEvent extends Subject {
  /** A human-readable summary of the event. */
  readonly text: string;
  readonly alert: AlertType;
  readonly status: 'firing' | 'resolved';
  /** The virtual host, if the alert is about a queue. */
  readonly vhost: string | null;
  /** When the problem began. Like `ended_at`, this is an ISO 8601 timestamp. */
  readonly began_at: string;
  readonly ended_at: string | null;
  readonly lasted_seconds: number | null;
  /** The measured value. The catalogue has its unit. */
  readonly value: number | null;
  readonly limit: number | null;
  readonly hint: string;
}
