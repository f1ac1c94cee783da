import {
  contentOfCall,
  isStatelessCall,
} from '../../../../../nodes/metering/chatModels/promptHashes';
import type { Message } from '../../../../../nodes/internals/langchain';
import type { LiveToken } from '../../../../../src';
import { nameRequest } from '../../../../../src/metering/requestNames';

const nameCall = (token: LiveToken, ...call: Parameters<typeof contentOfCall>) =>
  nameRequest({ token }, contentOfCall(...call));
const of = (type: string, content: unknown) => ({ type, content }) as Message;

test('repeated identical prompts in one attempt get distinct cache keys, and the numbering restarts on each attempt', () => {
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

test('the cache key changes with model settings such as max_tokens, but not with metadata', () => {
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

test('a prompt that cannot be serialised gets no cache key and causes no error', () => {
  const token = { queueId: 'q', key: 'a', fence: 1, fingerprint: 'f' } as LiveToken;
  const circular: unknown[] = [];
  circular.push(circular);
  expect(nameCall(token, 'm', [of('human', circular)], undefined)).toBeUndefined();
});

test('the cache key of a Gemini request depends on the temperature', () => {
  const ask = (temperature: number, fence: number) => {
    const token = { queueId: 'q', key: 'c', fence, fingerprint: 'f' } as LiveToken;
    const llm = { maxOutputTokens: undefined, temperature };
    return nameCall(token, 'gemini', [of('human', 'Add.')], {}, llm)?.similar;
  };
  expect(ask(0, 2)).toBe(ask(0, 1));
  expect(ask(1, 3)).not.toBe(ask(0, 4));
});

test.each<[boolean, object]>([
  [true, { tools: undefined, previous_response_id: undefined, container: undefined }],
  [true, { tools: [{ type: 'function', name: 'sum' }] }],
  [true, { tools: [{ name: 'sum', parameterDefinitions: {} }] }],
  [true, { tools: [{ functionDeclarations: [{ name: 'sum' }] }] }],
  [false, { tools: [{ type: 'function', name: 'sum' }, { type: 'code_interpreter' }] }],
  [false, { tools: [{ type: 'web_search_20250305', name: 'web_search' }] }],
  [false, { tools: [{ googleSearch: {} }] }],
  [false, { conversation: 'c' }],
])('isStatelessCall returns %s for the parameters %j', (expected, params) => {
  expect(isStatelessCall('m', { invocation_params: { ...params } })).toBe(expected);
});
