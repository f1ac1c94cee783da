import { currentTime, DAY_MS, HOUR_MS } from '../../base/core/time';
import type { RedisClient } from '../../base/redis/client';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';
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
 *
 * @compat 1.1.0 data
 */
export async function updateHistory(redis: RedisClient): Promise<void> {
  const { keys } = redis;
  const today = dayIn(UTC);
  const firstMonth = addMonths(monthOf(addDays(today, -1)), -MONTHS_KEPT);
  const days = daysBetween(`${firstMonth}-01`, addDays(today, 1));
  const due = await surveyDaysScript.run(
    redis,
    {
      history: keys.costHistory(),
      totals: keys.costTotals(),
      days: days.map((day) => keys.costs(day)),
    },
    { ttlMs: HISTORY_TTL_MS, dueMs: (DAYS_KEPT + MARGIN_DAYS) * DAY_MS, days },
  );
  for (const day of due) await rollUp(redis, day);
}

async function rollUp(redis: RedisClient, day: string): Promise<void> {
  const month = monthOf(day);
  const periods = [day, month].map((period) => redis.keys.costs(period));
  const keys = { history: redis.keys.costHistory(), periods };
  const expiresAt = Date.parse(addMonths(month, MONTHS_KEPT + 1)) + MARGIN_DAYS * DAY_MS;
  const args = { day, batchSize: BATCH_SIZE, expiresAt };
  let isDone = false;
  while (!isDone) isDone = (await rollUpDayScript.run(redis, keys, args)) === 1;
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

const surveyDaysScript = luaScript(__dirname, 'surveyDays', {
  keys: { history: lua.key, totals: lua.key, days: lua.list({ usage: lua.key, tenants: lua.key }) },
  args: { ttlMs: lua.number, dueMs: lua.number, days: lua.list(lua.text) },
  reply: lua.reply<string[]>(),
});

const rollUpDayScript = luaScript(__dirname, 'rollUpDay', {
  keys: {
    history: lua.key,
    periods: lua.list({
      usage: lua.key,
      tenants: lua.key,
      unpricedTenants: lua.key,
      estimatedTenants: lua.key,
    }),
  },
  args: { day: lua.text, batchSize: lua.number, expiresAt: lua.numeral },
  reply: lua.reply<0 | 1>(),
});
