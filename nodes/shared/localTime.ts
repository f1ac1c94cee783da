import { readTime } from '../../src';

/** As n8n's date picker writes it: without an offset. */
const LOCAL_TIME = /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d(?::\d\d(?:\.\d{1,9})?)?$/;

/**
 * Reads a date field as an ISO time.
 *
 * @param timeZone IANA name for a time without an offset, which is otherwise rejected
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
  // The second pass corrects the offset near a daylight saving change.
  return withOffsetAt(withOffsetAt(readTime(`${local}Z`, label)));
}
