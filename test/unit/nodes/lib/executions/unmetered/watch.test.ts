import type { IExecuteFunctions, INode, ITaskData } from 'n8n-workflow';

import { markMetered, markMeteredByName } from '../../../../../../nodes/lib/executions/meteredRuns';
import { watchPaidNodes } from '../../../../../../nodes/lib/executions/unmetered/watch';
import { recordUnmetered, type RedisSettings } from '../../../../../../src';

jest.mock('../../../../../../src/llm/spending/unmetered', () => ({ recordUnmetered: jest.fn() }));
beforeEach(() => jest.mocked(recordUnmetered).mockReset().mockResolvedValue(false));

const AI = '@n8n/n8n-nodes-langchain.';
const nodeOf = (name: string, type: string, parameters: object = {}) =>
  ({ name, type, typeVersion: 2, parameters }) as INode;
const TRIGGER = nodeOf('Trigger', 'n8n-nodes-agent-swarm.agentSwarmTrigger');
const VENDOR = nodeOf('Vendor', `${AI}openAi`);
const MODEL = nodeOf('Model', `${AI}lmChatOpenAi`);
const SELECTOR = nodeOf('Selector', `${AI}modelSelector`);
const limit = (budget: object) =>
  nodeOf('Limit', 'n8n-nodes-agent-swarm.rateLimitedChatModel', { budget });

/**
 * Starts watching a mock execution for paid nodes that run unmetered. Tests play n8n's part: `add` records a node run,
 * and `emit` fires a hook.
 */
async function start(nodes: INode[], hasHooks = true) {
  const runData: Record<string, Partial<ITaskData>[]> = {};
  const handlers: [string, (node: string) => unknown][] = [];
  const addHandler = (...handler: (typeof handlers)[number]) => handlers.push(handler);
  const shared = {
    additionalData: { hooks: hasHooks ? { addHandler } : {}, executeWorkflow: jest.fn() },
    runExecutionData: { resultData: { runData }, executionData: { contextData: {} } },
    workflow: {
      nodes: Object.fromEntries([TRIGGER, ...nodes].map((node) => [node.name, node])),
      connectionsBySourceNode: {
        Trigger: { main: [[{ node: 'Vendor' }]] },
        Community: { ai_languageModel: [[{ node: 'Limit' }]] },
      },
    },
    getMode: () => 'trigger',
    getWorkflow: () => ({ id: 'w', name: 'Work' }),
    getExecutionContext: () => ({ triggerNode: TRIGGER }),
  };
  const contextOf = (node: INode, running = node) =>
    ({
      ...shared,
      getNode: () => node,
      executeData: { node: running },
    }) as unknown as IExecuteFunctions;
  const emit = async (event: string, node: string) => {
    for (const [name, handler] of handlers) if (name === event) await handler(node);
  };
  await watchPaidNodes(contextOf(TRIGGER), {} as RedisSettings, []);
  let startTime = 0;
  return {
    contextOf,
    emit,
    handlers,
    hints: (node: string) =>
      runData[node]?.flatMap(({ hints = [] }) => hints.map(({ message }) => message)),
    add(node: string, run: Partial<ITaskData> = {}) {
      (runData[node] ??= []).push({
        executionStatus: 'success',
        source: [],
        startTime: (startTime += 1),
        ...run,
      });
    },
  };
}

const requestFor = (previousNode: string) => ({ source: [{ previousNode }], inputOverride: {} });
const changes = () =>
  jest
    .mocked(recordUnmetered)
    .mock.calls.flatMap(([, , { added, removed }]) => [
      ...added.map((name) => `+${name}`),
      ...removed.map((name) => `-${name}`),
    ]);

test('a workflow is not watched for unmetered usage if it has neither paid nodes nor sub-workflows', async () => {
  const { handlers } = await start([nodeOf('Local', `${AI}lmChatOllama`)]);
  expect([handlers, changes()]).toEqual([[], []]);
});

