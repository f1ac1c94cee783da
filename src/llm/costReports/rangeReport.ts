import { ValidationError } from '../../base/core/errors';
import type { RedisClient } from '../../base/redis/client';
import {
  DAYS_KEPT,
  type History,
  MONTHS_KEPT,
  readHistory,
  updateHistory,
} from '../spending/history';
import { addDays, addMonths, dayIn, daysBetween, monthOf, UTC } from '../spending/periods';
import { type CostPeriod, type DateRange, rangeOf, rangeOfMonth } from './dateRange';
import { formatNames, priceListWarnings } from './format';
import { type Breakdown, breakdownOf } from './report';
import { sumTenants } from './tenantSums';
import { readTimeZones } from './today';

/** LLM costs for a date range. `to` is capped at today. */
export interface RangeReport extends Breakdown, DateRange {
  /** Whether the requested range extends into the future, so that its costs are not final. */
  readonly isOpen: boolean;
  /**
   * The last date whose costs may be missing from the report, because an earlier release let daily costs expire.
   * Undefined if no date is affected.
   *
   * @compat 1.1.0 data
   */
  readonly lostUntil?: string | undefined;
}

export interface RangeOptions {
  /** The time zone in which "today" and timestamps are interpreted; see `rangeOf`. */
  readonly timeZone?: string | undefined;
  /** Whether to read per-tenant costs, which is the slowest part. Defaults to true. */
  readonly withTenants?: boolean | undefined;
  /** Reads at least this many of the most expensive tenants. `tenants` and `tenantCount` may then omit the others. */
  readonly topTenants?: number | undefined;
  /** Whether to return a partial report, instead of throwing, if some days in the range have expired. */
  readonly allowsLost?: boolean | undefined;
}

/** For each kind of period, the field labels used in errors about its start date and its end date. */
const FIELDS = {
  today: ['Day', 'Day'],
  yesterday: ['Day', 'Day'],
  thisMonth: ['Period', 'Period'],
  lastMonth: ['Period', 'Period'],
  date: ['Date', 'Date'],
  month: ['Month', 'Month'],
  range: ['From', 'To'],
} as const;

/** @throws ValidationError when the period is invalid, or when its costs are not available in full */
export async function readCostRange(
  redis: RedisClient,
  period: CostPeriod,
  options: RangeOptions = {},
): Promise<RangeReport> {
  const { timeZone, allowsLost = false } = options;
  const range = rangeOf(period, timeZone);
  const { from, to } = range;
  const today = dayIn(timeZone ?? UTC);
  // A workflow in a time zone further east may already be recording costs under tomorrow's date.
  const dates = [today, ...(await readTimeZones(redis)).map((zone) => dayIn(zone))];
  const latest = dates.reduce((one, other) => (one > other ? one : other));
  const firstMonth = addMonths(monthOf(today), -MONTHS_KEPT);
  const firstDay = addDays(today, -DAYS_KEPT);
  const [fromField, toField] = FIELDS[period.kind];
  const outOfRange = (field: string, problem: string) =>
    new ValidationError(
      field,
      `is out of range: ${problem}`,
      `Choose whole months from ${firstMonth} on, or days from ${firstDay} to ${latest}.`,
    );
  const notKept = (field: string, day: string) =>
    outOfRange(field, `daily costs are kept for ${DAYS_KEPT} days, and ${day} is older`);

  if (from > latest) throw outOfRange(fromField, `${from} is in the future`);
  if (monthOf(to) > monthOf(latest)) throw outOfRange(toField, `${to} is in the future`);
  if (monthOf(from) < firstMonth) {
    throw outOfRange(fromField, `costs are kept for ${MONTHS_KEPT} months, and ${from} is older`);
  }

  await updateHistory(redis);
  const days = daysBetween(from, to);
  for (;;) {
    const history = await readHistory(redis);
    const lostUntil = days.findLast((day) => history.lost.has(day));
    if (lostUntil && !allowsLost) throw expired(fromField, lostUntil, history);
    const months = new Set(days.filter((day) => history.rolledUp.has(day)).map(monthOf));
    const outside = [...history.rolledUp].filter(
      (day) => months.has(monthOf(day)) && !days.includes(day),
    );
    if (outside.some((day) => day < from)) throw notKept(fromField, from);
    if (outside.length > 0) throw notKept(toField, to);

    const breakdown = await sumPeriods(redis, [...months, ...days], options);
    // Retry if a concurrent roll-up moved costs from a day to its month: they may have been counted twice or missed.
    if ((await readHistory(redis)).revision !== history.revision) continue;
    const isWholeMonths = from.endsWith('-01') && to === rangeOfMonth(monthOf(to)).to;
    if (!breakdown.total && to < firstDay && !isWholeMonths) throw notKept(fromField, from);
    const isOpen = to > latest;
    return { from, to: isOpen ? latest : to, isOpen, lostUntil, ...breakdown };
  }
}

/** Returns warnings about a report's accuracy: an outdated price list, unpriced requests and unmetered nodes. */
export function warningsAbout({ total, models, to }: RangeReport): string[] {
  const count = total?.unpriced_calls;
  const unpriced = `The costs do not include ${count} LLM ${count === 1 ? 'request' : 'requests'} without a known price. Enter Prices in the node that meters them, such as Rate-Limited Chat Model.`;
  const nodes = total?.unmetered_nodes;
  const unmetered = `The costs do not include the requests of unmetered nodes: ${formatNames(nodes ?? [])}.`;
  return [
    ...priceListWarnings(models, to),
    ...(count ? [unpriced] : []),
    ...(nodes ? [unmetered] : []),
  ];
}

function expired(field: string, lostUntil: string, { lost }: History): ValidationError {
  let complete = lostUntil;
  while (lost.has(complete)) complete = addDays(complete, 1);
  return new ValidationError(
    field,
    `is out of range: costs before ${complete} are incomplete, because they were kept for only ${DAYS_KEPT} days`,
    `Choose a date range that begins on ${complete} or later.`,
  );
}

/**
 * Sums the costs of several days or months.
 *
 * @param periods oldest first, so that a renamed workflow is reported under its latest name
 */
async function sumPeriods(
  redis: RedisClient,
  periods: readonly string[],
  { withTenants = true, topTenants }: RangeOptions,
): Promise<Breakdown> {
  const all = periods.map((period) => redis.keys.costs(period));
  const hashes = await redis.ask((client) =>
    Promise.all(all.map(({ usage }) => client.hgetall(usage))),
  );
  const usage: Record<string, string> = {};
  for (const [field, value] of hashes.flatMap((hash) => Object.entries(hash))) {
    usage[field] = combine(field, usage[field], value);
  }
  return breakdownOf(usage, await sumTenants(redis, withTenants ? periods : [], topTenants));
}

function combine(field: string, known: string | undefined, value: string): string {
  if (known === undefined || field.endsWith('\nname')) return value;
  if (field.endsWith('\nlist_date')) return known < value ? known : value;
  // Reports use only the names of unmetered nodes, so their counts need not be summed.
  if (field.endsWith('\nunmetered'))
    return JSON.stringify({ ...JSON.parse(known), ...JSON.parse(value) });
  return String(Number(known) + Number(value));
}
