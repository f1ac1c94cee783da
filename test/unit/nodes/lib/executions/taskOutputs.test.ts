import type {
  IDataObject,
  IExecuteFunctions,
  INodeExecutionData,
  IRunExecutionData,
} from 'n8n-workflow';

import { taskOutputsOf } from '../../../../../nodes/lib/executions/taskOutputs';
import { deepObject } from '../../../../support/data/deepJson';
import { requestOutput } from '../../../../../nodes/lib/n8nInternals/runData/lastOutput';
import { tokenOf, writeToken } from '../../../../../src/base/redis/deliveryToken';

const deliveryOf = (key: string) =>
  writeToken(tokenOf('queue', { key, fence: 1 }, 'f'.repeat(64), { round: 0, rights: [] }));
const taskItem = (key: string) => ({ task_id: key, swarm: { delivery: deliveryOf(key) } });

const item = (json: IDataObject, ...from: number[]): INodeExecutionData => ({
  json,
  pairedItem: from.map((at) => ({ item: at })),
});

type Source = readonly [node: string, output?: number, run?: number];
type Run = readonly [node: string, source: Source, ...outputs: INodeExecutionData[][]];

const NODES = {
  Filter: { name: 'Filter', type: 'n8n-nodes-base.filter' },
  Call: {
    name: 'Call',
    type: 'n8n-nodes-base.executeWorkflow',
    parameters: { options: { waitForSubWorkflow: false } },
  },
};

/** The record of an execution that began with these tasks. */
function recordOf(keys: readonly string[], runs: readonly Run[]): IRunExecutionData {
  const flow = {};
  const context = {
    workflow: { nodes: NODES },
    getNode: () => ({ name: 'Trigger' }),
    getContext: () => flow,
  };
  requestOutput(context as unknown as IExecuteFunctions);
  const main = [keys.map((key, at) => item(taskItem(key), at))];
  const runData: Record<string, object[]> = {
    Trigger: [{ startTime: 0, source: [], data: { main } }],
  };
  for (const [
    at,
    [node, [previousNode, previousNodeOutput, previousNodeRun], ...outputs],
  ] of runs.entries()) {
    const source = [{ previousNode, previousNodeOutput, previousNodeRun }];
    (runData[node] ??= []).push({ startTime: at + 1, source, data: { main: outputs } });
  }
  const resultData = { runData, lastNodeExecuted: runs.at(-1)?.[0] ?? 'Trigger' };
  return { resultData, executionData: { contextData: { flow } } } as unknown as IRunExecutionData;
}

/** Returns each task's result, or the reason why it has no result. */
const resultsOf = (keys: readonly string[], ...runs: Run[]) =>
  [...(taskOutputsOf({} as never, '1', recordOf(keys, runs))?.values() ?? [])].map((output) => {
    if (output.kind === 'json') return JSON.parse(output.json) as unknown;
    return output.kind === 'omitted' ? output.reason : output.kind;
  });

const [ONE, TWO] = [{ n: 1 }, { n: 2 }];
const circular: IDataObject = {};
circular.self = circular;

test.each<[string, Run[], unknown]>([
  ['is the trigger item without "swarm" if no other node ran', [], { task_id: 'a' }],
  ['is the JSON of a single output item', [['Set', ['Trigger'], [item(ONE, 0)]]], ONE],
  [
    'is a list for several output items',
    [['Split', ['Trigger'], [item(ONE), item(TWO)]]],
    [ONE, TWO],
  ],
  ['is absent if there are no output items', [['Split', ['Trigger'], []]], 'none'],
  [
    'includes both outputs of an If node',
    [['If', ['Trigger'], [item(ONE)], [item(TWO)]]],
    [ONE, TWO],
  ],
  [
    'excludes the items that a Filter discarded',
    [['Filter', ['Trigger'], [item(ONE)], [item(TWO)]]],
    ONE,
  ],
  [
    'is absent after a sub-workflow that is not awaited',
    [['Call', ['Trigger'], [item(ONE)]]],
    'deferred',
  ],
  [
    'includes only the Done output of a loop',
    [
      ['Loop', ['Trigger'], [], [item(ONE)]],
      ['Set', ['Loop', 1], [item(TWO)]],
      ['Loop', ['Set'], [item(TWO)], []],
    ],
    TWO,
  ],
  [
    'includes both runs of a node that ran twice',
    [
      ['If', ['Trigger'], [item(ONE)], [item(TWO)]],
      ['Set', ['If', 0], [item(ONE)]],
      ['Set', ['If', 1], [item(TWO)]],
    ],
    [ONE, TWO],
  ],
  [
    'has delivery tokens removed at any depth',
    [
      [
        'Set',
        ['Trigger'],
        [item({ all: [taskItem('a')], text: `is ${deliveryOf('a')}`, swarm: 'bees' })],
      ],
    ],
    { all: [{ task_id: 'a' }], text: 'is ***', swarm: 'bees' },
  ],
  ['is omitted if it is circular', [['Code', ['Trigger'], [item(circular)]]], 'not_json'],
  ['is omitted if it is too deep', [['Code', ['Trigger'], [item(deepObject(2001))]]], 'not_json'],
])(
  "when the workflow's output is used as a task's result, the result %s",
  (_title, runs, result) => {
    expect(resultsOf(['a'], ...runs)).toEqual([result]);
  },
);

