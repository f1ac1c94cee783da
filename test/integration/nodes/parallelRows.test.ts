import type { IDataObject, INodeExecutionData } from 'n8n-workflow';

import type { Json } from '../../../src/base/core/json';
import type { TaskOutput } from '../../../src/base/domain/result';
import { withRedis } from '../../../src/base/redis/client';
import { reportExecutionEnd } from '../../../src/engine/tasks/outcomes/reportOutcome';
import {
  CHILDREN,
  consumeWith,
  FAILED,
  liveToken,
  report,
  SUCCEEDED,
} from '../../support/engine/groups';
import { outputOf } from '../../support/engine/outputs';
import { NO_RETRY } from '../../support/engine/world';
import type { Task } from '../../support/nodes/nodeRunner';
import { useNodeRunner } from '../../support/nodes/useNodeRunner';
import { until } from '../../support/time/until';

const { world, n8n } = useNodeRunner();

/** A row says how its task ends: with this output of the last node, with Task: Complete, or with an error. */
interface Row {
  readonly name: string;
  readonly output?: TaskOutput | Json[];
  readonly complete?: Json;
  readonly fails?: boolean;
}

const received: Row[] = [];

beforeAll(async () => {
  await consumeWith(
    world,
    CHILDREN,
    async (item) => {
      const row = item.data as unknown as Row;
      received.push(row);
      const { name, output = [{ hello: name }], complete, fails } = row;
      if (fails) return FAILED;
      if (complete !== undefined) await report(world, item, { kind: 'complete', result: complete });
      const token = liveToken(item);
      const own = Array.isArray(output)
        ? outputOf(JSON.stringify(output.length === 1 ? output[0] : output))
        : output;
      const end = { kind: 'succeeded', outputs: new Map([[token.key, own]]) } as const;
      await withRedis(world.redis, (redis) => reportExecutionEnd(redis, token, end));
      return SUCCEEDED;
    },
    { ...NO_RETRY, prefetch: 20 },
  );
});

let executions = 0;

/** Runs the node again until it stops suspending, as n8n does. Failed is connected. */
async function run(rows: readonly object[], form: IDataObject = {}, more: Partial<Task> = {}) {
  const task = {
    node: 'runInParallel',
    parameters: { queue: CHILDREN, ...form },
    items: rows.map((json) => ({ json: json as IDataObject })),
    startedBy: 'test.webhook',
    execution: `execution ${(executions += 1)}`,
    connected: 1,
    ...more,
  } as const;
  return await until('The results', async () => {
    const ran = await n8n.run(task);
    return ran.status !== 'waiting' && ran;
  });
}

/** Lists each item's JSON with the index of its input item. */
const paired = (items: readonly INodeExecutionData[]) =>
  items.map(({ json, pairedItem }) => [
    json,
    ...(pairedItem as { item: number }[]).map((p) => p.item),
  ]);

test("Done has the worker's items in order: none, one or several for each row", async () => {
  const large = [{ text: 'x'.repeat(20_000) }, { text: 'y' }];
  const { items, failed, hints } = await run([
    { name: 'two', output: [{ n: 1 }, { n: 2 }] },
    { name: 'none', output: { kind: 'none' } },
    { name: 'one', output: [{ result: 1, data: 2, state: 3 }] },
    { name: 'empty item', output: [{}] },
    { name: 'large', output: large },
  ]);
  expect(paired(items)).toEqual([
    [{ n: 1 }, 0],
    [{ n: 2 }, 0],
    [{ result: 1, data: 2, state: 3 }, 2],
    [{}, 3],
    [large[0], 4],
    [large[1], 4],
  ]);
  expect([failed, hints]).toEqual([[], ['5 done (1 with no items)']]);
});

test.each<[Json, object]>([
  [{ summary: 'short' }, { summary: 'short' }],
  ['text', { result: 'text' }],
  [0, { result: 0 }],
  [null, { result: null }],
  [[], { result: [] }],
  [[{ a: 1 }, { a: 2 }], { result: [{ a: 1 }, { a: 2 }] }],
])('Task: Complete with %j gives the one item %j', async (complete, json) => {
  const { items } = await run([{ name: 'Ada', complete }]);
  expect(paired(items)).toEqual([[json, 0]]);
});

test('Failed has the input item with its error, also if the result is missing', async () => {
  const rows = [
    { name: 'fails', fails: true, error: 'of the last run' },
    { name: 'Ada' },
    { name: 'detached', output: { kind: 'deferred' } },
    { name: 'mixed up', output: { kind: 'omitted', reason: 'not_paired' } },
  ];
  const { items, failed } = await run(rows, { data: '={{ { ...$json, extra: 1 } }}' });
  expect(paired(items)).toEqual([[{ hello: 'Ada' }, 1]]);
  expect(paired(failed)).toEqual([
    [{ ...rows[0], error: 'there is no such page' }, 0],
    [{ ...rows[2], error: expect.stringContaining('returned nothing') }, 2],
    [{ ...rows[3], error: expect.stringContaining('several tasks') }, 3],
  ]);
});

