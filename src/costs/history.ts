import { currentTime, DAY_MS, HOUR_MS } from '../core/time';
import type { RedisClient } from '../redis/client';
import { luaScript } from '../redis/script';
import { addDays, addMonths, dayIn, daysBetween, monthOf, UTC } from './periods';

/*
 * Costs are recorded per day. After more than `DAYS_KEPT` days without a write, a day is rolled up: its costs move from
 * the daily keys to the monthly keys, in atomic batches. Each cost is always in exactly one place, so adding the
 * monthly and daily keys gives the month's total. This holds even after an interrupted or concurrent roll-up, or a late
 * write.
 *
 * An idle installation runs no roll-ups, so daily keys have a TTL as long as the whole history. Releases up to 1.1.0
 * used a TTL of only 35 days. `updateHistory` extends that TTL, or marks the day as lost if its keys have already
 * expired.
 */

/** Retention of per-day costs, in days. */
export const DAYS_KEPT = 35;
/** Retention of monthly costs, in whole months before the current month. */
export const MONTHS_KEPT = 13;
/** TTL of a day's cost keys, in ms. Every write resets it. */
export const HISTORY_TTL_MS = (MONTHS_KEPT + 1) * 31 * DAY_MS;

/** Extra retention, because costs may be recorded and read in different time zones. */
const MARGIN_DAYS = 2;
/**
 * Daily costs are merged into the monthly totals in batches of this many tenants. Each batch blocks Redis for about 2
 * ms (measured).
 */
const BATCH_SIZE = 500;

export interface History {
  /** Days that have been merged into their month's totals and cannot be read individually. */
  readonly rolledUp: ReadonlySet<string>;
  /** Days whose costs may have expired, because an earlier release stored costs with a shorter TTL. */
  readonly lost: ReadonlySet<string>;
  /**
   * A version marker that changes whenever a day's costs are merged into its month's totals. Readers compare it to
   * detect a concurrent merge.
   */
  readonly revision: string;
}

export async function readHistory(redis: RedisClient): Promise<History> {
  const found = await redis.ask((client) => client.hgetall(redis.keys.costHistory()));
  const daysIn = (state: string) =>
    new Set(Object.keys(found).filter((day) => found[day] === state));
  return { rolledUp: daysIn('rolled_up'), lost: daysIn('lost'), revision: found.revision ?? '' };
}

/**
 * Merges the costs of old days into monthly totals, and extends the TTL of daily cost keys written by earlier releases.
 * Safe to run in several processes at once.
 */
export async function updateHistory(redis: RedisClient): Promise<void> {
  const { keys } = redis;
  const today = dayIn(UTC);
  const firstMonth = addMonths(monthOf(addDays(today, -1)), -MONTHS_KEPT);
  const days = daysBetween(`${firstMonth}-01`, addDays(today, 1));
  const due = (await redis.run(
    surveyDaysScript,
    [
      ...[keys.costHistory(), keys.costTotals()],
      ...days.map((day) => keys.costs(day)).flatMap(({ usage, tenants }) => [usage, tenants]),
    ],
    [HISTORY_TTL_MS, (DAYS_KEPT + MARGIN_DAYS) * DAY_MS, ...days],
  )) as string[];
  for (const day of due) await rollUp(redis, day);
}

async function rollUp(redis: RedisClient, day: string): Promise<void> {
  const month = monthOf(day);
  const figures = [day, month].flatMap((period) => {
    const { usage, tenants, unpricedTenants, estimatedTenants } = redis.keys.costs(period);
    return [usage, tenants, unpricedTenants, estimatedTenants];
  });
  const keys = [redis.keys.costHistory(), ...figures];
  const expiresAt = Date.parse(addMonths(month, MONTHS_KEPT + 1)) + MARGIN_DAYS * DAY_MS;
  let isDone = false;
  while (!isDone)
    isDone = (await redis.run(rollUpDayScript, keys, [day, BATCH_SIZE, expiresAt])) === 1;
}

/** When each client last ran `updateHistory`, as Unix time in ms. */
const updatedAt = new WeakMap<RedisClient, number>();

/** Runs `updateHistory` at most once an hour. Errors are ignored, because the next run catches up. */
export async function maintainHistory(redis: RedisClient): Promise<void> {
  const now = currentTime();
  if (Math.abs(now - (updatedAt.get(redis) ?? 0)) < HOUR_MS) return;
  updatedAt.set(redis, now);
  await updateHistory(redis).catch(() => undefined);
}

const surveyDaysScript = luaScript(__dirname, 'surveyDays');
const rollUpDayScript = luaScript(__dirname, 'rollUpDay');
