import { splitAt } from '../costs/report';
import type { AlertType, MonitorEvent } from './settings';

/**
 * `between`: below the limit that raises an alert, but not low enough to resolve it. `unknown`: the source did not
 * answer.
 */
export type Condition = 'problem' | 'ok' | 'between' | 'unknown';

/** What an alert is about. */
export type Subject = Pick<
  MonitorEvent,
  'alert' | 'of' | 'name' | 'vhost' | 'tenant' | 'period'
> & {
  readonly id: string;
};

/** The result of one rule. */
export interface RuleResult {
  readonly condition: Condition;
  readonly value?: number | undefined;
  readonly limit?: number | undefined;
  /** Used when the alert fires and when it is resolved, so it must be true for both. */
  readonly text: string;
  readonly hint: string;
  /** How long the problem must last before the alert fires, ms. Default: `beginMs` of the settings. */
  readonly beginMs?: number;
  /** Stored in Redis for the next check, by any process. */
  readonly note?: string | undefined;
}

/** The result of one rule for one queue, rate limit or server. */
export type AlertCheck = Subject & RuleResult;

/**
 * Identifies an alert in Redis.
 *
 * @param part tells alerts with the same name apart: `day` for a rate limit, the ID of a workflow for its budget,
 *   followed by `MONTHLY` for a monthly budget
 */
export function alertIdOf(alert: AlertType, name: string, part = ''): string {
  return [alert, part, name].join(':');
}

export const MONTHLY = '/month';

export function subjectOf(alert: AlertType, name: string, part?: string): Subject {
  const isServer = alert.endsWith('_unavailable') || alert === 'resume_failed';
  const of = isServer ? 'server' : alert.startsWith('rate_limit_') ? 'rate_limit' : 'queue';
  const subject = { id: alertIdOf(alert, name, part), alert, of, name, vhost: null } as const;
  if (!alert.startsWith('budget_')) return subject;
  const [budget, tenant] = splitAt(name);
  const period = part?.endsWith(MONTHLY) && ({ period: 'month' } as const);
  return { ...subject, of: 'budget', name: budget, ...(tenant && { tenant }), ...period };
}

export function parseAlertId(id: string): Subject {
  const [alert = '', part, ...name] = id.split(':');
  return subjectOf(alert as AlertType, name.join(':'), part);
}

/** A problem above the limit; ok again at or below a share of it. */
export function compare(value: number | undefined, limit: number, endBelow: number): Condition {
  if (value === undefined) return 'unknown';
  if (value > limit) return 'problem';
  return value <= limit * endBelow ? 'ok' : 'between';
}