/** An item that Loop Over Items has kept from an earlier input. */
const kept = (json: IDataObject, at: number, previousNode: string, previousNodeRun = 0) => ({
  json,
  pairedItem: { item: at, sourceOverwrite: { previousNode, previousNodeRun } },
});

const UNPAIRED = ['not_paired', 'not_paired'];

test.each<[string, Run[], unknown[]]>([
  ['follow paired items', [['Sort', ['Trigger'], [item(TWO, 1), item(ONE, 0)]]], [ONE, TWO]],
  [
    'come from the last node of each branch',
    [
      ['If', ['Trigger'], [item({}, 1)], [item({}, 0)]],
      ['True', ['If', 0], [item(TWO)]],
      ['False', ['If', 1], [item(ONE)]],
    ],
    [ONE, TWO],
  ],
  [
    'lack the task that a Filter discarded',
    [
      ['Filter', ['Trigger'], [item({}, 1)], [item({}, 0)]],
      ['Set', ['Filter'], [item(TWO, 0)]],
    ],
    ['none', TWO],
  ],
  [
    'are omitted without pairing',
    [['Code', ['Trigger'], [item(ONE), item(TWO), item(TWO)]]],
    UNPAIRED,
  ],
  [
    'follow the items of a loop through its passes',
    [
      ['Loop', ['Trigger'], [], [item({}, 0)]],
      ['Set', ['Loop', 1, 0], [item(ONE, 0)]],
      ['Loop', ['Set', 0, 0], [], [kept({}, 1, 'Trigger')]],
      ['Set', ['Loop', 1, 1], [item(TWO, 0)]],
      ['Loop', ['Set', 0, 1], [kept(ONE, 0, 'Set', 0), kept(TWO, 0, 'Set', 1)], []],
    ],
    [ONE, TWO],
  ],
  ['are omitted after Aggregate', [['Aggregate', ['Trigger'], [item(ONE, 0, 1)]]], UNPAIRED],
  [
    'are omitted after a summary that n8n paired with the first item',
    [
      ['Code', ['Trigger'], [item({ sum: 3 }, 0)]],
      ['Set', ['Code'], [item({ sum: 3 }, 0)]],
    ],
    UNPAIRED,
  ],
  [
    'are omitted when an item and its paired item name different tasks',
    [['Code', ['Trigger'], [item(taskItem('b'), 0), item(taskItem('a'), 1)]]],
    UNPAIRED,
  ],
])('the results of a batch of tasks %s', (_title, runs, results) => {
  expect(resultsOf(['a', 'b'], ...runs)).toEqual(results);
});

test('a task in a batch keeps its result when a later workflow branch aggregates the other tasks', () => {
  const runs: Run[] = [
    ['If', ['Trigger'], [item({}, 0)], [item({}, 1), item({}, 2)]],
    ['True', ['If', 0], [item(ONE, 0)]],
    ['Aggregate', ['If', 1], [item({}, 0, 1)]],
    ['Set', ['Aggregate'], [item(TWO, 0)]],
  ];
  expect(resultsOf(['a', 'b', 'c'], ...runs)).toEqual([ONE, ...UNPAIRED]);
});

test('no results are collected from an execution unless its trigger requested them', () => {
  const record = { ...recordOf(['a'], []), executionData: { contextData: {} } };
  expect(taskOutputsOf({} as never, '1', record as IRunExecutionData)).toBeUndefined();
});
