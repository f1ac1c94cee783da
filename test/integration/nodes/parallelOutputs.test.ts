import type { IDataObject, INodeExecutionData } from 'n8n-workflow';

import { cancelGroup } from '../../../src/engine/tasks/cancel/cancelSwarm';
import { withRedis } from '../../../src/base/redis/client';
import type { Task } from '../../support/nodes/nodeRunner';
import { asReports } from '../../support/nodes/nodeParameters';
import { useNodeRunner } from '../../support/nodes/useNodeRunner';
import { CHILDREN, consumeWith, FAILED, report, SUCCEEDED } from '../../support/engine/groups';
import { until } from '../../support/time/until';
import { NO_RETRY } from '../../support/engine/world';

const { world, n8n } = useNodeRunner();
/** The groups that have a task named `slow`, which never ends. */
const slowGroups: string[] = [];

// The name of a task says how it ends.
beforeAll(async () => {
  await consumeWith(
    world,
    CHILDREN,
    async (item) => {
      const { name } = item.data as { name: string };
      if (name === 'bad') return FAILED;
      if (name === 'slow') return void slowGroups.push(item.task_id.replace(/\.\d+$/, ''));
      await report(world, item, {
        kind: 'complete',
        ...(name !== 'empty' && { result: { hello: name } }),
      });
      return SUCCEEDED;
    },
    { ...NO_RETRY, prefetch: 20 },
  );
});

let executions = 0;

/** Runs the node again until it stops suspending, as n8n does. */
async function run(names: readonly string[], form: IDataObject = {}, more: Partial<Task> = {}) {
  const task = {
    node: 'runInParallel',
    parameters: asReports({ queue: CHILDREN, ...form }, more.typeVersion),
    items: names.map((name) => ({ json: { name } })),
    startedBy: 'test.webhook',
    execution: `execution ${(executions += 1)}`,
    ...more,
  } as const;
  return await until('The results', async () => {
    const ran = await n8n.run(task);
    return ran.status !== 'waiting' && ran;
  });
}

const HANDLED = { connected: 1 };
const namesIn = (items: INodeExecutionData[]) =>
  items.map(({ json }) => (json.data as IDataObject).name);

test('tasks with a result leave through Done, and the others through Failed with the reason', async () => {
  const { status, items, failed, hints } = await run(['Ada', 'bad', 'empty', 'Ben'], {}, HANDLED);
  expect(status).toBe('success');
  expect(
    items.map(({ json, pairedItem }) => [Object.entries(json).slice(0, 2), pairedItem]),
  ).toEqual(
    [
      ['Ada', 0],
      ['Ben', 3],
    ].map(([name, item]) => [
      [
        ['result', { hello: name }],
        ['data', { name }],
      ],
      [{ item }],
    ]),
  );
  expect(failed).toMatchObject([
    {
      json: { data: { name: 'bad' }, state: 'dead_lettered', message: 'there is no such page' },
      pairedItem: [{ item: 1 }],
    },
    { json: { data: { name: 'empty' }, state: 'done', reason: 'no_result' } },
  ]);
  expect(Object.keys(failed[0]?.json ?? {}).slice(0, 2)).toEqual(['data', 'message']);
  expect(hints[0]).toBe('2 done, 1 failed, 1 without a result');
});

test('a task that misses the deadline leaves through Failed', async () => {
  const form = { options: { deadlineMinutes: 1 / 60 } };
  const { failed } = await run(['slow'], form, HANDLED);
  expect(failed).toMatchObject([{ json: { state: 'open', reason: 'missed_deadline' } }]);
});

test('a task that a user cancels leaves through Failed', async () => {
  slowGroups.length = 0;
  const running = run(['slow'], {}, HANDLED);
  const group = await until('The task', async () => slowGroups[0]);
  await withRedis(world.redis, (redis) => cancelGroup(redis, group, { stop: false }));
  expect((await running).failed).toMatchObject([
    { json: { state: 'canceled', message: 'The task was canceled.' } },
  ]);
});

