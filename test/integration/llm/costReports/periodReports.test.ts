import { DOLLAR } from '../../../../src/base/domain/usage';
import { withRedis, withRedisOf } from '../../../../src/base/redis/client';
import { Keys } from '../../../../src/base/redis/keys';
import { readCosts } from '../../../../src/llm/costReports/report';
import { readCurrentBudgets } from '../../../../src/llm/costReports/today';
import { waitForBudgets } from '../../../../src/llm/spending/budgets';
import { addMonths, dayIn, monthOf } from '../../../../src/llm/spending/periods';
import type { PaidCall } from '../../../../src/llm/spending/recordCosts';
import { checkRules, goneCheck } from '../../../../src/operations/monitoring/alertRules';
import { toEvent } from '../../../../src/operations/monitoring/alerts';
import { monitorSchema } from '../../../../src/operations/monitoring/settings';
import { collectSnapshot } from '../../../../src/operations/monitoring/snapshot';
import { redisOf, runCli } from '../../../support/clients/cli';
import { askBudget, payFor } from '../../../support/engine/costs';
import { useNodeRunner } from '../../../support/nodes/useNodeRunner';
import { dashboardsOf } from '../../server/dashboard/dashboards';

const { world, n8n } = useNodeRunner();
const openDashboard = dashboardsOf(world);

/** Used to pick a time zone whose current date differs from the UTC date and will not change in the next half hour. */
const minuteOfDay = new Date().getUTCHours() * 60 + new Date().getUTCMinutes();
const timeZone = minuteOfDay < 11 * 60 ? 'Etc/GMT+12' : 'Etc/GMT-14';
const today = dayIn(timeZone);
const lastMonth = addMonths(monthOf(today), -1);
const listDate = '2020-01-15';

async function reserve(name: string, limit: number, isMonthly: boolean, zone = timeZone) {
  const budgets = [{ name, limit: limit * DOLLAR, isMonthly }];
  const request = { budgets, cost: 1, required: 1, timeZone: zone };
  const result = await waitForBudgets(withRedisOf(world.redis), request, { maxMs: 0 });
  if (result.kind === 'reserved') result.reservation.stopRenewing();
}

beforeAll(async () => {
  const pay = (day: string, tenant: string, cost: number) =>
    payFor(world.redis, { day, tenant, cost, timeZone, listDate });
  await pay(`${lastMonth}-01`, 'acme', 1);
  await pay(`${lastMonth}-28`, 'acme', 2);
  await pay(`${lastMonth}-28`, 'blue', 5);
  await pay(today, 'acme', 0.9);
  await reserve('w1\nacme', 1, false);
  await reserve('w1\nacme', 0.5, true);
});

const get = (more: object, typeVersion = 3) =>
  n8n.run({
    parameters: { resource: 'cost', operation: 'get', ...more },
    items: [{ json: {} }],
    timezone: timeZone,
    typeVersion,
  });
const rowsOf = async (...given: Parameters<typeof get>) => {
  const { items, error } = await get(...given);
  return error?.message ?? items.map(({ json }) => json);
};

test("Cost: Get returns last month's cost per tenant, for every way of specifying that month", async () => {
  const dates = { from: `${lastMonth}-01`, to: expect.stringContaining(lastMonth) as string };
  const bill = [
    { ...dates, tenant: 'blue', cost_usd: 5, price_list_date: listDate },
    { ...dates, tenant: 'acme', cost_usd: 3, price_list_date: listDate },
  ];
  const luxon = (end: string) => `={{ $now.minus({ months: 1 }).${end}('month') }}`;
  for (const parameters of [
    { period: 'lastMonth' },
    { period: 'month', month: lastMonth },
    { period: 'range', from: `${lastMonth}-01T00:00:00`, to: lastMonth },
    { period: 'range', from: luxon('startOf'), to: luxon('endOf') },
  ]) {
    expect(await rowsOf(parameters)).toEqual(bill);
  }
  expect(await rowsOf({ period: 'thisMonth', groupBy: 'model' })).toMatchObject([
    { from: `${monthOf(today)}-01`, to: today, cost_usd: 0.9 },
  ]);
  expect(await rowsOf({ period: 'month', month: '2020-01' })).toContain('Month is out of range');
  expect(await rowsOf({ period: '={{ "year" }}' })).toContain('Period is "year"');
  expect(await rowsOf({ period: 'range', from: lastMonth })).toContain('To is empty');
});

test("Cost: Get resolves Today in the workflow's time zone in node version 3, and in UTC in earlier versions", async () => {
  expect(await rowsOf({ day: 'today' })).toMatchObject([{ day: today, cost_usd: 0.9 }]);
  const { items } = await get({ day: 'today' }, 2.1);
  expect(items.map(({ json }) => json.day)).not.toContain(today);
});

test('Cost: Get warns about an outdated price list, and about a period with no recorded requests', async () => {
  expect((await get({ day: 'today' })).hints).toEqual([
    expect.stringMatching(`price list dated ${listDate}.* This affects "gpt-5-mini"\\.$`),
  ]);
  const { hints } = await get({ period: 'month', month: addMonths(lastMonth, -2) });
  expect(hints).toEqual([expect.stringContaining('No LLM requests were recorded from')]);
});

