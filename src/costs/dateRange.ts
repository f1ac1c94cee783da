import { ValidationError } from '../core/errors';
import { isBlank } from '../core/values/text';
import { readDate } from '../core/values/dates';
import { addDays, addMonths, dayIn, daysOfMonth, monthOf, UTC } from './periods';

/** Both dates are included. */
export interface DateRange {
  readonly from: string;
  readonly to: string;
}

/** A period as a person chooses it. The texts are dates, months or timestamps. */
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
 * @param timeZone without it, today is that of UTC, and a timestamp stands for the date that is written in it
 * @throws ValidationError for a text that is no date, and for a range that ends before it begins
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

/** The first or last moment of a day, as `startOf` and `endOf` of Luxon and `new Date('2026-11-01')` give it. */
const DAY_BOUNDARY = /^(00:00(:00(\.0+)?)?|23:59:59(\.\d+)?)$/;

/** A month is the range of its days. A timestamp at a day's boundary means that date, whatever its UTC offset. */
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
 * The date that is written in a date or a timestamp.
 *
 * @throws ValidationError when the text is neither
 */
export function readDay(text: string): string {
  const { from, to } = parseDate('Date', text, undefined);
  if (from === to) return from;
  throw new ValidationError('Date', `is "${text}"`, 'Use a date such as 2026-12-24.');
}
