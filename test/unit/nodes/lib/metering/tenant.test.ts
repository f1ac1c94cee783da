import { readTenants } from '../../../../../nodes/lib/metering/tenant';
import { node } from '../../../../support/engine/rateLimitCallback';

interface Given {
  readonly option?: unknown;
  readonly task?: Parameters<typeof readTenants>[3];
  /**
   * The tenant of each input item. An agent that runs as a tool has no items, so it evaluates an expression to get its
   * tenant. The `tool` field below mocks the result of that expression.
   */
  readonly items?: readonly unknown[];
  readonly tool?: unknown;
}

function setUp({ option = null, task = {}, items = [], tool }: Given) {
  const getNodeParameter = jest.fn(() => option);
  const evaluateExpression = () => {
    if (tool instanceof Error) throw tool;
    return tool;
  };
  const context = { getNode: () => node, getNodeParameter, evaluateExpression } as never;
  const all = items.map((tenant) => ({ json: { tenant } })) as never;
  return { read: () => readTenants(context, 0, all, task), getNodeParameter };
}

test.each<[payer: string, given: Given]>([
  ['acme', { option: ' acme ', task: { tenant: 'task' }, items: ['item'] }],
  ['task', { task: { tenant: 'task' }, items: ['item', 'other'] }],
  ['task', { option: undefined, task: { tenant: 'task' }, items: [undefined] }],
  ['task', { task: { tenant: 'task' }, tool: 'item' }],
  ['acme', { items: ['acme', 'acme'] }],
  ['acme', { task: { hasSeveralTenants: true }, items: ['acme'] }],
  ['acme', { option: 'acme', task: { hasSeveralTenants: true } }],
  ['7', { tool: 7 }],
  ['', { tool: {} }],
  ['', { tool: new Error('no item') }],
])('readTenants selects "%s" as the tenant to bill, given the inputs %j', (payer, given) => {
  expect(setUp(given).read()).toEqual({ first: payer, payer, areSeveral: false });
});

test.each<Given>([
  { items: ['acme', 'other'] },
  { items: ['acme', undefined] },
  { task: { hasSeveralTenants: true }, items: [undefined, undefined] },
  { task: { hasSeveralTenants: true }, tool: 'acme' },
])('no tenant is billed for a request that may serve several tenants: %j', (given) => {
  expect(setUp(given).read()).toMatchObject({ payer: '', areSeveral: true });
});

test("repeated calls to readTenants evaluate each item's tenant only once", () => {
  const { read, getNodeParameter } = setUp({ items: ['a', 'a', 'a'] });
  expect([read(), read(), read()].map(({ payer }) => payer)).toEqual(['a', 'a', 'a']);
  expect(getNodeParameter).toHaveBeenCalledTimes(3);
});
