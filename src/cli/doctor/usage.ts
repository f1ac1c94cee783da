import { formatUsage } from '../../llm/costReports/format';
import { UNITS } from '../../llm/rateLimiter/describeLimits';
import type { Problem } from '../../operations/monitoring/problems/finder';
import { describeBudget } from '../../operations/monitoring/problems/limits';
import {
  BUDGET_SHARE,
  fullestLimit,
  hasUsage,
  type Snapshot,
} from '../../operations/monitoring/snapshot';
import { rateLimitStatus } from '../../operations/monitoring/statusLabels';
import { type Finding, Findings } from './findings';

/** Reports the costs, budgets and rate limits of an installation that uses only Redis. */
export function usageFindings(
  snapshot: Snapshot,
  problems: readonly Problem[],
  prefix: string,
): Finding[] {
  const { sources, today, timeZone, listedBudgets = [], rateLimits } = snapshot;
  if (!sources.redis.ok) return [];
  const found = new Findings('Redis: usage');
  if (hasUsage(snapshot)) {
    const text = `LLM usage today (${timeZone}): ${today ? formatUsage(today) : 'none'}.`;
    if (today?.unpriced_calls) {
      found.add('warning', 'costs', text, {
        hint: 'Enter Options > Prices in Rate-Limited Chat Model.',
      });
    } else found.add('ok', 'costs', text);
    for (const warning of snapshot.priceWarnings ?? []) found.add('warning', 'costs', warning);
  } else {
    const text = `No LLM request has been metered with the key prefix "${prefix}" in this database.`;
    found.add('warning', 'redis_prefix', text, {
      hint: 'Run a workflow with Rate-Limited Chat Model, and use the Key Prefix and the database of its credential.',
    });
  }
  for (const problem of problems) {
    if (problem.of === 'budget' || problem.of === 'rate_limit')
      found.addProblem(problem, { level: 'warning', check: problem.of });
  }
  for (const use of listedBudgets) {
    if (!use.isUsedUp && use.share < BUDGET_SHARE) found.add('ok', 'budget', describeBudget(use));
  }
  for (const one of rateLimits) {
    if (problems.some(({ of, name }) => of === 'rate_limit' && name === one.name)) continue;
    const top = one.state && fullestLimit(one.state);
    const use = top ? `, ${top.used} of ${top.limit} ${UNITS[top.amount]} per ${top.span}` : '';
    found.add(
      'ok',
      'rate_limit',
      `Rate limit "${one.title}": ${rateLimitStatus(one).label}${use}.`,
    );
  }
  return found.all;
}
