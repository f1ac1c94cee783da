import { atVersion } from '../../../support/nodes/nodeParameters';
import {
  builtIn,
  draft,
  inTurn,
  type NodeDraft,
  publish,
} from '../../../support/nodes/workflowNodes';
import { eventuallyWithBackoff } from '../../../support/time/until';
import { parallelCallers } from '../../../support/workflows/parallelCallers';
import { editAndPublish, readTask } from '../../../support/workflows/shapes/publishedShape';
import { ERROR_TRIGGER, errorWorkflows, type Report } from './errorWorkflows';

const { world, node, line, settings, trigger, worker, send, reaches, reports } = errorWorkflows();

/** Describes a report as `<reason> <attempts>`, or as the name of the workflow if n8n itself has made it. */
const summary = ({ task, workflow }: Report) =>
  task ? `${task.reason} ${task.attempts}` : workflow.name;
const summaries = async (count: number) => (await reports(count)).map(summary).sort();

const pause = (amount: number) => builtIn('Pause', 'wait', 1.1, { amount, unit: 'seconds' });
const askModel = () =>
  node.http('Model', '', {
    credentials: { openAiApi: world.openAi },
    parameters: {
      ...{ method: 'POST', url: `${world.provider.url}/chat/completions`, sendBody: true },
      ...{ authentication: 'predefinedCredentialType', nodeCredentialType: 'openAiApi' },
      specifyBody: 'json',
      jsonBody: '{"model": "gpt-5-mini", "messages": [{"role": "user", "content": "Hello"}]}',
    },
  });
const approval = (queue: string): NodeDraft[] => [
  { ...node.effect(`ask-${queue}`, '={{ { url: $execution.resumeUrl } }}'), name: 'Ask' },
  node.wait(),
];
/** Resumes the execution of a queue's `nth` request for approval. */
async function approve(queue: string, nth = 1) {
  await world.witness.waitFor(() => world.runs(`ask-${queue}`) >= nth);
  const { url } = JSON.parse(world.witness.bodies(`ask-${queue}`)[nth - 1] ?? '') as {
    url: string;
  };
  const { pathname, search } = new URL(url);
  await eventuallyWithBackoff(async () =>
    expect((await fetch(world.n8n.url + pathname + search)).ok).toBe(true),
  );
}