test('the "top" command and the dashboard show today\'s costs in the workflows\' time zone', async () => {
  const { out } = await runCli(['top', '--once', '--rabbitmq', world.vhostUrl, ...redisOf(world)]);
  expect(out).toContain(`LLM usage today (${timeZone}): cost $0.90`);
  expect(out).toContain(`The price list dated ${listDate} is more than`);
  expect(out).toContain('This affects "gpt-5-mini".');
  const { read } = await openDashboard();
  expect(await read('')).toMatch(/This affects \S*gpt-5-mini/);
  const day = await read('costs?day=today');
  expect(day).toContain(`Costs ${today} (${timeZone})`);
  for (const period of ['day', 'month']) expect(day).toContain(`per ${period} (${timeZone})`);
  const month = await read(`costs?month=${lastMonth}`);
  expect(month).toContain('$8.00 LLM requests 3');
  expect(month).toContain(`The price list dated ${listDate} is more than`);
});

test('the daily and monthly budgets of a tenant raise separate alerts', async () => {
  const watch = ['budget_almost_used', 'budget_used_up'];
  const snapshot = await collectSnapshot(world.redis, world.broker);
  const checks = checkRules(snapshot, monitorSchema.parse({ watch }), { notes: new Map() });
  const problems = checks.filter(({ condition }) => condition === 'problem');
  expect(problems.map(({ id, text }) => [id, text])).toEqual([
    [
      'budget_used_up:w1/month:Agents <b>\nacme',
      `Monthly budget "Agents <b>" of tenant "acme" is exhausted: $0.90 of $0.50 spent this month (${timeZone}).`,
    ],
    [
      'budget_almost_used:w1:Agents <b>\nacme',
      `Budget "Agents <b>" of tenant "acme" is almost exhausted: $0.90 of $1.00 spent today (${timeZone}).`,
    ],
  ]);
  expect(
    problems.flatMap(({ id }) => goneCheck(id) ?? []).map((check) => toEvent(check, 0)),
  ).toMatchObject([
    { period: 'month', text: expect.stringContaining('a new month has started') },
    { text: expect.stringContaining('a new day has started') },
  ]);
});

test('a daily budget is listed as current until the day ends in the time zone of that budget', async () => {
  const current = async () => {
    const all = await withRedis(world.redis, (redis) => readCurrentBudgets(redis, 0.8));
    return all.filter(({ limit_usd }) => limit_usd === 0).map((use) => use.timeZone);
  };
  await askBudget(world.redis, { tenant: 'utc', limit: 0, cost: 1 });
  await reserve('india', 0, false, 'Asia/Kolkata');
  expect((await current()).sort()).toEqual(['UTC', 'UTC+05:30']);
  const keys = new Keys(world.redis.prefix);
  await world.keys.client.hset(keys.costs(dayIn('Asia/Kolkata')).ends, 'india', Date.now() - 5000);
  // Simulate a budget written by release 1.1.0, which stores no end time.
  await world.keys.client.hdel(keys.costs(dayIn('UTC')).ends, 'w1\nutc');
  expect(await current()).toEqual(['UTC']);
  const fullest = await withRedis(world.redis, (redis) => readCurrentBudgets(redis, 0, 1));
  expect(fullest).toMatchObject([{ tenant: 'acme', isMonthly: true }]);
});

test('a cost report limited to 20 rows reads only the most used budgets and the budgets that are rejecting requests', async () => {
  const day = '2020-01-01';
  const { budgets, limits, shares, refused } = new Keys(world.redis.prefix).costs(day);
  const names = Array.from({ length: 2000 }, (_, at) => `b${at}`);
  const { client } = world.keys;
  await client.hset(limits, ...names.flatMap((name) => [name, 2000]));
  await client.zadd(budgets, ...names.flatMap((name, at) => [at, name]));
  await client.zadd(shares, ...names.flatMap((name, at) => [at / 2000, name]));
  await client.hset(refused, 'b7', 2000);
  await withRedis(world.redis, async (redis) => {
    const run = jest.spyOn(redis, 'run');
    const report = await readCosts(redis, day, 20);
    expect(report.budgets.map(({ budget }) => budget)).toEqual([
      'b7',
      ...names.slice(-19).reverse(),
    ]);
    expect(run.mock.calls.flatMap(([, , args]) => args).length).toBeLessThan(50);
    run.mockRestore();
    expect((await readCosts(redis, day)).budgets).toHaveLength(2000);
  });
});

test('Cost: Get includes the estimated cost of a request interrupted by a crash, even if no later request was made', async () => {
  const month = addMonths(lastMonth, -1);
  const estimate: PaidCall = {
    ...{ tasks: [], budgets: [], tenant: 'crashed', provider: 'openai', model: 'm' },
    ...{ day: `${month}-01`, isEstimate: true, workflow: { id: 'w1', name: 'Agents' } },
    used: { calls: 1, input: 1, cached: 0, output: 1, cost: DOLLAR, unpriced: 0 },
  };
  const { inFlight: ids, estimates } = new Keys(world.redis.prefix).inFlightRequests();
  await world.keys.client.hset(estimates, 'request', JSON.stringify(estimate));
  await world.keys.client.zadd(ids, 1, 'request');
  expect(await rowsOf({ period: 'month', month })).toMatchObject([
    { tenant: 'crashed', cost_usd: 1, is_estimated: true },
  ]);
});
