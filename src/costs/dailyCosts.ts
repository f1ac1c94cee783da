import { DOLLAR } from '../domain/usage';
import type { RedisClient } from '../redis/client';
import { daysBetween, daysOfMonth, monthOf } from './periods';
import type { ModelName } from './report';

/** In dollars. A day that was rolled up into its month has no costs of its own. */
export interface DailyCost {
  readonly day: string;
  readonly total: number;
  /** In the order of the models that were asked for. */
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

/** A week, so that weekends count once. */
const FORECAST_DAYS = 7;
const MIN_FORECAST_DAYS = 3;

export interface Forecast {
  /** Dollars per day: the average of the last complete days. */
  readonly daily: number;
  readonly month: number;
}

/**
 * Undefined until there are three complete days since the month's first cost.
 *
 * @param days from the first of the month until today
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
