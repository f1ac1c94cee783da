import { childrenOfList } from '../../../../nodes/AgentSwarm/actions/task/fanOutList';
import type { JsonObject } from '../../../../src/base/core/json';
import type { Delivery } from '../../../../src/base/domain/message';
import { parseOutcome } from '../../../../src/base/domain/outcome';
import { dispatchSchema, messageSchema } from '../../../../src/base/domain/settings';
import { readTaskBody, TASK_FIELDS } from '../../../../src/base/domain/taskBody';
import { patchBody } from '../../../../src/base/messages/patchBody';
import { readRequest } from '../../../../src/engine/dispatch/request';
import { prepare } from '../../../../src/engine/dispatch/sendTask';
import { storePayload } from '../../../../src/engine/payloads/payloads';
import { prepareResult } from '../../../../src/engine/tasks/outcomes/storeResult';
import { parsePriceList } from '../../../../src/llm/prices/priceListFile';
import { readTask } from '../../../../src/server/intake/intakeTask';
import { deepObject, deepText } from '../../../support/data/deepJson';

const FORM = { to: { kind: 'queue', queue: 'work' }, intent: 'x' } as const;
const TASK = { task_id: 't', intent: 'x' };

const send = (data: object, settings = {}) =>
  prepare(readRequest({ ...FORM, data: data as JsonObject }), dispatchSchema.parse(settings));

const post = (fields: object) =>
  readTask({ ...TASK, ...fields }, {
    queue: 'work',
    settings: { strict: true },
    client: 'shop',
    allowlists: { addresses: [], clients: [] },
  } as never);

const replay = (edit: object, format?: string, body = JSON.stringify(TASK)) =>
  patchBody(
    { body: Buffer.from(body), headers: {}, properties: {} } as Delivery,
    edit as JsonObject,
    messageSchema.parse({ format }),
  );

const lists = (levels: number): unknown => JSON.parse('['.repeat(levels) + ']'.repeat(levels));
const triggerAccepts = (data: object) =>
  readTaskBody(JSON.parse(JSON.stringify({ ...TASK, data }))).success;

describe.each<[string, string, (data: object) => unknown]>([
  ['Dispatch', 'Data', send],
  ['the HTTP API', 'data', (data) => post({ data })],
  ['a replay', 'Edit', (data) => replay({ data })],
  ['a replay of a third-party message', 'Edit', (data) => replay(data, 'any')],
])('%s', (_name, field, enter) => {
  const error = new RegExp(`^${field} .*nested`);

  it.each([
    ['objects', deepObject],
    ['lists', (levels: number) => ({ a: lists(levels - 1) })],
  ])('accepts exactly as many nested %s as the trigger', (_kind, dataOf) => {
    expect([dataOf(99), dataOf(100)].map(triggerAccepts)).toEqual([true, false]);
    expect(() => enter(dataOf(99))).not.toThrow();
    for (const levels of [100, 1999, 20_000]) expect(() => enter(dataOf(levels))).toThrow(error);
  });

  it('rejects circular data', () => {
    const data: JsonObject = {};
    data.left = data.right = data;
    expect(() => enter(data)).toThrow(error);
  });

  it('rejects a __proto__ field, as the trigger does', () => {
    expect(() => enter(deepObject(1, '{"__proto__":1}'))).toThrow('has a field "__proto__"');
  });
});

test('Dispatch counts the levels of the JSON that it sends, after toJSON and Clean Data', () => {
  expect(() => send({ a: { hidden: deepObject(200), toJSON: () => 1 } })).not.toThrow();
  expect(() => send({ a: { toJSON: () => deepObject(99) } })).toThrow('Data is nested');
  const schema = { properties: { b: { default: deepObject(99) } } };
  const settings = { dataSchema: { schema, clean: true } };
  expect(() => send({ a: deepObject(200), b: 1 }, settings)).not.toThrow();
  expect(() => send({}, settings)).toThrow('Data is nested');
});

test.each([...TASK_FIELDS, 'not_before', 'delay', 'priority', 'callback_url', 'custom'])(
  'the HTTP API names the field %s if it has 20,000 levels',
  (field) => {
    expect(() => post({ [field]: lists(20_000) })).toThrow(new RegExp(`^${field} `));
  },
);

test('an edit of a dead letter with 20,000 levels must remove the deep part', () => {
  const body = `{"task_id":"t","intent":"x","data":${deepText(20_000)}}`;
  expect(() => replay({ ref: 'a' }, undefined, body)).toThrow(/^Edit .*nested too deeply/);
  expect(replay({ data: null }, undefined, body).toString()).toBe(JSON.stringify(TASK));
});

test.each([
  ['a code block', `Plan:\n\`\`\`json\n[${deepText(20_000)}]\n\`\`\``],
  ['an encoded entry', [deepText(20_000)]],
  ['wrappers', deepText(20_000).replaceAll('a', 'output')],
])('a plan with 20,000 levels in %s is rejected by name', (_name, plan) => {
  expect(() => childrenOfList(plan, FORM, { fields: [], queues: [] }, { withText: true })).toThrow(
    'Task List is nested too deeply',
  );
});

test('a plan that is an error with 20,000 levels is rejected by name', () => {
  const plan = { error: deepObject(20_000) };
  // From Node 25, JSON.stringify does not overflow the stack, so the message can quote the error.
  expect(() => childrenOfList(plan, FORM, { fields: [], queues: [] }, { withText: true })).toThrow(
    /^Task List is (nested too deeply|an error: )/,
  );
});

test('a price list with 5,000 nested rules is rejected by name', () => {
  const match = `${'{"or":['.repeat(5000)}${']}'.repeat(5000)}`;
  const json = `[{"id":"a","api_pattern":"a","models":[{"id":"a","prices":{},"match":${match}}]}]`;
  expect(() => parsePriceList(json, 'list.json')).toThrow('list.json is nested too deeply');
});

const UNUSED = undefined as never;

test.each<[string, (value: JsonObject) => Promise<unknown>]>([
  ['Payload', (value) => storePayload(UNUSED, { kind: 'json', value })],
  ['Result', (result) => prepareResult(UNUSED, UNUSED, { result }, { ignoresMemory: true })],
])('the engine rejects a %s of 20,000 levels before it uses Redis', async (field, store) => {
  await expect(store(deepObject(20_000))).rejects.toThrow(`${field} is nested too deeply`);
});

test('a stored outcome opens at any depth', () => {
  expect(parseOutcome('complete', `{"result":${deepText(20_000)}}`).kind).toBe('complete');
});
