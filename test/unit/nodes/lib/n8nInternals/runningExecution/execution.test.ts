import { isTest } from '../../../../../../nodes/lib/n8nInternals/runningExecution/execution';

const source = (mode: string) => ({ version: 1, establishedAt: 1, source: mode });
const calledBy = (mode: string) => ({ executionId: '1', executionContext: source(mode) });

test.each<[title: string, isTest: boolean, mode: string, data: object, more?: object]>([
  ['in the editor', true, 'manual', {}],
  ['in an evaluation', true, 'evaluation', {}],
  ['in a sub-workflow of a test', true, 'integrated', {}, { rootExecutionMode: 'manual' }],
  // A sub-workflow cannot rely on `rootExecutionMode` in n8n 2.0, or after a Wait node in any version. In those cases,
  // `isTest` reads the mode from the parent execution's saved context.
  [
    'in a sub-workflow whose saved parent context is manual',
    true,
    'integrated',
    { parentExecution: calledBy('manual'), executionData: { runtimeData: source('integrated') } },
  ],
  [
    'that is retried after a test',
    true,
    'retry',
    { executionData: { runtimeData: source('manual') } },
  ],
  ['of a task', false, 'trigger', { executionData: { runtimeData: source('trigger') } }],
  [
    'of a task that is retried manually',
    false,
    'retry',
    { executionData: { runtimeData: source('trigger') } },
  ],
  [
    'in a sub-workflow of a task',
    false,
    'integrated',
    { parentExecution: calledBy('trigger') },
    { rootExecutionMode: 'trigger' },
  ],
])(
  'for an execution %s, `isTest` returns %s',
  (_title, expected, mode, runExecutionData, additionalData = {}) => {
    const context = { getMode: () => mode, runExecutionData, additionalData };
    expect(isTest(context as never)).toBe(expected);
  },
);
