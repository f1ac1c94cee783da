import { currentTime, DAY_MS } from '../core/time';
import { reportUsed, STORED_FIELDS, type UsageReport } from '../domain/usage';
import type { RedisClient } from '../redis/client';
import { DAYS_KEPT } from './history';
import { addDays, dayIn, endOf, monthOf, UTC } from './periods';
import { type BudgetUse, fullestFirst, type PeriodBudget, readPeriodBudgets } from './report';

/*
 * Workflows book their requests in their own time zones, so "today" and "this month" depend on the workflow.
 */

/** The time zones in which requests were booked recently, that of the latest request first. UTC if none is known. */
export async function readTimeZones(redis: RedisClient): Promise<[string, ...string[]]> {
  const since = currentTime() - DAYS_KEPT * DAY_MS;
  const found = await redis.ask((client) =>
    client.zrangebyscore(redis.keys.costTimeZones(), since, '+inf'),
  );
  const [latest = UTC, ...others] = found.reverse();
  return [latest, ...others];
}

/** What all requests of the current date in a time zone used. Undefined before the first request. */
export async function readToday(
  redis: RedisClient,
  timeZone = UTC,
): Promise<UsageReport | undefined> {
  const fields = STORED_FIELDS.map((name) => `all\n\n${name}`);
  const { usage } = redis.keys.costs(dayIn(timeZone));
  return reportUsed(await redis.ask((client) => client.hmget(usage, ...fields)));
}

/** How many budgets of a period are read when some of the fullest have already ended in their time zone. */
const CANDIDATES = 500;

/**
 * The daily and monthly budgets whose period is current in their own time zone, the fullest first.
 *
 * @param min share of the limit that must be used
 */
export async function readCurrentBudgets(
  redis: RedisClient,
  min: number,
  most = Infinity,
): Promise<BudgetUse[]> {
  const now = currentTime();
  const today = dayIn(UTC, now);
  const days = [-1, 0, 1].map((offset) => addDays(today, offset));
  const timeZones = [...(await readTimeZones(redis)), UTC];
  const ofPeriods = [...new Set([...days, ...days.map(monthOf)])].map(async (period) => {
    // A budget is only written to a period that has begun in its time zone.
    const isCurrent = ({ endsAt }: PeriodBudget) =>
      endsAt === undefined ? today.startsWith(period) : endsAt > now;
    let budgets = await readPeriodBudgets(redis, min, period, most);
    if (budgets.length === most && !budgets.every(isCurrent)) {
      budgets = await readPeriodBudgets(redis, min, period, Math.max(most, CANDIDATES));
    }
    return budgets.filter(isCurrent).map(({ endsAt, ...use }) => ({
      ...use,
      timeZone: endsAt === undefined ? UTC : timeZoneOf(period, endsAt, timeZones),
    }));
  });
  // Nodes with different time zones can share a budget, which then has two current dates.
  const unique = new Map<string, BudgetUse>();
  for (const use of (await Promise.all(ofPeriods)).flat().sort(fullestFirst)) {
    const id = JSON.stringify([use.workflowId ?? use.budget, use.tenant, use.isMonthly]);
    if (!unique.has(id)) unique.set(id, use);
  }
  return [...unique.values()].slice(0, most);
}

/** The time zone in which a period ends at this time, or an offset such as `UTC+05:30` if no request was booked in it. */
function timeZoneOf(period: string, endsAt: number, timeZones: readonly string[]): string {
  const known = timeZones.find((timeZone) => endOf(period, timeZone) === endsAt);
  if (known) return known;
  const ms = endOf(period, UTC) - endsAt;
  return `UTC${ms < 0 ? '-' : '+'}${new Date(Math.abs(ms)).toISOString().slice(11, 16)}`;
}
