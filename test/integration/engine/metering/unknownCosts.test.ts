import { DOLLAR } from '../../../../src/base/domain/usage';
import { withRedis, withRedisOf } from '../../../../src/base/redis/client';
import type { RequestCosts } from '../../../../src/engine/metering/requestCosts';
import { readCosts } from '../../../../src/llm/costReports/report';
import type { CallUsage } from '../../../../src/llm/providers/llmRequest';
import { type CostsOptions, costsWith } from '../../../support/engine/rateLimitCallback';
import { useServers } from '../../../support/engine/world';
import { WAIT_LIMIT_MS } from '../../../support/time/waitLimit';

// Tests budgets with requests whose cost is known only from the response.

// Fix the clock at noon, so that no test crosses midnight.
jest.mock('../../../../src/base/core/time', () => ({
  ...jest.requireActual<object>('../../../../src/base/core/time'),
  currentTime: () => Date.parse('2026-12-15T12:00Z'),
}));

const world = useServers();

const TOKENS = { input: 100, output: 1000 };

const costsUnder = (dollars: number, options: CostsOptions) =>
  costsWith({
    budget: { perDay: dollars * DOLLAR, ifUsedUp: 'dead_letter' },
    withRedis: withRedisOf(world.redis),
    ...options,
  });

async function request(costs: RequestCosts, model: string, reported: Partial<CallUsage> = {}) {
  const charge = await costs.reserve({ model, ...TOKENS }, { maxMs: WAIT_LIMIT_MS });
  charge.start(TOKENS.output);
  await charge.book(charge.bookingOf({ ...TOKENS, by: 'provider', ...reported }));
}

const readTotal = async () => (await withRedis(world.redis, (redis) => readCosts(redis))).total;

test('concurrent requests without an output token limit may run, and exceed the budget by at most one request', async () => {
  const costs = costsUnder(0.25, { prices: { input: 0, output: 100 } });
  const results = await Promise.allSettled(Array.from({ length: 6 }, () => request(costs, 'own')));
  expect(results.filter(({ status }) => status === 'rejected')).toMatchObject(
    Array(3).fill({ reason: { message: expect.stringContaining('$0.30 has been spent') } }),
  );
  expect(await readTotal()).toMatchObject({ calls: 3, cost_usd: 0.3 });
});

test.each([false, true])(
  'a budget allows an OpenRouter model that is not in the price list, and uses the reported cost (prices assumed: %s)',
  async (assumesPrices) => {
    const model = {
      provider: 'openai_compatible',
      address: 'https://openrouter.ai/api/v1',
    } as const;
    await request(costsUnder(1, { model, assumesPrices }), 'maker/new', { cost: 0.02 });
    const total = await readTotal();
    expect(total).toMatchObject({ calls: 1, cost_usd: 0.02 });
    expect(total).not.toHaveProperty('is_estimated');
  },
);
