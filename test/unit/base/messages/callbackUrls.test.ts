import type { JsonObject } from '../../../../src/base/core/json';
import type { Delivery } from '../../../../src/base/domain/message';
import { patchBody } from '../../../../src/base/messages/patchBody';
import { readWholeDeadLetter } from '../../../../src/engine/deadLetters/deadLetter';

const URL = 'https://shop.example/done?t=abc123';
const TASK = { task_id: 'a', intent: 'x', callback_url: URL };
const json = JSON.stringify;
const messageOf = (body: string, headers: object = { 'x-swarm-callbacks': [`${URL} a`] }) =>
  ({ body: Buffer.from(body), headers, properties: {} }) as Delivery;

test.each<[string, string, object?]>([
  ['a task that lost its headers', json(TASK).replace('?t=', '?token='), {}],
  ['a message whose callback header is not a list', '{}', { 'x-swarm-callbacks': `${URL} a` }],
  ['a list of tasks', json([TASK])],
  ['a conversation', json({ data: { messages: [TASK] } })],
  ['damaged JSON', json(TASK).slice(0, -1)],
  ['JSON that was encoded twice', json(json(TASK))],
  ['a body whose numbers are kept as text', json(TASK).replace('{', '{"n":1.0,')],
  ['a URL with a login', json({ callback_url: 'https://ann:abc123@shop.example/done' })],
])('the dead letter of %s does not show the token of its callback URL', (...[, body, headers]) => {
  const shown = json(readWholeDeadLetter(messageOf(body, headers)));
  expect(shown).toContain('shop.example/done');
  expect(shown).not.toContain('abc123');
});

test('editing a dead letter does not overwrite the real callback URL with the masked URL that the user saw', () => {
  const messages = ['1', '2'].map((id) => ({ ...TASK, task_id: id, callback_url: URL + id }));
  const message = messageOf(json({ ...TASK, data: { messages } }));
  const edited = (edit: JsonObject): unknown => JSON.parse(patchBody(message, edit).toString());
  const shown = readWholeDeadLetter(message).body as { data: { messages: JsonObject[] } };
  shown.data.messages.shift();
  expect(edited(shown)).toEqual({ ...TASK, data: { messages: [messages[1]] } });
  expect(edited({ callback_url: `${URL}4` })).toMatchObject({ callback_url: `${URL}4` });
});
