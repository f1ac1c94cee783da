import { splitAt } from '../costs/report';
import type { AlertType, MonitorEvent } from './settings';

/**
 * The verdict of an alert rule. `between` is the hysteresis band: too low to fire the alert, but too high to resolve
 * it. `unknown` means that the data is unavailable.
 */
export type Condition = 'problem' | 'ok' | 'between' | 'unknown';

/** Identifies an alert: its type, and the queue, rate limit, budget or server that it concerns. */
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
  /** The alert message. It is used in both the firing and the resolved event, so its wording must suit both. */
  readonly text: string;
  readonly hint: string;
  /** How long the problem must last before the alert fires, in ms. Defaults to `MonitorSettings.beginMs`. */
  readonly beginMs?: number;
  /**
   * State that the rule carries over to the next check. It is stored in Redis, because another process may run that
   * check.
   */
  readonly note?: string | undefined;
}

/** The result of one rule for one queue, rate limit or server. */
export type AlertCheck = Subject & RuleResult;

/**
 * Builds the ID under which an alert is stored in Redis.
 *
 * @param part distinguishes alerts of the same type and name. For a rate limit, it is `minute` or `day`. For a budget,
 *   it is the workflow ID. A monthly budget adds the suffix `MONTHLY`.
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

/**
 * Applies a threshold with hysteresis: `problem` above `limit`, `ok` at or below `limit * endBelow`, and otherwise
 * `between`.
 */
export function compare(value: number | undefined, limit: number, endBelow: number): Condition {
  if (value === undefined) return 'unknown';
  if (value > limit) return 'problem';
  return value <= limit * endBelow ? 'ok' : 'between';
}
