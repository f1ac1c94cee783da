import { readBudgets } from '../../../../../nodes/lib/metering/budgetFields';
import { DOLLAR } from '../../../../../src';

type Form = Record<string, unknown>;

/**
 * Mocks an execution whose model nodes have these budgets, and returns a function that reads the budgets that apply to
 * one node. The expression `={{ name }}` evaluates to the item's `name` field.
 */
function execution(
  budgets: Record<string, Form | string>,
  disabled: readonly string[] = [],
  versions: Record<string, number> = {},
) {
  const nodes = Object.entries(budgets).map(([name, budget]) => ({
    ...{ name, type: 'pack.rateLimitedChatModel', parameters: { budget } },
    disabled: disabled.includes(name),
    typeVersion: versions[name] ?? 3,
  }));
  const shared = {
    workflow: { nodes: Object.fromEntries(nodes.map((node) => [node.name, node])) },
    additionalData: { hooks: {} },
  };
  return (name: string, item: Form = {}, payer = '') => {
    const evaluateExpression = (expression: string) => {
      const value = item[expression.replace(/[{} ]/g, '')];
      if (value instanceof Error) throw value;
      return value;
    };
    const valueOf = (raw: unknown): unknown => {
      if (typeof raw === 'string')
        return raw.startsWith('=') ? evaluateExpression(raw.slice(1)) : raw;
      if (typeof raw !== 'object' || raw === null) return raw;
      return Object.fromEntries(Object.entries(raw).map(([key, each]) => [key, valueOf(each)]));
    };
    const context = {
      ...shared,
      evaluateExpression,
      getNode: () => shared.workflow.nodes[name],
      getNodeParameter: (_name: string, _item: number, _otherwise: unknown, options?: object) =>
        options ? budgets[name] : valueOf(budgets[name]),
    };
    return readBudgets(context as never, 0, payer);
  };
}

const ifUsedUp = 'dead_letter';
const limitOf = (value: unknown) =>
  execution({ A: { maxCostPerDay: '={{ limit }}' } })('A', { limit: value })[0]?.perDay;

test.each([
  [0, 0],
  [1e-7, 1e-7],
  [' 2.5 ', 2.5],
  ['$0.25', 0.25],
  ['0,250', 0.25],
  ['2,50', 2.5],
  ['1,200.50 USD', 1200.5],
])('the budget limit %j is parsed as $%d', (value, dollars) => {
  expect(limitOf(value)).toBe(Math.round(dollars * DOLLAR));
});

test('null and an empty field mean that the budget has no limit', () => {
  expect(limitOf(null)).toBeUndefined();
  expect(execution({ A: { maxCostPerDay: '', maxCostPerTask: null } })('A')).toEqual([
    { ifUsedUp },
  ]);
});

test.each([undefined, '', ' ', '\u200b'])(
  'a budget expression that returns %j is an error that names the field',
  (value) => {
    expect(() => limitOf(value)).toThrow(
      'Max Cost per Day has an expression that returned no value: {{ limit }}',
    );
  },
);

test.each([NaN, -1, true, [], {}, '2,5,0', '5 EUR', 2e6])(
  'the budget limit %j is rejected as not an amount of money',
  (value) => {
    expect(() => limitOf(value)).toThrow('Max Cost per Day is not an amount of money');
  },
);

test('a Budget Name whose expression has no value is an error', () => {
  expect(() => execution({ A: { name: '={{ team }}' } })('A')).toThrow(
    'Budget Name has an expression',
  );
});

test('a single expression may supply the whole Budget collection, which other nodes then inherit', () => {
  const run = (name: string, budget: unknown) =>
    execution({ A: '={{ budget }}', B: {} })(name, { budget });
  expect(run('B', { maxCostPerDay: 2 })[1]).toMatchObject({ perDay: 2 * DOLLAR });
  expect(() => run('A', undefined)).toThrow('Budget has an expression that returned no value');
  expect(() => run('A', { maxCostPerDay: undefined })).toThrow(
    'Max Cost per Day has an expression',
  );
});

describe('budget inheritance: a model node', () => {
  const planner = { maxCostPerTask: 1, maxCostPerDay: 5, ifUsedUp: 'next_day' };
  const inherited = (own: Form, other: Form = planner) =>
    execution({ Own: own, Planner: other })('Own').slice(1);
  const from = { declaredBy: 'Planner', ifUsedUp: 'next_day' };

  test('inherits all limits and the Budget Name if it declares no budget', () => {
    expect(inherited({}, { ...planner, name: 'team' })).toEqual([
      { ...from, perTask: DOLLAR, perDay: 5 * DOLLAR, name: 'team' },
    ]);
  });

  test('inherits only the limits that it does not set', () => {
    expect(inherited({ maxCostPerDay: 50 })).toEqual([{ ...from, perTask: DOLLAR }]);
  });

  test('inherits only Max Cost per Task if it has a different Budget Name', () => {
    expect(inherited({ name: 'other' })).toEqual([{ ...from, perTask: DOLLAR, name: 'other' }]);
  });

  test('does not inherit a limit if the source node is disabled, or if its own expression for that limit returns null', () => {
    expect(execution({ Own: {}, Planner: planner }, ['Planner'])('Own')).toHaveLength(1);
    const run = execution({
      Own: { maxCostPerDay: '={{ limit }}' },
      Planner: { maxCostPerDay: 5 },
    });
    expect(run('Own', { limit: null })).toEqual([{ ifUsedUp }]);
  });

  test('reuses the value that another node computed for a budget expression, but only for the same tenant', () => {
    const run = execution({ Own: {}, Planner: { maxCostPerTenant: '={{ limit }}' } });
    run('Planner', { limit: 2 }, 'acme');
    expect(run('Own', { limit: null }, 'acme')[1]?.perTenant).toBe(2 * DOLLAR);
    expect(run('Own', { limit: 3 }, 'other')[1]?.perTenant).toBe(3 * DOLLAR);
  });

  test.each([
    [undefined, 'has an expression that returned no value'],
    [
      new Error('no such node'),
      'also applies to this node, but its expression fails here: no such node',
    ],
  ])(
    'reports which node defines an inherited expression if that expression yields %s',
    (limit, problem) => {
      const run = execution({ Own: {}, Planner: { maxCostPerDay: '={{ limit }}' } });
      expect(() => run('Own', { limit })).toThrow(`Max Cost per Day of "Planner" ${problem}`);
    },
  );
});

test.each([
  [3, {}, 'dead_letter'],
  [3, { ifUsedUp: 'hold' }, 'hold'],
  [4, {}, 'hold'],
  [4, { ifUsedUp: 'dead_letter' }, 'dead_letter'],
  [4, { name: 'team' }, 'hold'],
  [4, { name: '={{ customer }}' }, 'next_day'],
])(
  'in version %d, the exhausted budget %j leads to %s, also in a node of another version that inherits it',
  (version, form, expected) => {
    const read = execution({ A: { maxCostPerDay: 1, ...form }, B: {} }, [], {
      A: version,
      B: version === 3 ? 4 : 3,
    });
    for (const node of ['A', 'B'])
      expect(read(node, { customer: 'acme' }).at(-1)?.ifUsedUp).toBe(expected);
  },
);
