import { DAY_MS } from '../../../../src/base/core/time';
import type { CostPeriod } from '../../../../src/llm/costReports/dateRange';
import { HISTORY_TTL_MS, updateHistory } from '../../../../src/llm/spending/history';
import { addDays, addMonths, dayIn, monthOf } from '../../../../src/llm/spending/periods';
import { type RangeOptions, readCostRange } from '../../../../src/llm/costReports/rangeReport';
import { recordTracked } from '../../../../src/llm/spending/recordCosts';
import { DOLLAR } from '../../../../src/base/domain/usage';
import { type RedisClient, withRedis, withRedisOf } from '../../../../src/base/redis/client';
import { Keys } from '../../../../src/base/redis/keys';
import { payFor } from '../../../support/engine/costs';
import { loadRelease, type Release } from '../../../support/releases/release';
import { useServers } from '../../../support/engine/world';

const world = useServers();

let release: Release;
beforeAll(async () => {
  release = await loadRelease('1.1.0');
});

/**
 * Returns the UTC date `days` days ago. Computed on each call, in case midnight has passed since this file was loaded.
 */
const daysAgo = (days: number) => addDays(dayIn('UTC'), -days);
const monthsAgo = (months: number) => addMonths(monthOf(daysAgo(0)), -months);
const keysOf = (period: string) => new Keys(world.redis.prefix).costs(period);

const read = (period: CostPeriod, options?: RangeOptions) =>
  withRedis(world.redis, (redis) => readCostRange(redis, period, options));
const readMonth = (text: string) => read({ kind: 'month', text });
const readRange = (from: string, to: string) => read({ kind: 'range', from, to });

/**
 * Shortens the TTL of these days as if their last cost had been recorded 40 days ago, which makes them due for the
 * monthly roll-up.
 */
async function age(...days: string[]): Promise<void> {
  for (const day of days)
    await world.keys.client.pexpire(keysOf(day).usage, HISTORY_TTL_MS - 40 * DAY_MS);
}

async function payInRelease(day: string, cost: number): Promise<void> {
  const { engine } = release;
  await engine.recordCosts((act) => engine.withRedis(world.redis, act), {
    ...{ tasks: [], budgets: [], tenant: 'acme', provider: 'openai', model: 'gpt-5-mini', day },
    workflow: { id: 'w1', name: 'Old name' },
    used: { calls: 1, input: 1, cached: 0, output: 1, cost: cost * DOLLAR, unpriced: 0 },
  });
}

async function expire(day: string): Promise<void> {
  await world.keys.client.del(keysOf(day).usage, keysOf(day).tenants);
}

test('a month reports the same costs before and after its days are rolled up, and costs recorded later still count', async () => {
  const month = monthsAgo(13);
  const [first, second] = [`${month}-01`, `${month}-28`];
  await payFor(world.redis, { day: first, tenant: 'acme', cost: 1, listDate: '2025-02-01' });
  await payFor(world.redis, { day: second, tenant: 'acme', cost: 2, listDate: '2025-01-15' });
  await payFor(world.redis, { day: second, tenant: 'acme', cost: undefined });
  await payFor(world.redis, { day: first, tenant: 'blue', cost: 0.5, isEstimate: true });
  await payFor(world.redis, { day: first, tenant: 'free', cost: 0 });
  await payFor(world.redis, { day: `${monthsAgo(12)}-01`, tenant: 'acme', cost: 100 });
  const before = await readMonth(month);
  const price_list_date = '2025-01-15';
  expect(before.tenants).toEqual([
    { tenant: 'acme', cost_usd: 3, unpriced_calls: 1, price_list_date },
    { tenant: 'blue', cost_usd: 0.5, is_estimated: true, price_list_date },
    { tenant: 'free', cost_usd: 0, price_list_date },
  ]);
  expect(before.workflows).toMatchObject([{ name: 'Agents <b>', calls: 5, cost_usd: 3.5 }]);

  for (const day of [first, second]) {
    await age(day);
    expect(await readMonth(month)).toEqual(before);
    expect(await world.keys.client.exists(keysOf(day).usage, keysOf(day).tenants)).toBe(0);
  }
  const ttl = await world.keys.client.pttl(keysOf(month).tenants);
  expect(Date.now() + ttl).toBeGreaterThan(Date.parse(monthsAgo(-1)));
  await payFor(world.redis, { day: first, tenant: 'acme', cost: 4 });
  expect((await readMonth(month)).tenants[0]?.cost_usd).toBe(7);
  expect((await readRange(month, daysAgo(0))).tenants[0]?.cost_usd).toBe(107);
});

