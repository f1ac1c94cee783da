import type { RedisClient } from '../../../base/redis/client';
import {
  type CostPeriod,
  type DateRange,
  rangeOf,
  readDay,
} from '../../../llm/costReports/dateRange';
import { readTimeZones } from '../../../llm/costReports/today';
import { addDays, dayIn, monthOf } from '../../../llm/spending/periods';
import { type FormFields, oneOf } from '../forms';
import type { Params } from '../ui/links';

/** The period that the URL selects: `day`, `month`, the last `days`, or else the current month. */
export interface Period extends DateRange {
  readonly kind: 'day' | 'days' | 'month';
  readonly title: string;
  /** The query parameters that select this period. */
  readonly params: Params;
  readonly query: CostPeriod;
  /** Today's date in `timeZones[0]`, the time zone of the most recent LLM request. */
  readonly today: string;
  readonly hasToday: boolean;
  readonly timeZones: readonly [string, ...string[]];
}

const formatter = (options: Intl.DateTimeFormatOptions): ((date: string) => string) => {
  const format = new Intl.DateTimeFormat('en', { ...options, timeZone: 'UTC' });
  return (date) => format.format(new Date(date));
};

export const dayTitle = formatter({ month: 'short', day: 'numeric' });
export const monthTitle = formatter({ month: 'long', year: 'numeric' });
const dateTitle = formatter({ dateStyle: 'medium' });

/** @throws ValidationError for an invalid date */
export async function readPeriod(redis: RedisClient, fields: FormFields): Promise<Period> {
  const timeZones = await readTimeZones(redis);
  const today = dayIn(timeZones[0]);
  const chosen = choose(fields, today);
  const range = rangeOf(chosen.query);
  return {
    ...chosen,
    ...range,
    today,
    hasToday: range.from <= today && today <= range.to,
    timeZones,
  };
}

function choose(
  fields: FormFields,
  today: string,
): Pick<Period, 'kind' | 'title' | 'params' | 'query'> {
  if (fields.day && !fields.month) {
    const day = fields.day === 'today' ? today : readDay(fields.day);
    return {
      kind: 'day',
      title: day === today ? 'Today' : dateTitle(day),
      params: { day },
      query: { kind: 'date', text: day },
    };
  }
  if (fields.days) {
    const days = oneOf('days', fields.days, ['7', '35']);
    return {
      kind: 'days',
      title: `Last ${days} days`,
      params: { days },
      query: { kind: 'range', from: addDays(today, 1 - Number(days)), to: today },
    };
  }
  const month = monthOf(rangeOf({ kind: 'month', text: fields.month || today }).from);
  return {
    kind: 'month',
    title: monthTitle(month),
    params: { month },
    query: { kind: 'month', text: month },
  };
}
