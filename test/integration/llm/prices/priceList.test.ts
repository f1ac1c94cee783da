import { mkdtemp, rm, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import { BUNDLED, bundledProviders, type ListedPrices } from '../../../../src/llm/prices/priceList';
import { loadPricing } from '../../../../src/llm/prices/pricing';
import { storePriceList } from '../../../../src/llm/prices/storedPriceList';
import type { CallUsage, ModelRequest } from '../../../../src/llm/providers/llmRequest';
import { RedisClient } from '../../../../src/base/redis/client';
import { redisOf, runCli } from '../../../support/clients/cli';
import { CHILDREN, declareQueue } from '../../../support/engine/groups';
import { until } from '../../../support/time/until';
import { useServers } from '../../../support/engine/world';

const world = useServers();
beforeEach(() => declareQueue(world, CHILDREN));

let folder: string;
const clients: RedisClient[] = [];
beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'prices-'));
});
afterEach(() => clients.splice(0).forEach((client) => client.close()));
afterAll(() => rm(folder, { recursive: true }));

/** Simulates a separate process: returns pricing functions with their own Redis connection and caches. */
async function newProcess(provider = 'openai', address?: string) {
  const redis = await RedisClient.open(world.redis, 'fail_fast');
  clients.push(redis);
  const pricing = (required?: ModelRequest) =>
    loadPricing({
      required,
      model: { provider, address },
      ownPrices: undefined,
      withRedis: (use) => use(redis),
    });
  const request = (model: string) => ({ model, input: 1000, output: 100, maxOutput: 100 });
  return {
    redis,
    quote: async (model: string) => (await pricing()).quote(request(model)),
    /** Like `quote`, but for a request that must have a price because a budget applies. */
    require: async (model: string) => (await pricing(request(model))).quote(request(model)),
    async price(model: string, used: Partial<CallUsage> = {}) {
      const price = (await pricing()).price(request(model), {
        ...request(model),
        by: 'provider',
        ...used,
      });
      // Wait for the background write that saves the gateway's details to Redis. Redis replies in order, so the write
      // has finished when this ping returns.
      await redis.ask((client) => client.ping());
      return price;
    },
  };
}

const NEW_MODEL = {
  id: 'gpt-9',
  match: { equals: 'gpt-9' },
  prices: { input_mtok: 1, output_mtok: 10 },
};
const SMALL_LIST = [
  { id: 'openai', api_pattern: 'https://api\\.openai\\.com', models: [NEW_MODEL] },
];
const listWith = (prices: ListedPrices, id = 'gpt-5-mini') => [
  { id: 'openai', api_pattern: 'https://', models: [{ id, match: { equals: id }, prices }] },
];
const TODAY = new Date().toISOString().slice(0, 10);

const prices = (...args: string[]) => runCli(['prices', ...args, ...redisOf(world)]);

async function fileWith(content: unknown, changed = TODAY): Promise<string> {
  const file = join(folder, 'data.json');
  await writeFile(file, JSON.stringify(content));
  await utimes(file, new Date(changed), new Date(changed));
  return file;
}

test('a running process picks up a newly loaded price list, and falls back to the bundled list for other models', async () => {
  const running = await newProcess();
  expect(await running.price('gpt-9')).toBeUndefined();
  expect((await prices()).out).toContain(`The bundled price list of ${BUNDLED.date} is in use`);

  expect(await prices('load', await fileWith(SMALL_LIST), '--date', TODAY)).toMatchObject({
    code: 0,
  });
  const price = await until('the new price', () => running.price('gpt-9'));
  expect(price).toEqual({ cost: 2_000_000, isEstimate: false, listDate: TODAY });
  expect(await running.price('gpt-5-mini')).toMatchObject({ listDate: BUNDLED.date });
  expect(JSON.parse((await prices('--json')).out)).toMatchObject({
    source: 'loaded',
    date: TODAY,
    models: 1,
  });

  expect((await prices('reset')).out).toContain('applies again');
  expect(await (await newProcess()).price('gpt-9')).toBeUndefined();
});

test("a price list that includes every bundled model takes its date from the file's modification time", async () => {
  const all = (await bundledProviders()).map((each) =>
    each.id === 'openai' ? { ...each, models: [NEW_MODEL, ...each.models] } : each,
  );
  expect((await prices('load', await fileWith(all))).out).toContain(`price list of ${TODAY}`);
  const { redis, quote } = await newProcess();
  expect(await quote('gpt-9')).toMatchObject({ kind: 'priced', listDate: TODAY });
  const ask = jest.spyOn(redis, 'ask');
  for (let count = 0; count < 200; count += 1) await quote('gpt-9');
  expect(ask.mock.calls.length).toBeLessThan(10);
});

test.each<[problem: string, content: unknown, changed: string, ...flags: string[]]>([
  ['is not a list of providers', {}, TODAY],
  ['has null as the price "input_mtok"', listWith({ input_mtok: null }), TODAY, '--date', TODAY],
  ['so it may be older', SMALL_LIST, TODAY],
  ['before the date of the bundled price list', SMALL_LIST, '2026-01-01'],
  ['before the date of the bundled price list', SMALL_LIST, TODAY, '--date', '2026-01-01'],
  ['--date is "2027-02-30", which does not exist', SMALL_LIST, TODAY, '--date', '2027-02-30'],
  ['--date is in the future', SMALL_LIST, TODAY, '--date', '2999-01-01'],
])(
  'the "prices load" command fails with "%s" and stores nothing',
  async (problem, content, changed, ...flags) => {
    const result = await prices('load', await fileWith(content, changed), ...flags);
    expect(result).toMatchObject({ code: 1, error: expect.stringContaining(problem) });
    expect((await prices('reset')).out).toContain('No price list was loaded');
  },
);

