import type { FC } from 'hono/jsx';

import { adviceOf } from '../../../base/domain/advice';
import type { RedisClient } from '../../../base/redis/client';
import { formatDollars } from '../../../llm/costReports/format';
import { type BudgetUse, readBudgets } from '../../../llm/costReports/report';
import { readCurrentBudgets } from '../../../llm/costReports/today';
import { monthOf } from '../../../llm/spending/periods';
import { BUDGET_SHARE } from '../../../operations/monitoring/snapshot';
import { Card, Empty } from '../ui/cards';
import { Meter } from '../ui/charts';
import { link, type Params } from '../ui/links';
import { useView } from '../ui/view';
import type { Period } from './period';

/**
 * Returns the current budgets if the period includes today, or else the budgets of the selected day or month. Budgets
 * closest to their limit come first.
 */
export function readShownBudgets(
  redis: RedisClient,
  { hasToday, kind, from }: Period,
  most: number,
): Promise<BudgetUse[]> {
  if (hasToday) return readCurrentBudgets(redis, 0, most);
  return readBudgets(redis, 0, kind === 'month' ? monthOf(from) : from, most);
}

/** Number of budgets in a `BudgetCard`. */
export const TOP_BUDGETS = 4;

export const BudgetCard: FC<{ title: string; budgets: readonly BudgetUse[]; params?: Params }> = ({
  title,
  budgets,
  params,
}) => (
  <Card
    title={title}
    footer={
      <>
        <a class="link" href={link('costs', { ...params, by: 'budget' })}>
          All budgets
        </a>
        <span class="end">Alerts start at the 80% mark.</span>
      </>
    }
  >
    <BudgetBars budgets={budgets} />
  </Card>
);

export const BudgetBars: FC<{ budgets: readonly BudgetUse[] }> = ({ budgets }) =>
  budgets.length === 0 ? (
    <Empty icon="costs" title="No budget in use">
      Set one in {adviceOf(useView().hasQueues).budgetNodes}.
    </Empty>
  ) : (
    <ul class="list">
      {budgets.map((budget) => (
        <BudgetBar {...budget} />
      ))}
    </ul>
  );

const BudgetBar: FC<BudgetUse> = (use) => {
  const { budget, tenant, isMonthly, timeZone, share, isUsedUp } = use;
  const tone = isUsedUp ? 'bad' : share >= BUDGET_SHARE ? 'warn' : 's1';
  return (
    <li class="budget">
      <span class="row">
        <b>{tenant || budget}</b>
        <span class="end muted whole">
          <span class={`ink ${tone}`}>{formatDollars(use.spent_usd)}</span> of{' '}
          {formatDollars(use.limit_usd)}
        </span>
      </span>
      <Meter parts={[{ tone, value: share }]} total={1} mark={BUDGET_SHARE} />
      <small class="row">
        <span>
          {tenant && `${budget} · `}per {isMonthly ? 'month' : 'day'}
          {timeZone && ` (${timeZone})`}
        </span>
        <span class={`end whole ${isUsedUp ? 'ink bad' : ''}`}>
          {isUsedUp ? 'Exhausted' : `${Math.floor(share * 100)}%`}
        </span>
      </small>
    </li>
  );
};