test("Report Usage clears a node's unmetered entry and warning until the node runs again", async () => {
  const { add, emit, contextOf, hints } = await start([VENDOR, limit({ maxCostPerDay: 0 })]);
  add('Vendor');
  await emit('nodeExecuteAfter', 'Vendor');
  expect(hints('Vendor')).toEqual([expect.stringContaining('The budget does not apply')]);
  markMeteredByName(contextOf(TRIGGER), 'Vendor');
  await emit('nodeExecuteAfter', 'Report');
  expect(hints('Vendor')).toEqual([]);
  add('Vendor');
  await emit('nodeExecuteAfter', 'Vendor');
  expect(changes()).toEqual(['+Vendor', '-Vendor', '+Vendor']);
});

test('an unmetered node gets no budget warning if the budget sets no limit', async () => {
  const { add, emit, hints } = await start([
    VENDOR,
    limit({ name: 'shared', maxCostPerDay: null }),
  ]);
  add('Vendor');
  await emit('nodeExecuteAfter', 'Vendor');
  expect([changes(), hints('Vendor')]).toEqual([['+Vendor'], []]);
});

test("a community package's chat model is listed only for requests that bypass Rate-Limited Chat Model", async () => {
  const credentials = { openAiApi: { id: '1', name: 'Key' } };
  const model = { ...nodeOf('Community', 'n8n-nodes-other.model'), credentials };
  const { add, emit } = await start([model, limit({})]);
  add('Community', requestFor('Limit'));
  await emit('nodeExecuteAfter', 'Community');
  expect(changes()).toEqual([]);
  add('Community', requestFor('Agent'));
  await emit('nodeExecuteAfter', 'Community');
  expect(changes()).toEqual(['+Community']);
});

test('retries within one metered run of a node do not mark its next run as metered', async () => {
  const { add, emit, contextOf } = await start([VENDOR]);
  for (let tries = 0; tries < 3; tries += 1) markMetered(contextOf(VENDOR));
  add('Vendor');
  await emit('nodeExecuteAfter', 'Vendor');
  expect(changes()).toEqual([]);
  add('Vendor');
  await emit('nodeExecuteAfter', 'Vendor');
  expect(changes()).toEqual(['+Vendor']);
});

test('a model behind a Model Selector is listed as unmetered only when a request bypasses Rate-Limited Chat Model', async () => {
  const { add, emit } = await start([MODEL, SELECTOR, limit({})]);
  for (const [consumer, expected] of [
    ['Limit', []],
    ['Agent', ['+Model']],
  ] as const) {
    add('Selector', requestFor(consumer));
    add('Model', requestFor('Selector'));
    await emit('nodeExecuteAfter', 'Model');
    expect(changes()).toEqual(expected);
  }
});

test('a model that failed to initialise and a tool call that never ran are not listed as unmetered', async () => {
  const { add, emit } = await start([MODEL, VENDOR]);
  add('Model', { executionStatus: 'error' });
  add('Vendor', { ...requestFor('Agent'), executionStatus: undefined });
  await emit('workflowExecuteAfter', '');
  expect(changes()).toEqual([]);
});

test('without metering, a paid node is recorded as unmetered when it starts, in case it never finishes', async () => {
  const { emit } = await start([VENDOR]);
  await emit('nodeExecuteBefore', 'Vendor');
  expect(changes()).toEqual(['+Vendor']);
});

test("without n8n's hooks, every reachable paid node is listed as unmetered", async () => {
  await start([VENDOR, MODEL], false);
  expect(changes()).toEqual(['+Vendor']);
});

test('a failed write to Redis does not fail the execution', async () => {
  jest.mocked(recordUnmetered).mockRejectedValue(new Error('OOM'));
  const { add, emit } = await start([VENDOR]);
  add('Vendor');
  await expect(emit('nodeExecuteAfter', 'Vendor')).resolves.toBeUndefined();
});
