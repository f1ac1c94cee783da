import { INTERNALS, type InternalId } from '../../../../../nodes/lib/n8nInternals/access/catalog';
import { forgetMissing } from '../../../../../nodes/lib/n8nInternals/access/report';
import { n8nService } from '../../../../../nodes/lib/n8nInternals/access/services';
import {
  checkActivation,
  checkExecutionStart,
  checkNode,
  checkRetry,
  checkSubNode,
} from '../../../../../nodes/lib/n8nInternals/checks';
import { readSavedExecution } from '../../../../../nodes/lib/n8nInternals/otherExecutions/savedExecution';

const mockCancellationErrors = { ManualExecutionCancelledError: true };
jest.mock('n8n-workflow', () => {
  const actual = jest.requireActual<object>('n8n-workflow');
  return new Proxy(actual, {
    has: (target, name) =>
      name === 'ManualExecutionCancelledError' ? mockCancellationErrors[name] : name in target,
  });
});

jest.mock('../../../../../nodes/lib/n8nInternals/access/services');

/** Mocks an n8n that has this configuration, but none of the services that restart triggers. */
const configurePublication = (config: object | undefined) =>
  jest
    .mocked(n8nService)
    .mockImplementation((name) => (name === 'WorkflowsConfig' ? config : undefined));

beforeEach(() => {
  configurePublication({ useWorkflowPublicationService: false });
  process.env.N8N_VERSION = '3.1.4';
});
afterEach(() => {
  delete process.env.N8N_VERSION;
  forgetMissing();
});

/** Mocks a node context that has every n8n internal except the property at the dotted `path`. */
function contextWithout(path = '', mode = 'trigger') {
  const node = { name: 'Trigger' };
  const error = jest.fn<undefined, [string, { internal: InternalId }]>();
  const context = {
    logger: { error },
    getNode: () => node,
    getMode: () => mode,
    getExecutionContext: () => ({
      triggerNode: { type: 'n8n-nodes-agent-swarm.agentSwarmTrigger' },
    }),
    getCredentials: () => Promise.reject(new Error('no credential')),
    additionalData: {
      hooks: { addHandler: () => undefined, workflowData: {} },
      executionTimeoutTimestamp: undefined,
      rootExecutionMode: 'trigger',
      getRunExecutionData: () => Promise.resolve({ results: 'in another shape' }),
      webhookWaitingBaseUrl: 'http://n8n/webhook-waiting',
    },
    runExecutionData: {
      resumeToken: 'secret',
      resultData: { runData: {} },
      executionData: { runtimeData: { source: mode } },
    },
    workflow: { nodes: { Trigger: node }, settings: {} },
    executeData: { node },
    parentNode: node,
  };
  const steps = path.split('.');
  const last = steps.pop() ?? '';
  Reflect.deleteProperty(
    steps.reduce<object>((at, step) => Reflect.get(at, step) as object, context),
    last,
  );
  const reported = () => error.mock.calls.map(([, { internal }]) => internal);
  return { context: context as never, error, reported };
}

const CHECKS = [checkActivation, checkExecutionStart, checkNode, checkRetry, checkSubNode];

test('no problem is reported when every n8n internal is present', () => {
  const { context, reported } = contextWithout();
  for (const check of CHECKS) check(context);
  expect(reported()).toEqual([]);
});

test.each<[path: string, reported: InternalId, check: (context: never) => void, mode?: string]>([
  ['additionalData.getRunExecutionData', 'execution_lookup', checkActivation],
  ['additionalData.webhookWaitingBaseUrl', 'resume_url', checkActivation],
  ['additionalData.hooks', 'execution_hooks', checkExecutionStart],
  ['additionalData.hooks.addHandler', 'execution_hooks', checkNode],
  ['runExecutionData.resumeToken', 'execution_retry', checkRetry, 'retry'],
  ['additionalData.hooks.workflowData', 'execution_timeout', checkExecutionStart],
  ['additionalData.executionTimeoutTimestamp', 'execution_timeout', checkExecutionStart],
  ['additionalData.rootExecutionMode', 'execution_mode', checkNode, 'integrated'],
  ['runExecutionData', 'execution_record', checkExecutionStart],
  ['runExecutionData.resultData', 'execution_record', checkNode],
  ['runExecutionData.resumeToken', 'resume_token', checkExecutionStart],
  ['runExecutionData.executionData.runtimeData', 'execution_mode', checkExecutionStart],
  ['workflow.nodes', 'workflow_nodes', checkExecutionStart],
  ['executeData', 'workflow_nodes', checkExecutionStart],
  ['parentNode', 'parent_node', checkSubNode],
])(
  'if n8n lacks the property %s, one error is logged about the internal API %s',
  (...[path, id, check, mode]) => {
    const { context, error, reported } = contextWithout(path, mode);
    check(context);
    check(context);
    expect(reported()).toEqual([id]);
    const { problem, effect } = INTERNALS[id];
    expect(error.mock.calls[0]?.[0]).toContain(`On n8n 3.1.4, ${problem}. ${effect}`);
  },
);

test.each([
  ['3.1.4', { useWorkflowPublicationService: true }, ['failed_triggers']],
  ['3.1.4', {}, ['failed_triggers']],
  ['2.100.0', undefined, ['failed_triggers']],
  ['2.5.0', {}, []],
])('n8n %s with the settings %j and no publication service reports %j', (version, config, ids) => {
  process.env.N8N_VERSION = version;
  configurePublication(config);
  const { context, reported } = contextWithout();
  checkActivation(context);
  expect(reported()).toEqual(ids);
});

test('n8n before 2.14 is not expected to have a resume token', () => {
  process.env.N8N_VERSION = '2.13.1';
  const { context, reported } = contextWithout('runExecutionData.resumeToken');
  checkExecutionStart(context);
  expect(reported()).toEqual([]);
});

test('a problem is reported if n8n-workflow does not export the expected cancellation error', () => {
  const { context, reported } = contextWithout();
  mockCancellationErrors.ManualExecutionCancelledError = false;
  checkActivation(context);
  mockCancellationErrors.ManualExecutionCancelledError = true;
  expect(reported()).toEqual(['cancellation_errors']);
});

test('a saved execution in an unknown format is reported, and not taken for a success', async () => {
  const { context, reported } = contextWithout();
  expect(await readSavedExecution(context, '17')).toEqual({ kind: 'unknown' });
  expect(reported()).toEqual(['execution_lookup']);
});
