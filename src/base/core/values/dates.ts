import { ValidationError } from '../errors';
import { invalidValue, isBlank, shown, textIn } from './text';

/**
 * The parts of a date as the user wrote it. `Date.parse` is avoided because it guesses the time zone and the order of
 * day and month.
 */
export interface WrittenDate {
  /** `YYYY-MM-DD`. If only a month was given, the first day of that month. */
  readonly day: string;
  readonly isMonth?: boolean;
  /** The time of day as `HH:mm`, plus seconds and fractions if given. Absent if no time of day could be parsed. */
  readonly clock?: string;
  /** The UTC offset: `Z` or `+HH:mm`. */
  readonly offset?: string | undefined;
  /** Whether the input was a Unix time, in seconds or ms. If so, the calendar date depends on the time zone. */
  readonly isEpoch?: boolean;
}

const MAX_LENGTH = 100;
/** A Unix time above this value is interpreted as ms instead of seconds. */
const MAX_SECONDS = 1e11;
const MAX_TIME_MS = 8.64e15;

/**
 * Converts a Unix time in seconds to ms. Also accepts ms, which some clients send instead of seconds. Returns undefined
 * if the value is out of range.
 */
export function secondsToMs(time: number): number | undefined {
  const ms = time > MAX_SECONDS ? time : time * 1000;
  return time > 0 && ms <= MAX_TIME_MS ? ms : undefined;
}

/** Matches a Unix time from 2001 onwards, so that a delay in seconds is not mistaken for a date in 1970. */
const EPOCH = /^[1-9]\d{9}(?:\d{3}|\.\d+)?$/;

const MONTHS =
  'january february march april may june july august september october november december'.split(
    ' ',
  );

/** Accepted date formats; the first match wins. The groups `first` and `second` are day and month in either order. */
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
/** The format in which n8n interpolates a DateTime into a string. */
const WRAPPED = /^\[DateTime: (.+)\]$/;
const BEFORE_TIME = /^(?:T|,? (?:at )?|$)/i;
const SECOND_DATE = /\d[-/.]\d\d?[-/.]\d/;
const IMPOSSIBLE_CLOCK = /^(?:(?:2[5-9]|[3-9]\d):|\d\d?:[6-9]\d)/;
const CLOCK = /^(\d\d?):([0-5]\d)(?::([0-5]\d)(?:[.,](\d+))?)? ?(?:([ap])m ?)?/i;
const ZONE = /^(?:Z|UTC|GMT)?(?:([+-](?:[01]?\d|2[0-3]))(?::?([0-5]\d))?)?(?:\[.*\]| \(.*\))?$/i;

const twoDigits = (number: string | number): string => String(number).padStart(2, '0');

/** Returns the parsed date, or a string that says why the value is invalid. */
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
  // The zone has no numeric offset. If it starts with a letter, it is "Z", "UTC" or "GMT", which all mean UTC.
  // Otherwise it is a name in brackets, as in "12:00 (Berlin)". Such names are not resolved, so drop the time of day.
  return /^[a-z]/i.test(zone) ? { clock, offset: 'Z' } : {};
}

/** @throws ValidationError if the value is blank or not a date */
export function readDate(value: unknown, field: string, hint: string): WrittenDate {
  const date = parseDate(value);
  if (typeof date !== 'string') return date;
  throw new ValidationError(field, `is ${shown(value)}, which ${date}`, hint);
}

/** Parses a timestamp and returns it as ISO 8601, assuming UTC if it has no time zone. */
export function utcTimeIn(value: unknown): string | undefined {
  const date = parseDate(value);
  if (typeof date === 'string' || date.clock === undefined) return undefined;
  return `${date.day}T${date.clock}${date.offset ?? 'Z'}`;
}

const TIME_HINT = 'Use the format 2030-01-31T12:00:00Z, or an offset such as +02:00 instead of Z.';

/** Parses a timestamp and returns it as ISO 8601. The time zone is required, because the user's zone is unknown. */
export function readTime(value: unknown, field: string): string | undefined {
  if (isBlank(value)) return undefined;
  const { day, clock, offset } = readDate(value, field, TIME_HINT);
  if (offset !== undefined) return `${day}T${clock}${offset}`;
  const cause = clock === undefined ? 'is not a timestamp with a time zone' : 'has no time zone';
  throw invalidValue(field, cause, value, TIME_HINT);
}
