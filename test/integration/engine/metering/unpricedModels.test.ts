import { type BudgetSettings, getTask } from '../../../../src';
import type { DeliveryItem } from '../../../../src/base/domain/host';
import { DOLLAR } from '../../../../src/base/domain/usage';
import { withRedis, withRedisOf } from '../../../../src/base/redis/client';
import type { RequestCosts } from '../../../../src/engine/metering/requestCosts';
import { readToday } from '../../../../src/llm/costReports/today';
import { childIn, fanOutFrom, liveToken } from '../../../support/engine/groups';
import { type CostsOptions, costsWith } from '../../../support/engine/rateLimitCallback';
import { TestHost, useServers } from '../../../support/engine/world';

const world = useServers();

/** Costs $0.09 at the assumed price, and $0.00075 with gpt-4o-mini. */
const TOKENS = { input: 1000, output: 1000 };
const LIMIT = 0.15 * DOLLAR;

let host: TestHost;
beforeEach(async () => {
  ({ host } = await world.consume({}, new TestHost(() => undefined)));
  await world.plain.publish('work', { task_id: 'a', intent: 'ask' });
  await host.started(1);
});
const item = () => host.runs.at(-1)?.items[0] as DeliveryItem;

const costsOf = (budget: Partial<BudgetSettings>, more: CostsOptions = {}) =>
  costsWith({
    assumesPrices: true,
    tenant: 'acme',
    model: { provider: 'openai_compatible', address: 'http://localhost:11434/v1' },
    budget: { ifUsedUp: 'dead_letter', ...budget },
    withRedis: withRedisOf(world.redis),
    tasks: { tasks: [liveToken(item())], isAlone: true },
    ...more,
  });

async function request(costs: RequestCosts, responding?: string, isCutOff = false) {
  const charge = await costs.reserve(
    { model: 'support-prod', ...TOKENS, maxOutput: 1000 },
    { maxMs: 0 },
  );
  charge.start(1000);
  const booking = isCutOff
    ? charge.estimate
    : charge.bookingOf({ ...TOKENS, by: 'provider' }, responding);
  await charge.book(booking);
  return { call: charge.callOf(booking), reserved: charge.estimate.price?.cost };
}

test.each(['perTask', 'perSwarm', 'perDay', 'perMonth', 'perTenant', 'perTenantMonth'])(
  'an unknown model at a local address uses up the budget %s at the assumed price, and stays unpriced in reports',
  async (limit) => {
    const costs = costsOf({ [limit]: LIMIT });
    await request(costs);
    await request(costs, undefined, true);
    await expect(request(costs)).rejects.toMatchObject({
      message: expect.stringContaining('$0.18 has been spent'),
      description: expect.stringContaining('Options > Prices'),
    });
    const unpriced = { usage: { calls: 2, cost_usd: null, unpriced_calls: 2 } };
    expect(
      await withRedis(world.redis, (redis) => getTask(redis, liveToken(item()))),
    ).toMatchObject(unpriced);
    expect(await withRedis(world.redis, (redis) => readToday(redis, 'UTC'))).toMatchObject(
      unpriced.usage,
    );
  },
);

test("a swarm's budget adds up the assumed costs of a parent and its child", async () => {
  await request(costsOf({ perSwarm: LIMIT }));
  await fanOutFrom(world, item(), { count: 1, request: (at) => childIn('work', at) });
  await host.started(2);
  await request(costsOf({}));
  await expect(request(costsOf({}))).rejects.toThrow('$0.18 has been spent');
});

test('a reported cost replaces the assumed cost in every budget', async () => {
  const costs = costsOf({ perTask: LIMIT, perSwarm: LIMIT, perDay: LIMIT });
  const report = {
    model: undefined,
    cost: 0.05 * DOLLAR,
    requests: 1,
    input: 0,
    cached: 0,
    output: 0,
  };
  for (let sent = 0; sent < 3; sent += 1) await costs.report(report, [(await request(costs)).call]);
  await expect(request(costs)).rejects.toThrow('$0.15 has been spent');
});

describe('a deployment with its own name', () => {
  const at = (account: string, assumesPrices = true) =>
    costsOf({ perDay: DOLLAR }, { model: { provider: 'azure.ai.openai' }, account, assumesPrices });
  const MINI = 'gpt-4o-mini-2024-07-18';
  const PRICED = { used: { cost: 750_000, unpriced: 0 } };

  test('is charged at the price of the model that responds, which its later requests reserve', async () => {
    const first = await request(at('one'), MINI);
    expect(first).toMatchObject({ call: PRICED, reserved: undefined });
    expect(first.call).not.toHaveProperty('assumed');
    expect(await request(at('one', false))).toMatchObject({ call: PRICED, reserved: 750_000 });
  });

  test('has no price in another account, or once an unknown model responds', async () => {
    await request(at('one'), MINI);
    expect((await request(at('other'))).call.assumed).toBe(0.09 * DOLLAR);
    await request(at('one'), 'brand-new');
    expect((await request(at('one'))).call.assumed).toBe(0.09 * DOLLAR);
  });
});
