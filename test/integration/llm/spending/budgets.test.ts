import type { BudgetSettings } from '../../../../src';
import {
  type Budget,
  type BudgetReservation,
  reserveBudgets,
} from '../../../../src/llm/spending/budgets';
import { dayOf, recordCosts } from '../../../../src/llm/spending/recordCosts';
import { DOLLAR } from '../../../../src/base/domain/usage';
import type { DeliveryItem } from '../../../../src/base/domain/host';
import { readBudgets } from '../../../../src/llm/costReports/report';
import { withRedis, withRedisOf } from '../../../../src/base/redis/client';
import { Keys } from '../../../../src/base/redis/keys';
import { replayed } from '../../../support/engine/deadLetters';
import { liveToken, SUCCEEDED } from '../../../support/engine/groups';
import { costsWith, newCallback } from '../../../support/engine/rateLimitCallback';
import { until } from '../../../support/time/until';
import { TestHost, useServers } from '../../../support/engine/world';

const world = useServers();

const DAY_MS = 86_400_000;
const budget = (name: string, dollars: number): Budget => ({ name, limit: dollars * DOLLAR });
const held: BudgetReservation[] = [];
afterEach(() => held.splice(0).forEach(({ stopRenewing }) => stopRenewing()));

async function reserve(budgets: readonly Budget[], dollars: number, maxMs = 0) {
  const withRedis = withRedisOf(world.redis);
  const result = await reserveBudgets(withRedis, budgets, dollars * DOLLAR, { maxMs });
  if (result.kind === 'reserved') held.push(result.reservation);
  return result;
}

const endCall = async ({ day, id, stopRenewing }: BudgetReservation, dollars: number) => {
  stopRenewing();
  await recordCosts(withRedisOf(world.redis), {
    tasks: [],
    workflow: { id: 'w', name: 'Work' },
    provider: 'openai',
    model: 'm',
    tenant: '',
    budgets: ['w'],
    day,
    reservation: id,
    used: { calls: 1, input: 1, cached: 0, output: 1, cost: dollars * DOLLAR, unpriced: 0 },
  });
};

const reserved = async (...of: Parameters<typeof reserve>): Promise<BudgetReservation> => {
  const result = await reserve(...of);
  if (result.kind !== 'reserved') throw new Error(result.kind);
  return result.reservation;
};

test('50 concurrent callers exhaust a daily budget of $1, and exceed it by at most 2 percent', async () => {
  let spent = 0;
  const refusedAt: number[] = [];
  const caller = async (_: unknown, nth: number) => {
    for (let call = nth; ; call += 1) {
      const result = await reserve([budget('w', 1)], 0.01, 60_000);
      if (result.kind !== 'reserved') {
        refusedAt.push(result.kind === 'used_up' ? result.spent / DOLLAR : NaN);
        return;
      }
      // Most requests cost less than the reserved $0.01, and some cost more.
      const cost = [0.004, 0.006, 0.008, 0.009, 0.012][call % 5] as number;
      await endCall(result.reservation, cost);
      spent += cost;
    }
  };
  await Promise.all(Array.from({ length: 50 }, caller));
  expect(spent).toBeLessThanOrEqual(1.02);
  expect(refusedAt).toHaveLength(50);
  expect(Math.min(...refusedAt)).toBeGreaterThan(0.99 - 1e-9);
});

test('a request waits while in-flight requests have reserved the budget, then gets the amount they left unspent', async () => {
  const first = await reserved([budget('w', 1)], 0.6);
  // Otherwise the second request could wait until this reservation expires.
  first.stopRenewing();
  const { running } = new Keys(world.redis.prefix).costs(first.day);
  await world.keys.client.zadd(running, Date.now() + DAY_MS, first.id);
  await world.keys.client.pexpire(running, DAY_MS);
  expect(await reserve([budget('w', 1)], 0.6)).toEqual({ kind: 'timed_out' });
  const second = reserve([budget('w', 1)], 0.6, 60_000);
  await endCall(first, 0.3);
  expect(await second).toMatchObject({ kind: 'reserved' });
  expect(await reserve([budget('w', 0.85)], 0.6)).toMatchObject({
    kind: 'used_up',
    spent: 0.3 * DOLLAR,
  });
});

