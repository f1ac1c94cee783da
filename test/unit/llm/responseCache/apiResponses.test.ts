import {
  factsOfBody,
  parseResponseBody,
  restoredBody,
  storedBody,
  usageOfBody,
} from '../../../../src/llm/responseCache/apiResponses';
import { isReusable, type PlainResponse } from '../../../../src/llm/responseCache/storedResponses';

const events = (...all: object[]) =>
  all.map((one) => `event: any\r\ndata: ${JSON.stringify(one)}\r\n\r\n`).join('');
const USAGE = { input_tokens: 7, output_tokens: 3 };
const GEMINI = { usageMetadata: { promptTokenCount: 7, candidatesTokenCount: 3 } };

test.each([
  [
    'Responses',
    `${events({ type: 'response.completed', response: { usage: USAGE } })}data: [DONE]`,
  ],
  [
    'Anthropic',
    events(
      { type: 'message_start', message: { usage: { ...USAGE, output_tokens: 1 } } },
      { type: 'message_delta', usage: { output_tokens: 3 } },
    ),
  ],
  ['Gemini', JSON.stringify([{}, GEMINI], null, 2)],
  ['Ollama', '{"done":false}\n{"done":true,"prompt_eval_count":7,"eval_count":3}\n'],
  ['Cohere', events({ type: 'message-end', delta: { usage: { billed_units: USAGE } } })],
])('token usage is read from a stream of the %s API', (_name, text) => {
  expect(usageOfBody('text', parseResponseBody(text)).tokens).toMatchObject({
    input: 7,
    output: 3,
  });
});

const OVERLOADED = { code: 503, message: 'The model is overloaded.', details: [{}] };

test.each([
  ['Gemini', `${events(GEMINI)}${JSON.stringify({ error: OVERLOADED }, null, 2)}\n`, OVERLOADED],
  ['Groq', events({ x_groq: { usage: USAGE, error: 'over_capacity' } }), 'over_capacity'],
  [
    'Cohere',
    events({ type: 'message-end', delta: { error: 'Lost.', usage: { billed_units: USAGE } } }),
    'Lost.',
  ],
  ['Ollama', `${JSON.stringify({ usage: USAGE })}\n{"error":"Lost."}\n`, 'Lost.'],
])('the error that ends a stream of the %s API is read with the usage', (_name, text, error) => {
  expect(usageOfBody('text', parseResponseBody(text))).toMatchObject({
    error,
    tokens: { input: 7, output: 3 },
  });
});

test.each([
  { usage: { prompt_tokens: 7, total_tokens: 7 } },
  { usage: { total_tokens: 7 } },
  { meta: { billed_units: { input_tokens: 7 } } },
  { prompt_eval_count: 7 },
])('the embeddings response %j is counted as input tokens only', (body) => {
  expect(usageOfBody('embeddings', body).tokens).toMatchObject({ input: 7, output: 0 });
});

const chat = (message: object, reason = 'stop') => ({
  choices: [{ message, finish_reason: reason }],
});
const responses = (part: object, status = 'completed') => ({
  status,
  text: { format: { type: 'text' } },
  output: [{ type: 'message', content: [part] }],
});
const gemini = (part: object, finishReason = 'STOP') => ({
  candidates: [{ content: { parts: [{ text: 'a' }, part] }, finishReason }],
});

test.each([
  [true, chat({ content: 'a', refusal: null })],
  [true, chat({ content: null, tool_calls: [{}] }, 'tool_calls')],
  [true, responses({ type: 'output_text', text: 'a' })],
  [true, { status: 'completed', output: [{ type: 'function_call' }] }],
  [true, { content: [{ type: 'text', text: 'a' }], stop_reason: 'end_turn' }],
  [true, gemini({ functionCall: {} })],
  [true, { message: { content: 'a' }, done_reason: 'stop' }],
  [false, chat({ content: 'a' }, 'length')],
  [false, chat({ content: ' ' })],
  [false, chat({ content: 'a', refusal: 'No.' })],
  [false, responses({ type: 'output_text', text: 'a' }, 'incomplete')],
  [false, responses({ type: 'refusal', refusal: 'No.' })],
  [false, { content: [{ type: 'text', text: 'a' }], stop_reason: 'pause_turn' }],
  [false, gemini({}, 'SAFETY')],
  [false, gemini({ inlineData: {} })],
  [false, { promptFeedback: { blockReason: 'OTHER' } }],
])('the check for whether an API response may be cached returns %s for %j', (expected, body) => {
  expect(isReusable(factsOfBody(body))).toBe(expected);
});

test("the cache strips the request's instructions and tools from a Responses API reply, and restores them on reuse", () => {
  const request = { instructions: 'A secret', tools: [{ name: 'secret' }] };
  const body = { ...responses({ text: 'a' }), ...request };
  const stored = storedBody(body, request) as PlainResponse;
  expect(JSON.stringify(stored)).not.toContain('secret');
  expect(restoredBody(stored, request)).toEqual(body);
});
