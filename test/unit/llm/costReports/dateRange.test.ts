import { type CostPeriod, rangeOf, readDay } from '../../../../src/llm/costReports/dateRange';

afterEach(() => jest.useRealTimers());

const datesOf = (period: CostPeriod, timeZone?: string) =>
  Object.values(rangeOf(period, timeZone)).join(' ');

test.each([
  ['today', undefined, '2027-12-31 2027-12-31'],
  ['today', 'Europe/Berlin', '2028-01-01 2028-01-01'],
  ['yesterday', 'Europe/Berlin', '2027-12-31 2027-12-31'],
  ['thisMonth', 'Europe/Berlin', '2028-01-01 2028-01-31'],
  ['lastMonth', 'Europe/Berlin', '2027-12-01 2027-12-31'],
  ['lastMonth', 'America/New_York', '2027-11-01 2027-11-30'],
] as const)(
  'at 23:30 UTC on 31 December, the period %s in the time zone %s covers %s',
  (kind, timeZone, dates) => {
    jest.useFakeTimers({ now: Date.parse('2027-12-31T23:30Z') });
    expect(datesOf({ kind }, timeZone)).toBe(dates);
  },
);

test.each([
  [' 2026-11-01 ', '2026-11-01'],
  ['2026/11/1', '2026-11-01'],
  ['2026-11-01T00:00:00', '2026-11-01'],
  ['2026-11-01 23:00:00', '2026-11-01'],
  ['2026-11-01T02:00:00.000Z', '2026-10-31'],
  ['2026-11-01T03:00:00+01:00', '2026-10-31'],
  ['2026-11-01 03:00:00+01', '2026-10-31'],
  ['2026-11-01T03:00+0100', '2026-10-31'],
  ['2026-11-01T03:00:00+01:00[Europe/Berlin]', '2026-10-31'],
  [String(Date.parse('2026-11-01T02:00Z')), '2026-10-31'],
  // A timestamp at the very start or end of a day means that calendar date, and is not converted.
  ['2026-11-01T00:00:00.000Z', '2026-11-01'],
  ['2026-11-30T23:59:59.999-08:00', '2026-11-30'],
])('in the New York time zone, the input %j is read as the date %s', (text, day) => {
  expect(datesOf({ kind: 'date', text }, 'America/New_York')).toBe(`${day} ${day}`);
});

test('without a configured time zone, a timestamp keeps the date as written', () => {
  expect(readDay('2026-11-01T00:30:00.000+01:00')).toBe('2026-11-01');
});

test('a month expands to all its days, both in a date range and in the Month field', () => {
  expect(datesOf({ kind: 'range', from: '2027-11', to: '2028-2' })).toBe('2027-11-01 2028-02-29');
  expect(datesOf({ kind: 'month', text: '2026-11-17T08:00:00' })).toBe('2026-11-01 2026-11-30');
});

test.each(['2026-02-30', '2026-13', '01/11/2026', '2026', 'null', '2026-11-01T25:61Z'])(
  'the invalid date %j is rejected with the name of its field',
  (to) => {
    expect(() => rangeOf({ kind: 'range', from: '2026-01-01', to }, 'UTC')).toThrow(
      `To is "${to}"`,
    );
  },
);

test('a date range is rejected if From is empty or later than To', () => {
  expect(() => rangeOf({ kind: 'range', from: '', to: '2026-11' })).toThrow('From is empty');
  expect(() => rangeOf({ kind: 'range', from: '2026-12', to: '2026-11' })).toThrow(
    'From is 2026-12-01, which is after To (2026-11-30)',
  );
});
