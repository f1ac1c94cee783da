import { readDate, readTime } from '../../../../../src/base/core/values/dates';

test.each([
  ...[
    '2026-12-26',
    ' 2026/12/26\u200b',
    '2026.12.26',
    '20261226',
    '26.12.2026',
    '26. 12. 2026',
    '12/26/2026',
    '26-12-2026',
  ],
  ...[
    '26 Dec 2026',
    '26-DEC-2026',
    'Saturday, December 26th, 2026',
    '2026-12-26T23:30:00-08:00',
    '2026-12-26 10:00 CET',
  ],
  ...['1798286400', 1_798_286_400_000],
])('the date %j is parsed as 26 December 2026', (value) => {
  expect(readDate(value, 'Date', '').day).toBe('2026-12-26');
});

test.each(['2026-11', '11/2026', 'November 2026', 'nov. 2026'])(
  'the input %j is parsed as a whole month',
  (value) => {
    expect(readDate(value, 'Month', '')).toEqual({ day: '2026-11-01', isMonth: true });
  },
);

test.each([
  ['01/02/2026', 'is ambiguous'],
  ['1-2-2026 10:00', 'is ambiguous'],
  ['31.02.2026', 'does not exist'],
  ['13/13/2026', 'does not exist'],
  ['2026-12-26 25:00', 'does not exist'],
  ['2026-12-01 to 2026-12-26', 'has more than one date'],
  ['26.12.26', 'is not a date'],
  ['2026-12-260', 'is not a date'],
  ['Someday 2026', 'is not a date'],
  ['3600', 'is not a date'],
])('the date %j is rejected because it %s', (value, cause) => {
  expect(() => readDate(value, 'Date', '')).toThrow(`Date is "${value}", which ${cause}`);
});

test.each([
  ...[
    '2030-01-31T12:00:00.000Z',
    '2030-01-31 14:00:00 +0200',
    '2030-01-31t13:00+01',
    '31.01.2030, 12:00 UTC',
  ],
  ...['1/31/2030 7:00 AM -05:00', 'Jan 31, 2030 at 12:00 pm GMT', 'Thu, 31 Jan 2030 12:00:00 GMT'],
  ...[
    'Thu Jan 31 2030 13:00:00 GMT+0100 (Central European Standard Time)',
    '[DateTime: 2030-01-31T17:30:00.000+05:30]',
  ],
  ...['2030-01-31T13:00:00+01:00[Europe/Berlin]', 1_896_091_200, '1896091200000'],
])('the time %j is parsed as 12:00 UTC on 31 January 2030', (value) => {
  expect(Date.parse(readTime(value, 'Deadline') ?? '')).toBe(Date.UTC(2030, 0, 31, 12));
});

test.each([
  ['2030-01-31T12:00:00', 'has no time zone'],
  ['2030-01-31', 'is not a timestamp with a time zone'],
  ['2030-01-31 12:00 CST', 'is not a timestamp with a time zone'],
  ['2030-01-31 13:00 PM Z', 'is not a timestamp with a time zone'],
])('the time %j is rejected because it %s', (value, cause) => {
  expect(() => readTime(value, 'Deadline')).toThrow(`Deadline ${cause}: "${value}"`);
});
