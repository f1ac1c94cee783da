import { ValidationError } from '../../base/core/errors';
import { isBlank } from '../../base/core/values/text';
import { readDate } from '../../base/core/values/dates';
import { addDays, addMonths, dayIn, daysOfMonth, monthOf, UTC } from '../spending/periods';

/** An inclusive range of `YYYY-MM-DD` dates. */
export interface DateRange {
  readonly from: string;
  readonly to: string;
}

/** A reporting period as entered by the user. `text`, `from` and `to` are unparsed dates, months or timestamps. */
export type CostPeriod =
  | { readonly kind: 'today' | 'yesterday' | 'thisMonth' | 'lastMonth' }
  | { readonly kind: 'date' | 'month'; readonly text: string }
  | { readonly kind: 'range'; readonly from: string; readonly to: string };

export const rangeOfMonth = (month: string): DateRange => ({
  from: `${month}-01`,
  to: daysOfMonth(month).at(-1) as string,
});

const rangeOfDay = (day: string): DateRange => ({ from: day, to: day });

/**
 * Resolves a reporting period to a date range.
 *
 * @param timeZone if omitted, "today" is the UTC date, and a timestamp's date part is used without conversion
 * @throws ValidationError if a date is invalid, or if the range ends before it starts
 */
export function rangeOf(period: CostPeriod, timeZone?: string): DateRange {
  const today = dayIn(timeZone ?? UTC);
  switch (period.kind) {
    case 'today':
      return rangeOfDay(today);
    case 'yesterday':
      return rangeOfDay(addDays(today, -1));
    case 'thisMonth':
      return rangeOfMonth(monthOf(today));
    case 'lastMonth':
      return rangeOfMonth(addMonths(monthOf(today), -1));
    case 'date':
      return parseDate('Date', period.text, timeZone);
    case 'month':
      return rangeOfMonth(monthOf(parseDate('Month', period.text, timeZone).from));
    case 'range': {
      const { from } = parseDate('From', period.from, timeZone);
      const { to } = parseDate('To', period.to, timeZone);
      if (from <= to) return { from, to };
      throw new ValidationError('From', `is ${from}, which is after To (${to})`, 'Swap the dates.');
    }
  }
}

/**
 * Matches the first or last instant of a day, as produced by Luxon's `startOf` and `endOf` or `new Date('2026-11-01')`.
 */
const DAY_BOUNDARY = /^(00:00(:00(\.0+)?)?|23:59:59(\.\d+)?)$/;

/**
 * Parses a date, month or timestamp into the range of days it covers. A timestamp is converted to `timeZone`, unless it
 * marks the very start or end of a day, in which case its date part is used as written.
 */
function parseDate(field: string, given: string, timeZone: string | undefined): DateRange {
  const hint = `Use ${field === 'Month' ? 'a month such as 2026-11' : 'a date such as 2026-12-24'}.`;
  if (isBlank(given)) throw new ValidationError(field, 'is empty', hint);
  const { day, isMonth, clock = '', offset, isEpoch } = readDate(given, field, hint);
  if (isMonth) return rangeOfMonth(monthOf(day));
  const isInstant = offset !== undefined && (isEpoch === true || !DAY_BOUNDARY.test(clock));
  if (timeZone === undefined || !isInstant) return rangeOfDay(day);
  return rangeOfDay(dayIn(timeZone, Date.parse(`${day}T${clock}${offset}`)));
}

/**
 * Returns the `YYYY-MM-DD` part of a date or timestamp, without time zone conversion.
 *
 * @throws ValidationError if `text` is neither a date nor a timestamp
 */
export function readDay(text: string): string {
  const { from, to } = parseDate('Date', text, undefined);
  if (from === to) return from;
  throw new ValidationError('Date', `is "${text}"`, 'Use a date such as 2026-12-24.');
}