test('the "prices load" command reports the name of a missing file', async () => {
  expect((await prices('load', join(folder, 'none.json'))).error).toContain(
    'none.json cannot be read',
  );
});

test('the "prices load" command reads UTF-16, and prints the changed prices and the warnings', async () => {
  const file = join(folder, 'windows.json');
  const list = listWith({ input_mtok: 1, output_mtok: 2, cache_red_mtok: 0.1 });
  await writeFile(file, `\uFEFF${JSON.stringify(list)}`, 'utf16le');
  const { out } = await prices('load', file, '--date', TODAY);
  expect(out).toContain('openai gpt-5-mini: input_mtok $1 (was $0.25), output_mtok $2,');
  expect(out).toContain('Did you mean "cache_read_mtok"?');
});

test.each([{ input_mtok: null, output_mtok: null }, { input_cost_per_token: 1e-6 }])(
  'a stored entry with the prices %j leaves the bundled price in place, and the CLI says so',
  async (stored) => {
    const { redis, price } = await newProcess();
    await storePriceList(redis, TODAY, listWith(stored));
    expect(await price('gpt-5-mini')).toMatchObject({ cost: 450_000, listDate: BUNDLED.date });
    expect((await prices()).out).toContain('The loaded entry openai gpt-5-mini is ignored');
  },
);

test.each([{ output_mtok: null }, { input_cost_per_token: 1e-6 }])(
  'a stored entry with an input price and %j keeps that price, as in 1.2.0',
  async (more) => {
    const { redis, price } = await newProcess();
    await storePriceList(redis, TODAY, listWith({ input_mtok: 1, ...more }, 'embedder'));
    expect(await price('embedder', { output: 0 })).toEqual({
      cost: 1_000_000,
      isEstimate: false,
      listDate: TODAY,
    });
    expect((await prices()).out).not.toContain('is ignored');
  },
);

test('a stored entry whose only price is null is unpriced rather than free', async () => {
  const { redis, price } = await newProcess();
  await storePriceList(redis, TODAY, listWith({ cache_read_mtok: null }, 'gpt-9'));
  expect(await price('gpt-9')).toBeUndefined();
});

test('a loaded price list that is older than the bundled list prices only the models that it adds, and the CLI says so', async () => {
  const { redis, price } = await newProcess();
  const outdated = { ...NEW_MODEL, id: 'gpt-5-mini', match: { equals: 'gpt-5-mini' } };
  const models = [NEW_MODEL, outdated];
  await storePriceList(redis, '2026-01-01', [{ id: 'openai', api_pattern: 'https://', models }]);
  expect(await price('gpt-5-mini')).toMatchObject({ cost: 450_000, listDate: BUNDLED.date });
  expect(await price('gpt-9')).toMatchObject({ cost: 2_000_000, listDate: '2026-01-01' });
  expect((await prices()).out).toContain('2026-01-01 is older than the bundled list');
});

describe('pricing behind an LLM gateway', () => {
  const at = (address = 'http://litellm:4000/v1') => newProcess('openai_compatible', address);
  const STATED = { cost: 0.002, isFromLiteLlm: true };

  test('all processes recognise a LiteLLM gateway once it has reported a cost', async () => {
    const first = await at();
    expect(await first.quote('smart')).toEqual({ kind: 'unpriced' });
    expect(await first.price('smart', STATED)).toEqual({ cost: 2_000_000, isEstimate: false });
    expect(await (await at('http://litellm:4000/')).quote('fast')).toEqual({
      kind: 'stated_later',
    });
    expect(await (await at('http://other:4000/v1')).quote('smart')).toEqual({ kind: 'unpriced' });
    expect(await first.redis.ask((client) => client.keys('*litellm*'))).toEqual([]);
  });

  test('once a gateway has reported a cost, other processes recognise the gateway immediately if a budget applies', async () => {
    const [first, second] = [await at(), await at()];
    expect(await second.require('fast')).toEqual({ kind: 'unpriced' });
    await first.price('smart', STATED);
    expect(await second.require('fast')).toEqual({ kind: 'stated_later' });
  });

  test('a gateway that reports a cost in the response body is expected to report costs for that model only', async () => {
    const { price, quote } = await at();
    await price('smart', { cost: 0.002 });
    expect([await quote('smart'), await quote('fast')]).toEqual([
      { kind: 'stated_later' },
      { kind: 'unpriced' },
    ]);
  });

  test('a response without a cost is estimated from an earlier response of that model, or else stays unpriced', async () => {
    const { price, quote } = await at();
    await price('smart', STATED);
    expect(await price('smart', { input: 2000, output: 200 })).toEqual({
      cost: 4_000_000,
      isEstimate: true,
    });
    expect(await price('smart', { input: 0, output: 0, units: { pages: 9 } })).toBeUndefined();
    expect(await price('local')).toBeUndefined();
    expect([await quote('smart'), await quote('local')]).toEqual([
      { kind: 'stated_later' },
      { kind: 'unpriced' },
    ]);
  });

  test('the reserved cost rises if the gateway has charged more than the list price', async () => {
    await (await at()).price('gpt-5-mini', STATED);
    const { price, quote } = await at();
    expect(await quote('gpt-5-mini')).toMatchObject({ most: 2_000_000, isBound: false });
    expect(await price('gpt-5-mini')).toMatchObject({ isEstimate: true });
  });
});
