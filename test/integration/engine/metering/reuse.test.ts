import type { RunError } from '../../../../src/base/domain/outcome';
import { ParsedResponses } from '../../../../src/engine/metering/parsedResponses';
import type { PromptMessage } from '../../../../src/llm/providers/promptMessages';
import { type RetriedTask, retriedTasksForEachTest } from '../../../support/engine/retriedTask';

const tasks = retriedTasksForEachTest();

let task: RetriedTask;
let paid: number;
beforeEach(async () => {
  task = await tasks.start('a');
  paid = 0;
});

const cacheKey = async () =>
  (await tasks.world.keys.keys()).find((key) => key.includes(':answers:')) ?? '';

const user = (content: string): PromptMessage => ({ role: 'user', content });
const assistant = (content: string): PromptMessage => ({ role: 'assistant', content });
const turns = (...texts: string[]) => texts.flatMap((text) => [user(text), assistant('ok')]);

interface Chat {
  /** The number of recent messages that the chat memory returns. */
  readonly window?: number;
  /** The model's response. Defaults to the sequence number of the paid request, such as `#1`. */
  readonly response?: string;
  /** Returns the messages that the chat memory stores for a response. */
  readonly saved?: (text: string) => PromptMessage[];
  /** An output parser, whose result the memory stores as JSON. */
  readonly parser?: (text: string) => unknown;
  /** The record of output parser results, which all items of one node share. */
  readonly parsed?: ParsedResponses;
}

/**
 * Simulates an agent that has a chat memory and puts the current time in its system message. Returns a function that
 * asks it a question.
 */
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
    'stores tool calls and its window starts in the middle of a turn',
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
    'stores a list that a parser has truncated',
    [],
    { response: 'a,b,c', parser: (text) => text.split(',', 2) },
  ],
])(
  'three attempts make only one paid request when the chat memory %s',
  async (_what, memory, options) => {
    const ask = chatWith(memory, options);
    for (let attempt = 1; attempt <= 3; attempt += 1) {
      await ask(`Work on ${JSON.stringify(task.item())}`);
      await task.retry();
    }
    expect(paid).toBe(1);
  },
);

test('on a retry, each request in a chat gets its own cached response, even if a question was asked twice', async () => {
  const ask = chatWith(turns('a'), { window: 100 });
  for (let attempt = 1; attempt <= 3; attempt += 1) {
    expect([await ask('Plan'), await ask('Next'), await ask('Next')]).toEqual(['#1', '#2', '#3']);
    await task.retry();
  }
});

test('a question that depends on the previous turn is sent again if a retry changes the order of items', async () => {
  const ask = chatWith([], { window: 100 });
  for (const text of ['Alice', 'Summarise', 'Bob', 'Summarise']) await ask(text);
  await task.retry();
  await ask('Bob');
  expect(await ask('Summarise')).toBe(`#${paid}`);
  expect(paid).toBeGreaterThan(4);
});

