import { providerOf } from '../../../../../../nodes/lib/langchain/modelIdentity';
import { readRequest, readUsage } from '../../../../../../nodes/lib/metering/chatModels/estimate';
import { request } from '../../../../../support/engine/rateLimitCallback';

const estimate = (given: Parameters<typeof readRequest>[0], params = {}, model: unknown = {}) =>
  readRequest(given, params, model, { charsPerToken: 4, maxOutputTokens: 4096 });
const TEXT = 'x'.repeat(40);
const IMAGE = { type: 'image_url', image_url: { url: `data:${'x'.repeat(9_000_000)}` } };
const CALL = { content: '', tool_calls: [{ name: 'sum', args: { a: 1 } }] };

test.each<[what: string, found: ReturnType<typeof estimate>, expected: object]>([
  ['a string prompt', estimate([`${TEXT}x`]), { input: 11 }],
  ['a message', estimate([{ content: TEXT }]), { input: 14 }],
  ['an image', estimate([{ content: [{ type: 'text', text: TEXT }, IMAGE] }]), { input: 1014 }],
  [
    'a tool call and its tool definition',
    estimate([CALL], { invocation_params: { tools: [{ name: 'sum' }] } }),
    { input: 4 + Math.ceil((29 + 14) / 4) },
  ],
  ['defaults if the prompt is empty', estimate([]), { model: 'unknown', input: 0, output: 4096 }],
  [
    'the output limit of the request',
    estimate([], { invocation_params: { model: 'a', max_tokens: 9 } }, { maxTokens: 8 }),
    { model: 'a', output: 9 },
  ],
  [
    'the output limit of the model',
    estimate([], { invocation_params: { max_tokens: -1 } }, { modelName: 'b', numPredict: 7 }),
    { model: 'b', output: 7 },
  ],
  [
    'an output limit in modelKwargs',
    estimate([], {}, { modelKwargs: { max_completion_tokens: 6 } }),
    { output: 6 },
  ],
])("a request's tokens are estimated from %s", (_what, found, expected) => {
  expect(found).toMatchObject(expected);
});

// The counts are those of the encodings o200k_base and cl100k_base.
test.each([
  ['Chinese', '请总结这位客户的投诉，并判断是否需要退款。回答不要超过三句话。', 19, 31],
  ['Japanese', 'このお客様の苦情を要約し、返金が必要かどうか判断してください。', 21, 31],
  ['Korean', '이 고객의 불만 사항을 요약하고 환불이 필요한지 판단해 주세요.', 19, 35],
  ['Russian', 'Кратко изложите жалобу клиента и решите, нужен ли возврат денег.', 19, 27],
  ['Arabic', 'لخص شكوى هذا العميل وقرر ما إذا كان يحتاج إلى استرداد المبلغ.', 19, 41],
  ['Hindi', 'इस ग्राहक की शिकायत का सारांश दें और तय करें कि धनवापसी चाहिए या नहीं।', 20, 69],
  ['Thai', 'โปรดสรุปข้อร้องเรียนของลูกค้าและตัดสินว่าต้องคืนเงินหรือไม่', 22, 50],
])('the estimate for %s is near what tokenizers count', (_language, text, fewest, most) => {
  expect(estimate([text]).input).toBeGreaterThanOrEqual(0.8 * fewest);
  expect(estimate([text]).input).toBeLessThanOrEqual(1.2 * most);
});

test('a Characters per Token that the user has changed applies to every script', () => {
  const how = { charsPerToken: 2, maxOutputTokens: 1 };
  expect(readRequest(['请总结这封邮件。'], {}, {}, how).input).toBe(4);
});

const result = (message: object, more: object = {}) => ({
  generations: [[{ text: TEXT, message, ...more }]],
});
const ESTIMATED = { input: 10, output: 10, by: 'estimate' };
const REPORTED = { input: 5, output: 2, by: 'provider' };

