import { testItemOfJson } from '../../../../src';
import type { JsonObject } from '../../../../src/base/core/json';
import type { Delivery, Headers, MessageProperties } from '../../../../src/base/domain/message';
import { HEADER } from '../../../../src/base/domain/names';
import { triggerSchema } from '../../../../src/base/domain/settings';
import type { Task } from '../../../../src/base/domain/task';
import { conversationOf } from '../../../../src/base/messages/conversation';
import {
  runMessage,
  type StoredMessage,
  toStoredMessage,
} from '../../../../src/base/messages/conversationRun';
import { decode } from '../../../../src/base/messages/decode';
import { completedData, entriesIn, withoutPayloads } from '../../../../src/base/messages/runData';

function settingsOf(conversation = {}, message = {}) {
  const settings = triggerSchema.parse({
    topology: { queue: 'chats' },
    conversation: { from: 'data.chat', ...conversation },
    message,
  });
  return settings as Required<typeof settings>;
}
const SETTINGS = settingsOf();

function decoded(message: Pick<Delivery, 'body' | 'headers' | 'properties'>, settings = SETTINGS) {
  const route = { exchange: '', routingKey: 'chats', redelivered: false };
  const result = decode({ ...message, ...route, tag: { epoch: 1, number: 1 } }, settings);
  if (result.kind === 'unreadable') throw new Error(result.message);
  return result.task;
}

function taskOf(
  body: object,
  headers: Headers = {},
  properties: MessageProperties = {},
  settings = SETTINGS,
): Task {
  const all = { [HEADER.rights]: '[]', ...headers };
  return decoded({ body: Buffer.from(JSON.stringify(body)), properties, headers: all }, settings);
}

/**
 * Builds a conversation run: the single task that combines several chat messages. Each message makes a round trip
 * through JSON, as it would when stored in Redis.
 */
function runOf(tasks: readonly Task[], settings = SETTINGS, callbacks: string[] = []): Task {
  const messages = tasks.map((task) => {
    const loaded = { kind: 'loaded', reference: task.reference, claims: [] } as const;
    const stored = toStoredMessage(task, loaded, settings.conversation);
    return JSON.parse(JSON.stringify(stored)) as StoredMessage;
  });
  const name = { key: 'run', fingerprint: 'f'.repeat(64), conversation: 'c', taskId: 'a' };
  return decoded(runMessage(name, messages, callbacks), settings);
}

const event = (data: object, more: object = {}) => ({
  task_id: 'm',
  intent: 'answer',
  data,
  ...more,
});
const said = (text: string, more: object = {}) =>
  event({ chat: 'a', text }, { task_id: text, ...more });
const dataOf = ({ reference }: Task) => reference.data as JsonObject;

const hopsOf = (count: number) => ({
  [HEADER.hops]: JSON.stringify(Array(count).fill({ queue: 'q', intent: 'answer', at: 'then' })),
});
const handedOff = (run: Task, added: object = {}, headers: Headers = {}) =>
  taskOf(event({ ...withoutPayloads(dataOf(run)), ...added }, { intent: 'refund' }), {
    ...hopsOf(1),
    ...headers,
  });

test('combining chat messages gives one task with the fields of the last message and the text of every message', () => {
  const [one, two] = ['claim:one', 'claim:two'];
  const run = runOf([
    taskOf(said('see this', { ref: one }), { [HEADER.claims]: one }, { replyTo: 'first' }),
    taskOf(said('and this', { ref: two }), { [HEADER.claims]: two }, { replyTo: 'last' }),
  ]);
  expect(run.key).toBe('run');
  expect(run.reference).toMatchObject({ task_id: 'a', ref: two });
  expect(dataOf(run)).toEqual({
    chat: 'a',
    text: 'see this\nand this',
    messages: [expect.objectContaining({ ref: one }), expect.objectContaining({ ref: two })],
  });
  expect(run.delivery.headers).toMatchObject({
    [HEADER.claims]: `${one} ${two}`,
    [HEADER.rights]: JSON.stringify([one, two]),
  });
  expect(run.delivery.properties.replyTo).toBe('last');
});

