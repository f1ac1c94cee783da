import { readFileSync } from 'node:fs';
import { join } from 'node:path';

import { calcPrice, REMOTE_DATA_JSON_URL } from '@pydantic/genai-prices';

import { formatError } from '../../../../src/base/core/errors';
import { DAY_MS } from '../../../../src/base/core/time';
import {
  BUNDLED,
  bundledList,
  bundledProviders,
  type Endpoint,
  findEntry,
  listedProviderOf,
  priceListOf,
} from '../../../../src/llm/prices/priceList';
import { isPriceListOld } from '../../../../src/llm/prices/priceListAge';
import { parsePriceList, PRICE_LIST_URL } from '../../../../src/llm/prices/priceListFile';
import { listedTariff } from '../../../../src/llm/prices/tariffs';

test('the recorded version, date and URL of the bundled price list match the installed genai-prices', async () => {
  const file = join(__dirname, '../../../../node_modules/@pydantic/genai-prices/package.json');
  const { version } = JSON.parse(readFileSync(file, 'utf8')) as { version: string };
  // After an upgrade, set BUNDLED from `npm view @pydantic/genai-prices time`.
  expect(version).toBe(BUNDLED.version);
  expect(PRICE_LIST_URL).toBe(REMOTE_DATA_JSON_URL);
  const verified = JSON.stringify(await bundledProviders()).match(
    /(?<=verified on )\d{4}-\d\d-\d\d/g,
  );
  expect(verified?.filter((date) => date > BUNDLED.date)).toEqual([]);
});

test('a price list counts as outdated after 60 days', () => {
  const after = (days: number) =>
    isPriceListOld('2026-10-15', Date.parse('2026-10-15') + days * DAY_MS);
  expect([0, 60, 61].map(after)).toEqual([false, false, true]);
});

test("every model's cost matches genai-prices, with the bundled list and with a copy loaded from JSON", async () => {
  const providers = await bundledProviders();
  const loaded = priceListOf(BUNDLED.date, parsePriceList(JSON.stringify(providers), 'data.json'));
  const cases = [
    { time: '2026-10-16T03:00:00Z', input: 10_000, serviceTier: 'default' },
    { time: '2026-10-16T20:00:00Z', input: 300_000, serviceTier: 'flex' },
    { time: '2027-02-01T08:00:00Z', input: 250_000, serviceTier: 'priority' },
    { time: '2027-01-10T08:00:00Z', input: 10_000, serviceTier: 'fast' },
    { time: '2027-03-01T08:00:00Z', input: 300_000, serviceTier: 'ultrafast' },
  ];
  const different: string[] = [];
  let compared = 0;
  for (const { id: providerId, models } of providers) {
    for (const [{ id }, { time, input, serviceTier }] of models.flatMap((model) =>
      cases.map((each) => [model, each] as const),
    )) {
      const timestamp = new Date(time);
      const usage = { input_tokens: input, cache_read_tokens: 1000, output_tokens: 500 };
      const theirs = calcPrice(usage, id, {
        providerId,
        timestamp,
        priceContext: { service_tier: serviceTier, speed: serviceTier },
      });
      for (const list of theirs ? [bundledList, loaded] : []) {
        const entry = findEntry([list], { provider: providerId }, id);
        const tariff =
          entry && listedTariff(entry, { input, serviceTier, at: timestamp.getTime() });
        const bill = tariff?.bill({ input, cached: 1000, output: 500 });
        const isCompared = bill !== undefined && !bill.isEstimate;
        compared += Number(isCompared);
        const isWrong = isCompared && Math.abs(bill.cost - (theirs?.total_price ?? 0) * 1e9) > 1;
        if (isWrong || entry?.model.id !== theirs?.model.id)
          different.push(`${providerId} ${id} ${time}`);
      }
    }
  }
  expect(different).toEqual([]);
  expect(compared).toBeGreaterThan(1000);
});

test.each([
  ['anthropic', 'claude-haiku-4-5-20251001', false],
  ['anthropic', 'claude-3-5-haiku-latest', false],
  ['aws.bedrock', 'eu.anthropic.claude-3-5-sonnet-20240620-v1:0', false],
  ['aws.bedrock', 'us.amazon.nova-pro-v1:0', false],
  ['gcp.vertex_ai', 'claude-sonnet-4-5@20250929', false],
  ['gcp.gemini', 'models/gemini-2.5-pro-preview-06-05', false],
  ['gcp.gemini', 'gemini-2.0-flash-001', false],
  ['openai', 'ft:gpt-4o-mini-2024-07-18:acme::abc', false],
  ['anthropic', 'claude-haiku-4-5-1', true],
  ['gcp.gemini', 'gemini-3.8-flash-lite', true],
  ['openai', 'gpt-5-nano-turbo', true],
  ['deepseek', 'deepseek-v4-pro-max', true],
])(
  'a price lookup reports whether the price is a guess (provider %s, model %s, guess: %s)',
  (provider, name, isGuess) => {
    expect(findEntry([bundledList], { provider }, name)).toMatchObject({ isGuess });
  },
);