test('a task without items still leaves through Failed in version 4', async () => {
  const rows = [{ name: 'none', output: { kind: 'none' } }];
  const { items, failed } = await run(rows, {}, { typeVersion: 4 });
  expect([items, failed]).toMatchObject([[], [{ json: { reason: 'no_result', state: 'done' } }]]);
  expect(failed[0]?.json).not.toHaveProperty('output');
});

test('a failed row fails the execution if Failed is not connected', async () => {
  const { error } = await run([{ name: 'Ada', fails: true }], {}, { connected: 0 });
  expect(error?.message).toMatch(/^1 task .* "Ada"/);
});

test('a failed row with only a message stays on Failed if the node has an error output', async () => {
  const form = { data: '={{ { name: "Ada", fails: true } }}' };
  const { failed, errors } = await run([{ message: 'Hi' }], form, {
    onError: 'continueErrorOutput',
  });
  expect([failed, errors]).toMatchObject([[{ json: { message: 'Hi' } }], []]);
});

test('if the node itself fails and continues, Failed has each row with that error', async () => {
  const rows = [{ name: 'Ada' }, { name: 'Ben' }];
  const form = { options: { maxChildren: 1 } };
  const { items, failed } = await run(rows, form, { onError: 'continueRegularOutput' });
  const error = expect.stringContaining('more than 1');
  expect([items, paired(failed)]).toEqual([[], rows.map((row, at) => [{ ...row, error }, at])]);
});

test('a task list has reports by default, and items on request', async () => {
  const form = { childrenFrom: 'list', children: '[{"name":"Ada"},{"name":"Ben","fails":true}]' };
  expect((await run([{}], form)).items).toMatchObject([
    { json: { result: { hello: 'Ada' }, state: 'done' } },
  ]);
  const { items, failed } = await run([{}], { ...form, options: { parallelOutput: 'items' } });
  expect([paired(items), paired(failed)]).toEqual([
    [[{ hello: 'Ada' }, 0]],
    [[{ name: 'Ben', fails: true, error: 'there is no such page' }, 0]],
  ]);
});

test.each<[string, number, IDataObject, boolean, string[]]>([
  ['version 5', 5, {}, false, []],
  ['version 5 on request', 5, { options: { webhookHeaders: 'send' } }, true, []],
  ['version 4', 4, {}, true, [expect.stringContaining('may contain secrets')]],
])("a Webhook's headers in %s", async (name, typeVersion, form, areSent, warnings) => {
  const request = { name, headers: { authorization: 'secret' }, params: {}, query: {} };
  const { hints } = await run([request], form, { typeVersion });
  expect('headers' in (received.find((row) => row.name === name) ?? {})).toBe(areSent);
  expect(hints).toEqual([...warnings, '1 done']);
});

describe('a retried parent', () => {
  /** Starts a parent task. Returns a function that runs one attempt, and reports its items and the tasks that it sent. */
  async function attemptsOf(queue: string, form: IDataObject = {}) {
    const { host } = await consumeWith(world, queue, () => Promise.resolve(undefined));
    await world.plain.publish(queue, { task_id: queue, intent: 'x' });
    await host.started(1);
    const task = host.runs[0]?.items[0] as unknown as IDataObject;
    return async (names: readonly string[]) => {
      const before = received.length;
      const { items, failed } = await run(
        names.map((name) => ({ ...task, name })),
        { data: '={{ { name: $json.name } }}', ...form },
        { startedBy: undefined },
      );
      expect(failed).toEqual([]);
      const sent = received.slice(before).map(({ name }) => name);
      return { items: paired(items), sent: sent.sort() };
    };
  }
  const greeted = (names: readonly string[]) => names.map((name, at) => [{ hello: name }, at]);

  test.each([
    ['reordered', ['c', 'a', 'b', 'a'], []],
    ['fewer', ['c'], []],
    ['more', ['a', 'new', 'a', 'a', 'b', 'c'], ['a', 'new']],
    ['edited', ['a', 'edited', 'a', 'c'], ['edited']],
    ['all different', ['w', 'x', 'y', 'z'], ['w', 'x', 'y', 'z']],
  ])(
    'whose rows are %s gets the result of each, and sends only the new',
    async (queue, names, sent) => {
      const attempt = await attemptsOf(queue);
      await attempt(['a', 'b', 'a', 'c']);
      expect(await attempt(names)).toEqual({ items: greeted(names), sent });
      expect(await attempt(names.toReversed())).toEqual({
        items: greeted(names.toReversed()),
        sent: [],
      });
    },
  );

  test('does not take the success of a row that is gone for Enough Tasks', async () => {
    const attempt = await attemptsOf('enough', { joinWhen: 'at_least', minSuccesses: 2 });
    await attempt(['a', 'b']);
    expect(await attempt(['b', 'c'])).toEqual({ items: greeted(['b', 'c']), sent: ['b', 'c'] });
  });
});
