import { forecastOf } from '../../../../src/llm/costReports/dailyCosts';
import { addDays } from '../../../../src/llm/spending/periods';

const november = (...totals: number[]) =>
  forecastOf(totals.map((total, at) => ({ day: addDays('2026-11-01', at), total })));

test('the monthly forecast extrapolates the 7-day average, ignoring today and the days before the first cost', () => {
  expect(november(0, 0, 9, 10, 11, 1)).toEqual({ daily: 10, month: 280 });
  expect(november(500, 2, 2, 2, 2, 2, 2, 2, 50)).toEqual({ daily: 2, month: 564 + 21 * 2 });
});

test('the monthly forecast needs at least three complete days of costs', () => {
  expect([november(), november(0, 0, 0, 0, 0), november(0, 0, 5, 5, 5)]).toEqual([
    undefined,
    undefined,
    undefined,
  ]);
});
