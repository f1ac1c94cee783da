import { withoutDelivery as asNewData } from '../../../../../nodes/AgentSwarm/actions/task/fields';
import { withoutDelivery as asResult } from '../../../../../nodes/lib/executions/taskOutputs';
import { asTasks } from '../../../../../nodes/lib/executions/taskRows';
import { type ItemShape, readItemShape } from '../../../../../nodes/lib/forms/itemShape';
import { decodeResult, digestOf, encodeResult } from '../../../../../nodes/lib/steps/results';
import type { JsonObject } from '../../../../../src/base/core/json';
import type { DeliveryItem } from '../../../../../src/base/domain/host';
import { handleOf, tokenOf, writeToken } from '../../../../../src/base/redis/deliveryToken';
import { AttemptValues } from '../../../../../src/llm/responseCache/attemptValues';
import { triggerParameters } from '../../../../support/nodes/nodeParameters';
import { releasedRows, taskFor, tokenFor } from '../../../../support/nodes/tasks';

const rowOf = (task: DeliveryItem, shape: ItemShape = 'item') =>
  releasedRows([task], shape).items[0]?.json ?? {};

const ROWS: JsonObject[] = [
  { company: 'Harbour Bakery', notes: null },
  { data: { a: 1 }, ref: 'r', tenant: 't', task_id: 7, intent: 'buy', payload: 'p', result: 1 },
  { swarm: 'bees', hive: 3 },
  { swarm: null },
  { swarm: { delivery: 'express', original: true, last_attempt: 1 } },
];

test.each(ROWS)('the trigger outputs the row %j and nothing else', (data) => {
  expect(releasedRows([taskFor('a', { data })], 'item').items).toStrictEqual([{ json: data }]);
});

test.each<[string, Partial<DeliveryItem>]>([
  ['a ref', { ref: 'pg:documents/42' }],
  ['no data', { data: {} }],
  ["a join's ID", { task_id: 'join-group-0123abcd' }],
])('a task with %s has its fields under swarm, without the token', (_title, more) => {
  const task = taskFor('a', more);
  const row = rowOf(task);
  expect(row).toEqual({
    ...(task.data as object),
    swarm: expect.objectContaining({ task_id: task.task_id, ref: task.ref, attempt: 1 }),
  });
  expect(JSON.stringify(row)).not.toContain(tokenFor('a'));
});

describe.each(['item', 'item_and_fields', 'task'] as const)('with the output %s', (shape) => {
  test.each(ROWS)('the task of the row %j is restored before and after the trigger', (data) => {
    const task = taskFor('a', { data, tenant: 'acme' });
    const { emitted, items, flow } = releasedRows([task], shape);
    const saved = JSON.parse(JSON.stringify(flow)) as Record<string, unknown>;
    expect([asTasks(emitted), asTasks(items, saved)]).toEqual([[{ json: task }], [{ json: task }]]);
  });
});

test.each(ROWS)('the row %j leaves the worker as it came, at any depth', (data) => {
  const row = rowOf(taskFor('a', { data }), 'item_and_fields');
  for (const [given, expected] of [
    [row, data],
    [{ rows: [row] }, { rows: [data] }],
  ]) {
    expect(asNewData(given)).toEqual(expected);
    expect(JSON.parse(asResult(JSON.stringify(given), tokenFor('a')))).toEqual(expected);
  }
});

test.each<[number, object, ItemShape]>([
  [5, {}, 'item'],
  [5, { batchSize: 1 }, 'item'],
  [5, { batchSize: 2 }, 'item_and_fields'],
  [5, { batchSize: '={{ $env.SIZE }}' }, 'item_and_fields'],
  [5, { conversationFrom: 'data.chat' }, 'item_and_fields'],
  [5, { itemShape: 'task', batchSize: 2 }, 'task'],
  [4, {}, 'task'],
  [4, { itemShape: 'item' }, 'item'],
  [1, {}, 'task'],
])('a trigger of version %d with %j outputs %s', (typeVersion, fields, shape) => {
  const parameters = triggerParameters(fields, typeVersion);
  expect(readItemShape({ typeVersion, parameters })).toBe(shape);
});

test('an unknown Output is refused', () => {
  const parameters = triggerParameters({ itemShape: 'row' });
  expect(() => readItemShape({ typeVersion: 5, parameters })).toThrow(/Output is not one of/);
});

describe("a later attempt's row", () => {
  const first = taskFor('a');
  const token = (fence: number) => tokenOf('queue', { key: 'a', fence, since: 1 }, 'f00d');
  const swarm = { ...first.swarm, delivery: writeToken(token(2)), attempt: 2, last_attempt: true };
  const [earlier, later] = [first, { ...first, swarm }].map((task) =>
    rowOf(task, 'item_and_fields'),
  );

  test('has the same handle, which differs from that of another task', () => {
    expect(handleOf(swarm.delivery)).toBe(handleOf(tokenFor('a')));
    expect(handleOf(tokenFor('b'))).not.toBe(handleOf(tokenFor('a')));
  });

  test('counts as the same input of a step', () => {
    expect(digestOf(later, swarm)).toBe(digestOf(earlier, first.swarm));
  });

  test("takes the place of the earlier attempt's row in a kept step", () => {
    const kept = encodeResult({ output: earlier }, first.swarm.delivery);
    expect(decodeResult(kept, swarm).output).toEqual(later);
  });

  test('finds the response to a prompt with the whole item', () => {
    const masked = (row: unknown, fence: number) =>
      new AttemptValues({ token: token(fence) }, 0).mask(JSON.stringify(row));
    expect(masked(later, 2)).toBe(masked(earlier, 1));
    expect(masked({ ...later, name: 'b' }, 2)).not.toBe(masked(earlier, 1));
  });
});