test.each<[what: string, result: Parameters<typeof readUsage>[0], expected: object]>([
  ['the message', result({ usage_metadata: { input_tokens: 5, output_tokens: 2 } }), REPORTED],
  [
    'llmOutput',
    { ...result({}), llmOutput: { tokenUsage: { promptTokens: 5, completionTokens: 2 } } },
    REPORTED,
  ],
  [
    'an Ollama response',
    result({}, { generationInfo: { prompt_eval_count: 5, eval_count: 2 } }),
    REPORTED,
  ],
  [
    'the text length, if the reported counts are 0',
    { ...result({}), llmOutput: { tokenUsage: { promptTokens: 0, completionTokens: 0 } } },
    ESTIMATED,
  ],
  [
    'the text length, if the reported counts are invalid',
    result({ usage_metadata: { input_tokens: NaN, output_tokens: -3 } }),
    ESTIMATED,
  ],
  [
    'reported counts, rounded up and capped',
    result({ usage_metadata: { input_tokens: 1.2, output_tokens: Infinity } }),
    { input: 2, output: 1_000_000_000, by: 'provider' },
  ],
  [
    'the length of the text and tool calls',
    result({ tool_calls: [{ name: 'sum' }] }),
    { ...ESTIMATED, output: 14 },
  ],
  ['the reservation, if there is nothing else', {}, { input: 10, by: 'estimate' }],
  [
    'the message, including cached tokens',
    result({
      usage_metadata: { input_tokens: 9, output_tokens: 2, input_token_details: { cache_read: 4 } },
      response_metadata: { usage: { input_tokens: 5, cache_read_input_tokens: 4 } },
    }),
    { ...REPORTED, input: 9, cached: 4 },
  ],
  [
    'an OpenAI response, whose input count includes cached tokens',
    result({
      usage_metadata: { input_tokens: 5, output_tokens: 2 },
      response_metadata: { usage: { prompt_tokens_details: { cached_tokens: 4 } } },
    }),
    { ...REPORTED, cached: 4 },
  ],
  [
    'an Anthropic response, whose input count excludes cached tokens',
    {
      ...result({}),
      llmOutput: {
        usage: {
          input_tokens: 5,
          output_tokens: 2,
          cache_read_input_tokens: 40,
          cache_creation_input_tokens: 100,
        },
      },
    },
    { ...REPORTED, input: 145, cached: 40, written: 100 },
  ],
  [
    'a Gemini response, including reasoning tokens',
    result({ usage_metadata: { input_tokens: 5, output_tokens: 2, total_tokens: 30 } }),
    { ...REPORTED, output: 25 },
  ],
  [
    'an OpenRouter response, including its cost',
    result({
      response_metadata: { usage: { prompt_tokens: 5, completion_tokens: 2, cost: 0.01 } },
    }),
    { ...REPORTED, cost: 0.01 },
  ],
])('token usage is read from %s', (_what, given, expected) => {
  expect(readUsage(given, request, 4)).toEqual(expected);
});

test.each<[provider: string, type: unknown, clientConfig?: object]>([
  ['openai', 'openai'],
  ['openai', 'openai', { baseURL: 'https://api.openai.com/v1' }],
  ['openai', 'openai', { baseURL: 'https://eu.api.openai.com/v1' }],
  ['deepseek', 'openai', { baseURL: 'https://api.deepseek.com' }],
  ['x_ai', 'openai', { baseURL: 'https://api.x.ai/v1' }],
  ['groq', 'openai', { baseURL: 'https://api.groq.com/openai/v1' }],
  ['azure.ai.openai', 'openai', { baseURL: 'https://mine.services.ai.azure.com/openai/v1' }],
  ['openai_compatible', 'openai', { baseURL: 'https://openrouter.ai/api/v1' }],
  ['openai_compatible', 'openai', { baseURL: 'http://notapi.openai.com.example/v1' }],
  ['openai_compatible', 'openai', { baseURL: 'http://127.0.0.1:8000/v1' }],
  ['unknown', 'openai', { baseURL: 'no address' }],
  ['azure.ai.openai', 'azure_openai'],
  ['gcp.gemini', 'googlegenerativeai'],
  ['gcp.vertex_ai', 'google'],
  ['aws.bedrock', 'chat_bedrock_converse'],
  ['mistral_ai', 'mistral_ai'],
  ['ollama', 'ollama'],
  ['unknown', 'Some model of mine, with a long story'],
  ['unknown', 7],
])(
  'the provider is %s for the model type %j with the client config %j',
  (provider, type, clientConfig = {}) => {
    expect(providerOf({ _llmType: () => type, clientConfig })).toBe(provider);
  },
);

test('the provider of a value that is not a model is "unknown"', () => {
  const throwing = {
    _llmType() {
      throw new Error('no');
    },
  };
  expect([undefined, null, {}, throwing].map(providerOf)).toEqual(Array(4).fill('unknown'));
});