const listOf = (model: object) =>
  JSON.stringify([{ id: 'anthropic', api_pattern: 'x', models: [model] }]);
const OPUS = {
  id: 'claude-opus-5',
  match: { starts_with: 'claude-opus-5' },
  prices: { input_mtok: 5 },
};

test("a price is marked as a guess if the price lists match only a prefix of the model's name, ignoring any date", () => {
  const list = priceListOf('2027-01-01', parsePriceList(listOf(OPUS), 'file'));
  const find = (name: string) => findEntry([list, bundledList], { provider: 'anthropic' }, name);
  expect(find('claude-opus-5-20260101')).toMatchObject({ isGuess: false, listDate: '2027-01-01' });
  expect(find('claude-opus-5-9')).toMatchObject({ isGuess: true, listDate: '2027-01-01' });
  expect(find('claude-opus-5-5')).toMatchObject({ isGuess: false, listDate: BUNDLED.date });
});

const TOGETHER = { provider: 'openai_compatible', address: 'https://api.together.ai/v1' };

// prettier-ignore
test.each<[endpoint: Endpoint, providers: object[], used: string | undefined]>([
  [{ provider: 'gcp.gemini' }, [{ id: 'google' }], 'google'],
  [{ provider: 'gcp.gemini' }, [{ id: 'google' }, { id: 'gcp.gemini' }], 'gcp.gemini'],
  [{ provider: 'gcp.gemini' }, [{ id: 'own', provider_match: { contains: 'gemini' } }], 'own'],
  [{ provider: 'azure.ai.openai' }, [{ id: 'openai', provider_match: { contains: 'openai' } }], undefined],
  [TOGETHER, [{ id: 'together' }], 'together'],
  [TOGETHER, [{ id: 'together' }, { id: 'own', api_pattern: 'https://api.together' }], 'own'],
])('requests to %j get, from a list of %j, the prices of %s', (endpoint, providers, used) => {
  const list = providers.map((one) => ({ id: '', api_pattern: 'none', models: [], ...one }));
  expect(listedProviderOf(priceListOf(BUNDLED.date, list), endpoint)?.id).toBe(used);
});

test.each([
  ['<html>', 'is not JSON'],
  ['[\n{"id":1,}]', 'is not JSON: see line 2'],
  ['{"gpt-5":{"input_cost_per_token":1}}', "This is LiteLLM's format"],
  ['{"gpt-5":{}}', 'is not a list of providers'],
  ['[]', 'has no models'],
  ['[1]', 'invalid value at 0'],
  [
    listOf({ ...OPUS, prices: { input_mtok: -1 } }),
    'at anthropic > models > claude-opus-5 > prices',
  ],
  [
    listOf({ ...OPUS, prices: { input_mtok: '5' } }),
    'prices > input_mtok. Write the price as a number, without quotes',
  ],
  [
    listOf({ ...OPUS, prices: [{ prices: { input_mtok: '5' } }] }),
    'prices > 0 > prices > input_mtok. Write',
  ],
  [
    listOf({ ...OPUS, match: { equal: 'a' } }),
    'claude-opus-5 > match. A match has exactly one of the keys equals',
  ],
  [
    listOf({ ...OPUS, prices: [{ constraint: { weekday: 1 }, prices: {} }] }),
    'claude-opus-5 > prices',
  ],
  [listOf({ ...OPUS, prices: { input: 5, output: 25 } }), 'claude-opus-5 > prices'],
  [listOf({ ...OPUS, prices: undefined }), 'claude-opus-5 > prices'],
  [listOf({ ...OPUS, match: { regex: '(' } }), 'claude-opus-5 > match'],
  [listOf({ ...OPUS, match: { starts_with: 'a', ends_with: 'b' } }), 'A match has exactly one'],
  [listOf({ ...OPUS, match: { or: [{ contains: 'a', not: 'b' }] } }), 'A match has exactly one'],
])('the price list file %s is rejected: %s', async (json, problem) => {
  const parse = async () => parsePriceList(json, 'file');
  const error = await parse().catch(formatError);
  expect(error).toContain(problem);
});
