import { costAt, listedCost } from '../../../../src/llm/prices/tariffs';

const TOKENS = { input: 1000, cached: 400, output: 100 };
/**
 * Returns the list price of `TOKENS` in USD, or `undefined` if the model has no known price.
 *
 * @param model the provider, model name and optional base URL, separated by spaces
 */
const dollars = (model: string) => {
  const [provider = '', name, address] = model.split(' ');
  const cost = listedCost({ provider, address, names: [undefined, name] }, TOKENS);
  return cost === undefined ? undefined : cost / 1e9;
};

/** The default models of the nodes in n8n 2.40, and the model names that providers return in responses. */
test.each([
  'openai gpt-5-mini',
  'openai gpt-5-mini-2025-08-07',
  'azure.ai.openai gpt-4o-2024-08-06',
  'anthropic claude-sonnet-4-5-20250929',
  'groq llama3-8b-8192',
  'gcp.gemini models/gemini-2.5-flash',
  'gcp.vertex_ai gemini-2.5-flash',
  'mistral_ai mistral-small',
  'openai_compatible openai/gpt-4.1-mini https://openrouter.ai/api/v1',
  'deepseek deepseek-chat',
  'x_ai grok-2-vision-1212',
  'aws.bedrock eu.anthropic.claude-3-5-sonnet-20240620-v1:0',
  'cohere command-a-03-2025',
  'openai_compatible kimi-k2.5 https://api.moonshot.ai/v1',
  // Models behind a self-hosted gateway.
  'openai_compatible gpt-5-mini http://127.0.0.1:4000/v1',
  'openai_compatible text-embedding-3-large http://127.0.0.1:4000/v1',
  'openai_compatible openai/text-embedding-ada-002 http://127.0.0.1:4000/v1',
  'openai_compatible gemini-embedding-001 http://127.0.0.1:4000/v1',
  'openai_compatible anthropic/claude-sonnet-4-5 http://127.0.0.1:4000/v1',
])('the price of a request is known for %s', (model) => {
  expect(dollars(model)).toBeGreaterThan(0.00001);
});

test('the cost uses the published prices, including the rate for cached tokens', () => {
  // Per million tokens: $0.25 for input, $0.025 for cached input and $2 for output.
  expect(dollars('openai gpt-5-mini')).toBe(0.00036);
});

test.each([
  'azure.ai.openai our-deployment',
  'ollama llama3',
  'unknown gpt-5-mini',
  // These open-weight models may be self-hosted.
  'openai_compatible openai/gpt-oss-120b http://127.0.0.1:8000/v1',
  'openai_compatible text-embedding-nomic-embed-text-v1.5 http://127.0.0.1:1234/v1',
  'openai_compatible deepseek-r1 http://127.0.0.1:8000/v1',
])('the price of a request is unknown, not 0, for %s', (model) => {
  expect(dollars(model)).toBeUndefined();
});

test('custom prices cover input, cached and output tokens, and may be 0', () => {
  expect(costAt({ input: 2, output: 10 }, TOKENS)).toBe(3_000_000);
  expect(costAt({ input: 2, cached: 0.5, output: 10 }, TOKENS)).toBe(2_400_000);
  expect(costAt({ input: 0, output: 0 }, TOKENS)).toBe(0);
});
