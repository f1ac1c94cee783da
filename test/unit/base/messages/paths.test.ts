import type { Delivery } from '../../../../src/base/domain/message';
import { checkPath } from '../../../../src/base/domain/messagePath';
import { HEADER } from '../../../../src/base/domain/names';
import { conversationSchema, messageSchema } from '../../../../src/base/domain/settings';
import { valueAt } from '../../../../src/base/messages/paths';

const DELIVERY: Delivery = {
  body: Buffer.alloc(0),
  properties: { messageId: 'id', correlationId: 'correlation', type: 'kind', appId: 'app' },
  headers: { 'a.b': 'dotted header', 'cloudEvents:id': 'cloud', 'x-chat': 'header' },
  exchange: '',
  routingKey: 'chats',
  redelivered: false,
  tag: { epoch: 1, number: 1 },
};

const DATA = {
  messages: [{ from: 'ada' }],
  message: { chat: { id: -100 }, text: '', caption: 'a photo' },
  data: { key: { remoteJid: 'jid' } },
  zero: 0,
  'a-b': 'dash',
  'a.b': 'dot',
  'a || b': 'bars',
  "it's": 'apostrophe',
  'first name': 'blank',
  'padded ': 'padded',
  'price(net)': 'parentheses',
  'message[add][0][chat_id]': 'form',
  'list[0]': 'literal',
  list: ['element'],
  'ok?': { why: 'question mark' },
  _id: { $oid: 'dollar' },
  größe: 'umlaut',
};

const read = (path: string) =>
  valueAt(conversationSchema.parse({ from: path }).from, DELIVERY, DATA);

test.each([
  ['data.messages[0].from', 'ada'],
  ['data.messages[ 0 ].from', 'ada'],
  ['data.messages.[0].from', 'ada'],
  ['data?.messages?.[0]?.from', 'ada'],
  [`data["messages"]['0'].from`, 'ada'],
  ["data['a-b']", 'dash'],
  ['data[‘a-b’]', 'dash'],
  ['data["a.b"]', 'dot'],
  ["data['a || b']", 'bars'],
  ["data['it\\'s']", 'apostrophe'],
  ["headers['a.b']", 'dotted header'],
  ['\u00a0 data.messages[0].from\r\n', 'ada'],
  [' routing_key ', 'chats'],
  ['$json.data.messages[0].from', 'ada'],
  ['{{ $json.data.messages[0].from }}', 'ada'],
  ['={{$json["data"].messages[0].from}} ', 'ada'],
  ['={{ data.messages[0].from }}', 'ada'],
  ["{{ $json.swarm.message.headers['x-chat'] }}", 'header'],
  ['{{ $json.swarm.message.correlation_id }}', 'correlation'],
  ['{{ $json.message.chat.id }}', '-100'],
  ['{{ $json.body.message.chat.id }}', '-100'],
  ['{{ $json.data.key.remoteJid }}', 'jid'],
  ['{{ $json.body.data.key.remoteJid }}', 'jid'],
  ["{{ $('Telegram Trigger').item.json.message.chat.id }}", '-100'],
  ['{{ $("A (b)").first().json.message.chat.id }}', '-100'],
  ['{{ $input.item.json.message.chat.id }}', '-100'],
  ['{{ $node["Telegram"].json["message"].chat.id }}', '-100'],
  ['data.message.text || data.message.caption', 'a photo'],
  ['data.zero||data.message.caption', '0'],
  ['data.none ?? data.first name ?? headers.x-chat', 'blank'],
  ["{{\n  $json.message?.text\n  || $json.message?.caption\n  || ''\n}}", 'a photo'],
])('the path %j in n8n expression syntax resolves to %j', (path, value) => {
  expect(read(path)).toBe(value);
});

test.each([
  ['data.messages.0.from', 'ada'],
  ['data.a-b', 'dash'],
  ["data.it's", 'apostrophe'],
  ['data.first name', 'blank'],
  ['data.padded ', 'padded'],
  ['data.price(net)', 'parentheses'],
  ['data.message[add][0][chat_id]', 'form'],
  ['data.list[0]', 'literal'],
  ['data.ok?.why', 'question mark'],
  ['data._id.$oid', 'dollar'],
  ['data.größe', 'umlaut'],
  ['headers.a.b', 'dotted header'],
  ['headers.cloudEvents:id', 'cloud'],
  ['message_id', 'id'],
  ['correlation_id', 'correlation'],
  ['type', 'kind'],
  ['app_id', 'app'],
])('the path %j in the syntax of release 1.1 still resolves to %j', (path, value) => {
  expect(read(path)).toBe(value);
});

test.each([
  'data.messages[1].from',
  'data.message',
  'data.message.text',
  'data.a.b',
  'data.constructor.name',
  '$json.type',
])(
  'the path %j resolves to undefined, because only numbers and non-empty strings count as values',
  (path) => {
    expect(read(path)).toBeUndefined();
  },
);

test('routing_key resolves to the original routing key after a message has passed through the delay queues', () => {
  const returned = { ...DELIVERY, headers: { [HEADER.originKey]: 'chat.42' } };
  expect(valueAt('routing_key', returned, {})).toBe('chat.42');
});

test.each([
  '',
  'data',
  'data.',
  'data..chat',
  '$json',
  '{{ $json.data }}',
  '{{ $json.swarm.message.priority }}',
  'data.messages[0.from',
  "data.chat['id]",
  'data.text ||',
  "data.text || 'none'",
  'data.text || caption',
  'data.team + data.channel',
  'data.chat.id.toString()',
  "{{ $json.jid.split('@')[0] }}",
  '{{ $json.a - $json.b }}',
  '{{ $json.team }}:{{ $json.channel }}',
  '{{ $json.chat',
  '$env.CHAT',
])('the invalid path %j is rejected with the field name and a hint', (path) => {
  expect(() => checkPath('Text Path', path)).toThrow(
    expect.objectContaining({
      field: 'Text Path',
      hint: expect.stringMatching(/^Enter a path|^Did you mean data\.caption\?/),
    }),
  );
  expect(messageSchema.safeParse({ taskIdFrom: path }).success).toBe(false);
});

test.each([
  ['chat_id', 'data.chat_id'],
  ["messages[0]['a.b']", 'data.messages[0]["a.b"]'],
  ['Data.chat', 'data.chat'],
  ['Message_ID', 'message_id'],
])('the error for the path %j suggests %j', (path, meant) => {
  expect(() => checkPath('Conversation ID Path', path)).toThrow(
    expect.objectContaining({ hint: expect.stringContaining(`Did you mean ${meant}?`) }),
  );
});
