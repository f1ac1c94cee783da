import * as fc from 'fast-check';

import {
  durationIn,
  durationReader,
  numberIn,
  percentIn,
  readDollars,
  readKibibytes,
  readNumber,
} from '../../../../../src/base/core/values/numbers';

test.each([
  [
    30_000,
    [
      '30000',
      ' 30000\n',
      '30,000',
      '30 000',
      '30\u202f000',
      '30_000',
      "30'000",
      '30k',
      '30 K',
      '3e4',
      '\u200b+30000',
    ],
  ],
  [1234.56, ['1,234.56', '1.234,56', '1 234,56', '1234,56']],
  [1_100_000, ['1.1M', '1,1M', '1.100.000', '1,100,000']],
  [0.125, ['0,125', '.125']],
  [1, ['1.000', '1.', '01', 1n]],
  [-5, ['-5', '\u22125']],
])('the number %d is parsed from each of its notations', (number, spellings) => {
  expect(spellings.map((value) => readNumber(value, 'Limit'))).toEqual(spellings.map(() => number));
});

test.each([
  'many',
  '0x10',
  '1,2,3',
  '1.2.3',
  '12 34',
  '1,000,5',
  '5m',
  '--5',
  'k',
  '1e999',
  '5-7',
  true,
  NaN,
  Infinity,
])('the value %p is rejected as not a number, and quoted in the error', (value) => {
  const shown = typeof value === 'string' ? `"${value}"` : String(value);
  expect(() => readNumber(value, 'Limit')).toThrow(`Limit is not a number: ${shown}`);
});

test('readNumber treats a blank value as unset, but rejects invalid values with a short error message', () => {
  for (const blank of [undefined, null, '', ' \u00a0\u200b'])
    expect(readNumber(blank, 'Limit')).toBeUndefined();
  expect(() => readNumber([], 'Limit')).toThrow('Limit is not a number: a list');
  expect(() => readNumber('9'.repeat(1e6), 'Limit')).toThrow(/^Limit is not a number: "9{50}…"$/);
});

test('any number formatted by JavaScript or a common locale is parsed back to the same value', async () => {
  const written = fc
    .double({ noNaN: true, noDefaultInfinity: true })
    .filter((number) => number !== 0);
  await fc.assert(fc.property(written, (number) => numberIn(String(number)) === number));
  const formats = ['en-US', 'de-DE', 'fr-FR', 'de-CH', 'sv-SE'].map(
    (locale) => new Intl.NumberFormat(locale, { minimumFractionDigits: 2 }),
  );
  const isKept = (cents: number) =>
    formats.every((format) => numberIn(format.format(cents / 100)) === cents / 100);
  await fc.assert(fc.property(fc.integer(), isKept));
});

test.each([
  [5, ['$5', '5 $', 'US$ 5', 'usd 5', '$5.00 USD', '5 dollars', '$\u00a05']],
  [0.5, ['0,50', '$.5', '50 cents', '50¢']],
  [1000, ['1,000', '$1k', '1.000,00 $']],
])('the amount of %d dollars is parsed from each of its notations', (dollars, spellings) => {
  expect(spellings.map((value) => readDollars(value, 'Budget'))).toEqual(
    spellings.map(() => dollars),
  );
});

test.each([
  ...['5 €', '£5', 'CHF 5', 'A$5'].map((value) => [value, ' in US dollars']),
  ...['$', '-5', '-$5', '2M', '$5 cents', 'free'].map((value) => [value, '']),
])('the value %j is rejected as not an amount of money%s', (value, detail) => {
  expect(() => readDollars(value, 'Budget')).toThrow(
    `Budget is not an amount of money${detail}: "${value}"`,
  );
});

test('a duration is converted to the unit of its field', () => {
  const minutes = (value: unknown) => durationReader(60_000)(value, 'Delay');
  const spellings = [
    90,
    '90',
    '90m',
    '90 Minutes',
    '1,5 h',
    '1h30m',
    '1 hour 30 min',
    'PT1H30M',
    '5400s',
  ];
  expect(spellings.map(minutes)).toEqual(spellings.map(() => 90));
  for (const value of ['1:30', '2 months', 'P1M', '1h 30', 'h', '1h -30m', 'soon']) {
    expect(() => minutes(value)).toThrow(`Delay is not a number or a duration: "${value}"`);
  }
  expect(durationIn('90')).toBeUndefined();
});

test('a size is converted to KiB', () => {
  const sizes = [64, '64k', '64 KiB', '2 MB', '0'].map((value) => readKibibytes(value, 'Size'));
  expect(sizes).toEqual([64, 64, 64, 2048, 0]);
  expect(() => readKibibytes('1 GB', 'Size')).toThrow('Size is not a number or a size: "1 GB"');
});

test.each([
  [45.5, ['45.5', '45,5 %', '45,500', '%45,5', '45.5 percent', 'about 45.5%', '~45.5% done']],
  [75, ['3/4', '3 / 4', '3 of 4', '3 out of 4 completed', '750/1,000']],
  [undefined, ['half', '3/0', '1/2/3', '40-50%', '%']],
])('percentIn returns %p for each of the listed notations', (percent, spellings) => {
  expect(spellings.map(percentIn)).toEqual(spellings.map(() => percent));
});
