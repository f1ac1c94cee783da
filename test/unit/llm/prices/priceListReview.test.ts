import { formatError } from '../../../../src/base/core/errors';
import { bundledProviders } from '../../../../src/llm/prices/priceList';
import { misspeltFields, parsePriceList } from '../../../../src/llm/prices/priceListFile';
import { reviewPriceList } from '../../../../src/llm/prices/priceListReview';

async function review(list: readonly object[]) {
  const json = JSON.stringify(list);
  const bundled = parsePriceList(JSON.stringify(await bundledProviders()), 'bundled');
  const { changes, warnings } = reviewPriceList(parsePriceList(json, 'file'), bundled, 'file');
  return { changes, warnings: [...misspeltFields(json), ...warnings] };
}

const PRICES = { input_mtok: 1, output_mtok: 10 };
const MODEL = { id: 'gpt-9', match: { equals: 'gpt-9' }, prices: PRICES };
const OPENAI = { id: 'openai', api_pattern: 'https://api', models: [MODEL] };
const withModels = (...models: object[]) => [
  { ...OPENAI, models: models.map((one) => ({ ...MODEL, ...one })) },
];
const withPrices = (prices: object) => withModels({ prices });

test('the bundled list has no changes and no warnings', async () => {
  expect(await review(await bundledProviders())).toEqual({ changes: [], warnings: [] });
});

test('a newer list with a new key in every model is accepted with one warning', async () => {
  const models = ['a', 'b', 'c'].map((id) => ({
    ...{ id, match: { equals: id }, context_window: 1000 },
    prices: { ...PRICES, input_gpixels: 1 },
  }));
  expect((await review(withModels(...models))).warnings).toEqual([
    'The unknown price "input_gpixels" of openai a and 2 more is ignored.',
  ]);
});

// prettier-ignore
test.each<[list: object[], problem: string]>([
  [withPrices({ input_mtok: null, output_mtok: null }), 'has null as the price "input_mtok" for openai gpt-9'],
  [withModels({ price_variants: [{ when: {}, prices: { output_mtok: null } }] }), 'has null as the price "output_mtok"'],
  [withPrices({ input_mtok: 1, output_mtoks: 10 }), '"output_mtoks" for openai gpt-9. Did you mean "output_mtok"?'],
  [withPrices([{ prices: { Input_MTok: 1 } }]), 'Did you mean "input_mtok"?'],
  [withPrices({ input_cost_per_token: 1e-6 }), 'multiply prices per token by 1,000,000'],
  [[{ ...OPENAI, id: 'OpenAI' }], 'has the unknown provider "OpenAI". Write it as "openai".'],
  [[{ ...OPENAI, id: 'xAI' }], 'Write it as "x-ai".'],
])('the list %j is rejected: %s', async (list, problem) => {
  const error = await review(list).catch(formatError);
  expect(error).toContain(problem);
});

// prettier-ignore
test.each<[list: object[], warning: string]>([
  [withPrices({ ...PRICES, cache_reads_mtok: 1 }), 'Did you mean "cache_read_mtok"?'],
  [withPrices([{ constraints: { start_date: '2030-01-01' }, prices: PRICES }]), 'Did you mean "constraint"?'],
  [withPrices([{ constraint: { start_date: '2030-01-01', end_date: '2030-02-01' }, prices: PRICES }]), 'The field "end_date" in a constraint of openai gpt-9 is ignored.'],
  [withPrices([{ constraint: { start_date: '2030-01-01', start_time: '01:00:00Z' }, prices: PRICES }]), 'The field "start_time" in a constraint'],
  [withModels({ price_variant: [] }), 'The field "price_variant" of openai gpt-9 is ignored'],
  [[{ ...OPENAI, id: 'opnai' }], 'matches its api_pattern. Did you mean "openai"?'],
  [[{ ...OPENAI, id: 'gateway', api_pattern: 'gateway.example' }], '"gateway" is never used'],
  [[OPENAI, OPENAI], '"openai" is listed twice'],
  [withModels({ id: 'all', match: { starts_with: 'gpt' } }, {}), 'gpt-9 is never used, because the earlier entry all matches first'],
  [withModels({ id: 'all', match: { contains: 'pt' } }, { match: { or: [{ starts_with: 'gpt-9' }, { equals: 'GPT-10' }] } }), 'the earlier entry all'],
  [withModels({ match: { regex: '^GPT-\\d$' } }), 'its match fits no name'],
  [withModels({ match: { equals: 'models/gpt-9' } }), 'its match fits no name'],
  [withModels({ match: { or: [] } }), 'its match fits no name'],
  [withModels({ match: { and: [{ contains: 'gpt' }, { equals: 'gpt-9 ' }] } }), 'its match fits no name'],
  [[{ ...OPENAI, id: 'x.ai' }], 'Did you mean "x-ai"?'],
  [[{ ...OPENAI, id: 'gateway', api_pattern: 'none', provider_match: { equals: 'own' } }], '"gateway" is unknown'],
])('the list %j is accepted with the warning: %s', async (list, warning) => {
  expect((await review(list)).warnings).toEqual([expect.stringContaining(warning)]);
});

// prettier-ignore
test.each<[list: object[]]>([
  [withModels({ id: 'exact' }, { match: { starts_with: 'gpt-9' } })],
  [withModels({ match: { regex: '^gpt-\\D[A-Za-z]$' } })],
  [withModels({ match: { regex: '^(GPT|gpt)-9$' } })],
  [withModels({ id: 'exact' }, { match: { or: [{ equals: 'gpt-9' }, { equals: 'gpt-10' }] } })],
  [[{ ...OPENAI, id: 'ollama' }]],
])('the list %j is accepted without a warning', async (list) => {
  expect((await review(list)).warnings).toEqual([]);
});

test('an unchanged bundled entry is reported if an added entry matches first', async () => {
  const openAi = (await bundledProviders()).find(({ id }) => id === 'openai');
  const unchanged = openAi?.models.find(({ id }) => id === 'gpt-5-mini') ?? {};
  const list = withModels({ match: { starts_with: 'gpt-5' } }, unchanged);
  expect((await review(list)).warnings).toEqual([
    'openai gpt-5-mini is never used, because the earlier entry gpt-9 matches first.',
  ]);
});

test('an entry that lacks only the service tiers of the bundled entry is reported as such', async () => {
  const openAi = (await bundledProviders()).find(({ id }) => id === 'openai');
  const model = openAi?.models.find((one) => one.price_variants);
  expect((await review(withModels({ ...model, price_variants: undefined }))).changes).toEqual([
    expect.stringContaining('(only other tiers, times or prompt lengths differ)'),
  ]);
});

test('the changes show the rates that apply, including those that an entry removes or makes free', async () => {
  const mini = { id: 'gpt-5-mini', match: { equals: 'gpt-5-mini' }, prices: {} };
  expect((await review(withModels({}, mini))).changes).toEqual([
    'openai gpt-9: input_mtok $1, output_mtok $10 (new)',
    expect.stringContaining(
      'openai gpt-5-mini: input_mtok $0 (was $0.25), output_mtok $0 (was $2), cache_read_mtok none (was $0.025)',
    ),
  ]);
});
