import { reserveBudgets } from '../../../src/llm/spending/budgets';
import { dayOf, type PaidCall, recordCosts } from '../../../src/llm/spending/recordCosts';
import { DOLLAR } from '../../../src/base/domain/usage';
import type { RedisSettings } from '../../../src/base/domain/settings';
import type { LiveToken } from '../../../src/base/domain/task';
import { withRedisOf } from '../../../src/base/redis/client';

export interface Paid extends Pick<PaidCall, 'isEstimate' | 'listDate' | 'timeZone'> {
  readonly task?: LiveToken | undefined;
  readonly tenant: string;
  readonly provider?: string;
  readonly model?: string;
  /** The cost in dollars, or undefined if the model's price is unknown. */
  readonly cost: number | undefined;
  readonly day?: string;
}

/** Records the usage and cost of one LLM request, as Rate-Limited Chat Model does. */
export async function payFor(redis: RedisSettings, paid: Paid): Promise<void> {
  const { task, tenant, provider = 'openai', model = 'gpt-5-mini', day = dayOf() } = paid;
  const { isEstimate, listDate, timeZone } = paid;
  const cost = Math.round((paid.cost ?? 0) * DOLLAR);
  await recordCosts(withRedisOf(redis), {
    ...{ tasks: task ? [task] : [], tenant, provider, model, day },
    ...{ isEstimate, listDate, timeZone },
    workflow: { id: 'w1', name: 'Agents <b>' },
    budgets: ['w1', `w1\n${tenant}`],
    used: {
      calls: 1,
      input: 900,
      cached: 0,
      output: 100,
      cost,
      unpriced: +(paid.cost === undefined),
    },
  });
}

/** Tries to reserve `cost` dollars from a tenant's budget without waiting, and returns the `kind` of the result. */
export async function askBudget(
  redis: RedisSettings,
  { tenant, limit, cost = 0 }: { tenant: string; limit: number; cost?: number },
): Promise<string> {
  const budget = { name: `w1\n${tenant}`, limit: limit * DOLLAR };
  const options = { maxMs: 0 };
  const result = await reserveBudgets(withRedisOf(redis), [budget], cost * DOLLAR, options);
  if (result.kind === 'reserved') result.reservation.stopRenewing();
  return result.kind;
}
