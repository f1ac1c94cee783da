import { recognise } from '../../../src/consumer/conversations';

/** Names of messages; those without an id begin with a dash, and those that came before end with a star. */
const messagesOf = (names: string) =>
  names
    .split(' ')
    .map((name) => ({ name: name.replace('*', ''), task: { seenBefore: name.endsWith('*') } }));
const known = {
  state: undefined,
  isPublished: false,
  messageId: 'id',
  fingerprint: 'f',
  conversationMessages: 'a b',
  pastConversationMessages: '',
};
const namesOf = (messages: readonly { readonly name: string }[]) =>
  messages.map(({ name }) => name).join(' ');

test.each([
  ['is new', {}, 'c d', '', 'c d', ''],
  ['has ended', { state: 'done' }, 'a b c', 'a b', 'c', ''],
  ['has ended, of which one came back', { state: 'done' }, 'b c', 'b', 'c', ''],
  ['crashed', { state: 'running' }, 'a b c', '', 'a b', 'c'],
  [
    'is a retry, which may be lost',
    { state: 'retrying', isPublished: true },
    'a b c',
    '',
    'a b',
    'c',
  ],
  [
    'is a dead letter, which may be lost',
    { state: 'dead_lettered', isPublished: true },
    'a b',
    '',
    'a b',
    '',
  ],
  [
    'is a dead letter, of which one came back',
    { state: 'dead_lettered', isPublished: true },
    'b c',
    'b',
    'c',
    '',
  ],
  ['was repeated by its sender', {}, 'c c -d -d', 'c', 'c -d -d', ''],
  ['was repeated after its end', { state: 'done' }, 'a a', 'a a', '', ''],
  [
    'belongs to earlier work',
    { state: 'done', pastConversationMessages: 'x' },
    'x c',
    'x',
    'c',
    '',
  ],
  [
    'has no id and crashed',
    { state: 'running', conversationMessages: '-a' },
    '-a* -a',
    '',
    '-a',
    '-a',
  ],
] as const)(
  'a conversation that %s: handled, next, later',
  (_what, task, given, handled, next, later) => {
    const messages = messagesOf(given) as unknown as Parameters<typeof recognise>[0];
    const found = recognise(messages, { ...known, ...task }, false);
    expect([found.handled, found.next, found.later].map(namesOf)).toEqual([handled, next, later]);
  },
);
