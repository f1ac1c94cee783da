import type { INode, INodeExecutionData, IRunExecutionData } from 'n8n-workflow';

import {
  DeliveryFinder,
  ownDeliveries,
  type FinderContext,
} from '../../../../../nodes/lib/executions/deliveryFinder';
import { handleOf, TEST_TOKEN } from '../../../../../src/base/redis/deliveryToken';
import { releasedRows, taskFor, tokenFor } from '../../../../support/nodes/tasks';

const TRIGGER = 'n8n-nodes-agent-swarm.agentSwarmTrigger';

type Items = INodeExecutionData[];
const item = (key?: string | number): INodeExecutionData => ({
  json:
    key === undefined
      ? {}
      : { task_id: 't', swarm: { delivery: typeof key === 'string' ? tokenFor(key) : key } },
});
const nodeBefore = (name: string, type: string, disabled = false) => ({ name, type, disabled });

interface Around {
  readonly items?: Items;
  /** The name of the trigger node in n8n's execution context. Older n8n versions do not provide it. */
  readonly started?: string;
  /** The node that ran first, according to the data of the execution. */
  readonly first?: string;
  readonly before?: { name: string; type: string; disabled: boolean }[];
  /** Outputs of nodes that have run in this workflow. */
  readonly ran?: Record<string, Items>;
  /** Maps an input item's index to the index of its paired item, or to `undefined` if the pairing is lost. */
  readonly paired?: (index: number) => number | undefined;
  /** ID of the execution that called this one. */
  readonly parent?: string;
  /** The input of the agent that calls the node as a tool. */
  readonly ofAgent?: Items;
  readonly records?: Record<string, object>;
  readonly flow?: object;
  readonly mode?: 'manual';
}

/**
 * Mocks the context that n8n gives to a node. `read` collects the IDs of other executions whose data the node loads.
 */
function around(given: Around): { context: FinderContext; read: string[] } {
  const { items = [item()], started, before = [], ran = {}, paired, parent, ofAgent } = given;
  const runData = {
    Other: [{ source: [null] }],
    ...(given.first && { [given.first]: [{ source: [] }] }),
  };
  const read: string[] = [];
  const outputOf = (name: string, whole: boolean) => {
    const all = ran[name];
    if (!all || !whole) throw new Error("Referenced node doesn't exist");
    return {
      all: () => all,
      pairedItem(index: number) {
        const from = paired?.(index);
        if (from === undefined) throw new Error('paired item lost');
        return all[from];
      },
    };
  };
  const context = {
    getNode: () => ({ id: 'n', name: 'Complete', type: 'x', typeVersion: 1 }) as INode,
    getMode: () => given.mode ?? 'trigger',
    workflow: { nodes: { T: { name: 'T', type: TRIGGER, typeVersion: 5, parameters: {} } } },
    getInputData: () => items,
    runExecutionData: {
      resultData: { runData },
      executionData: { contextData: { flow: given.flow } },
    },
    getParentNodes: () => before,
    getWorkflowDataProxy: () => ({ $: outputOf, $input: { all: () => ofAgent ?? items } }),
    isToolExecution: () => ofAgent !== undefined,
    getExecutionContext: () => ({
      ...(started !== undefined && { triggerNode: { name: started, type: TRIGGER } }),
      ...(parent !== undefined && { parentExecutionId: parent }),
    }),
    async getExecutionDataById(id: string) {
      read.push(id);
      const record = given.records?.[id];
      if (record === undefined) throw new Error('no such execution');
      return record as IRunExecutionData;
    },
  };
  return { context: context as unknown as FinderContext, read };
}

const find = (given: Around, field?: string) =>
  new DeliveryFinder(around(given).context).find(0, field);

/** The data of an execution that has just begun with these items. */
const begun = (items: Items, parent?: string) => ({
  executionData: { nodeExecutionStack: [{ source: null, data: { main: [items] } }] },
  resultData: { runData: {} },
  ...(parent !== undefined && { parentExecution: { executionId: parent } }),
});

const called = [nodeBefore('Start', 'n8n-nodes-base.executeWorkflowTrigger')];
/** The data of an execution that n8n saved at a Wait node. */
const SAVED = {
  executionData: {
    nodeExecutionStack: [{ source: { main: [{}] }, data: { main: [[item('later')]] } }],
  },
  resultData: {
    runData: {
      Trigger: [{ source: [], data: { main: [[item('right')]] } }],
      Set: [{ source: [{ previousNode: 'Trigger' }], data: { main: [[item('other')]] } }],
    },
  },
};

test("a node's Delivery field takes precedence over every other source of the delivery token", async () => {
  expect(await find({ items: [item('wrong')], started: 'T' }, 'right')).toBe('right');
});

