import { costAt, listedCost } from '../../../src/costs/prices';

const TOKENS = { input: 1000, cached: 400, output: 100 };
/** @param model its provider, name and address */
const dollars = (model: string) => {
  const [provider = '', name, address] = model.split(' ');
  const cost = listedCost({ provider, address, names: [undefined, name] }, TOKENS);
  return cost === undefined ? undefined : cost / 1e9;
};

/** The names that the nodes of n8n 2.40 start with, and those that providers answer. */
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
  // Gateways of a company.
  'openai_compatible gpt-5-mini http://127.0.0.1:4000/v1',
  'openai_compatible text-embedding-3-large http://127.0.0.1:4000/v1',
  'openai_compatible openai/text-embedding-ada-002 http://127.0.0.1:4000/v1',
  'openai_compatible gemini-embedding-001 http://127.0.0.1:4000/v1',
  'openai_compatible anthropic/claude-sonnet-4-5 http://127.0.0.1:4000/v1',
])('the price of a call is known for %s', (model) => {
  expect(dollars(model)).toBeGreaterThan(0.00001);
});

test('the price is the published one, with that of cached tokens', () => {
  // 0.25 dollars for a million input tokens, 0.025 for cached ones, and 2 for output.
  expect(dollars('openai gpt-5-mini')).toBe(0.00036);
});

test.each([
  'azure.ai.openai our-deployment',
  'ollama llama3',
  'unknown gpt-5-mini',
  // These may run on a server of one's own.
  'openai_compatible openai/gpt-oss-120b http://127.0.0.1:8000/v1',
  'openai_compatible text-embedding-nomic-embed-text-v1.5 http://127.0.0.1:1234/v1',
  'openai_compatible deepseek-r1 http://127.0.0.1:8000/v1',
])('the price of a call is unknown, not 0, for %s', (model) => {
  expect(dollars(model)).toBeUndefined();
});

test('own prices apply to all tokens, and may be 0', () => {
  expect(costAt({ input: 2, output: 10 }, TOKENS)).toBe(3_000_000);
  expect(costAt({ input: 2, cached: 0.5, output: 10 }, TOKENS)).toBe(2_400_000);
  expect(costAt({ input: 0, output: 0 }, TOKENS)).toBe(0);
});