test('a task that combines chat messages carries the given callbacks in its header', () => {
  const callbacks = ['https://a.example/ one', 'https://a.example/ two'];
  const { delivery } = runOf([taskOf(said('hi'))], SETTINGS, callbacks);
  expect(delivery.headers[HEADER.callbacks]).toEqual(callbacks);
});

test("combining messages that have no text gives a task with the newest message's fields and an empty text", () => {
  const settings = settingsOf({ from: 'data.id' }, { format: 'any' });
  const rows = ['free', 'pro'].map((plan) => taskOf({ id: 7, plan }, {}, {}, settings));
  expect(dataOf(runOf(rows, settings))).toMatchObject({
    id: 7,
    plan: 'pro',
    text: '',
    messages: [{ data: { plan: 'free' } }, { data: { plan: 'pro' } }],
  });
});

test('the sender\'s "messages" and "text" fields are preserved as original_messages and original_text', () => {
  const settings = settingsOf({ textFrom: 'data.messages[0].body' });
  const own = { messages: [{ body: 'hi' }], text: { format: 'plain' } };
  expect(dataOf(runOf([taskOf(event(own))], settings))).toEqual({
    text: 'hi',
    messages: [expect.objectContaining({ data: own })],
    original_messages: own.messages,
    original_text: own.text,
  });
});

test('combining chat messages does not overwrite an original_text field from the sender', () => {
  const own = { text: 'hello', english: 'hi', original_text: 'hola' };
  const run = runOf([taskOf(event(own))], settingsOf({ textFrom: 'data.english' }));
  expect(dataOf(run)).toMatchObject({ original_text: 'hola', messages: [{ data: own }] });
});

test('a task that combines chat messages takes their highest priority, longest Hand Off history and latest parent', () => {
  const { delivery } = runOf([
    taskOf(said('1'), { ...hopsOf(3), [HEADER.parent]: 'parent' }, { priority: 1 }),
    taskOf(said('2'), hopsOf(1), { priority: 9 }),
    taskOf(said('3')),
  ]);
  expect(delivery.properties.priority).toBe(9);
  expect(delivery.headers).toMatchObject({ ...hopsOf(3), [HEADER.parent]: 'parent' });
});

test("after two Hand Off operations, a conversation's task lists each message once, with the data that the agents added", () => {
  const first = runOf([taskOf(said('hi')), taskOf(said('order 42'))]);
  const second = runOf([handedOff(first, { draft: 'sorry' }), taskOf(said('hello?'))]);
  expect(dataOf(runOf([handedOff(second)]))).toEqual({
    chat: 'a',
    text: 'hi\norder 42\nhello?',
    messages: [
      said('hi'),
      said('order 42', { intent: 'refund', data: { chat: 'a', text: 'order 42', draft: 'sorry' } }),
      said('hello?', { intent: 'refund' }),
    ].map((entry) => ({ ...entry, sent_at: expect.any(String) as string })),
  });
});

test('the chat ID and message texts survive a Hand Off operation, even if they are read from data.messages', () => {
  const settings = settingsOf({ from: 'data.messages[0].from', textFrom: 'data.messages[0].body' });
  const [one, two] = ['one', 'two'].map((body) => ({ messages: [{ from: 'ada', body }] }));
  const first = runOf([taskOf(event(one as object)), taskOf(event(two as object))], settings);
  const next = handedOff(first);
  expect(conversationOf(next, next.reference, settings.conversation)).toBe('ada');
  expect(dataOf(runOf([next], settings))).toMatchObject({
    text: 'one\ntwo',
    messages: [{ data: one }, { data: two }],
    original_messages: two?.messages,
  });
});