test.each<[title: string, given: Around]>([
  [
    'the item itself, if the trigger returned this delivery',
    {
      items: [item('right')],
      started: 'T',
      ran: { T: [item('wrong'), item('right')] },
      paired: () => 0,
    },
  ],
  [
    'the trigger, if the item names a delivery that the trigger did not return',
    { items: [item('forged')], started: 'T', ran: { T: [item('right')] } },
  ],
  [
    'the paired item of the trigger, whatever its name',
    {
      started: 'My "first" T',
      ran: { 'My "first" T': [item('a'), item('right')] },
      paired: () => 1,
    },
  ],
  [
    'the only item of the trigger when the pairing is lost',
    { started: 'T', ran: { T: [item('right')] } },
  ],
  [
    'the only item of the agent that calls a tool',
    { started: 'T', ran: { T: [item('a'), item('right')] }, paired: () => 1, ofAgent: [item()] },
  ],
  [
    'the node that ran first, for a tool before n8n 2.5',
    { first: 'T', ran: { T: [item('right')], Other: [item('wrong')] } },
  ],
  [
    'the trigger before the node, if n8n does not name what started the execution',
    {
      before: [
        nodeBefore('Set', 'n8n-nodes-base.set'),
        nodeBefore('Off', TRIGGER, true),
        nodeBefore('Other', TRIGGER),
        nodeBefore('T', TRIGGER),
      ],
      ran: { Set: [item('wrong')], Off: [item('wrong')], T: [item('right')] },
    },
  ],
  [
    'the item with which a sub-workflow began',
    {
      started: 'Trigger of the caller',
      before: called,
      ran: { Start: [item('a'), item('right')] },
      paired: () => 1,
      parent: '1',
      records: { 1: begun([item('a'), item('right')]) },
    },
  ],
  [
    'the caller, if it did not give this delivery to its sub-workflow',
    {
      items: [item('forged')],
      before: called,
      ran: { Start: [item('forged')] },
      parent: '1',
      records: { 1: begun([item('right')]) },
    },
  ],
  [
    'the grandparent execution, if the parent has no token',
    { parent: '2', records: { 2: begun([item()], '1'), 1: begun([item('right')]) } },
  ],
  ['a caller that waited at a Wait node', { parent: '1', records: { 1: SAVED } }],
])("an item's delivery token is taken from %s", async (_title, given) => {
  expect(await find(given)).toBe(tokenFor('right'));
});

test.each<[title: string, given: Around]>([
  [
    'the pairing with one of several items is lost',
    { started: 'T', ran: { T: [item('a'), item('b')] } },
  ],
  [
    'an agent with several items calls a tool',
    {
      started: 'T',
      ran: { T: [item('a'), item('b')] },
      paired: (index) => index,
      ofAgent: [item(), item()],
    },
  ],
  ['the item has a number instead of a delivery token', { items: [item(7)] }],
  [
    'the item is forged and the trigger returned nothing',
    { items: [item('x')], started: 'T', ran: { T: [] } },
  ],
  ['n8n does not know the caller', { started: 'T', parent: '1' }],
  [
    'the parent execution has several tasks',
    { parent: '1', records: { 1: begun([item('a'), item('b')]) } },
  ],
])('a node fails rather than guess its task when %s', async (_title, given) => {
  await expect(find(given)).rejects.toMatchObject({
    name: 'NodeOperationError',
    message: expect.stringContaining('this item cannot be traced back to a task'),
    context: { itemIndex: 0 },
  });
});

test('the search for delivery tokens loads a parent execution only once, and gives up after ten ancestors', async () => {
  const records = { 1: begun([item('of the caller')]) };
  const once = around({ items: [item(), item()], before: called, parent: '1', records });
  const finder = new DeliveryFinder(once.context);
  const found = await Promise.all([0, 1].map((index) => finder.find(index, undefined)));
  expect([found, once.read]).toEqual([Array(2).fill(tokenFor('of the caller')), ['1']]);
  const circle = around({ parent: '1', records: { 1: begun([item()], '1') } });
  await expect(new DeliveryFinder(circle.context).find(0, undefined)).rejects.toThrow(
    'cannot be traced back',
  );
  expect(circle.read).toHaveLength(10);
});

test('finding the delivery tokens of 500 items takes a linear number of item reads', async () => {
  let reads = 0;
  const items = Array.from({ length: 500 }, () => ({
    get json() {
      reads += 1;
      return {};
    },
  }));
  const given = { items, started: 'T', ran: { T: items }, paired: (index: number) => index };
  const finder = new DeliveryFinder(around(given).context);
  for (const index of items.keys()) {
    expect(await finder.findIfAny(index, undefined)).toBeUndefined();
    expect(finder.taskOf(index)).toBeUndefined();
  }
  expect(reads).toBeLessThan(10 * items.length);
});

const ran = { T: [item('a'), item('b'), item('c')] };
const one = { T: [item('a')] };
const mixed = [item('a'), item(), item('b'), item('a'), item('of another workflow')];

