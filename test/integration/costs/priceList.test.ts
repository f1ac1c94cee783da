import { mkdtemp, rm, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import { BUNDLED, bundledProviders } from '../../../src/costs/priceList';
import { loadPricing } from '../../../src/costs/pricing';
import { storePriceList } from '../../../src/costs/storedPriceList';
import type { CallUsage, ModelRequest } from '../../../src/domain/llmRequest';
import { RedisClient } from '../../../src/redis/client';
import { redisOf, runCli } from '../../support/cli';
import { inGroupWorlds } from '../../support/groupWorld';
import { until } from '../../support/until';
import type { World } from '../../support/world';

let world: World;
inGroupWorlds((fresh) => {
  world = fresh;
});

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

test('a loaded price list that is older than the bundled list is ignored, and the CLI says so', async () => {
  const { redis, price } = await newProcess();
  await storePriceList(redis, '2026-01-01', SMALL_LIST);
  expect(await price('gpt-9')).toBeUndefined();
  expect((await prices()).out).toContain('2026-01-01 is ignored, because it is older');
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
