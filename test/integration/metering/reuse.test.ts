import { ParsedResponses } from '../../../src/metering/parsedResponses';
import type { PromptMessage } from '../../../src/metering/promptMessages';
import { type RetriedTask, retriedTasksForEachTest } from '../../support/retriedTask';

const tasks = retriedTasksForEachTest();

let task: RetriedTask;
let paid: number;
beforeEach(async () => {
  task = await tasks.start('a');
  paid = 0;
});

const user = (content: string): PromptMessage => ({ role: 'user', content });
const assistant = (content: string): PromptMessage => ({ role: 'assistant', content });
const turns = (...texts: string[]) => texts.flatMap((text) => [user(text), assistant('ok')]);

interface Chat {
  /** How many messages the memory returns. */
  readonly window?: number;
  /** What the model answers, by default the number of the paid request. */
  readonly response?: string;
  /** What the memory stores for a response. */
  readonly saved?: (text: string) => PromptMessage[];
  /** An output parser, whose result the memory stores as JSON. */
  readonly parser?: (text: string) => unknown;
  /** Shared by the items of one node. */
  readonly parsed?: ParsedResponses;
}

/** An agent with a memory, and the time in its system message. */
function chatWith(memory: PromptMessage[], chat: Chat = {}) {
  const { window = 10, response, saved, parser, parsed = new ParsedResponses() } = chat;
  return async (question: string) => {
    const system = { role: 'system', content: `It is ${new Date().toISOString()}` };
    const respond = () => {
      paid += 1;
      return response ?? `#${paid}`;
    };
    const text = await task.request(
      [system, ...memory.slice(-window), user(question)],
      respond,
      parsed,
    );
    const stored = parser
      ? JSON.stringify(await parsed.parse(text, async () => parser(text)))
      : text;
    memory.push(user(question), ...(saved?.(text) ?? [assistant(stored)]));
    return text;
  };
}

test.each<[string, PromptMessage[], Chat]>([
  ['is empty', [], {}],
  ['has earlier turns', turns('a', 'b'), {}],
  ['drops old turns', turns('a', 'b', 'c', 'd', 'e', 'f'), {}],
  [
    'stores tool calls and cuts turns',
    turns('a', 'b', 'c', 'd', 'e', 'f'),
    {
      saved: (text) => [assistant(''), { role: 'tool', content: '4' }, assistant(text)],
      window: 9,
    },
  ],
  [
    'lists the tool calls before the response, as in n8n 2.0',
    [],
    { saved: (text) => [assistant(`[Used tools: Tool: Sum, Input: {}, Result: [4]] ${text}`)] },
  ],
  [
    'stores what an output parser returned',
    [],
    {
      response: '```json\n{ "b": 1, "a": 2 }\n```',
      saved: () => [assistant('{"output":{"a":2,"b":1}}')],
    },
  ],
  ['stores what Auto-Fix has rewritten', turns('a'), { parser: () => ({ output: { sum: 4 } }) }],
  [
    'stores a list that a parser has cut',
    [],
    { response: 'a,b,c', parser: (text) => text.split(',', 2) },
  ],
])('three attempts pay once when the memory %s', async (_what, memory, options) => {
  const ask = chatWith(memory, options);
  for (let attempt = 1; attempt <= 3; attempt += 1) {
    await ask(`Work on ${JSON.stringify(task.item())}`);
    await task.retry();
  }
  expect(paid).toBe(1);
});

test('agents or items that share a memory reuse their responses, also for a repeated question', async () => {
  const ask = chatWith(turns('a'), { window: 100 });
  for (let attempt = 1; attempt <= 3; attempt += 1) {
    expect([await ask('Plan'), await ask('Next'), await ask('Next')]).toEqual(['#1', '#2', '#3']);
    await task.retry();
  }
});

test('a question about the turn before it is asked again when the items change their order', async () => {
  const ask = chatWith([], { window: 100 });
  for (const text of ['Alice', 'Summarise', 'Bob', 'Summarise']) await ask(text);
  await task.retry();
  await ask('Bob');
  expect(await ask('Summarise')).toBe(`#${paid}`);
  expect(paid).toBeGreaterThan(4);
});

test('chats that differ only in turns of this task do not share a response', async () => {
  const [alice, bob] = [chatWith([]), chatWith([])];
  await alice('I am Alice');
  await bob('I am Bob');
  await task.retry();
  expect(await alice('Write to me')).toBe('#3');
  await task.retry();
  expect(await bob('Write to me')).toBe('#4');
  expect(await chatWith([])('Write to me')).toBe('#5');
  expect(await alice('Write to me')).toBe('#3');
});

test('a turn that somebody else added since the last attempt makes a new request', async () => {
  const memory = turns('a');
  const ask = chatWith(memory);
  await ask('Write');
  await task.retry();
  memory.push(...turns('Never mind'));
  expect(await ask('Write')).toBe('#2');
});

test('chats that look the same after their windows moved are asked again', async () => {
  const options = { window: 4, response: 'Sent' };
  const chats = ['Alice', 'Bob'].map((name) => chatWith(turns(name, 'Thanks'), options));
  for (const ask of chats) await ask('Write');
  await task.retry();
  await chats[1]?.('Write');
  expect(paid).toBe(3);
});

test('a chat does not pass for another one because both have the same recurring turn', async () => {
  const options = { window: 4, response: 'ok' };
  await chatWith(turns('I am Alice', 'Write'), options)('Write');
  await task.retry();
  await chatWith(turns('I am Bob', 'Write', 'Write'), options)('Write');
  expect(paid).toBe(2);
});

test('a turn with the same question is not taken for its own unless its parser returned that result', async () => {
  const parser = () => ({ sum: 4 });
  await chatWith([], { parser })('Add');
  await task.retry();
  expect(await chatWith([user('Add'), assistant('{"sum":5}')], { parser })('Add')).toBe('#2');
});

test.each<[string, Chat, Chat]>([
  ['different responses', {}, {}],
  ['equal responses', { response: 'four' }, { response: 'four' }],
  ['a response and an empty one', {}, { response: '' }],
])(
  'chats that look the same because a parser gave one result for %s are asked again',
  async (_what, ...chats) => {
    const shared = { window: 4, parser: () => ({ sum: 4 }), parsed: new ParsedResponses() };
    const asks = chats.map((chat, at) =>
      chatWith(turns(`I am ${at}`, 'Thanks'), { ...shared, ...chat }),
    );
    await Promise.all(asks.map((ask) => ask('Add')));
    await task.retry();
    await asks[1]?.('Add');
    expect(paid).toBe(3);
  },
);

test('a response that quotes the delivery token is not reused with the next token', async () => {
  const ask = () => {
    const { delivery } = task.item().swarm;
    return task.request([user(`Complete ${delivery}`)], () => `Use ${delivery}`);
  };
  await ask();
  await task.retry();
  expect(await ask()).toBe(`Use ${task.item().swarm.delivery}`);
});
