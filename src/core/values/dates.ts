import { ValidationError } from '../errors';
import { invalidValue, isBlank, shown, textIn } from './text';

/** A date as it was written. `Date.parse` is not used for this: it guesses the order of day and month, and the zone. */
export interface WrittenDate {
  /** `YYYY-MM-DD`; the first day if only a month was written. */
  readonly day: string;
  readonly isMonth?: boolean;
  /** `HH:mm`, with the seconds and their fraction if they were written. Absent without a readable time of day. */
  readonly clock?: string;
  /** `Z` or `+HH:mm`. */
  readonly offset?: string | undefined;
  /** Whether it was a number of seconds or ms since 1970, which has no date of its own. */
  readonly isEpoch?: boolean;
}

const MAX_LENGTH = 100;
/** A larger number is in milliseconds. */
const MAX_SECONDS = 1e11;
const MAX_TIME_MS = 8.64e15;

/** ms, from seconds or ms since 1970: some clients send ms where seconds belong. Undefined when it is no time. */
export function secondsToMs(time: number): number | undefined {
  const ms = time > MAX_SECONDS ? time : time * 1000;
  return time > 0 && ms <= MAX_TIME_MS ? ms : undefined;
}

/** From 2001 on, so that a number of seconds from now is not taken for a time in 1970. */
const EPOCH = /^[1-9]\d{9}(?:\d{3}|\.\d+)?$/;

const MONTHS =
  'january february march april may june july august september october november december'.split(
    ' ',
  );

/** The first match counts. `first` and `second` are day and month in an unknown order. */
const DATES = [
  /^(?<year>\d{4})[-/.](?<month>\d\d?)(?:[-/.](?<day>\d\d?))?/,
  /^(?<year>\d{4})(?<month>\d\d)(?<day>\d\d)$/,
  /^(?<day>\d\d?)\. ?(?<month>\d\d?)\. ?(?<year>\d{4})/,
  /^(?<first>\d\d?)[-/](?<second>\d\d?)[-/](?<year>\d{4})/,
  /^(?<month>\d\d?)[-/.](?<year>\d{4})$/,
  /^(?:(?<day>\d\d?)(?:\.|st|nd|rd|th)?[ -])?(?<month>[a-z]{3,9})[.,]?[ -](?<year>\d{4})/i,
  /^(?<month>[a-z]{3,9})\.? (?<day>\d\d?)(?:st|nd|rd|th)?,? (?<year>\d{4})/i,
];
const WEEKDAY = /^(?:mon|tue|wed|thu|fri|sat|sun)[a-z]{0,6},? /i;
/** How n8n writes a DateTime into a text. */
const WRAPPED = /^\[DateTime: (.+)\]$/;
const BEFORE_TIME = /^(?:T|,? (?:at )?|$)/i;
const SECOND_DATE = /\d[-/.]\d\d?[-/.]\d/;
const IMPOSSIBLE_CLOCK = /^(?:(?:2[5-9]|[3-9]\d):|\d\d?:[6-9]\d)/;
const CLOCK = /^(\d\d?):([0-5]\d)(?::([0-5]\d)(?:[.,](\d+))?)? ?(?:([ap])m ?)?/i;
const ZONE = /^(?:Z|UTC|GMT)?(?:([+-](?:[01]?\d|2[0-3]))(?::?([0-5]\d))?)?(?:\[.*\]| \(.*\))?$/i;

const twoDigits = (number: string | number): string => String(number).padStart(2, '0');

/** The date, or why the value is none. */
function parseDate(value: unknown): WrittenDate | string {
  const written = textIn(value) ?? '';
  if (written.length > MAX_LENGTH) return 'is not a date';
  if (EPOCH.test(written)) {
    const [day = '', clock = ''] = new Date(secondsToMs(Number(written)) ?? 0)
      .toJSON()
      .split(/[TZ]/);
    return { day, clock, offset: 'Z', isEpoch: true };
  }
  const text = written.replace(/\s+/g, ' ').replace(WRAPPED, '$1').replace(WEEKDAY, '');
  const match = DATES.find((pattern) => pattern.test(text))?.exec(text);
  const rest = text.slice(match?.[0].length);
  if (!match?.groups || !BEFORE_TIME.test(rest)) return 'is not a date';
  if (SECOND_DATE.test(rest)) return 'has more than one date';
  const { year, first, second } = match.groups;
  let { month = '', day } = match.groups;
  if (first !== undefined && second !== undefined) {
    const [low, high] = [Number(first), Number(second)].sort((a, b) => a - b) as [number, number];
    if (low !== high && high <= 12) return 'is ambiguous: either number may be the month';
    [month, day] = [String(low), String(high)];
  } else if (/\D/.test(month)) {
    month = String(MONTHS.findIndex((name) => name.startsWith(month.toLowerCase())) + 1);
    if (month === '0') return 'is not a date';
  }
  if (day === undefined && rest !== '') return 'is not a date';
  const date = `${year}-${twoDigits(month)}-${twoDigits(day ?? 1)}`;
  const exists = (new Date(date).toJSON() as string | null)?.startsWith(date);
  const time = rest.replace(BEFORE_TIME, '');
  if (!exists || IMPOSSIBLE_CLOCK.test(time)) return 'does not exist';
  return { day: date, isMonth: day === undefined, ...parseClock(time) };
}

function parseClock(text: string): Pick<WrittenDate, 'clock' | 'offset'> {
  const [whole, hours, minutes, seconds, fraction, half] = CLOCK.exec(text) ?? [];
  const zone = text.slice(whole?.length);
  const [isZone, zoneHours, zoneMinutes = '00'] = ZONE.exec(zone) ?? [];
  let hour = Number(hours);
  if (whole === undefined || isZone === undefined || hour > (half ? 12 : 23)) return {};
  if (half) hour = (hour % 12) + (half.toLowerCase() === 'p' ? 12 : 0);
  const clock = `${twoDigits(hour)}:${minutes}${seconds ? `:${seconds}` : ''}${fraction ? `.${fraction}` : ''}`;
  if (zoneHours !== undefined) {
    return { clock, offset: `${zoneHours[0]}${twoDigits(zoneHours.slice(1))}:${zoneMinutes}` };
  }
  if (zone === '') return { clock };
  // The name of a zone alone, as in "12:00 (Berlin)", is not resolved.
  return /^[a-z]/i.test(zone) ? { clock, offset: 'Z' } : {};
}

/** @throws ValidationError also for a blank value */
export function readDate(value: unknown, field: string, hint: string): WrittenDate {
  const date = parseDate(value);
  if (typeof date !== 'string') return date;
  throw new ValidationError(field, `is ${shown(value)}, which ${date}`, hint);
}

/** ISO 8601. A time without a zone is in UTC. */
export function utcTimeIn(value: unknown): string | undefined {
  const date = parseDate(value);
  if (typeof date === 'string' || date.clock === undefined) return undefined;
  return `${date.day}T${date.clock}${date.offset ?? 'Z'}`;
}

const TIME_HINT = 'Use the format 2030-01-31T12:00:00Z, or an offset such as +02:00 instead of Z.';

/** A point in time as ISO 8601. It needs a zone, because that of the writer is unknown. */
export function readTime(value: unknown, field: string): string | undefined {
  if (isBlank(value)) return undefined;
  const { day, clock, offset } = readDate(value, field, TIME_HINT);
  if (offset !== undefined) return `${day}T${clock}${offset}`;
  const cause = clock === undefined ? 'is not a timestamp with a time zone' : 'has no time zone';
  throw invalidValue(field, cause, value, TIME_HINT);
}