test('a task that no queue accepts leaves through Failed', async () => {
  const { items, failed } = await run(['Ada'], { queue: 'missing' }, HANDLED);
  expect([items, failed]).toMatchObject([[], [{ json: { state: 'unpublished' } }]]);
});

describe('if Failed is not connected', () => {
  test('the execution fails and names the tasks, after Done has got its items', async () => {
    const { status, items, failed, error } = await run(['bad', 'Ada', 'bad'], {}, { connected: 0 });
    const [first, second] = failed.map(({ json }) => json.task_id as string);
    expect([status, namesIn(items)]).toEqual(['error', ['Ada']]);
    expect(error).toMatchObject({
      message: `2 tasks failed, and nothing is connected to the Failed output of "Agent Swarm": "bad", "bad"`,
      description: expect.stringContaining(
        `${first}, ${second}. The first failure: there is no such page`,
      ),
    });
  });

  test('the error names only the first ten tasks', async () => {
    const { error } = await run(Array<string>(12).fill('bad'));
    expect(error?.message).toMatch(/^12 tasks failed, .*: ("bad",? ){10}and 2 more$/);
  });

  test('the execution succeeds if every task has a result', async () => {
    expect(await run(['Ada'])).toMatchObject({ status: 'success', hints: ['1 done'] });
  });
});

describe.each([
  [{ joinWhen: 'first_success' }, ['Ada']],
  [{ joinWhen: 'at_least', minSuccesses: 2 }, ['Ada', 'Ben']],
])('with Continue When %j', (form, names) => {
  test('tasks that are no longer needed use neither output', async () => {
    const { status, items, failed, hints } = await run(['slow', ...names], form, HANDLED);
    expect([status, namesIn(items), failed]).toEqual(['success', names, []]);
    expect(hints).toEqual([`${names.length} done, 1 not needed`]);
  });

  test('failed tasks do not fail the execution if enough others succeed', async () => {
    expect((await run(['bad', ...names], form)).status).toBe('success');
  });

  test('failed tasks fail the execution if too few others succeed', async () => {
    expect((await run(['bad', ...names.slice(1)], form)).status).toBe('error');
  });
});

describe('if the node itself fails', () => {
  const noRedis = { credentials: {} };

  test('On Error: Continue sends the error items to Failed, and none to Done', async () => {
    const more = { ...noRedis, ...HANDLED, onError: 'continueRegularOutput' } as const;
    const { status, items, failed } = await run(['Ada', 'Ben'], {}, more);
    const json = { message: expect.stringContaining('credential'), error: expect.any(Object) };
    expect([status, items]).toEqual(['success', []]);
    expect(failed).toEqual([0, 1].map((item) => ({ json, pairedItem: [{ item }] })));
  });

  test('On Error: Continue does not hide the error if Failed is not connected', async () => {
    const { error } = await run(['Ada'], {}, { ...noRedis, onError: 'continueRegularOutput' });
    expect(error?.message).toMatch(/^1 task failed, .*: item 0$/);
  });

  test('the error output gets the items, and the execution succeeds', async () => {
    const ran = await run(['Ada'], {}, { ...noRedis, onError: 'continueErrorOutput' });
    expect(ran).toMatchObject({
      status: 'success',
      items: [],
      failed: [],
      errors: [{ json: { name: 'Ada' } }],
    });
  });
});

test.each([2, 2.1, 3])(
  'node version %s returns every task through its only output, and shows the summary',
  async (typeVersion) => {
    const { status, items, failed, hints } = await run(['Ada', 'bad'], {}, { typeVersion });
    expect([status, failed, hints]).toEqual(['success', [], ['1 done, 1 failed']]);
    expect(items.map(({ json }) => [Object.keys(json)[0], json.state, json.message])).toEqual([
      ['group_id', 'done', undefined],
      ['group_id', 'dead_lettered', 'there is no such page'],
    ]);
  },
);
