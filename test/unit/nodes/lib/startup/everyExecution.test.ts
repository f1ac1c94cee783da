import type { IExecuteFunctions, INodeType } from 'n8n-workflow';

import type { MeteringPlan } from '../../../../../nodes/lib/executions/meteringPlan';
import { followTasks } from '../../../../../nodes/lib/startup/everyExecution';
import { ExecutionMeter } from '../../../../../nodes/lib/metering/executionMeter';
import { meterOf, startMetering } from '../../../../../nodes/lib/metering/meterExecution';
import {
  hasExecutionEvents,
  onExecutionStart,
} from '../../../../../nodes/lib/n8nInternals/runningExecution/lifecycle';
import { TEST_TOKEN } from '../../../../../src/base/redis/deliveryToken';

const mockListeners: ((event: object) => void)[] = [];
let mockVersion = '2.40.7';
jest.mock('../../../../../nodes/lib/n8nInternals/access/environment', () => ({
  n8nVersion: () => mockVersion,
}));
jest.mock('../../../../../nodes/lib/n8nInternals/access/services', () => ({
  n8nModule: () => ({
    Service: () => () => undefined,
    OnLifecycleEvent:
      () =>
      (_type: object, _name: string, { value }: { value: () => void }) =>
        mockListeners.push(value),
  }),
}));

beforeEach(() => {
  mockVersion = '2.40.7';
  followTasks();
});

type Flow = { agentSwarmMetering?: MeteringPlan; agentSwarmMeteringSignature?: string };

/** Mocks an execution, and announces it as n8n does. `run` runs a node. */
function announce(
  flow: Flow = {},
  { id = 'w', establishedAt = 1, source = 'trigger', caller = {} } = {},
) {
  const execute = jest.fn(async () => []);
  const registry = {
    getByNameAndVersion: (_name: string) => ({ description: {}, execute }) as unknown as INodeType,
  };
  const workflow = { nodeTypes: registry, nodes: {} };
  const runtimeData = { source, establishedAt };
  const executionData = { runtimeData, contextData: { flow }, nodeExecutionStack: [] };
  const record = {
    executionData,
    parentExecution: { executionContext: caller },
    resultData: { runData: {} },
  };
  const getCredentials = jest.fn(async () => ({ redisHost: 'localhost' }));
  const context = {
    ...{ workflow, getCredentials, runExecutionData: record, node: { name: 'Node', type: 'any' } },
    additionalData: { hooks: { addHandler: () => undefined } },
    instanceSettings: { hmacSignatureSecret: 'secret' },
    getNode(this: { node: object }) {
      return this.node;
    },
    getWorkflow: () => ({ id }),
    getMode: () => source,
    continueOnFail: () => false,
    getExecutionId: () => '1',
    getExecutionContext: () => ({ triggerNode: { type: 'any' }, ...runtimeData }),
  } as unknown as IExecuteFunctions;
  const executionContext = context.getExecutionContext();
  context.getExecutionContext = () => executionContext;
  mockListeners[0]?.({ workflowInstance: workflow, executionData: record });
  const run = async () =>
    await workflow.nodeTypes.getByNameAndVersion('any').execute?.call(context);
  return {
    context,
    flow,
    run,
    execute,
    getCredentials,
    isUntouched: workflow.nodeTypes === registry,
  };
}

function startTask() {
  const { context, flow } = announce();
  const source = {
    type: 'trigger',
    typeVersion: 4,
    credentials: { agentSwarmApi: { id: 'own', name: 'Own' } },
  };
  const tasks = [{ delivery: TEST_TOKEN, budget: { perTask: 111, ifUsedUp: 'hold' } } as const];
  const plan = {
    trigger: 'Trigger',
    source,
    tasks,
    timeZone: 'UTC',
    maxMs: 0,
    reusesResponses: true,
    prices: [],
  };
  startMetering(context, new ExecutionMeter(plan, {} as never));
  return { context, source, saved: JSON.stringify(flow), caller: context.getExecutionContext() };
}

test('a resumed execution is metered with its saved plan', async () => {
  const { context, run, execute } = announce(JSON.parse(startTask().saved) as Flow);
  await run();
  expect(meterOf(context)?.plan.trigger).toBe('Trigger');
  expect(execute).toHaveBeenCalledTimes(1);
});

test.each([
  ['names another credential', ['"own"', '"other"'], {}],
  ['has another budget', [':111', ':999'], {}],
  ['has no signature', ['Signature', 'Other'], {}],
  ['was copied to another workflow', ['', ''], { id: 'other' }],
  ['was copied to another execution', ['', ''], { establishedAt: 2 }],
] as const)(
  'a plan that %s opens no credential and runs no node, even on a retry',
  async (_case, [from, to], where) => {
    const { run, execute, getCredentials } = announce(
      JSON.parse(startTask().saved.replace(from, to)) as Flow,
      where,
    );
    await expect(run()).rejects.toThrow('do not come from its task');
    await expect(run()).rejects.toThrow('do not come from its task');
    expect([getCredentials.mock.calls, execute.mock.calls]).toEqual([[], []]);
  },
);

test('a sub-workflow inherits the meter, unless a node has changed its plan', async () => {
  const { context, source, caller } = startTask();
  const called = announce({}, { source: 'integrated', caller });
  await called.run();
  expect(meterOf(called.context)).toBe(meterOf(context));
  source.credentials.agentSwarmApi.id = 'other';
  await expect(announce({}, { source: 'integrated', caller }).run()).rejects.toThrow(
    'do not come from its task',
  );
});

test('a resumed execution whose credential was deleted fails with the remedy', async () => {
  const { run, execute, getCredentials } = announce(JSON.parse(startTask().saved) as Flow);
  getCredentials.mockRejectedValue(new Error('It does not exist'));
  await expect(run()).rejects.toMatchObject({
    description: expect.stringContaining('credential in "Trigger"'),
  });
  expect(execute).not.toHaveBeenCalled();
});

test("a task's error workflow and other executions stay untouched", () => {
  const { caller } = startTask();
  for (const where of [
    { source: 'error', caller },
    { source: 'integrated' },
    { source: 'webhook' },
  ])
    expect(announce({}, where)).toEqual(expect.objectContaining({ isUntouched: true, flow: {} }));
});

test('a reloaded package replaces the listener, whose errors fail no execution', () => {
  const handler = jest.fn(() => {
    throw new Error('A bug');
  });
  onExecutionStart(handler);
  expect(() => announce()).not.toThrow();
  expect(handler).toHaveBeenCalledTimes(1);
  expect(mockListeners).toHaveLength(3);
});

test.each([
  ['2.0.0', false],
  ['2.9.4', false],
  ['2.29.1', false],
  ['2.30.0', true],
  ['2.100.0', true],
  ['3.0.0', true],
])('for n8n %s, it is %s that metering relies on its events', (version, expected) => {
  mockVersion = version;
  expect(hasExecutionEvents()).toBe(expected);
});