test.each<[title: string, given: Around, deliveries: string[]]>([
  [
    'the input deliveries that came from the trigger',
    { started: 'T', ran, items: mixed },
    ['a', 'b'],
  ],
  ['the only delivery of the execution', { started: 'T', ran: one }, ['a']],
  ['nothing in a batch if the item has no token', { started: 'T', ran, paired: () => 0 }, []],
  [
    'the delivery of the first node',
    { before: [nodeBefore('T', TRIGGER)], first: 'T', ran: one },
    ['a'],
  ],
  ['nothing in a sub-workflow', { started: 'T', ran: one, items: [item('a')], parent: '1' }, []],
  [
    'nothing after another kind of trigger',
    { before: [nodeBefore('T', 'n8n-nodes-base.rabbitmqTrigger')], first: 'T', ran: one },
    [],
  ],
])(
  "ownDeliveries, which lists an execution's delivery tokens, returns %s",
  (_title, given, deliveries) => {
    expect(ownDeliveries(around(given).context)).toEqual(deliveries.map(tokenFor));
  },
);

test("a delivery token's task is looked up in the trigger's output, not in the node's input item", async () => {
  const task = (task_id: string, key: string): INodeExecutionData => ({
    json: { task_id, intent: 'x', swarm: { delivery: tokenFor(key) } },
  });
  const named = async (given: Around, key: string) =>
    (await new DeliveryFinder(around(given).context).findTask(tokenFor(key)))?.task_id;
  const started = { started: 'T', ran: { T: [task('a', 'A'), task('b', 'B')] }, paired: () => 0 };
  expect(await named({ ...started, items: [task('own', 'A')] }, 'A')).toBe('a');
  expect(await named(started, 'B')).toBe('b');
  expect(await named({ items: [task('own', 'A')] }, 'A')).toBeUndefined();
});

describe('if the trigger outputs rows', () => {
  const alone = releasedRows([taskFor('right')], 'item');
  const batch = releasedRows([taskFor('wrong'), taskFor('right')], 'item_and_fields');
  const after = ({ items, flow }: typeof alone) => ({ started: 'T', ran: { T: items }, flow });
  const [, second = item()] = batch.items;
  const savedAtWait = {
    executionData: { contextData: { flow: alone.flow } },
    resultData: { runData: { T: [{ source: [], data: { main: [alone.items] } }] } },
  };

  test.each<[title: string, given: Around]>([
    ['the only row', after(alone)],
    ['the paired row', { ...after(batch), paired: () => 1 }],
    ["the item's handle", { ...after(batch), items: [second], paired: () => 0 }],
    ['the row, whatever token a column holds', { ...after(alone), items: [item('forged')] }],
    ['a caller that has just begun', { parent: '1', records: { 1: begun(alone.emitted) } }],
    ['a caller that has waited', { parent: '1', records: { 1: savedAtWait } }],
    [
      'the handle that a batch has passed to its sub-workflow',
      { items: [second], parent: '1', records: { 1: begun(batch.emitted) } },
    ],
  ])('the token is found through %s', async (_title, given) => {
    expect(await find(given)).toBe(tokenFor('right'));
  });

  test('Delivery accepts a handle', async () => {
    const given = { ...after(batch), paired: () => 0 };
    expect(await find(given, handleOf(tokenFor('right')))).toBe(tokenFor('right'));
  });

  test("the handle of another execution's task grants nothing", async () => {
    await expect(find(after(alone), handleOf(tokenFor('other')))).rejects.toThrow(
      'Delivery does not name a task of this execution',
    );
  });

  test.each<[title: string, given: Around]>([
    ['pinned data', { started: 'T', ran: { T: alone.items } }],
    ["the pinned row of a real task's batch", { ...after(batch), flow: {}, items: [second] }],
    ['a sub-workflow', { started: 'T', parent: '1' }],
  ])('a test with %s has the test token', async (_title, given) => {
    expect(await find({ ...given, mode: 'manual' })).toBe(TEST_TOKEN);
  });

  test('a column swarm.delivery is no task', async () => {
    const items = [{ json: { swarm: { delivery: 'express' } } }];
    const finder = new DeliveryFinder(around({ items, mode: 'manual' }).context);
    expect(await finder.findIfAny(0, undefined)).toBeUndefined();
  });

  test('ownDeliveries finds the tasks of a batch by their handles', () => {
    expect(ownDeliveries(around({ ...after(batch), items: [second] }).context)).toEqual([
      tokenFor('right'),
    ]);
  });
});

test.each([
  ['one task', [item('a')], 0],
  ['several items, none of which is a task', [item(), item()], 0],
  ['several tasks', [item('a'), item('b')], 2],
])(
  'with %s at the start, an item is paired only if that can tell its task',
  async (_, start, calls) => {
    const paired = jest.fn(() => 0);
    const finder = new DeliveryFinder(around({ started: 'T', ran: { T: start }, paired }).context);
    await finder.findIfAny(0, undefined);
    finder.taskOf(0);
    expect(paired).toHaveBeenCalledTimes(calls);
  },
);
