import type { ITriggerFunctions } from 'n8n-workflow';

import type * as Reporting from '../../../../../nodes/lib/executions/reportDeadLetter';
import type * as Skipping from '../../../../../nodes/lib/executions/skipErrorWorkflow';
import type { FailedTask } from '../../../../../src/base/domain/host';

// Each test loads its own copy of the modules under test, but shares the engine, which is slow to load.
const mockEngine = jest.requireActual<object>('../../../../../src/internal');
jest.doMock('../../../../../src/internal', () => mockEngine);

const mockServices: Record<string, object | undefined> = {};
jest.mock('../../../../../nodes/lib/n8nInternals/access/services', () => ({
  n8nService: (name: string) => mockServices[name],
}));

const TRIGGER = {
  name: 'Trigger',
  type: 'n8n-nodes-agent-swarm.agentSwarmTrigger',
  typeVersion: 5,
  parameters: {},
};
const builtIn = (kind: string) => ({ name: kind, type: `n8n-nodes-base.${kind}` });
const settings = { errorWorkflow: 'errors' };
const FAILED = { task: { task_id: 'a', queue: 'work' }, message: 'boom' } as FailedTask;

/** Mocks an n8n process with one published workflow, in which each of `triggers` leads to one node. */
function n8nWith(triggers: { name: string }[] = [TRIGGER], without?: string, more = {}) {
  jest.resetModules();
  const link = { main: [[{ node: 'noOp' }]] };
  const activeVersion = {
    nodes: [...triggers, builtIn('noOp')],
    connections: Object.fromEntries(triggers.map(({ name }) => [name, link])),
  };
  const get = jest.fn(async (): Promise<object> => ({ nodes: [], settings, activeVersion }));
  const started = jest.fn(async () => undefined);
  const executions = { executeErrorWorkflow: started as (...given: unknown[]) => Promise<void> };
  Object.assign(mockServices, {
    WorkflowExecutionService: executions,
    OwnershipService: { getWorkflowProjectCached: async () => ({}) },
    WorkflowProjectService: undefined,
    WorkflowRepository: { get },
    ...more,
    ...(without && { [without]: undefined }),
  });
  const logged = jest.fn();
  const context = {
    logger: { error: logged },
    getNode: () => triggers[0],
    getWorkflow: () => ({ id: 'worker' }),
    getWorkflowSettings: () => settings,
    getInstanceBaseUrl: () => 'http://n8n/',
  } as unknown as ITriggerFunctions;
  const folder = '../../../../../nodes/lib/executions';
  const skipping = jest.requireActual<typeof Skipping>(`${folder}/skipErrorWorkflow`);
  const reporting = jest.requireActual<typeof Reporting>(`${folder}/reportDeadLetter`);
  return {
    ...{ get, started, logged },
    takesOver: skipping.takeOverErrorWorkflow(context),
    report: (failed = FAILED) => reporting.reportDeadLetter(context, failed),
    /** Fails an execution, and returns whether its error workflow has started. */
    async fail(triggerNode?: object) {
      const execution = { id: '1', mode: 'trigger', executionContext: { triggerNode } };
      await executions.executeErrorWorkflow('errors', { execution, workflow: { id: 'worker' } });
      return started.mock.calls.length > 0;
    },
  };
}

afterEach(() => void jest.useRealTimers());

describe('a failed execution', () => {
  const schedule = builtIn('scheduleTrigger');

  test.each([
    ['of a task skips the error workflow', [TRIGGER, schedule], TRIGGER, false],
    ['of another trigger starts it', [TRIGGER, schedule], schedule, true],
    [
      'without a trigger skips it if only a task can be the cause',
      [TRIGGER, builtIn('webhook')],
      undefined,
      false,
    ],
    [
      'without a trigger starts it if a schedule can be the cause',
      [TRIGGER, schedule],
      undefined,
      true,
    ],
    [
      'of a trigger that has since been removed starts it',
      [{ ...TRIGGER, name: 'New' }],
      TRIGGER,
      true,
    ],
    [
      'of a trigger that has since been disabled starts it',
      [{ ...TRIGGER, disabled: true }],
      TRIGGER,
      true,
    ],
  ])('%s', async (_name, triggers, startedBy, starts) => {
    expect(await n8nWith(triggers).fail(startedBy)).toBe(starts);
  });

  test('starts the error workflow if its workflow is no longer published', async () => {
    const { get, fail } = n8nWith();
    get.mockResolvedValue({ nodes: [TRIGGER], settings, activeVersion: null });
    expect(await fail(TRIGGER)).toBe(true);
  });

  test('starts the error workflow if its workflow cannot be read', async () => {
    const { get, fail } = n8nWith();
    get.mockRejectedValue(new Error('no database'));
    expect(await fail(TRIGGER)).toBe(true);
  });
});

test('if only WorkflowProjectService knows the project, the error workflow is still taken over', () => {
  const WorkflowProjectService = { getWorkflowProjectCached: async () => ({}) };
  expect(n8nWith([TRIGGER], 'OwnershipService', { WorkflowProjectService }).takesOver).toBe(true);
});

test.each(['WorkflowExecutionService', 'OwnershipService', 'WorkflowRepository'])(
  'in an n8n without %s, nothing is skipped, and the trigger reports the missing internal',
  async (service) => {
    const { takesOver, fail, logged } = n8nWith([TRIGGER], service);
    expect([takesOver, await fail(TRIGGER)]).toEqual([false, true]);
    expect(logged.mock.calls).toEqual([
      [expect.stringContaining('runs for each failed execution'), { internal: 'error_workflow' }],
    ]);
  },
);

test('an unknown choice of Run Error Workflow is refused', () => {
  const trigger = { ...TRIGGER, parameters: { retries: { runErrorWorkflow: 'never' } } };
  expect(() => n8nWith([trigger])).toThrow('Run Error Workflow is not one of its choices');
});

test("a dead letter's error workflow starts after an hour without n8n's database", async () => {
  jest.useFakeTimers();
  const { get, started, report } = n8nWith();
  const workflow = await get();
  get.mockRejectedValue(new Error('no database'));
  const reported = report();
  await jest.advanceTimersByTimeAsync(3_600_000);
  get.mockResolvedValue(workflow);
  await Promise.all([reported, jest.runAllTimersAsync()]);
  expect(started).toHaveBeenCalledTimes(1);
});

test('an error workflow that never starts is logged with its task, and does not hold up the queue', async () => {
  jest.useFakeTimers();
  const { started, logged, report } = n8nWith();
  started.mockRejectedValue(new Error('blocked'));
  await Promise.all([report(), jest.runAllTimersAsync()]);
  expect(logged.mock.calls).toEqual([
    [expect.stringMatching(/Task "a" in queue "work" failed.*could not be started: blocked/)],
  ]);
});

test.each([
  [-1, 0],
  [60, 1],
])(
  'with a workflow timeout of %d, a stopped execution starts %d error workflows',
  async (executionTimeout, runs) => {
    const { get, started, report } = n8nWith();
    get.mockResolvedValue({ nodes: [], settings: { ...settings, executionTimeout } });
    await report({ ...FAILED, task: { ...FAILED.task, reason: 'canceled_by_user' } });
    expect(started).toHaveBeenCalledTimes(runs);
  },
);
