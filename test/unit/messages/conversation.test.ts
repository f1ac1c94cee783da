import { testItemOfJson } from '../../../src/consumer/testDelivery';
import { HEADER } from '../../../src/domain/names';
import { triggerSchema } from '../../../src/domain/settings';
import type { Task } from '../../../src/domain/task';
import { conversationDelivery, conversationOf } from '../../../src/messages/conversation';
import { decode } from '../../../src/messages/decode';
import type { Headers } from '../../../src/domain/message';

const settingsOf = (more = {}) => {
  const conversation = { from: 'data.chat' };
  const settings = triggerSchema.parse({ topology: { queue: 'chats' }, conversation, ...more });
  return settings as Required<typeof settings>;
};
const SETTINGS = settingsOf();

let number = 0;
function taskOf(body: object, headers: Headers = {}, settings = SETTINGS): Task {
  number += 1;
  const delivery = {
    body: Buffer.from(JSON.stringify(body)),
    properties: { messageId: `m${number}`, replyTo: `to ${number}` },
    headers: { [HEADER.rights]: '[]', ...headers },
    exchange: '',
    routingKey: 'chats',
    redelivered: false,
    tag: { epoch: 1, number },
  };
  const decoded = decode(delivery, settings);
  if (decoded.kind === 'unreadable') throw new Error(decoded.message);
  return decoded.task;
}

function joined(tasks: readonly Task[], settings = SETTINGS): Task {
  const lines = tasks.map((task) => ({ task, reference: task.reference }));
  const decoded = decode(conversationDelivery('a', lines, settings.conversation), settings);
  if (decoded.kind === 'unreadable') throw new Error(decoded.message);
  return decoded.task;
}

const line = (text: string, more: object = {}) => ({
  task_id: text,
  intent: 'answer',
  data: { chat: 'a', text },
  ...more,
});

test('the task of a conversation is the last message with the texts of all, and may use all their attachments', () => {
  const [one, two] = ['claim:one', 'claim:two'];
  const task = joined([
    taskOf(line('see this', { ref: one }), { [HEADER.claims]: one }),
    taskOf(line('and this', { ref: two, tenant: 'oak' }), { [HEADER.claims]: two }),
  ]);
  expect(task.key).toBe('a');
  expect(task.reference).toMatchObject({ task_id: 'a', ref: two, tenant: 'oak' });
  expect(task.reference.data).toMatchObject({
    chat: 'a',
    text: 'see this\nand this',
    messages: [{ ref: one }, { ref: two }],
  });
  expect(task.delivery.headers).toMatchObject({
    [HEADER.claims]: `${one} ${two}`,
    [HEADER.rights]: JSON.stringify([one, two]),
  });
  expect(task.delivery.properties.replyTo).toBe(`to ${number}`);
});

test('the sender of each message of a conversation is called back', () => {
  const callbacks = ['https://a.example/ one', 'https://a.example/ two'];
  const lines = callbacks.map((one) => taskOf(line('hi'), { [HEADER.callbacks]: [one] }));
  const { delivery } = joined([...lines, taskOf(line('no callback'))]);
  expect(delivery.headers[HEADER.callbacks]).toEqual(callbacks);
});

test('messages of other programs are joined too, and count as JSON if they have no text', () => {
  const message = { format: 'any' } as const;
  const settings = settingsOf({ message, conversation: { from: 'data.id' } });
  const rows = [
    { id: 7, plan: 'free' },
    { id: 7, plan: 'pro' },
  ].map((row) => taskOf(row, {}, settings));
  expect(rows.map((row) => conversationOf(row, row.reference, settings.conversation))).toEqual([
    '7',
    '7',
  ]);
  const { data } = joined(rows, settings).reference;
  expect(data).toMatchObject({
    id: 7,
    plan: 'pro',
    text: '{"id":7,"plan":"free"}\n{"id":7,"plan":"pro"}',
  });
});

test.each<[string, object, Headers]>([
  ['has no name of a conversation', { data: { text: 'hi' } }, {}],
  ['replays a dead letter', {}, { [HEADER.replays]: 'dead' }],
])('a message that %s is a task of its own', (_what, more, headers) => {
  const task = taskOf(line('hi', more), headers);
  expect(conversationOf(task, task.reference, SETTINGS.conversation)).toBeUndefined();
});

test('a test in the editor shows the fields that the published workflow gets', () => {
  const { data, task_id: id } = testItemOfJson(line('hi'), SETTINGS);
  expect([id, data]).toEqual([
    'a',
    { chat: 'a', text: 'hi', messages: [expect.objectContaining(line('hi'))] },
  ]);
});
