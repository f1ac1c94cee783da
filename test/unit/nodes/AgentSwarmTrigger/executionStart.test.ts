import type {
  IExecuteFunctions,
  IRunExecutionData,
  ITriggerFunctions,
  IWorkflowSettings,
} from 'n8n-workflow';

import { beginExecution } from '../../../../nodes/AgentSwarmTrigger/executionStart';
import { n8nRuns } from '../../../../nodes/lib/executions/runHost';

/** Returns an execution's outcome as the trigger sees it. `saved` is the execution's data in n8n's database. */
const endOf = (saved: object | undefined, settings: IWorkflowSettings) => {
  const context = {
    getNode: () => ({ typeVersion: 5 }),
    getWorkflow: () => ({ id: 'worker' }),
    getWorkflowSettings: () => settings,
    additionalData: { getRunExecutionData: () => Promise.resolve(saved as IRunExecutionData) },
  };
  return n8nRuns(context as unknown as ITriggerFunctions).endOf?.('17');
};
const NO_SUCCESSES: IWorkflowSettings = { saveDataSuccessExecution: 'none' };
const NO_ERRORS: IWorkflowSettings = { saveDataErrorExecution: 'none' };
const PROGRESS: IWorkflowSettings = { saveExecutionProgress: true };

const to = (node: string) => ({ node, type: 'main', index: 0 });
const CONNECTIONS = {
  Trigger: { main: [[to('Wait')]] },
  Wait: { main: [[to('Slow')]] },
  Slow: { main: [[to('Good'), to('Merge')], [to('Bad')]] },
};
/** Builds the run data of a node. `outputs` gives the number of items at each output. */
const ran = (previousNode: string, outputs: number[], startTime = 1_700_000_000_000) => ({
  startTime,
  executionTime: 5,
  source: [{ previousNode, previousNodeOutput: 0, previousNodeRun: 0 }],
  data: { main: outputs.map((count) => Array.from({ length: count }, () => ({ json: {} }))) },
});
/**
 * Builds the data that n8n saves for an execution without an error. The data includes the workflow's connections,
 * because the trigger needs them to detect a timeout.
 */
const withoutError = (runData: Record<string, object[]>, more: object = {}) => ({
  resultData: {
    runData: { Trigger: [ran('', [1])], Wait: [ran('Trigger', [1])], ...runData },
    lastNodeExecuted: 'Slow',
  },
  executionData: {
    contextData: { flow: { agentSwarmConnections: CONNECTIONS } },
    nodeExecutionStack: [],
    waitingExecution: {},
    ...more,
  },
});
const MERGE = { waitingExecution: { Merge: { 0: { main: [[{ json: {} }], null] } } } };
const WAIT_TILL = '2027-01-01T00:00:00.000Z';
const HTTP_ERROR = { name: 'NodeApiError', message: 'no', httpCode: '404', stack: 'secret' };
const TIMEOUT = { kind: 'failed', error: { name: 'RunTimeout', execution: '17' } };

test.each<[title: string, saved: object | undefined, end: object | undefined, IWorkflowSettings?]>([
  [
    'a wake-up time',
    { resultData: { runData: {} }, waitTill: WAIT_TILL },
    { kind: 'waiting', untilMs: Date.parse(WAIT_TILL) },
  ],
  [
    'a node that is yet to run',
    { resultData: { runData: {} }, executionData: { nodeExecutionStack: [{ node: {} }] } },
    { kind: 'waiting' },
  ],
  ['no error', { resultData: { runData: {} } }, { kind: 'succeeded' }],
  [
    'an error',
    { resultData: { error: HTTP_ERROR }, waitTill: WAIT_TILL },
    {
      kind: 'failed',
      error: { name: 'NodeApiError', message: 'no', httpStatus: 404, execution: '17' },
    },
  ],
  [
    'a manual cancellation error',
    { resultData: { error: { name: 'ManualExecutionCancelledError', message: 'x' } } },
    { kind: 'stopped' },
  ],
  // A missing record can reveal the outcome. For example, if n8n saves only failed executions, an execution without a
  // record has succeeded.
  ['no data, because successes are not saved', undefined, { kind: 'succeeded' }, NO_SUCCESSES],
  ['no data, because errors are not saved', undefined, { kind: 'failed' }, NO_ERRORS],
  ['no data, because nothing is saved', undefined, undefined, { ...NO_SUCCESSES, ...NO_ERRORS }],
  ['no data, because somebody deleted it', undefined, undefined],
  ['no run of the node that had to follow', withoutError({}), TIMEOUT],
  [
    'no second run of a node in a loop',
    withoutError({ Wait: [ran('Trigger', [1]), ran('Slow', [1])], Slow: [ran('Wait', [0, 0])] }),
    TIMEOUT,
  ],
  [
    'a Merge that never got all its inputs',
    withoutError({ Slow: [ran('Wait', [1, 0])], Good: [ran('Slow', [1])] }, MERGE),
    { kind: 'succeeded' },
  ],
  [
    'no connections, because it has no timeout',
    withoutError({}, { contextData: {} }),
    { kind: 'succeeded' },
  ],
  [
    'a node that has just ended, with saved progress',
    withoutError({ Slow: [ran('Wait', [1, 0], Date.now())] }, MERGE),
    { kind: 'waiting' },
    PROGRESS,
  ],
  [
    'no items at its last node, with saved progress',
    withoutError({ Slow: [ran('Wait', [0, 0])] }),
    { kind: 'succeeded' },
    PROGRESS,
  ],
])(
  "an execution's outcome is inferred from a saved record with %s",
  async (_title, saved, end, settings = {}) => {
    const found = await endOf(saved, settings);
    if (end === undefined) expect(found).toBeUndefined();
    else expect(found).toMatchObject(end);
    expect(JSON.stringify(found) ?? '').not.toContain('secret');
  },
);

test.each([
  ['stored in the execution', 'v1', 3, { agentSwarmConnections: CONNECTIONS }],
  // The trigger stores the workflow's connections, so that it can find nodes that should have run but did not. Such a
  // node suggests a timeout. This check is unreliable if a node can end without output. Two nodes can do that: Merge
  // with execution order v0, and version 1 of Loop Over Items.
  ['not stored with the old execution order', 'v0', 3, {}],
  ['not stored with a loop of version 1', 'v1', 1, {}],
] as const)(
  "a workflow's connections are stored only if they can be used to detect a timeout (%s)",
  async (_how, executionOrder, typeVersion, stored) => {
    const flow = {};
    const nodes = [{ type: 'n8n-nodes-base.splitInBatches', typeVersion }];
    const workflowData = { settings: { executionOrder }, nodes, connections: CONNECTIONS };
    const context = {
      getInputData: () => [],
      getMode: () => 'trigger',
      getContext: () => flow,
      getExecutionId: () => '17',
      getNode: () => ({ name: 'Trigger' }),
      getNodeParameter: () => ({}),
      getCredentials: () => Promise.reject(new Error('none')),
      additionalData: {
        executionTimeoutTimestamp: 1,
        hooks: { addHandler: () => undefined, workflowData },
      },
    };
    await beginExecution(context as unknown as IExecuteFunctions);
    expect(flow).toEqual(stored);
  },
);