describe('the error workflow runs once', () => {
  test.each<[string, string, () => NodeDraft[], object?, object?]>([
    ['a task timeout', 'max_attempts_exceeded 2', () => [pause(4)], { taskTimeoutMinutes: 0.03 }],
    [
      "n8n's workflow timeout",
      'max_attempts_exceeded 2',
      () => [pause(20)],
      {},
      { executionTimeout: 2 },
    ],
    ['a wait that is too long', 'wait_timeout 1', () => [node.wait()], { maxWaitHours: 0.001 }],
    [
      'Task: Dead-Letter',
      'dead_lettered_by_workflow 1',
      () => [node.task('End', 'deadLetter'), node.stop()],
    ],
    ['Task: Fail', 'max_attempts_exceeded 2', () => [node.task('End', 'fail')]],
    [
      'a last node that outputs only errors',
      'max_attempts_exceeded 2',
      () => [{ ...node.effect('last.500.500'), onError: 'continueRegularOutput' }],
    ],
    [
      'invalid data',
      'invalid_data 0',
      () => [node.effect()],
      { dataSchema: '{"type": "object", "required": ["missing"]}' },
    ],
    [
      'an exceeded budget',
      'budget_exceeded 1',
      () => [askModel()],
      { budget: { maxCostPerTask: 0.000001 } },
    ],
    [
      'failed executions that are not saved',
      'max_attempts_exceeded 2',
      () => [node.stop()],
      {},
      { saveDataErrorExecution: 'none' },
    ],
  ])('for %s', async (...[name, expected, nodes, fields, more]) => {
    const queue = name.replace(/\W+/g, '-');
    await worker(queue, nodes(), fields, more);
    await send(queue, 'a', { data: {} });
    expect(await summaries(1)).toEqual([expected]);
  });

  test('for failures after a Wait node, without metering', async () => {
    await worker('waits', [...approval('waits'), node.stop()], { meterRequests: false });
    await send('waits', 'a');
    for (const nth of [1, 2]) await approve('waits', nth);
    expect(await summaries(1)).toEqual(['max_attempts_exceeded 2']);
  });

  test('for the one task that fails a batch', async () => {
    const store = node.effect(
      'batch-{{ $json.task_id }}{{ $json.task_id === "b" ? ".400.400" : "" }}',
    );
    await worker('batch', [store], { batchSize: 3, batchWaitMs: 60_000 });
    for (const key of 'abc') await send('batch', key);
    for (const key of 'ac') await reaches('batch', key, 'done');
    expect(await reports(1)).toMatchObject([{ task: { task_id: 'b' } }]);
  });

  test("for a conversation's task, which has several messages", async () => {
    await worker('talk', [node.stop()], { conversationFrom: 'data.chat', silenceSeconds: 2 });
    for (const text of ['Hi', 'Hello?']) await send('talk', text, { data: { chat: 'c1', text } });
    expect(await summaries(1)).toEqual(['max_attempts_exceeded 2']);
  });

  test('for each failed row of Run in Parallel, and for the task that has sent them', async () => {
    await worker('rows', [node.effect('{{ $json.ref }}')]);
    const rows = parallelCallers(world).parallel(['a.500.500', 'b.500', 'c'], { queue: 'rows' });
    await worker('list', [rows], { maxAttempts: 1 });
    await send('list', 'a');
    const tasks = (await reports(2)).map(({ task }) => [task?.queue, task?.ref]);
    expect(tasks).toEqual([
      ['rows', 'a.500.500'],
      ['list', null],
    ]);
  });

  test("if it is the workflow's own Error Trigger", async () => {
    const nodes = [trigger('own'), node.stop(), ERROR_TRIGGER, node.effect('error')];
    await publish(
      world.n8n,
      draft('own', nodes, [...inTurn('Trigger', 'Break'), ...inTurn('Error', 'Effect')]),
    );
    await send('own', 'a');
    expect(await summaries(1)).toEqual(['max_attempts_exceeded 2']);
  });

  test('if it is selected while the trigger is running', async () => {
    const { id } = await line('later', [trigger('later'), node.stop()]);
    await world.n8n.api.updateWorkflow(id, { settings });
    await send('later', 'a');
    expect(await summaries(1)).toEqual(['max_attempts_exceeded 2']);
  });

  test('for each of 300 dead letters that arrive together', async () => {
    await worker('flood', [node.effect()], { prefetch: 50 });
    const keys = Array.from({ length: 300 }, (_, at) => `task-${at}`);
    for (const key of keys) await send('flood', key, { deadline: '2020-01-01T00:00:00Z' });
    const reported = (await reports(keys.length)).map(({ task }) => task?.task_id);
    expect(reported.sort()).toEqual(keys.sort());
  });
});

describe('a failed sub-workflow', () => {
  async function callFailing(queue: string, inner: object, options = {}) {
    const { id } = await line(`${queue}-inner`, [node.called(), node.stop()], inner);
    const call = node.call(id);
    await worker(queue, [{ ...call, parameters: { ...call.parameters, options } }]);
    await send(queue, 'a');
  }

  test("adds no run without an error workflow, or with the task's", async () => {
    await callFailing('plain', {});
    await callFailing('same', settings);
    expect(await summaries(2)).toEqual(Array(2).fill('max_attempts_exceeded 2'));
  });

  test('starts another error workflow each time', async () => {
    const other = await line('other', [ERROR_TRIGGER, node.effect('error')]);
    await callFailing('other', { errorWorkflow: other.id });
    expect(await summaries(3)).toEqual(['max_attempts_exceeded 2', 'other-inner', 'other-inner']);
  });

  test('starts its error workflow if the task does not wait for it', async () => {
    await callFailing('detached', settings, { waitForSubWorkflow: false });
    expect(await summaries(1)).toEqual(['detached-inner']);
  });
});

