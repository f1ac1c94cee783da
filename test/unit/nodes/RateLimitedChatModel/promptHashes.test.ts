import { nameCall, similarPrompt } from '../../../../nodes/RateLimitedChatModel/promptHashes';
import type { Message } from '../../../../nodes/internals/langchain';
import type { LiveToken } from '../../../../src';

const SINCE = Date.parse('2026-12-24T12:00:00Z');
const NOW = SINCE + 600_000;

const of = (type: string, content: unknown) => ({ type, content }) as Message;
const asking = (text: string) => similarPrompt([of('human', text)], SINCE, NOW);

/** An item of the trigger as an attempt has it. */
function itemIn(attempt: number): object {
  const message = { redelivered: attempt > 1, headers: { note: 'a "quoted" word' } };
  const swarm = { delivery: `token-${attempt}`, attempt, last_attempt: attempt === 5, message };
  return { task_id: 'a', swarm, data: { city: 'Rome' } };
}

test.each<[string, (attempt: number) => string]>([
  ['its time', (attempt) => `It is 2026-12-24T12:0${attempt}:10.123+00:00. Add.`],
  ['its time in another zone', (attempt) => `2026-12-24T14:0${attempt}:10+02:00`],
  ['its time without T', (attempt) => `2026-12-24 12:0${attempt}:10Z`],
  ['its time in ms', (attempt) => `at ${SINCE + attempt * 1000}`],
  ['its item', (attempt) => `Work on ${JSON.stringify(itemIn(attempt))}`],
  ['its item with line breaks', (attempt) => JSON.stringify(itemIn(attempt), null, 2)],
  [
    'its item inside of JSON',
    (attempt) => JSON.stringify({ body: JSON.stringify(itemIn(attempt)) }),
  ],
  ['two items', (attempt) => JSON.stringify([itemIn(attempt), itemIn(attempt)])],
])('another attempt asks the same although %s differs', (_what, text) => {
  expect(asking(text(2))).toBe(asking(text(1)));
});

test.each([
  ['other data', JSON.stringify(itemIn(1)).replace('Rome', 'Oslo'), JSON.stringify(itemIn(1))],
  ['a time long ago', 'since 2026-11-24T12:00:00Z', 'since 2026-11-25T12:00:00Z'],
  ['the number of the attempt alone', 'This is attempt 2', 'This is attempt 1'],
  ['an object that is cut off', '{"swarm": {"a": 1', '{"swarm": {"a": 2'],
])('a question with %s is another one', (_what, text, other) => {
  expect(asking(text)).not.toBe(asking(other));
});

test('what a memory has kept makes no difference, but the results of tools do', () => {
  const system = of('system', 'Be brief.');
  const question = of('human', 'Add.');
  const memory = [of('human', 'Hello'), of('ai', 'Hi')];
  const name = (...messages: Message[]) => similarPrompt(messages, SINCE, NOW);
  expect(name(system, ...memory, question)).toBe(name(system, question));
  expect(name(system, question, of('tool', '4'))).not.toBe(name(system, question, of('tool', '5')));
});

test('the second same question of a run gets the second answer, and each run counts anew', () => {
  const token = { queueId: 'q', key: 'a', fence: 1, fingerprint: 'f' } as LiveToken;
  const ask = (run: LiveToken, model = 'm', text = 'Add.') =>
    nameCall(run, model, [of('human', text)], undefined);
  const [first, second] = [ask(token), ask(token)];
  expect(second?.exact).not.toBe(first?.exact);
  expect(second?.similar).not.toBe(first?.similar);
  expect(ask({ ...token, fence: 2 })).toEqual(first);
  const others = [
    ask(token, 'other'),
    ask({ ...token, fingerprint: 'g' }),
    ask(token, 'm', 'Multiply.'),
  ];
  expect(new Set([first, ...others].map((one) => one?.exact)).size).toBe(4);
});

test('a model with other settings gives another answer, such as one that is no longer cut off', () => {
  const ask = (invocation_params: object, fence: number) => {
    const token = { queueId: 'q', key: 'b', fence, fingerprint: 'f' } as LiveToken;
    return nameCall(token, 'm', [of('human', 'Add.')], {
      invocation_params: { ...invocation_params },
    });
  };
  const first = ask({ max_tokens: 10, metadata: { execution: 1 } }, 1);
  expect(ask({ max_tokens: 10, metadata: { execution: 2 } }, 2)).toEqual(first);
  expect(ask({ max_tokens: 20 }, 3)?.exact).not.toBe(first?.exact);
  expect(ask({ max_tokens: 10, response_format: { type: 'json_object' } }, 4)?.exact).not.toBe(
    first?.exact,
  );
});

test('a prompt that cannot be compared is no reason to fail', () => {
  const token = { queueId: 'q', key: 'a', fence: 1, fingerprint: 'f' } as LiveToken;
  const circular: unknown[] = [];
  circular.push(circular);
  expect(nameCall(token, 'm', [of('human', circular)], undefined)).toBeUndefined();
});
