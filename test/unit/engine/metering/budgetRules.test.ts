import { type AppliedBudget, usedUp } from '../../../../src/engine/metering/budgetRules';
import { wordingOfHolds } from '../../../../src/engine/queues/holdWording';

beforeEach(() => jest.useFakeTimers({ now: Date.parse('2026-03-10T12:00:00Z') }));
afterEach(() => jest.useRealTimers());

const outcomeOf = (budget: Partial<AppliedBudget>, spent = 9e9, cost = 2e9) =>
  usedUp(
    { name: '', label: 'Max Cost', limit: 10e9, ifUsedUp: 'hold', ...budget },
    { spent, cost, timeZone: 'Europe/Berlin', fence: 1 },
  ).outcome;

function textOf(...budgets: Partial<AppliedBudget>[]): string {
  const outcomes = budgets.map((budget) => outcomeOf(budget));
  const { text, detail } = wordingOfHolds(
    'q',
    outcomes.flatMap((one) => (one?.kind === 'retry_later' && one.spent) || []),
  );
  return `${text} ${detail}`;
}

test.each([
  [{}, 'Queue "q" is held until 2026-03-11 00:00 (Europe/Berlin). Max Cost ($10.00) is exhausted.'],
  [
    { isMonthly: true, tenant: 'acme' },
    'Tenant "acme" in queue "q" is held until 2026-04-01 00:00',
  ],
  [{ limit: 0 }, 'Max Cost ($0.00) is exhausted.'],
])('the hold of the budget %j says what is held, why and until when', (budget, text) => {
  expect(textOf(budget)).toContain(text);
});

test('the text for many held tenants names five', () => {
  expect(textOf(...'a b c d e f g'.split(' ').map((tenant) => ({ tenant })))).toMatch(
    /^7 tenants .* "e" until [^"]* And 2 more\.$/,
  );
});

test.each([
  ['a budget per task', () => outcomeOf({ task: { queueId: 'q', key: 'a' } }, 10e9)],
  ['a budget per swarm', () => outcomeOf({ swarm: { swarm: 's' } }, 10e9)],
  ['one request that exceeds a budget with room for others', () => outcomeOf({}, 1e9, 11e9)],
])('%s dead-letters its task, and holds no other', (_case, outcome) => {
  expect(outcome()).toMatchObject({ kind: 'dead_letter', reason: 'budget_exceeded' });
});
