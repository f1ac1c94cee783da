import {
  addMonths,
  dayIn,
  daysOfMonth,
  endOf,
  isTimeZone,
} from '../../../../src/llm/spending/periods';

test.each([
  ['UTC', '2026-12-31'],
  ['Europe/Berlin', '2027-01-01'],
  ['America/Los_Angeles', '2026-12-31'],
])('half an hour before the new year in UTC, the date in %s is %s', (timeZone, day) => {
  expect(dayIn(timeZone, Date.parse('2026-12-31T23:30Z'))).toBe(day);
});

test.each([
  ['2026-12-24', 'UTC', '2026-12-25T00:00Z'],
  ['2026-12-24', 'Asia/Kathmandu', '2026-12-24T18:15Z'],
  ['2026-12-24', 'Pacific/Kiritimati', '2026-12-24T10:00Z'],
  ['2026-12-24', 'Etc/GMT+12', '2026-12-25T12:00Z'],
  ['2026-12', 'America/New_York', '2027-01-01T05:00Z'],
  // Daylight saving time ends on this day, so it has 25 hours.
  ['2026-10-25', 'Europe/Berlin', '2026-10-25T23:00Z'],
  // Daylight saving time skips this midnight, so the next day begins at 01:00.
  ['2024-09-07', 'America/Santiago', '2024-09-08T04:00Z'],
])('the period %s in the time zone %s ends at %s', (period, timeZone, end) => {
  expect(endOf(period, timeZone)).toBe(Date.parse(end));
});

test('month arithmetic handles leap years and year boundaries', () => {
  expect(['2028-02', '2027-02', '2026-12'].map((month) => daysOfMonth(month).length)).toEqual([
    29, 28, 31,
  ]);
  expect(addMonths('2026-01', -13)).toBe('2024-12');
});

test('isTimeZone accepts an IANA time zone and rejects an unknown name', () => {
  expect(['Europe/Berlin', 'DEFAULT'].map(isTimeZone)).toEqual([true, false]);
});