test('a request reserves its cost in all of its budgets or in none', async () => {
  const [wide, narrow] = [budget('w', 10), budget('w\nacme', 1)];
  await reserved([wide, narrow], 0.6);
  expect(await reserve([wide, narrow], 0.6)).toEqual({ kind: 'timed_out' });
  // $9.40 must be left, because the request that timed out reserved nothing.
  await reserved([wide], 9.4);
});

test('a budget reservation expires if its process dies before sending the request', async () => {
  const { id, day, stopRenewing } = await reserved([budget('w', 1)], 1);
  stopRenewing();
  const { running } = new Keys(world.redis.prefix).costs(day);
  expect(Number(await world.keys.client.zscore(running, id)) - Date.now()).toBeLessThan(31_000);
  await world.keys.client.zadd(running, Date.now() - 1, id);
  await reserved([budget('w', 1)], 1);
});

test('an exhausted daily budget resets on the next day', async () => {
  await endCall(await reserved([budget('w', 1)], 1), 1);
  expect(await reserve([budget('w', 1)], 0.1)).toMatchObject({ kind: 'used_up' });
  const now = Date.now();
  jest.spyOn(Date, 'now').mockImplementation(() => now + DAY_MS);
  await reserved([budget('w', 1)], 1);
});

/** Simulates an LLM request that costs $1, made during the execution of the task in `item`. */
async function callFor(item: DeliveryItem, settings: Partial<BudgetSettings>) {
  const costs = costsWith({
    prices: { input: 0, output: 10_000 },
    budget: { ifUsedUp: 'dead_letter', ...settings },
    tasks: { tasks: [liveToken(item)], isAlone: true },
    withRedis: withRedisOf(world.redis),
    tenant: 'acme',
  });
  const { callback, enter, reported } = newCallback({ costs });
  await enter('run', { model: 'm', input: 10, output: 100, maxOutput: 100 });
  const message = { usage_metadata: { input_tokens: 10, output_tokens: 100 } };
  await callback.end('run', { generations: [[{ text: '', message }]] });
  return reported;
}

async function runningTask() {
  const consumer = await world.consume({}, new TestHost(() => undefined));
  await world.plain.publish('work', { task_id: 'a', intent: 'b' }, { messageId: 'a' });
  await consumer.host.started(1);
  const item = (run: number) => consumer.host.runs[run]?.items[0] as DeliveryItem;
  return { ...consumer, item };
}

test.each(['perTask', 'perDay', 'perTenant', 'perMonth', 'perTenantMonth'] as const)(
  'a task that exhausts its %s budget is dead-lettered even if its execution succeeds, and can be replayed with a higher limit',
  async (limit) => {
    const { host, item, settled } = await runningTask();
    await callFor(item(0), { [limit]: 1.5 * DOLLAR });
    const second = callFor(item(0), { [limit]: 1.5 * DOLLAR });
    await expect(second).rejects.toThrow(/ is \$1\.50, \$1\.00 has been spent/);
    host.runs[0]?.end(SUCCEEDED);
    const [end] = await settled(1);
    expect(end?.result).toEqual({ kind: 'dead_lettered', reason: 'budget_exceeded' });
    await replayed(world, {});
    await host.started(2);
    await callFor(item(1), { [limit]: 2 * DOLLAR });
  },
);

test('a task that exhausts the daily budget can be deferred to the next day without using an attempt or a snooze', async () => {
  const { host, item, settled } = await runningTask();
  const limited = { perDay: 1.5 * DOLLAR, ifUsedUp: 'next_day' } as const;
  await callFor(item(0), limited);
  await expect(callFor(item(0), limited)).rejects.toThrow('budget');
  host.runs[0]?.end(SUCCEEDED);
  const [end] = await settled(1);
  expect(end?.result).toMatchObject({ kind: 'retried', counts: false, retry: { snoozes: 0 } });
  const { retry_at: at } = await until('the retry', async () => {
    const [key = ''] = await world.keys.tasks();
    const task = await world.keys.hash(key);
    return task.state === 'retrying' && task;
  });
  const tomorrow = Date.parse(dayOf()) + DAY_MS;
  expect(Number(at)).toBeGreaterThanOrEqual(tomorrow);
  expect(Number(at)).toBeLessThan(tomorrow + 30 * 60_000);
});