test.each(['text', 'question'])(
  'setting data.%s in the Hand Off operation replaces the conversation text that the next agent receives',
  (name) => {
    const next = handedOff(runOf([taskOf(said('hi'))]), { [name]: 'a summary' });
    expect(dataOf(runOf([next], settingsOf({ textFrom: `data.${name}` }))).text).toBe('a summary');
  },
);

test.each<[string, object[], Headers]>([
  ['of a task that was handed off', [{ role: 'user', content: 'hi' }], hopsOf(1)],
  ['that resemble conversation entries', [{ task_id: 't', intent: 'i', sent_at: 'then' }], {}],
])(
  'user-supplied data.messages items %s are not mistaken for earlier messages of the conversation',
  (_which, messages, headers) => {
    expect(dataOf(runOf([taskOf(event({ messages }), headers)]))).toMatchObject({
      messages: [{ data: { messages } }],
      original_messages: messages,
    });
  },
);

test('a conversation message gets its stored payload only if its own header grants access', () => {
  const ref = 'claim:one';
  const run = runOf([
    taskOf(said('mine', { ref }), { [HEADER.claims]: ref }),
    taskOf(said('not mine', { ref, payload: null })),
  ]);
  const entries = entriesIn(completedData(dataOf(run), () => 'stored'));
  expect(entries.map(({ payload }) => payload)).toEqual(['stored', undefined]);
});

test("after the Hand Off operation, a conversation's task may load only the payloads that the operation passed on", () => {
  const first = runOf(['claim:one', 'claim:two'].map((ref) => taskOf(said('hi', { ref }))));
  const run = runOf([handedOff(first, {}, { [HEADER.rights]: '["claim:two"]' })]);
  expect(run.delivery.headers[HEADER.claims]).toBe('claim:two');
});

test('a task that combines chat messages omits headers and properties that cannot be stored or republished', () => {
  const headers = {
    kept: 'yes',
    fraction: 0.5,
    huge: -1e30,
    nan: NaN,
    bytes: Buffer.from('abc'),
    table: { a: 1 },
    long: 'x'.repeat(60_000),
    ['\ufffd'.repeat(100)]: 'a name that was not UTF-8',
    CC: 'other',
  };
  const properties = { replyTo: 'amq.rabbitmq.reply-to', appId: 'app', userId: 'guest' };
  const { delivery } = runOf([taskOf(said('hi'), headers, properties)]);
  const foreign = Object.entries(delivery.headers).filter(([name]) => name in headers);
  expect(Object.fromEntries(foreign)).toEqual({
    kept: 'yes',
    fraction: 0.5,
    huge: '-1e+30',
    nan: 'NaN',
  });
  expect(delivery.properties).toEqual({ appId: 'app', contentType: 'application/json' });
  expect(delivery.headers[HEADER.leftOut]).toBe('replyTo');
});

test('a chat message at the JSON nesting limit yields a valid task, in which its deepest value is stringified', () => {
  const deep: unknown = JSON.parse(`${'['.repeat(98)}"core"${']'.repeat(98)}`);
  const run = runOf([taskOf(event({ deep })), taskOf(said('hi'))]);
  expect(JSON.stringify(dataOf(run))).toContain(JSON.stringify('[[["core"]]]'));
  expect(dataOf(runOf([handedOff(run)])).messages).toMatchObject([entriesIn(dataOf(run))[0], {}]);
});

test.each<[string, object, Headers]>([
  ['has no chat ID', { data: { text: 'hi' } }, {}],
  ['is a retry', {}, { [HEADER.attempt]: 2 }],
])('a message that %s runs as a separate task outside any conversation', (_what, more, headers) => {
  const task = taskOf(said('hi', more), headers);
  expect(conversationOf(task, task.reference, SETTINGS.conversation)).toBeUndefined();
});

test('a test execution in the editor gets the same conversation fields as the published workflow', () => {
  const { data, task_id: id } = testItemOfJson(said('hi'), SETTINGS);
  expect([id, data]).toEqual([
    'a',
    { chat: 'a', text: 'hi', messages: [expect.objectContaining(said('hi'))] },
  ]);
});
