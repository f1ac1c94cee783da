import { readResponse } from '../../../../../nodes/lib/langchain/modelResponses';
import type { Generation } from '../../../../../nodes/lib/langchain/types';
import { isReusable } from '../../../../../src/llm/responseCache/storedResponses';

interface Given {
  readonly info?: object;
  readonly isStreamed?: boolean;
  readonly [field: string]: unknown;
}

function read({ info, isStreamed, ...fields }: Given) {
  const data = { content: 'Four', ...fields };
  const message = { toDict: () => ({ data }), ...(isStreamed && { concat: () => undefined }) };
  const generation = { text: 'Four', message, generationInfo: info } as Generation;
  const result = readResponse(
    { generations: [[generation]] },
    { invocation_params: { maxTokens: 50 } },
  );
  if (!result) throw new Error('not read');
  return result;
}
const metadata = (response_metadata: object) => ({ response_metadata });

/**
 * Columns: provider, where its LangChain package puts the finish reason, a reason that means "complete", and reasons
 * that mean "incomplete".
 */
const PROVIDERS: [string, (reason: string) => Given, string, string[]][] = [
  ['OpenAI', (r) => ({ info: { finish_reason: r } }), 'stop', ['length', 'content_filter']],
  ['OpenRouter', (r) => metadata({ finish_reason: r + r }), 'tool_calls', ['length', 'error']],
  ['Responses API', (r) => metadata({ status: r }), 'completed', ['incomplete', 'failed']],
  ['Anthropic', (r) => metadata({ stop_reason: r }), 'end_turn', ['max_tokens', 'refusal']],
  [
    'Anthropic, streamed',
    (r) => ({ additional_kwargs: { stop_reason: r } }),
    'stop_sequence',
    ['model_context_window_exceeded', 'pause_turn'],
  ],
  ['Gemini', (r) => ({ info: { finishReason: r } }), 'STOP', ['MAX_TOKENS', 'SAFETY', 'SPII']],
  ['Bedrock', (r) => metadata({ stopReason: r }), 'tool_use', ['guardrail_intervened']],
  [
    'Bedrock, streamed',
    (r) => metadata({ messageStop: { stopReason: r } }),
    'end_turn',
    ['max_tokens', 'content_filtered'],
  ],
  ['Ollama', (r) => metadata({ done_reason: r }), 'stop', ['length']],
  ['Mistral', (r) => ({ info: { finishReason: r } }), 'stop', ['length', 'model_length']],
  ['Cohere', (r) => ({ info: { finishReason: r } }), 'COMPLETE', ['MAX_TOKENS', 'ERROR_TOXIC']],
];

test.each(PROVIDERS)(
  'a response from %s can be cached only if its finish reason says that it is complete',
  (_name, given, good, bad) => {
    const reusable = [good, ...bad].filter((reason) => isReusable(read(given(reason)).facts));
    expect(reusable).toEqual([good]);
  },
);

test.each<[string, boolean, Given]>([
  ['no finish reason', true, {}],
  ['only a tool call', true, { content: [], tool_calls: [{ name: 'sum', args: {} }] }],
  ['only white space', false, { content: ' \n' }],
  ['only reasoning', false, { content: [{ type: 'thinking', thinking: 'Hm' }] }],
  ['a refusal', false, { additional_kwargs: { refusal: 'No' } }],
  ['a malformed tool call', false, { invalid_tool_calls: [{ name: 'sum', args: '{' }] }],
  ['a stream below its maximum', true, { isStreamed: true, usage_metadata: { output_tokens: 49 } }],
  ['a stream at its maximum', false, { isStreamed: true, usage_metadata: { output_tokens: 50 } }],
  ['a stream of unknown length', false, { isStreamed: true }],
  [
    'a stream that just ends',
    false,
    { isStreamed: true, ...metadata({ model_provider: 'openai' }) },
  ],
])(
  'given an LLM response with %s, the check for whether it may be cached returns %s',
  (_what, expected, given) => {
    expect(isReusable(read(given).facts)).toBe(expected);
  },
);

test('a prompt that the provider repeats in its response is not stored', () => {
  const chatHistory = [{ message: 'secret' }];
  const given = {
    additional_kwargs: { chatHistory },
    info: { chatHistory, instructions: 'secret' },
  };
  expect(JSON.stringify(read(given).response)).not.toContain('secret');
});
