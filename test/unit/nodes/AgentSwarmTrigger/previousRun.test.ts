import type { IRunExecutionData } from 'n8n-workflow';

import { rewindPreviousRun } from '../../../../nodes/AgentSwarmTrigger/previousRun';
import type { WorkflowGraph } from '../../../../nodes/lib/n8nInternals/runData/nodeRuns';

type NodeSketch = readonly [type: string, parameters?: object];

/** Rewinds an execution of three nodes in sequence, of which the second has failed. */
function failedNodeOf(...sketches: [NodeSketch, NodeSketch, NodeSketch]) {
  const nodes = sketches.map(([type, parameters = {}], at) => ({
    name: ['Earlier', 'Failed', 'Later'][at],
    type: type.includes('.') ? type : `n8n-nodes-base.${type}`,
    parameters,
  }));
  const to = (node: string) => ({ main: [[{ node, type: 'main', index: 0 }]] });
  const workflow = { nodes, connections: { Earlier: to('Failed'), Failed: to('Later') } };
  const error = { message: 'HTTP 503' };
  const data = { main: [[{ json: {} }]] };
  const source = [{ previousNode: 'Earlier' }];
  const runData = {
    Earlier: [{ startTime: 1, executionIndex: 0, source: [], data }],
    Failed: [{ startTime: 2, executionIndex: 1, source, error }],
  };
  const record = {
    resultData: { error, runData, lastNodeExecuted: 'Failed' },
    executionData: {
      contextData: {},
      nodeExecutionStack: [{ node: nodes[1], data, source: { main: source } }],
    },
  };
  return rewindPreviousRun(
    record as unknown as IRunExecutionData,
    workflow as unknown as WorkflowGraph,
  ).failed;
}

const REQUEST: NodeSketch = ['httpRequest'];
const SENDS_ID: NodeSketch = ['httpRequest', { jsonBody: '={{ [$execution.id] }}' }];
const STATIC_DATA: NodeSketch = ['code', { jsCode: "return $getWorkflowStaticData('global')" }];
const vectorStore = (mode: string): NodeSketch => [
  '@n8n/n8n-nodes-langchain.vectorStoreInMemory',
  { mode },
];
const branchOn = (leftValue: string): NodeSketch => [
  'if',
  { conditions: { conditions: [{ leftValue }] } },
];

test.each<[string, NodeSketch]>([
  ['Stop and Error', ['stopAndError']],
  ['Code', ['code', { jsCode: "throw new Error('HTTP ' + $input.first().json.error.status)" }]],
])("a retry cannot continue at %s that only quotes a service's error", (_name, failed) => {
  expect(failedNodeOf(REQUEST, failed, REQUEST)).toBeUndefined();
});

test.each<[string, string, NodeSketch, NodeSketch, NodeSketch]>([
  [
    'a branch depends on the attempt',
    'attempt_branch',
    branchOn('={{ $json.swarm.attempt }}'),
    REQUEST,
    REQUEST,
  ],
  [
    "an earlier and the failed node use the execution's ID",
    'execution_id',
    SENDS_ID,
    SENDS_ID,
    REQUEST,
  ],
  ['a later node reads static data', 'unsaved_state', STATIC_DATA, REQUEST, STATIC_DATA],
  [
    'a later node searches a vector store',
    'unsaved_state',
    vectorStore('insert'),
    REQUEST,
    vectorStore('load'),
  ],
])('the saved output is outdated if %s', (_what, outdatedBy, ...nodes) => {
  expect(failedNodeOf(...nodes)).toMatchObject({ name: 'Failed', outdatedBy });
});

test.each<[string, NodeSketch]>([
  ['branches on its data', branchOn('={{ $json.intent }}')],
  ["uses the execution's ID", SENDS_ID],
  ['uses static data', STATIC_DATA],
  ['fills a vector store', vectorStore('insert')],
])('the saved output stays valid if only an earlier node %s', (_what, earlier) => {
  expect(failedNodeOf(earlier, REQUEST, REQUEST)).toMatchObject({
    name: 'Failed',
    outdatedBy: undefined,
  });
});
