import type { IDataObject } from 'n8n-workflow';

import { readCosts, withRedis } from '../../../src';
import { reportUsageIn } from '../../../src/base/domain/usage';
import { useNodeRunner } from '../../support/nodes/useNodeRunner';
import { taskOperationsOf } from './taskOperations';

const { world, n8n } = useNodeRunner();
const operations = taskOperationsOf(world, n8n);
beforeEach(() => world.keys.clear());

const report = (parameters: IDataObject, items = [{ json: {} }], more = {}) =>
  operations.run('reportUsage', items, { resource: 'rateLimit', ...parameters }, more);
const costs = () => withRedis(world.redis, (redis) => readCosts(redis));

const MILLION = { inputTokens: 1e6, outputTokens: 1e6 };

test.each<[IDataObject, number]>([
  [{ cost: '0.04' }, 0.04],
  [{ cost: '$0,04' }, 0.04],
  [{ cost: '4 cents' }, 0.04],
  [{ cost: '={{ 4 / 1e7 }}' }, 4e-7],
  [{ cost: '0', model: 'gpt-5-mini', ...MILLION }, 0],
  [{ cost: '={{ null }}', model: ' GPT-5-mini ', ...MILLION }, 2.25],
  [{ model: 'openai/gpt-5-mini', ...MILLION, options: { cachedTokens: 1e6 } }, 2.025],
  [{ model: 'text-embedding-3-small', inputTokens: 1e6 }, 0.02],
  [{ model: 'llama-3.3-70b-versatile', ...MILLION, options: { provider: 'Groq' } }, 1.38],
  // Each of the ten prompts stays below 200,000 tokens, above which this model charges higher rates.
  [{ model: 'models/gemini-3.1-pro-preview', inputTokens: 1e6, requests: 10 }, 2],
])(
  'Report Usage with %j adds $%d to the daily costs, even outside a task',
  async (parameters, dollars) => {
    const { items, hints } = await report(parameters);
    expect(items[0]?.json).toEqual({ result: 'booked', cost_usd: dollars, replaced_calls: 0 });
    expect(hints).toEqual([]);
    expect((await costs()).total).toMatchObject({
      calls: parameters.requests ?? 1,
      cost_usd: dollars,
    });
  },
);

test.each<[IDataObject, string]>([
  [{ model: 'my-model', ...MILLION }, 'no price is published for it. Enter its Cost'],
  [{ model: 'gpt-image-1' }, 'the report has no tokens. Enter its Cost'],
])(
  'Report Usage with %j records an unpriced request, and suggests entering a cost',
  async (parameters, hint) => {
    const { items, hints } = await report(parameters);
    expect([items[0]?.json.cost_usd, hints]).toEqual([null, [expect.stringContaining(hint)]]);
    expect((await costs()).total).toMatchObject({ calls: 1, unpriced_calls: 1 });
  },
);

test.each<[IDataObject, string]>([
  [{}, 'Rate Limit is empty'],
  [{ cost: '={{ $json.missing }}' }, 'Cost (USD) has an expression that returned nothing'],
  [{ cost: '={{ null }}' }, 'Cost (USD) has an expression that returned no value'],
  [{ model: '={{ "" }}' }, 'Model has an expression that returned no value'],
  [
    { model: 'o3', outputTokens: '={{ null }}' },
    'Output Tokens has an expression that returned no value',
  ],
  [{ cost: '-1' }, 'Cost is not an amount of money'],
  [{ cost: '4 €' }, 'Cost is not an amount of money in US dollars'],
  [
    { model: 'o3', options: { cachedTokens: 5 } },
    'Cached Tokens is not a whole number from 0 to Input Tokens',
  ],
])('Report Usage with %j fails and records no cost', async (parameters, message) => {
  expect((await report(parameters)).error?.message).toContain(message);
  expect((await costs()).total).toBeUndefined();
});

test.each([1, 3])(
  'in version %d, Report Usage charges each task in a batch for its own item',
  async (typeVersion) => {
    const { items, tasks, settled } = await operations.deliveries(2);
    await report({ cost: '={{ $itemIndex + 1 }}' }, items, { typeVersion });
    const usages = await Promise.all(
      tasks.map(async (key) => reportUsageIn(await world.keys.hash(key))),
    );
    expect(usages).toMatchObject([
      { calls: 1, cost_usd: 1 },
      { calls: 1, cost_usd: 2 },
    ]);
    await settled();
  },
);

test('when Report Usage fails on an unknown rate limit and n8n retries the node, the cost is recorded only once', async () => {
  const settings = { retryOnFail: true, waitBetweenTries: 1 };
  const { error } = await report({ cost: '1', rateLimit: 'none' }, undefined, { settings });
  expect(error?.message).toBe('Rate Limit "none" does not exist');
  expect((await costs()).total).toMatchObject({ calls: 1, cost_usd: 1 });
});
