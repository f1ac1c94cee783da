import { memoize } from '../../base/core/maps';
import { currentTime, DAY_MS } from '../../base/core/time';

/*
 * Calendar helpers for cost reports. Days are strings such as `2026-12-24`, months are `2026-12`, and time zones are
 * IANA names.
 */

export const UTC = 'UTC';

/** Formatters are cached by time zone, because creating one takes far longer than using it. */
const formatterOf = memoize(
  (timeZone: string) =>
    new Intl.DateTimeFormat('en', { timeZone, year: 'numeric', month: '2-digit', day: '2-digit' }),
);

/** @throws RangeError for an unknown time zone */
export function dayIn(timeZone: string, now = currentTime()): string {
  const parts = formatterOf(timeZone).formatToParts(now);
  const part = (name: string) => parts.find(({ type }) => type === name)?.value;
  return `${part('year')}-${part('month')}-${part('day')}`;
}

export function isTimeZone(name: string): boolean {
  try {
    formatterOf(name);
    return true;
  } catch {
    return false;
  }
}

export const monthOf = (day: string): string => day.slice(0, 7);

/** Adds a number of days, which may be negative, to a date. */
export function addDays(day: string, days: number): string {
  const date = new Date(day);
  date.setUTCDate(date.getUTCDate() + days);
  return date.toISOString().slice(0, 10);
}

export function addMonths(month: string, months: number): string {
  const date = new Date(`${month}-01`);
  date.setUTCMonth(date.getUTCMonth() + months);
  return monthOf(date.toISOString());
}

/** Lists the dates from `from` to `to`, inclusive. */
export function daysBetween(from: string, to: string): string[] {
  const length = (Date.parse(to) - Date.parse(from)) / DAY_MS + 1;
  return Array.from({ length }, (_, at) => addDays(from, at));
}

export function daysOfMonth(month: string): string[] {
  const days = Array.from({ length: 31 }, (_, at) => addDays(`${month}-01`, at));
  return days.filter((day) => monthOf(day) === month);
}

const QUARTER_HOUR_MS = 15 * 60_000;
/** UTC offsets range from -12 to +14 hours, in steps of 15 minutes. */
const MAX_OFFSET_QUARTERS = 14 * 4;

/**
 * Returns the end of a day or month in a time zone, as Unix time in ms. Handles zones in which daylight saving time
 * skips midnight. Memoised, because it takes seven date conversions and is called twice for every request with a budget.
 */
export const endOf: (period: string, timeZone: string) => number = memoize(searchEnd);

function searchEnd(period: string, timeZone: string): number {
  const next = period === monthOf(period) ? `${addMonths(period, 1)}-01` : addDays(period, 1);
  const at = (quarters: number) => Date.parse(next) + quarters * QUARTER_HOUR_MS;
  let [low, high] = [-MAX_OFFSET_QUARTERS, MAX_OFFSET_QUARTERS];
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    if (dayIn(timeZone, at(middle)) < next) low = middle + 1;
    else high = middle;
  }
  return at(low);
}