test('a task is dead-lettered instead of deferred if a single request exceeds the whole daily budget', async () => {
  const { host, item, settled } = await runningTask();
  const call = callFor(item(0), { perDay: 0.5 * DOLLAR, ifUsedUp: 'next_day' });
  await expect(call).rejects.toThrow('budget');
  host.runs[0]?.end(SUCCEEDED);
  const [end] = await settled(1);
  expect(end?.result).toEqual({ kind: 'dead_lettered', reason: 'budget_exceeded' });
});

test('under a budget, a request with no known price is not sent, and its task is dead-lettered with a hint to enter prices', async () => {
  const { host, item, settled } = await runningTask();
  const costs = costsWith({
    budget: { perDay: DOLLAR, ifUsedUp: 'dead_letter' },
    tasks: { tasks: [liveToken(item(0))], isAlone: true },
    withRedis: withRedisOf(world.redis),
  });
  const { enter, asked } = newCallback({ costs });
  const call = enter('run', { model: 'ours', input: 10, output: 100 });
  await expect(call).rejects.toThrow('Prices is empty');
  expect(asked).toEqual([]);
  host.runs[0]?.end(SUCCEEDED);
  const [end] = await settled(1);
  expect(end?.result).toEqual({ kind: 'dead_lettered', reason: 'execution_failed' });
  const [key = ''] = await world.keys.tasks();
  expect((await world.keys.hash(key)).error).toContain("Enter the model's rates in Prices");
});

test('the reserved sums and the used fractions of budgets are rebuilt when they do not match the reservations and limits', async () => {
  const { running, sums, limits, shares, budgets } = new Keys(world.redis.prefix).costs(dayOf());
  const { client } = world.keys;
  const dear = budget('w', 1);
  const first = await reserved([dear], 0.2);
  await client.zadd(running, Date.now() + 60_000, `${0.7 * DOLLAR}\0other\0w\0`);
  expect((await reserve([dear], 0.2)).kind).toBe('timed_out');
  await client.zrem(running, `${0.7 * DOLLAR}\0other\0w\0`);
  await endCall(first, 0.1);
  expect((await reserve([dear], 0.8)).kind).toBe('reserved');
  expect(await client.pttl(sums)).toBeGreaterThan(0);

  await client.hset(limits, 'w\nacme', 100);
  await client.zadd(budgets, 90, 'w\nacme');
  await client.del(shares);
  const found = await withRedis(world.redis, (redis) => readBudgets(redis, 0.8));
  expect(found).toMatchObject([{ tenant: 'acme', share: 0.9, isUsedUp: false }]);
});

describe('a tenant whose name is crafted to collide with another budget', () => {
  test.each(['acme\0', 'x\0w\nacme', 'acme\x010'])(
    'reserves only from its own budget when named %j',
    async (tenant) => {
      const own = [budget(`w\n${tenant}`, 1)];
      await reserved(own, 0.6);
      expect(await reserve(own, 0.6)).toEqual({ kind: 'timed_out' });
      await reserved([budget('w\nacme', 1)], 0.6);
    },
  );

  test('does not block a task whose per-task budget has the same name', async () => {
    const ofTenant = budget('task\nqueue\nkey', 1);
    await reserved([ofTenant], 0.6);
    await reserved([{ ...ofTenant, task: { queueId: 'queue', key: 'key' } }], 0.6);
  });
});

test('the cost of a request is recorded even if it reserved $0', async () => {
  await endCall(await reserved([budget('w', 1)], 0), 0.6);
  expect(await reserve([budget('w', 1)], 0.5)).toMatchObject({ spent: 0.6 * DOLLAR });
});
