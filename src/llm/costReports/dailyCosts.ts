import { DOLLAR } from '../../base/domain/usage';
import type { RedisClient } from '../../base/redis/client';
import { daysBetween, daysOfMonth, monthOf } from '../spending/periods';
import type { ModelName } from './report';

/** One day's costs in dollars. They are 0 once the day has been rolled up into its month's totals. */
export interface DailyCost {
  readonly day: string;
  readonly total: number;
  /** The cost per model, in the order of the `models` argument of `readDailyCosts`. */
  readonly byModel: readonly number[];
}

export async function readDailyCosts(
  redis: RedisClient,
  from: string,
  to: string,
  models: readonly ModelName[],
): Promise<DailyCost[]> {
  const fields = [
    'all\n\ncost',
    ...models.map(({ provider, model }) => `model\n${provider}:${model}\ncost`),
  ];
  const days = daysBetween(from, to);
  const found = await redis.ask((client) =>
    Promise.all(days.map((day) => client.hmget(redis.keys.costs(day).usage, ...fields))),
  );
  return days.map((day, at) => {
    const [total = 0, ...byModel] = (found[at] ?? []).map((cost) => Number(cost) / DOLLAR);
    return { day, total, byModel };
  });
}

/** The forecast averages a full week, so that weekdays and weekends are weighted correctly. */
const FORECAST_DAYS = 7;
const MIN_FORECAST_DAYS = 3;

export interface Forecast {
  /** Dollars per day: the average of the last complete days. */
  readonly daily: number;
  readonly month: number;
}

/**
 * Forecasts the month's total cost. Needs three complete days of data, starting at the first day that has costs, and
 * returns undefined if there are fewer.
 *
 * @param days the daily costs from the first of the month up to and including today
 */
export function forecastOf(
  days: readonly Pick<DailyCost, 'day' | 'total'>[],
): Forecast | undefined {
  const sumOf = (some: typeof days) => some.reduce((sum, { total }) => sum + total, 0);
  const today = days.at(-1);
  const recent = days
    .slice(
      days.findIndex(({ total }) => total > 0),
      -1,
    )
    .slice(-FORECAST_DAYS);
  if (!today || recent.length < MIN_FORECAST_DAYS) return undefined;
  const daily = sumOf(recent) / recent.length;
  const daysLeft = daysOfMonth(monthOf(today.day)).length - days.length;
  return { daily, month: sumOf(days) + Math.max(0, daily - today.total) + daily * daysLeft };
}
