import { isEngine2 } from '../../../../../../nodes/lib/n8nInternals/runningExecution/engine';
import { runInParallel } from '../../../../../../nodes/RunInParallel/run';

const contextIn = (mode: string) =>
  ({ getMode: () => mode, getWorkflowSettings: () => ({ engineType: 'v2' }) }) as never;

test('Run in Parallel rejects Engine v2 before it sends a task', async () => {
  await expect(runInParallel(contextIn('webhook'))).rejects.toThrow("is set to n8n's Engine v2");
});

test.each([
  ['manual', true],
  ['trigger', true],
  ['integrated', false],
  ['error', false],
  ['retry', false],
])(
  'for a workflow set to Engine v2 in execution mode "%s", isEngine2 returns %s',
  (mode, expected) => {
    expect(isEngine2(contextIn(mode))).toBe(expected);
  },
);

test('the engine setting is also detected on n8n 2.0, which has no getWorkflowSettings', () => {
  const context = { getMode: () => 'trigger', workflow: { settings: { engineType: 'v2' } } };
  expect(isEngine2(context as never)).toBe(true);
});
