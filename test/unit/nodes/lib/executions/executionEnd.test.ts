import {
  hasPolicyRefusalMarker,
  ManualExecutionCancelledError,
  NodeApiError,
  NodeOperationError,
  SystemShutdownExecutionCancelledError,
  TimeoutExecutionCancelledError,
  type INode,
  type IRun,
  type ITriggerFunctions,
} from 'n8n-workflow';

import { endOf, onExecutionEnd } from '../../../../../nodes/lib/executions/executionEnd';
import { n8nRuns } from '../../../../../nodes/lib/executions/runHost';

const run = (status: string, resultData: object = {}, more: object = {}): IRun =>
  ({
    status,
    mode: 'trigger',
    data: { resultData: { runData: {}, ...resultData } },
    ...more,
  }) as never;

const node = { name: 'OpenAI', parameters: { prompt: 'secret prompt' } } as unknown as INode;

/** An error as n8n stores it: its own fields, without its cause. */
const stored = (error: Error): object => Object.assign({}, error, { message: error.message });

/** Simulates n8n rejecting an execution's promise with `error`, and returns the execution's outcome. */
async function rejectedWith(error: Error, more: object = {}) {
  const context = {
    emit: () => undefined,
    getNode: () => ({ typeVersion: 5 }),
    getMode: () => 'trigger',
    ...more,
    helpers: { createDeferredPromise: () => ({ promise: Promise.reject(error) }) },
  };
  return await n8nRuns(context as unknown as ITriggerFunctions).start([]);
}

const WAIT_TILL = '2027-01-01T00:00:00.000Z';
const UNREADABLE = new Error('Execution 7 succeeded, but its result could not be read');
const failedWith = (message: string) => ({ kind: 'failed', error: { message } });

test.each<[title: string, run: IRun | undefined, end: object]>([
  ['success', run('success'), { kind: 'succeeded' }],
  ['waiting', run('waiting'), { kind: 'waiting' }],
  [
    'waiting until a time',
    run('waiting', {}, { waitTill: WAIT_TILL }),
    { kind: 'waiting', untilMs: Date.parse(WAIT_TILL) },
  ],
  // n8n 2.0 reports some finished executions with the status "running".
  ['running, but finished', run('running', {}, { finished: true }), { kind: 'succeeded' }],
  [
    'running, but finished with an error',
    run('running', { error: new Error('x') }, { finished: true }),
    failedWith('x'),
  ],
  ['running, and not finished', run('running'), { kind: 'failed' }],
  ['successful, but unreadable', run('error', { error: UNREADABLE }), { kind: 'succeeded' }],
  [
    'failed at a node whose sub-workflow was unreadable',
    run('error', { error: UNREADABLE, lastNodeExecuted: 'Call' }),
    failedWith(UNREADABLE.message),
  ],
  ['crashed', run('crashed'), failedWith('the execution failed')],
  ['nothing', undefined, failedWith('n8n ended the execution without a result')],
  ['canceled, without a reason', run('canceled'), { kind: 'stopped' }],
])('an execution that n8n reports as %s ends the task as %j', (_title, given, end) => {
  expect(endOf(given)).toMatchObject(end);
});

const REFUSED = { kind: 'failed', error: { name: 'ExecutionRefused', refusal: 'closed' } };

test.each(['Engine 2.0', 'Engine v2'])(
  'a refusal by "%s" stops the trigger, and uses no attempt',
  async (engine) => {
    const emitError = jest.fn();
    const refusal = `${engine} cannot run a trigger that waits for its execution to finish yet.`;
    const end = await rejectedWith(new Error(refusal), { emitError, getNode: () => node });
    expect(end).toMatchObject(REFUSED);
    expect(emitError).toHaveBeenCalledTimes(1);
  },
);

test('a refusal by an execution limit holds the task, and does not stop the trigger', async () => {
  const error = Object.assign(new Error('The limit is reached'), { isPolicyRefusal: true });
  expect(hasPolicyRefusalMarker(error)).toBe(true);
  expect(await rejectedWith(error)).toMatchObject(REFUSED);
});

test("a chain's error inherits the HTTP status and Retry-After of its model's error", () => {
  const refused = Object.assign(new Error('429 Rate limit reached.'), {
    status: 429,
    headers: new Headers({ 'retry-after': '9' }),
    code: 'rate_limit_exceeded',
  });
  const ofModel = new NodeApiError(node, refused as never);
  const error = stored(new NodeOperationError({ name: 'Chain' } as INode, ofModel));
  const runData = { OpenAI: [{ error: ofModel }], Other: [{ error: new Error('handled') }] };
  expect(endOf(run('error', { error, runData }))).toMatchObject({
    error: { httpStatus: 429, retryAfterMs: 9000, code: 'rate_limit_exceeded', node: 'Chain' },
  });
});

test('an error that names no node is attributed to the last node that ran', () => {
  const failed = run('error', { error: { message: 'Unexpected token' }, lastNodeExecuted: 'Code' });
  expect(endOf(failed)).toMatchObject({ error: { message: 'Unexpected token', node: 'Code' } });
});

test.each<[by: string, error: Error, kind: string]>([
  ['a user', new ManualExecutionCancelledError('7'), 'stopped'],
  ['its timeout', new TimeoutExecutionCancelledError('7'), 'RunTimeout'],
  ['an n8n shutdown', new SystemShutdownExecutionCancelledError('7'), 'HostShutdown'],
  ['a server', new NodeOperationError(node, 'canceled by the server'), 'NodeOperationError'],
  [
    'an error with a strange name',
    Object.assign(new Error('x'), { name: 'constructor' }),
    'constructor',
  ],
])(
  'an execution cancelled by %s is classified by that cause, whether n8n throws or stores the error',
  async (_by, error, kind) => {
    const failed = { kind: 'failed', error: { name: kind, message: error.message } };
    const end = kind === 'stopped' ? { kind } : failed;
    expect(await rejectedWith(error)).toMatchObject(end);
    expect(endOf(run('canceled', { error: stored(error) }))).toMatchObject(end);
  },
);

test.each([
  [60_100, { kind: 'failed', error: { name: 'RunTimeout' } }],
  [30_000, { kind: 'stopped' }],
  [600_000, { kind: 'stopped' }],
])(
  'with a 60 s timeout, cancelling a resumed execution %i ms after it first started gives the outcome %j',
  async (sinceFirstStart, end) => {
    const now = Date.now();
    const ends: unknown[] = [];
    let ended: ((run: IRun) => Promise<void>) | undefined;
    const context = {
      getExecutionId: () => '7',
      getExecutionContext: () => ({ establishedAt: now - sinceFirstStart }),
      additionalData: {
        hooks: { addHandler: (_event: string, handler: typeof ended) => (ended = handler) },
        executionTimeoutTimestamp: now + 50_000,
      },
    };
    onExecutionEnd(
      context as never,
      async () => undefined,
      async (it) => void ends.push(it),
    );
    await ended?.(run('canceled', {}, { startedAt: new Date(now - 10_000) }));
    expect(ends).toMatchObject([end]);
  },
);
