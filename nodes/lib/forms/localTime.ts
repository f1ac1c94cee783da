import { readTime } from '../../../src/internal';

/** Matches a date and time without a UTC offset, as produced by n8n's date picker. */
const LOCAL_TIME = /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d(?::\d\d(?:\.\d{1,9})?)?$/;

/**
 * Parses a date field to an ISO 8601 string.
 *
 * @param timeZone the IANA time zone for values without an offset. If it is undefined, such values are rejected.
 */
export function readLocalTime(
  value: string | undefined,
  label: string,
  timeZone: string | undefined,
): string | undefined {
  const local = value?.trim() ?? '';
  if (!timeZone || !LOCAL_TIME.test(local)) return readTime(value, label);
  const withOffsetAt = (time = '') => {
    const text = new Date(time).toLocaleString('en', { timeZone, timeZoneName: 'longOffset' });
    return readTime(local + (/[+-]\d\d:\d\d/.exec(text)?.[0] ?? 'Z'), label);
  };
  // A time zone's UTC offset changes with daylight saving, so look it up twice. The first lookup treats the local time
  // as UTC, which can be hours off. The second lookup uses the corrected time.
  return withOffsetAt(withOffsetAt(readTime(`${local}Z`, label)));
}