test('two chats that started empty do not share cached responses after one task sends them different messages', async () => {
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

test('a cached response is not reused if someone else added a turn to the chat since the last attempt', async () => {
  const memory = turns('a');
  const ask = chatWith(memory);
  await ask('Write');
  await task.retry();
  memory.push(...turns('Never mind'));
  expect(await ask('Write')).toBe('#2');
});

test('the cache is bypassed if two chats look identical because their older messages were dropped from memory', async () => {
  const options = { window: 4, response: 'Sent' };
  const chats = ['Alice', 'Bob'].map((name) => chatWith(turns(name, 'Thanks'), options));
  for (const ask of chats) await ask('Write');
  await task.retry();
  await chats[1]?.('Write');
  expect(paid).toBe(3);
});

test('two chats do not share a cached response just because both keep repeating the same question and answer', async () => {
  const options = { window: 4, response: 'ok' };
  await chatWith(turns('I am Alice', 'Write'), options)('Write');
  await task.retry();
  await chatWith(turns('I am Bob', 'Write', 'Write'), options)('Write');
  expect(paid).toBe(2);
});

test('a cached response is not reused if the chat memory has the same question with a different parsed result', async () => {
  const parser = () => ({ sum: 4 });
  await chatWith([], { parser })('Add');
  await task.retry();
  expect(await chatWith([user('Add'), assistant('{"sum":5}')], { parser })('Add')).toBe('#2');
});

test.each<[string, Chat, Chat]>([
  ['different responses', {}, {}],
  ['equal responses', { response: 'four' }, { response: 'four' }],
  ['a normal and an empty response', {}, { response: '' }],
])(
  'two chats are not confused in the cache when a parser turns %s into the same result',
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

test('a response that quotes the delivery token is not reused by a retry, which has a new token', async () => {
  const ask = () => {
    const { delivery } = task.item().swarm;
    return task.request([user(`Complete ${delivery}`)], () => `Use ${delivery}`);
  };
  await ask();
  await task.retry();
  expect(await ask()).toBe(`Use ${task.item().swarm.delivery}`);
});

describe('with the current time in the system message', () => {
  const system = (): PromptMessage => ({
    role: 'system',
    content: `It is ${new Date().toISOString()}`,
  });
  const ask = (response: string) =>
    task.request([system(), user('Remind me in one minute')], () => `${response} #${(paid += 1)}`);

  test('a response that contains a time is requested again, because it may be derived from the earlier time', async () => {
    await ask(`{"at":"${new Date(Date.now() + 60_000).toISOString()}"}`);
    await task.retry();
    expect(await ask('Later')).toBe('Later #2');
  });

  test('a response without a time is reused for five minutes, and a reuse does not extend them', async () => {
    const { client } = tasks.world.keys;
    const letPass = async (ms: number) => {
      const cache = await cacheKey();
      const deadlines = (await client.hkeys(cache)).filter((name) => name.startsWith('until:'));
      for (const name of deadlines) await client.hincrby(cache, name, -ms);
      await task.retry();
    };
    await ask('Done');
    await letPass(4 * 60_000);
    expect(await ask('Done')).toBe('Done #1');
    await letPass(60_000);
    expect(await ask('Done')).toBe('Done #2');
  });
});

test('a response that contains a time is reused if the request differs only in the delivery token', async () => {
  const ask = () => task.request([user(task.item().swarm.delivery)], () => `9:30 #${(paid += 1)}`);
  await ask();
  await task.retry();
  expect(await ask()).toBe('9:30 #1');
});

test('a request is sent again if the picture behind its URL may have changed', async () => {
  const content = [{ type: 'image_url', image_url: { url: 'https://example.com/chart.png' } }];
  const ask = () => task.request([{ role: 'user', content }], () => `#${(paid += 1)}`);
  await ask();
  await task.retry();
  expect(await ask()).toBe('#2');
});

describe('when a later node keeps failing', () => {
  const ask = (prompt = 'Extract') => task.request([user(prompt)], () => `#${(paid += 1)}`);
  const PARSE = { node: 'Parse' };

  test.each<[string, string[], Partial<RunError>[]]>([
    ['in the same node', ['#1', '#1', '#2', '#2', '#3'], [PARSE, PARSE, PARSE, PARSE]],
    ['in different nodes', ['#1', '#1', '#1', '#1'], [PARSE, { node: 'Save' }, PARSE]],
    ['in no particular node', ['#1', '#1', '#1'], [{}, {}]],
    ...[
      { httpStatus: 503 },
      { code: 'ECONNREFUSED' },
      { httpStatus: 429, retryAfterMs: 1 },
      { refusal: 'overloaded' as const, retryAfterMs: 1 },
    ].map((error): [string, string[], Partial<RunError>[]] => [
      `with ${JSON.stringify(error)}`,
      ['#1', '#1', '#1'],
      [PARSE, { ...PARSE, ...error }],
    ]),
  ])('%s, the attempts get the responses %j', async (_what, expected, errors) => {
    const responses = [await ask()];
    for (const error of errors) {
      await task.retry(error);
      responses.push(await ask());
    }
    expect(responses).toEqual(expected);
  });

  test('a cache that has expired is not created again', async () => {
    const { client } = tasks.world.keys;
    await ask();
    const cache = await cacheKey();
    expect(await client.del(cache)).toBe(1);
    await task.retry(PARSE);
    expect(await client.exists(cache)).toBe(0);
  });

  test('only the responses that the failed attempt reused are evicted, also those of similar requests', async () => {
    const withToken = () => ask(task.item().swarm.delivery);
    for (const request of [withToken, () => ask('Earlier')]) await request();
    await task.retry({ node: 'Save' });
    await ask('Earlier');
    await task.retry(PARSE);
    for (const request of [withToken, () => ask('New')]) await request();
    await task.retry(PARSE);
    expect([await withToken(), await ask('Earlier'), await ask('New')]).toEqual(['#4', '#2', '#3']);
  });
});
