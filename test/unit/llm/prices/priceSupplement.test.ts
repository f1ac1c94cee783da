import {
  bundledList,
  findEntry,
  type Match,
  priceListOf,
} from '../../../../src/llm/prices/priceList';
import { SUPPLEMENT, SUPPLEMENT_DATE } from '../../../../src/llm/prices/priceSupplement';

const ENTRIES = Object.entries(SUPPLEMENT).flatMap(([provider, models]) =>
  models.map((model) => ({ provider, model })),
);

// If this fails after an upgrade of genai-prices, delete the entry.
test.each(ENTRIES)('$model.id needs the supplement, and gets its date', ({ provider, model }) => {
  const entry = findEntry([bundledList], { provider }, model.id);
  expect(entry?.model).toBe(model);
  expect(entry).toMatchObject({ listDate: SUPPLEMENT_DATE, isGuess: false });
});

test.each<Match>([{ equals: 'gpt-6.1-terra' }, { starts_with: 'gpt-6.1' }])(
  'an older loaded list that matches a model by %j takes precedence over the supplement',
  (match) => {
    const model = { id: 'negotiated', match, prices: { input_mtok: 0.7, output_mtok: 3 } };
    const loaded = priceListOf('2026-11-01', [{ id: 'openai', api_pattern: '', models: [model] }]);
    const find = (name: string) => findEntry([loaded, bundledList], { provider: 'openai' }, name);
    expect(find('gpt-6.1-terra')?.model).toBe(model);
    expect(find('gpt-6.2-sol')?.model.id).toBe('gpt-6.2-sol');
  },
);
