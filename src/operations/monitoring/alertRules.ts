import {
  ALERT_TYPES,
  type AlertType,
  type Check,
  checkProblems,
  PROBLEMS,
  subjectOf,
} from './problems/catalog';
import { isSelected, type RuleContext } from './problems/kind';
import { QUEUE_PROBLEMS } from './problems/queues';
import type { MonitorSettings } from './settings';
import { modelOf, type Snapshot } from './snapshot';

/** Evaluates the rules of all watched alerts against one snapshot. Has no side effects. */
export function checkRules(
  snapshot: Snapshot,
  settings: MonitorSettings,
  earlier: Pick<RuleContext, 'previous' | 'notes'> = {},
): Check<AlertType>[] {
  const watched = ALERT_TYPES.filter((type) => settings.watch.includes(type));
  return checkProblems(watched, { snapshot, settings, ...earlier });
}

/**
 * Returns an `ok` result for an alert whose subject has disappeared from the snapshot, such as a deleted queue or a
 * trigger that has started. Returns undefined if a later release stored the alert, and this release lacks its type.
 */
export function goneCheck(id: string): Check<AlertType> | undefined {
  const [stored, part = '', ...names] = id.split(':');
  const type = ALERT_TYPES.find((one) => one === stored);
  if (!type) return undefined;
  const subject = subjectOf(type, names.join(':'), part);
  const { of, name } = subject;
  const deleted = of === 'queue' ? `Queue "${name}"` : `Rate limit "${modelOf(name)}"`;
  const text = PROBLEMS[type].gone?.(subject, part) ?? `${deleted} no longer exists.`;
  return { ...subject, id, type, condition: 'ok', text, hint: '' };
}

/**
 * Whether a monitor must have RabbitMQ: it names queues, or it watches their alerts without `rabbitmq_unavailable`,
 * which would report that it cannot see them.
 */
export const needsBroker = ({ queues, watch }: MonitorSettings): boolean =>
  queues.length > 0 ||
  (!watch.includes('rabbitmq_unavailable') && watch.some((type) => type in QUEUE_PROBLEMS));

/** Whether the settings still include this alert. */
export function isWatched(
  { type, of, name }: Check<AlertType>,
  settings: MonitorSettings,
): boolean {
  const names = of === 'queue' ? settings.queues : of === 'rate_limit' ? settings.rateLimits : [];
  return settings.watch.includes(type) && isSelected(names, name);
}
