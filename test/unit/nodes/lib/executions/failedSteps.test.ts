import type { IDataObject, IRunExecutionData } from 'n8n-workflow';

import { failedStepsOf } from '../../../../../nodes/lib/executions/failedSteps';
import { tokenOf, writeToken } from '../../../../../src/base/redis/deliveryToken';

/* The records have the shapes that `test/e2e/workflows/outcomes/failed*.test.ts` get from n8n. */

type Run = readonly [node: string, task: object];

const LENIENT = [
  { name: 'Store', type: 'n8n-nodes-base.httpRequest', onError: 'continueRegularOutput' },
  { name: 'Set', type: 'n8n-nodes-base.set', onError: 'continueRegularOutput' },
];

const main = (node: string, from: string, ...items: IDataObject[]): Run => [
  node,
  {
    source: [{ previousNode: from }],
    data: { main: [items.map((json, item) => ({ json, pairedItem: { item } }))] },
  },
];

const tool = (input: IDataObject, output: IDataObject, more = {}): Run => [
  'Tool',
  {
    inputOverride: { ai_tool: [[{ json: input }]] },
    data: { ai_tool: [[{ json: output }]] },
    ...more,
  },
];
const fails = (id: number, note = {}, input = {}) =>
  tool({ id, ...input }, {}, { error: { message: 'Down' }, agentSwarmNote: note });
const works = (id: number, note = {}, input = {}) =>
  tool({ id, ...input }, { id }, { agentSwarmNote: note });
const agent = (items = 1) => main('Agent', 'Trigger', ...Array<IDataObject>(items).fill({}));

/** Returns the failed steps of each task, if `runs` follow each other. */
function stepsOf(keys: readonly string[], runs: readonly Run[]) {
  const tasks = keys.map((key) => {
    const token = tokenOf('queue', { key, fence: 1 }, 'f'.repeat(64), { round: 0, rights: [] });
    return { json: { swarm: { delivery: writeToken(token) } } };
  });
  const runData: Record<string, object[]> = {};
  const trigger: Run = ['Trigger', { source: [], data: { main: [tasks] } }];
  for (const [at, [node, task]] of [trigger, ...runs].entries()) {
    const times = { startTime: 10 * at, executionTime: 5, executionStatus: 'success' };
    (runData[node] ??= []).push({ ...times, ...task });
  }
  const executionData = { contextData: { flow: { agentSwarmLenient: LENIENT } } };
  const record = { resultData: { runData }, executionData } as unknown as IRunExecutionData;
  const steps = failedStepsOf(record);
  return keys.map((key) => (steps?.get(key) ?? []).map(({ node, count }) => `${node} ${count}`));
}

test.each<[string, Run[], string[]]>([
  ['a last call that failed is shown', [works(1), fails(2), agent()], ['Tool 1']],
  [
    'a call in progress, such as that of Complete, replaces a failed call',
    [fails(1), tool({ id: 2 }, {}, { executionStatus: 'running' })],
    [],
  ],
  ['a call that a later call replaced is not shown', [fails(1), works(2), agent()], []],
  [
    'a success in the same turn hides nothing',
    [fails(1, { turn: 'a' }), works(2, { turn: 'a' }), agent()],
    ['Tool 1'],
  ],
  [
    'a success in the next run of the agent hides nothing',
    [fails(1), agent(), works(1), agent()],
    ['Tool 1'],
  ],
  [
    'a success for another item hides nothing',
    [fails(1, { item: 0 }), works(1, { item: 1 }), agent(2)],
    ['Tool 1'],
  ],
  ['a success for an unknown item hides nothing', [fails(1), works(2), agent(2)], ['Tool 1']],
  [
    'a success of another tool of an MCP server hides nothing',
    [fails(1, {}, { tool: 'create' }), works(1, {}, { tool: 'list' }), agent()],
    ['Tool 1'],
  ],
  [
    "an error in a tool's response is shown",
    [tool({}, { response: 'HTTP 503 There was an error: "Down"' }), agent()],
    ['Tool 1'],
  ],
  [
    "a tool's data with a field named error is not shown",
    [tool({}, { error: 'E42' }), agent()],
    [],
  ],
  [
    'a response that only quotes an error is not shown',
    [tool({}, { response: 'Ticket: There was an error: "Down"' }), agent()],
    [],
  ],
  [
    'failed items are counted for their node, and not for a node that passes them on',
    [
      main('Store', 'Trigger', { error: 'Down' }, { id: 1 }, { error: 'Gone' }),
      main('Set', 'Store', { error: 'Down' }, { id: 1 }, { error: 'Gone' }),
    ],
    ['Store 2'],
  ],
  [
    'an item with a field named error is not shown',
    [main('Store', 'Trigger', { error: 'E42', id: 1 })],
    [],
  ],
])('%s', (_title, runs, steps) => {
  expect(stepsOf(['a'], runs)).toEqual([steps]);
});

test('in a batch, each task has the errors of its own item and tool calls', () => {
  const runs = [fails(1, { item: 2 }), agent(3), main('Store', 'Agent', { error: 'Down' }, {}, {})];
  expect(stepsOf(['a', 'b', 'c'], runs)).toEqual([['Store 1'], [], ['Tool 1']]);
});

test('a record that cannot be read has no failed steps', () => {
  expect(failedStepsOf({} as IRunExecutionData)).toBeUndefined();
});
