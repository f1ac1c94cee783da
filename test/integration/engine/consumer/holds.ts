import { DAY_MS } from '../../../../src/base/core/time';
import type { DeliveryItem } from '../../../../src/base/domain/host';
import type { RunEnd } from '../../../../src/base/domain/outcome';
import { usedUp } from '../../../../src/engine/metering/budgetRules';
import { FAILED, liveToken, report } from '../../../support/engine/groups';
import type { World } from '../../../support/engine/world';

export interface Spent {
  readonly tenant?: string;
  readonly until?: number;
  readonly ifUsedUp?: 'hold' | 'next_day';
}

/** Reports what a spent budget reports, and returns the end of the execution. */
export async function rejectByBudget(
  world: World,
  item: DeliveryItem,
  { tenant = '', until = Date.now() + 30 * DAY_MS, ifUsedUp = 'hold' }: Spent = {},
): Promise<RunEnd> {
  const budget = { name: '', label: 'Max Cost', limit: 1, ifUsedUp, tenant };
  const { outcome } = usedUp(budget, { spent: 1, timeZone: 'UTC', fence: liveToken(item).fence });
  if (outcome?.kind !== 'retry_later') throw new Error('The budget postpones nothing');
  const spent = outcome.spent && { ...outcome.spent, until };
  await report(world, item, { ...outcome, afterMs: Math.min(DAY_MS, until - Date.now()), spent });
  return FAILED;
}

/** The end of an execution whose node "Send" has met a daily quota. */
export const atDailyQuota = (resetsAt?: number): RunEnd => ({
  kind: 'failed',
  error: {
    name: 'NodeApiError',
    message: 'Daily Limit Exceeded',
    httpStatus: 403,
    node: 'Send',
    host: 'mail.example.com',
    refusal: 'rate_limited',
    dailyQuota: { resetsAt },
  },
});