test('a date range that covers only part of a rolled-up month is rejected', async () => {
  const month = monthsAgo(3);
  for (const day of [`${month}-05`, `${month}-20`]) {
    await payFor(world.redis, { day, tenant: 'acme', cost: 1 });
    await age(day);
  }
  await expect(readRange(`${month}-10`, daysAgo(0))).rejects.toThrow(
    /^From is out of range: daily costs/,
  );
  await expect(readRange(month, `${month}-10`)).rejects.toThrow(/^To is out of range: daily costs/);
  await expect(read({ kind: 'date', text: `${month}-05` })).rejects.toThrow(
    /^Date is out of range/,
  );
});

test('dates that are too old or in the future are rejected with a hint at the available range', async () => {
  const hint = `Choose whole months from ${monthsAgo(13)} on, or days from ${daysAgo(35)} to ${daysAgo(0)}.`;
  const errors = [
    [() => readMonth(monthsAgo(14)), /^Month .* kept for 13 months/],
    [() => readMonth(monthsAgo(-1)), /^Month .* in the future/],
    [() => read({ kind: 'date', text: daysAgo(36) }), /^Date .* kept for 35 days/],
    [() => readRange(daysAgo(3), '9999-12-31'), /^To .* in the future/],
  ] as const;
  for (const [reading, message] of errors) {
    await expect(reading()).rejects.toMatchObject({
      message: expect.stringMatching(message),
      hint,
    });
  }
  expect(await read({ kind: 'date', text: daysAgo(35) })).toMatchObject({ tenants: [] });
  // A new installation has no expired days, so an empty past month is not reported as incomplete.
  expect(await readMonth(monthsAgo(2))).toMatchObject({ tenants: [], lostUntil: undefined });
});

test('daily costs written by 1.1.0 are included, and the first cost recorded after the upgrade extends their TTL', async () => {
  await payInRelease(daysAgo(30), 1);
  await payInRelease(daysAgo(1), 2);
  await payFor(world.redis, { day: daysAgo(1), tenant: 'acme', cost: 4 });
  for (const { usage, tenants } of [daysAgo(30), daysAgo(1)].map(keysOf)) {
    expect(await world.keys.client.pttl(usage)).toBeGreaterThan(428 * DAY_MS);
    expect(await world.keys.client.pttl(tenants)).toBeGreaterThan(428 * DAY_MS);
  }
  await payInRelease(daysAgo(1), 8);
  expect((await readRange(monthsAgo(2), daysAgo(0))).tenants).toEqual([
    { tenant: 'acme', cost_usd: 15 },
  ]);
  expect(await world.keys.client.pttl(keysOf(daysAgo(1)).usage)).toBeGreaterThan(428 * DAY_MS);
});

test('a month is reported as incomplete if some of its daily costs expired before an upgrade from 1.1.0', async () => {
  await payInRelease(daysAgo(36), 1);
  await expire(daysAgo(36));
  await payInRelease(daysAgo(34), 2);
  const text = monthOf(daysAgo(36));
  await expect(readMonth(text)).rejects.toThrow(`costs before ${daysAgo(34)} are incomplete`);
  expect((await read({ kind: 'month', text }, { allowsLost: true })).lostUntil).toBeDefined();
  await age(daysAgo(34));
  expect((await readRange(daysAgo(34), daysAgo(0))).total?.cost_usd).toBe(2);
});

