import { currentTime, DAY_MS } from '../../base/core/time';
import { reportUsed, STORED_FIELDS, type UsageReport } from '../../base/domain/usage';
import type { RedisClient } from '../../base/redis/client';
import { DAYS_KEPT } from '../spending/history';
import { addDays, dayIn, endOf, monthOf, UTC } from '../spending/periods';
import { priceListWarnings } from './format';
import {
  type BudgetUse,
  fullestFirst,
  type PeriodBudget,
  readCosts,
  readPeriodBudgets,
} from './report';

/*
 * Reads current costs and budgets. Each workflow records costs in its own time zone, so "today" and "this month" can
 * differ between workflows.
 */

/** Returns the time zones of recent LLM requests, most recent first, or UTC if there are none. */
export async function readTimeZones(redis: RedisClient): Promise<[string, ...string[]]> {
  const since = currentTime() - DAYS_KEPT * DAY_MS;
  const found = await redis.ask((client) =>
    client.zrangebyscore(redis.keys.costTimeZones(), since, '+inf'),
  );
  const [latest = UTC, ...others] = found.reverse();
  return [latest, ...others];
}

/** Returns today's total usage in a time zone, or undefined if there have been no requests yet. */
export async function readToday(
  redis: RedisClient,
  timeZone = UTC,
): Promise<UsageReport | undefined> {
  const fields = STORED_FIELDS.map((name) => `all\n\n${name}`);
  const { usage } = redis.keys.costs(dayIn(timeZone));
  return reportUsed(await redis.ask((client) => client.hmget(usage, ...fields)));
}

/** Returns the warnings about the models that were priced today from an outdated price list. */
export async function readPriceWarnings(redis: RedisClient, timeZone = UTC): Promise<string[]> {
  return priceListWarnings((await readCosts(redis, dayIn(timeZone), 1)).models);
}

/**
 * How many budgets `readCurrentBudgets` fetches in its second read. It reads a second time if the first page was full
 * and included expired budgets.
 */
const CANDIDATES = 500;

/**
 * Reads the daily and monthly budgets that are current in their own time zone, sorted by the fraction used, highest
 * first.
 *
 * @param min the minimum fraction used. Exhausted budgets are included regardless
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
    // A budget is current until its day or month ends. The start needs no check, because costs are never recorded for a
    // future period.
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
  // If nodes in different time zones share a budget, "today" can be two dates, so the budget can have two entries. Keep
  // the entry that is closer to its limit.
  const unique = new Map<string, BudgetUse>();
  for (const use of (await Promise.all(ofPeriods)).flat().sort(fullestFirst)) {
    const id = JSON.stringify([use.workflowId ?? use.budget, use.tenant, use.isMonthly]);
    if (!unique.has(id)) unique.set(id, use);
  }
  return [...unique.values()].slice(0, most);
}

/** Returns the first of `timeZones` in which `period` ends at `endsAt`, or else an offset such as `UTC+05:30`. */
function timeZoneOf(period: string, endsAt: number, timeZones: readonly string[]): string {
  const known = timeZones.find((timeZone) => endOf(period, timeZone) === endsAt);
  if (known) return known;
  const ms = endOf(period, UTC) - endsAt;
  return `UTC${ms < 0 ? '-' : '+'}${new Date(Math.abs(ms)).toISOString().slice(11, 16)}`;
}
