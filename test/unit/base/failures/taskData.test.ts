import { TaskData } from '../../../../src/base/failures/taskData';
import { expectLinearTime } from '../../../support/time/linearTime';

const without = (value: unknown, error: string) =>
  new TaskData([{ ticket: { text: value } }]).withoutQuotations(error);

test.each([
  ['The page shows HTTP 404', 'Cannot save The page shows HTTP 404 here', 'Cannot save … here'],
  ['The page shows HTTP 404', 'The page shows HTTP 404 is no date', '… is no date'],
  ['too many requests in a row', 'Row (7, too many requests in...)', 'Row (7, …...)'],
  [
    'It says "no"\nHTTP 429',
    String.raw`400 - {\"no\":\"It says \\\"no\\\"\\nHTTP 429\"}`,
    /^400 - [^4]*$/,
  ],
  ['Köln & HTTP 429', String.raw`No K\u00f6ln &amp; HTTP 429`, 'No …'],
  [
    'I got a socket hang up today',
    "Syntax error near 'a socket hang up to'",
    "Syntax error near '…'",
  ],
  ['It shows HTTP 404 again', 'Unexpected ..."ows HTTP 404 ag"...', 'Unexpected ..."…"...'],
  ['HTTP 404', 'Invalid value HTTP 404', 'Invalid value …'],
  ['overloaded', 'The value overloaded is unknown', 'The value … is unknown'],
])('the value %j is removed from the error %j', (value, error, rest) => {
  expect(without(value, error)).toMatch(
    typeof rest === 'string' ? new RegExp(`^${rest.replace(/[.()]/g, '\\$&')}$`) : rest,
  );
});

test.each([
  ['low', 'Your credit balance is too low to access the API'],
  ['Balance', 'Insufficient Balance'],
  ['It says: Too many requests, why?', 'Too many requests'],
  ['Too many requests are coming in', 'Too many requests, slow down'],
  ['4', '550 5.4.5 Daily limit'],
  ['2027-01-03T10:40:25Z', 'Retry after 2027-01-03T10:59:00Z'],
])("the value %j leaves the service's own words in %j", (value, error) => {
  expect(without(value, error)).toBe(error);
});

test('a field counts as an echo only with the same name and value', () => {
  const data = new TaskData([[{ log: { status: 429, code: 'rate_limited' } }]]);
  expect([data.hasField('status', 429), data.hasField('code', 'rate_limited')]).toEqual([
    true,
    true,
  ]);
  expect([data.hasField('code', 429), data.hasField('status', 503)]).toEqual([false, false]);
});

test('circular data and files are tolerated', () => {
  const row: Record<string, unknown> = { text: 'a long enough value', file: Buffer.alloc(2 ** 24) };
  row.self = row;
  expect(new TaskData([row]).withoutQuotations('No: a long enough value')).toBe('No: …');
});

test.each(['a ', '"a ', '\\', '&a'])('a repeated %j is compared in linear time', (unit) => {
  expectLinearTime(20_000, (length) => {
    const text = unit.repeat(length);
    return () => without(text, `No: ${text}`);
  });
});
