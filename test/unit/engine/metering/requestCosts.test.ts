import type { CallUsage, LiveToken, RequestCosts } from '../../../../src';
import { costsWith } from '../../../support/engine/rateLimitCallback';

const tokens = { input: 1000, output: 100, by: 'provider' } as const;

async function costOf(costs: RequestCosts, model: string, used: CallUsage, responding?: string) {
  const charge = await costs.reserve({ model, input: 1000, output: 100 }, { maxMs: 0 });
  return charge.bookingOf(used, responding).price?.cost;
}

test('custom prices take precedence over the provider-reported cost, which takes precedence over the list price', async () => {
  const own = costsWith({ prices: { input: 1, output: 10 } });
  expect(await costOf(own, 'gpt-5-mini', { ...tokens, cost: 3 })).toBe(2_000_000);
  expect(await costOf(costsWith({}), 'gpt-5-mini', { ...tokens, cost: 3 })).toBe(3_000_000_000);
  expect(await costOf(costsWith({}), 'gpt-5-mini', tokens)).toBe(450_000);
});

test('a request is priced by the model that responded, not by the Azure deployment name', async () => {
  const costs = costsWith({ model: { provider: 'azure.ai.openai' } });
  const responding = await costOf(costs, 'gpt-4o', tokens, 'gpt-4o-mini-2024-07-18');
  expect(responding).toBe(await costOf(costs, 'gpt-4o-mini', tokens));
  expect(responding).toBeLessThan((await costOf(costs, 'gpt-4o', tokens)) ?? 0);
});

test('the cost of a request is unknown if its output token count is unknown', async () => {
  expect(await costOf(costsWith({}), 'gpt-5-mini', { input: 7, by: 'estimate' })).toBeUndefined();
});

test("Max Cost per Task applies to one task's request in a batch, but not to a request shared by several tasks", () => {
  const task = (key: string): LiveToken => ({
    test: false,
    queueId: 'q',
    key,
    fence: 1,
    fingerprint: '',
  });
  const budgetsOf = (...keys: string[]) =>
    costsWith({
      budget: { perTask: 0, ifUsedUp: 'dead_letter' },
      tasks: { tasks: keys.map(task), isAlone: false },
    }).budgets;
  expect(budgetsOf('a')).toMatchObject([{ label: 'Max Cost per Task', limit: 0 }]);
  expect(budgetsOf('a', 'b')).toEqual([]);
});

test('when several nodes set the same budget, the lowest limit applies, and other budgets are unaffected', () => {
  const ifUsedUp = 'dead_letter';
  const { budgets } = costsWith({
    budgets: [
      { perDay: 5, ifUsedUp },
      { perDay: 3, perMonth: 30, ifUsedUp, declaredBy: 'Planner' },
      { perDay: 4, ifUsedUp, declaredBy: 'Writer' },
      { perDay: 9, name: 'shared', ifUsedUp, declaredBy: 'Critic' },
    ],
  });
  expect(budgets.map(({ name, limit, label }) => [name, limit, label])).toEqual([
    ['w', 30, 'Max Cost per Month of "Planner"'],
    ['w', 3, 'Max Cost per Day of "Planner"'],
    ['shared', 9, 'Max Cost per Day of "Critic"'],
  ]);
});
