import type { IExecuteFunctions, IGetNodeParameterOptions } from 'n8n-workflow';

import { throttledUnmatched } from '../../../../nodes/AgentSwarmTrigger/conversationWarnings';
import { readTestItems } from '../../../../nodes/AgentSwarmTrigger/testItems';
import { atPath } from '../../../../nodes/lib/forms/parameters';
import { triggerParameters } from '../../../support/nodes/nodeParameters';

/** Mocks how n8n evaluates expressions in a trigger. Any expression not listed here evaluates to `undefined`. */
const EVALUATED: Record<string, () => unknown> = {
  '=': () => '',
  '={{ $env.CHAT_PATH }}': () => 'data.chat',
  '={{ 30 * 2 }}': () => 60,
  "={{ $('Telegram').item.json.chat }}": () => {
    throw new Error("Referenced node doesn't exist");
  },
};

function evaluated(value: unknown): unknown {
  if (typeof value === 'string' && value.startsWith('=')) return EVALUATED[value]?.();
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, one]) => [name, evaluated(one)]));
}

/** Tests the trigger in the editor with this data in its Test JSON. */
async function testWith(more: object, data: object = { chat: 'ada', text: 'hi' }) {
  const task = 'messageFormat' in more ? data : { task_id: 'm', intent: 'answer', data };
  const parameters = triggerParameters(
    {
      queue: 'chats',
      testData: 'json',
      testJson: JSON.stringify(task),
      ...more,
    },
    3,
  );
  const hints: string[] = [];
  const context = {
    getNode: () => ({ typeVersion: 3 }),
    getNodeParameter(path: string, _item: 0, otherwise: unknown, how?: IGetNodeParameterOptions) {
      const raw = atPath(parameters, path.split('.')) ?? otherwise;
      return how?.rawExpressions ? raw : evaluated(raw);
    },
    addExecutionHints: ({ message }: { message: string }) => hints.push(message),
  };
  const [item] = await readTestItems(context as unknown as IExecuteFunctions);
  return { id: item?.json.task_id, hints };
}

test.each([
  '={{ $json.data.chat }}',
  '={{ $json.chat }}',
  "={{ $('Telegram').item.json.chat }}",
  '={{ data.chat }}',
  '={{ $env.CHAT_PATH }}',
])('Conversation ID Path finds the chat with the expression %s', async (conversationFrom) => {
  expect(await testWith({ options: { conversationFrom } })).toEqual({ id: 'ada', hints: [] });
});

test('Task ID Path finds the ID with an expression', async () => {
  const { id } = await testWith({ messageFormat: 'any', taskIdFrom: '={{ $json.data.chat }}' });
  expect(id).toBe('ada');
});

test.each(['', ' ', '=', '={{ $env.UNSET }}'])(
  'conversations are off when Conversation ID Path is %j',
  async (conversationFrom) => {
    expect(await testWith({ options: { conversationFrom } })).toEqual({ id: 'm', hints: [] });
  },
);

test.each(['={{ $json.team + $json.chat }}', '={{ message.chat.id }}', 'chat'])(
  'Conversation ID Path rejects %s and shows an example of a valid path',
  async (conversationFrom) => {
    await expect(testWith({ options: { conversationFrom } })).rejects.toMatchObject({
      field: 'Conversation ID Path',
      hint: expect.stringContaining('Enter a path such as data.chat.id') as string,
    });
  },
);

test.each([
  [{ text: 'hi' }, /^Conversation ID Path found no string or number at data\.chat in task "m"/],
  [{ chat: 'ada' }, /^Text Path found no string or number at data\.text in task "m"/],
])(
  'a test execution with the data %j shows a hint about the path that matches nothing',
  async (data, hint) => {
    const { hints } = await testWith({ options: { conversationFrom: 'data.chat' } }, data);
    expect(hints).toEqual([expect.stringMatching(hint)]);
  },
);

test('a test execution shows a warning if Debounce is longer than Max Wait', async () => {
  const options = { conversationFrom: '={{ $json.chat }}', silenceSeconds: '={{ 30 * 2 }}' };
  expect((await testWith({ options })).hints).toEqual([
    expect.stringMatching(/^Debounce \(60 s\) exceeds Max Wait \(30 s\).* 90 s after/),
  ]);
});

test('conversations can be combined with Fair Queues', async () => {
  const { id } = await testWith({ options: { conversationFrom: 'data.chat', fairQueues: 4 } });
  expect(id).toBe('ada');
});

test('an unmatched path is logged immediately, then every ten minutes with the number of suppressed warnings', () => {
  const now = jest.spyOn(performance, 'now').mockReturnValue(0);
  const logged: string[] = [];
  const report = throttledUnmatched((text) => logged.push(text));
  for (const task of ['1', '2', '3']) report({ setting: 'from', path: 'data.chat', task });
  report({ setting: 'textFrom', path: 'data.text', task: '4' });
  now.mockReturnValue(600_000);
  report({ setting: 'from', path: 'data.chat', task: '5' });
  now.mockRestore();
  expect(logged).toEqual([
    expect.stringMatching(/^Conversation ID Path .* task "1".* before Dispatch\.$/),
    expect.stringMatching(/^Text Path .* task "4"/),
    expect.stringMatching(/^Conversation ID Path .* task "5".* since the last warning: 2\.$/),
  ]);
});
