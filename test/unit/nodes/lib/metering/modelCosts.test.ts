import { type MoneySource, readMoney } from '../../../../../nodes/lib/metering/modelCosts';

jest.mock('../../../../../nodes/lib/executions/swarm', () => ({
  findRootExecution: () => undefined,
}));
jest.mock('../../../../../nodes/lib/n8nInternals/runningExecution/subNode', () => ({
  parentContext: (context: unknown) => context,
}));

test.each([
  ['warns in a production execution without a task', 'webhook', [], 1],
  ['does not warn in a test in the editor, which never has a task', 'manual', [], 0],
  ['does not warn in an execution with a task', 'trigger', [{ queueId: 'q', key: 'k' }], 0],
])('when Max Cost per Task is set, the model node %s', async (_case, mode, tasks, warnings) => {
  const addExecutionHints = jest.fn();
  const source = {
    context: { addExecutionHints, getMode: () => mode, getWorkflow: () => ({ id: 'w' }) },
    settings: {},
    tasks: { tasks },
    tenants: { payer: '' },
    timeZone: 'UTC',
    readBudgets: () => [{ perTask: 1 }],
    readPrices: () => () => undefined,
  } as unknown as MoneySource;
  await readMoney(source, jest.fn());
  const warning = {
    type: 'warning',
    message: expect.stringMatching(/^Max Cost per Task does not apply.*Max Cost per Swarm/),
  };
  expect(addExecutionHints.mock.calls).toMatchObject(Array(warnings).fill([warning]));
});
