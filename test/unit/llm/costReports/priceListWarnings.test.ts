import { priceListWarnings } from '../../../../src/llm/costReports/format';

const DAY = '2027-06-01';

const used = (model: string, listDate?: string) => ({
  model,
  calls: 1,
  input_tokens: 900,
  cached_tokens: 0,
  output_tokens: 100,
  cost_usd: 0.01,
  ...(listDate !== undefined && { price_list_date: listDate }),
});

test('there is no warning about old prices unless an outdated list has priced a model', () => {
  expect(priceListWarnings([], DAY)).toEqual([]);
  expect(priceListWarnings([used('own'), used('recent', '2027-05-01')], DAY)).toEqual([]);
});

test('each outdated price list has a warning that names only the models that it has priced', () => {
  const models = [
    used('a', '2027-01-07'),
    used('own'),
    used('b', '2026-10-15'),
    used('a', '2027-01-07'),
    used('c', '2027-01-07'),
  ];
  expect(priceListWarnings(models, DAY)).toEqual([
    expect.stringMatching(/dated 2027-01-07 .* This affects "a", "c"\.$/),
    expect.stringMatching(/dated 2026-10-15 .* This affects "b"\.$/),
  ]);
});

test('a warning about old prices names at most five models', () => {
  const models = ['a', 'b', 'c', 'd', 'e', 'f', 'g'].map((name) => used(name, '2027-01-07'));
  expect(priceListWarnings(models, DAY)).toEqual([expect.stringMatching(/"e" and 2 more\.$/)]);
});