describe('a failed execution starts the error workflow itself', () => {
  test.each([
    ['in version 4', 4, {}],
    ['if the option says so', 5, { runErrorWorkflow: 'failed_execution' }],
  ])('%s', async (_name, version, fields) => {
    const queue = `each-${version}`;
    await line(queue, [atVersion(trigger(queue, fields), version), node.stop()], settings);
    await send(queue, 'a');
    await reaches(queue, 'a', 'dead_lettered');
    expect(await summaries(2)).toEqual([queue, queue]);
  });

  test('after Task: Complete, also in a sub-workflow and before a Wait node', async () => {
    const complete = node.task('Complete', 'complete');
    const inner = await line('completes', [node.called(), complete]);
    await worker('done-here', [complete, node.stop()]);
    await worker('done-inside', [node.call(inner.id), node.stop()]);
    await worker('done-waits', [complete, ...approval('done-waits'), node.stop()]);
    const queues = ['done-here', 'done-inside', 'done-waits'];
    for (const queue of queues) await send(queue, 'a');
    await approve('done-waits');
    expect(await summaries(3)).toEqual(queues);
  });

  test('if the option was changed while it waited', async () => {
    const fields = { maxAttempts: 1 };
    const { id } = await worker('changed', [...approval('changed'), node.stop()], fields);
    await send('changed', 'a');
    await reaches('changed', 'a', 'waiting');
    const retries = { ...fields, runErrorWorkflow: 'failed_execution' };
    await editAndPublish(world, id, 'Trigger', { retries });
    await approve('changed');
    await reaches('changed', 'a', 'dead_lettered');
    expect(await summaries(1)).toEqual(['changed']);
  });

  test('in a manual retry', async () => {
    await worker('manual', [node.stop()], { maxAttempts: 1 });
    await send('manual', 'a');
    const [report] = await reports(1);
    await world.n8n.api.rest('POST', `/executions/${report?.execution.id}/retry`, {});
    expect(await summaries(1)).toEqual(['manual']);
  });

  test('if another trigger of the workflow has started it', async () => {
    const old = { ...atVersion(trigger('mixed-old', { maxAttempts: 1 }), 4), name: 'Old' };
    const path = `${world.keys.prefix}-mixed`;
    const nodes = [trigger('mixed'), old, node.webhook(path), node.stop()];
    const links = ['Trigger', 'Old', 'Webhook'].flatMap((name) => inTurn(name, 'Break'));
    await publish(world.n8n, draft('mixed', nodes, links, settings));
    for (const queue of ['mixed', 'mixed-old']) await send(queue, 'a');
    const call = () => fetch(`${world.n8n.url}/webhook/${path}`, { method: 'POST' });
    await eventuallyWithBackoff(async () => expect((await call()).status).not.toBe(404));
    expect(await summaries(3)).toEqual(['max_attempts_exceeded 2', 'mixed', 'mixed']);
  });
});

test('an execution that a user stops starts no error workflow', async () => {
  await worker('stopped', [node.effect('stopped'), pause(60)]);
  await send('stopped', 'a');
  await world.witness.waitFor(() => world.runs('stopped') > 0);
  await world.n8n.api.stopExecution((await readTask(world, 'stopped', 'a')).execution ?? '');
  expect(await reaches('stopped', 'a', 'dead_lettered')).toMatchObject({
    reason: 'canceled_by_user',
  });
  expect(await reports(0)).toEqual([]);
});

test('an error workflow that the worker may not call does not run, and the queue continues', async () => {
  const closed = await line('closed', [ERROR_TRIGGER, node.effect('error')], {
    callerPolicy: 'none',
  });
  await worker('refused', [node.stop()], { prefetch: 1 }, { errorWorkflow: closed.id });
  for (const key of 'ab') await send('refused', key);
  for (const key of 'ab') await reaches('refused', key, 'dead_lettered');
  expect(await reports(0)).toEqual([]);
});