test('a month is reported as incomplete if daily costs expired during a rollback to 1.1.0', async () => {
  await withRedis(world.redis, updateHistory);
  await world.keys.client.hset(
    new Keys(world.redis.prefix).costHistory(),
    'open_since',
    daysAgo(50),
  );
  await payInRelease(daysAgo(45), 1);
  await expire(daysAgo(45));
  await expect(readMonth(monthOf(daysAgo(45)))).rejects.toThrow('are incomplete');
  expect((await readMonth(monthsAgo(4))).tenants).toEqual([]);
});

describe('the cost history of 3,000 tenants', () => {
  const month = monthsAgo(2);
  const days = [`${month}-01`, `${month}-02`];
  beforeEach(async () => {
    const scores = Array.from({ length: 3000 }, (_, at) => [DOLLAR, `t${at}`]).flat();
    for (const day of days) {
      await payFor(world.redis, { day, tenant: 't0', cost: 1 });
      await world.keys.client.zadd(keysOf(day).tenants, ...scores);
    }
  });
  const expectWhole = ({ tenants, total }: Awaited<ReturnType<typeof read>>) => {
    expect([tenants.length, total?.calls]).toEqual([3000, 2]);
    expect(new Set(tenants.map(({ cost_usd }) => cost_usd))).toEqual(new Set([2]));
  };
  /** Wraps a Redis client so that `before` runs ahead of every call of `method`. */
  const intercept = (redis: RedisClient, method: 'run' | 'ask', before: () => Promise<void>) =>
    Object.assign(Object.create(redis) as RedisClient, {
      run: redis.run.bind(redis),
      [method]: async (...args: unknown[]) => {
        await before();
        return (await Reflect.apply(redis[method], redis, args)) as unknown;
      },
    });

  test('concurrent readers finish an interrupted monthly roll-up without counting any cost twice', async () => {
    await age(...days);
    let scripts = 0;
    const crash = async () => {
      if ((scripts += 1) > 3) throw new Error('crashed');
    };
    await expect(
      withRedis(world.redis, (redis) => updateHistory(intercept(redis, 'run', crash))),
    ).rejects.toThrow('crashed');
    expect(await world.keys.client.zcard(keysOf(month).tenants)).toBe(1000);
    (await Promise.all([month, month, month].map(readMonth))).forEach(expectWhole);
  });

  test('a read returns the correct totals if the monthly roll-up runs in the middle of it', async () => {
    let commands = 0;
    const rollUp = async () => {
      if ((commands += 1) !== 8) return;
      await age(...days);
      await withRedis(world.redis, updateHistory);
    };
    const period = { kind: 'month', text: month } as const;
    expectWhole(
      await withRedis(world.redis, (redis) =>
        readCostRange(intercept(redis, 'ask', rollUp), period),
      ),
    );
    expect(await world.keys.client.zcard(keysOf(month).tenants)).toBe(3000);
  });
});

test('recording an estimated cost and then undoing it does not mark the cost history as incomplete', async () => {
  const estimate = {
    ...{ tasks: [], budgets: [], tenant: '', provider: 'openai', model: 'm', day: daysAgo(0) },
    workflow: { id: 'w1', name: 'Agents' },
    used: { calls: 1, input: 1, cached: 0, output: 1, cost: DOLLAR, unpriced: 0 },
  };
  for (const step of ['book', 'revoke'] as const) {
    await recordTracked(withRedisOf(world.redis), estimate, { id: 'request', step });
  }
  // Simulate an installation that has been idle for 100 days.
  await world.keys.client.hset(
    new Keys(world.redis.prefix).costHistory(),
    'open_since',
    daysAgo(100),
  );
  expect(await readMonth(monthsAgo(2))).toMatchObject({ lostUntil: undefined });
});
