import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import type * as Core from 'n8n-core';
import { Workflow, type INode, type INodeExecutionData, type INodeTypes } from 'n8n-workflow';

import { traceOfRun } from '../../../../nodes/lib/metering/nodeMeter';
import { TEST_TOKEN } from '../../../../src/base/redis/deliveryToken';

const AGENT = 'AI Agent';
const MODEL = 'Rate-Limited Chat Model';
const traceparent = `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`;
const task = { json: { task_id: 't', swarm: { delivery: TEST_TOKEN, traceparent } } };
/** An item without task metadata, as produced by a node that drops its input fields. */
const bare = { json: { text: 'x' }, pairedItem: { item: 0 } };

const home = mkdtempSync(join(tmpdir(), 'agent-swarm-core-'));
// Use a temporary folder, because n8n-core reads and writes its settings in `N8N_USER_FOLDER` as soon as it is loaded.
process.env.N8N_USER_FOLDER = home;
// Load n8n-core here, because an `import` would be hoisted above the assignment to `N8N_USER_FOLDER`.
const { SupplyDataContext } = jest.requireActual<typeof Core>('n8n-core');

afterAll(() => rmSync(home, { recursive: true, force: true }));

const nodeOf = (name: string, type: string): INode => ({
  id: name,
  name,
  type,
  typeVersion: 1,
  position: [0, 0],
  parameters: {},
});

/**
 * Builds the context that n8n-core gives the model sub-node of an agent in a sub-workflow. `begun` is the input of the
 * sub-workflow, and `given` is the input of the agent.
 */
function contextOf(begun: INodeExecutionData[], given: INodeExecutionData[]) {
  const type = { description: { properties: [], inputs: ['main'], outputs: ['main'] } };
  const nodeTypes = {
    getByName: () => type,
    getByNameAndVersion: () => type,
    getKnownTypes: () => ({}),
  } as unknown as INodeTypes;
  const flow = new Workflow({
    id: 'w',
    nodes: [
      nodeOf('Start', 'n8n-nodes-base.executeWorkflowTrigger'),
      nodeOf(AGENT, 'agent'),
      nodeOf(MODEL, 'model'),
    ],
    connections: {
      Start: { main: [[{ node: AGENT, type: 'main', index: 0 }]] },
      [MODEL]: { ai_languageModel: [[{ node: AGENT, type: 'ai_languageModel', index: 0 }]] },
    },
    active: false,
    nodeTypes,
  });
  const agent = flow.getNode(AGENT) as INode;
  const data = { main: [given] };
  const run = {
    executionData: { contextData: {} },
    resultData: { runData: { Start: [{ source: [], data: { main: [begun] } }] } },
  };
  return new SupplyDataContext(
    flow,
    flow.getNode(MODEL) as INode,
    { executionId: '1' } as never,
    'trigger',
    run as never,
    0,
    given,
    data,
    'ai_languageModel',
    { data, node: agent, source: { main: [{ previousNode: 'Start' }] } },
    [],
    undefined,
    agent,
  );
}

test.each([
  ["comes from the agent's input item", [], [task], traceparent],
  ['falls back to the first input item of the sub-workflow', [task], [bare], traceparent],
  ['is undefined if no item carries a traceparent', [bare], [bare], undefined],
])(
  'when an agent in a sub-workflow calls its model, the trace context %s',
  (_where, begun, given, found) => {
    expect(traceOfRun(contextOf(begun, given), 0)).toBe(found);
  },
);
