import { UnavailableError } from '../../../../src/base/core/errors';
import { loadPricing } from '../../../../src/llm/prices/pricing';
import type { OwnPrices } from '../../../../src/llm/prices/tariffs';
import type { CallUsage, ModelRequest } from '../../../../src/llm/providers/llmRequest';
import { readBilledOptions } from '../../../../src/llm/providers/providerRequest';
import { readCharges, readReportedTokens } from '../../../../src/llm/providers/providerUsage';

const ROUTER = 'openai_compatible openai/gpt-5-mini https://openrouter.ai/api/v1';
const OWN = { input: 2, output: 10 };

/**
 * Returns functions that quote and price a request with 10,000 input tokens and at most 500 output tokens.
 *
 * @param name the provider, model name and optional base URL, separated by spaces
 */
async function requestTo(
  name: string,
  body = {},
  ownPrices?: OwnPrices,
  failure = new Error('no Redis'),
) {
  const [provider = '', model = '', address] = name.split(' ');
  const withRedis = () => Promise.reject(failure);
  const pricing = await loadPricing({ model: { provider, address }, ownPrices, withRedis });
  const parts = 'content' in body ? [body.content] : [];
  const request: ModelRequest = {
    model,
    input: 10_000,
    output: 500,
    maxOutput: 500,
    ...readBilledOptions(model, body, parts),
  };
  return {
    quote: (changes = {}) => pricing.quote({ ...request, ...changes }),
    price: (used: Partial<CallUsage>, responding?: string) =>
      pricing.price(request, { input: 10_000, output: 500, by: 'provider', ...used }, responding),
  };
}

const billionths = (dollars: number) => Math.round(dollars * 1e9);
const SEARCH = [{ type: 'web_search' }];

describe('the upper bound of a price quote', () => {
  // prettier-ignore
  test.each<[what: string, model: string, body: object, dearest: Partial<CallUsage>, dollars: number, own?: OwnPrices]>([
    ['plain text', 'openai gpt-5-mini', {}, {}, 0.0035],
    ['the priority tier', 'openai gpt-5.5', { service_tier: 'priority' }, {}, 0.1625],
    ['the flex tier', 'openai gpt-5.5', { service_tier: 'flex' }, {}, 0.0325],
    ["Anthropic's fast mode", 'anthropic claude-opus-5-5', { speed: 'fast' }, { serviceTier: 'fast' }, 0.1],
    ['the ultrafast tier of a model that has no price for it', 'openai gpt-5-mini', { service_tier: 'ultrafast' }, {}, 0.021],
    ["Perplexity's dearer search type", 'openai_compatible perplexity/sonar https://api.perplexity.ai', { tools: SEARCH, max_tool_calls: 2 }, { input: 26_000, toolCalls: { webSearch: 2 } }, 0.01275],
    ['automatic cache writes', 'openai gpt-6-sol', {}, { written: 10_000 }, 0.03],
    ['Claude without caching', 'anthropic claude-sonnet-5', {}, {}, 0.025],
    ['caching for 5 minutes', 'anthropic claude-sonnet-5', { content: { cache_control: { type: 'ephemeral' } } }, { written: 10_000 }, 0.03],
    ['caching for 1 hour', 'anthropic claude-sonnet-5', { cache_control: { ttl: '1h' } }, { written: 10_000 }, 0.045],
    ['caching at custom prices', 'anthropic ours', { cache_control: { ttl: '1h' } }, { written: 10_000 }, 0.045, OWN],
    ['custom prices', 'ollama ours', {}, {}, 0.025, OWN],
    ['three choices', 'openai gpt-5-mini', { n: 3 }, { output: 1500 }, 0.0055],
    ['audio output', 'openai gpt-audio', { modalities: ['text', 'audio'] }, { modalities: { audio: { output: 500 } } }, 0.057],
    ['audio input', 'gcp.vertex_ai gemini-2.5-flash', { content: { type: 'image_url', image_url: { url: 'data:audio/mp3;base64,' } } }, { modalities: { audio: { input: 10_000 } } }, 0.01125],
    ['an image model', 'gcp.gemini gemini-3.1-flash-image', {}, { modalities: { image: { output: 500 } } }, 0.035],
    ['a thinking budget', 'openai_compatible qwen http://127.0.0.1', { thinking_budget: 1000 }, { output: 1500 }, 0.035, OWN],
    ['two searches', 'openai gpt-5-mini', { tools: SEARCH, max_tool_calls: 2 }, { input: 26_000, toolCalls: { webSearch: 2 } }, 0.0275],
    ["Anthropic's limit of searches", 'anthropic claude-sonnet-5', { tools: [{ type: 'web_search_20250305', max_uses: 1 }] }, { input: 18_000, toolCalls: { webSearch: 1 } }, 0.051],
    ['a fee per request', 'openai_compatible sonar https://api.perplexity.ai', {}, {}, 0.0225],
    ['a closed model at OpenRouter', ROUTER, {}, {}, 0.0035],
  ])('equals the cost of the most expensive possible response with %s', async (...[, model, body, dearest, dollars, own]) => {
    const { quote, price } = await requestTo(model, body, own);
    expect(quote()).toMatchObject({ kind: 'priced', most: billionths(dollars), isBound: true });
    expect(price(dearest)?.cost).toBe(billionths(dollars));
  });
});

// prettier-ignore
test.each<[what: string, model: string, body: object, covered: Partial<CallUsage>]>([
  ['searches without a limit', 'openai gpt-5-mini', { tools: SEARCH }, { input: 50_000, toolCalls: { webSearch: 10 } }],
  ["xAI's reasoning", 'x_ai grok-4.3', {}, { output: 10_000 }],
  ['a stored conversation', 'openai gpt-5-mini', { previous_response_id: 'r' }, {}],
  ['an open model at OpenRouter', 'openai_compatible meta-llama/llama-3.3-70b-instruct https://openrouter.ai/api/v1', {}, { cost: 0.00924 }],
])('the price quote for %s is conservative, but not a guaranteed upper bound', async (_what, model, body, covered) => {
  const { quote, price } = await requestTo(model, body);
  const quoted = quote();
  expect(quoted).toMatchObject({ kind: 'priced', isBound: false });
  expect('most' in quoted && quoted.most).toBeGreaterThanOrEqual(price(covered)?.cost ?? NaN);
});

test('the price quote for a request without an output token limit is not an upper bound', async () => {
  const { quote } = await requestTo('openai gpt-5-mini');
  expect(quote({ maxOutput: undefined })).toMatchObject({
    least: billionths(0.0025),
    isBound: false,
  });
});

test.each([
  ['openai_compatible openrouter/auto https://openrouter.ai/api/v1', 'stated_later'],
  ['openai_compatible maker/new https://openrouter.ai/api/v1', 'stated_later'],
  ['openai_compatible anthropic/claude-haiku-4.5:online http://127.0.0.1/v1', 'stated_later'],
  ['openai_compatible maker/new https://openrouter.ai.example/v1', 'unpriced'],
  ['openai_compatible smart http://127.0.0.1/v1', 'unpriced'],
  ['openai gpt-6.9-sol', 'unpriced'],
  ['openai gpt-6.2-sol-pro', 'unpriced'],
  ['groq gpt-6.2-sol', 'unpriced'],
  ['openai_compatible openai/gpt-6.9-sol https://openrouter.ai/api/v1', 'stated_later'],
  ['openai whisper-1', 'unpriced'],
])('the price quote for %s has the kind "%s"', async (model, kind) => {
  expect((await requestTo(model)).quote()).toEqual({ kind });
});

// prettier-ignore
test.each<[model: string, used: Partial<CallUsage>, dollars: number, own?: OwnPrices]>([
  ['openai gpt-6.1-terra', {}, 0.0125],
  ['openai gpt-6.1-terra', {}, 0.025, OWN],
  ['openai gpt-6.1-terra', { serviceTier: 'flex' }, 0.00625],
  ['openai gpt-6.1-terra', { input: 272_000 }, 0.2745],
  ['openai gpt-6.1-terra', { input: 300_000, cached: 100_000 }, 0.41375],
  ['openai gpt-6.3-astra', { cached: 5000, written: 5000 }, 0.072],
  ['azure.ai.openai gpt-6.2-sol-2026-11-17', {}, 0.025],
  ['openai_compatible openai/gpt-6.2-sol http://127.0.0.1/v1', { serviceTier: 'fast' }, 0.05],
  ['anthropic claude-fable-5-2', { written: 10_000, writtenForHour: 5000 }, 0.15],
  ['gcp.vertex_ai claude-sonnet-5-6@20261221', {}, 0.025],
  ['openai gpt-5.6-sol', {}, 0.065],
  ['anthropic claude-opus-5-5', { serviceTier: 'fast', cached: 5000 }, 0.062],
  ['gcp.gemini gemini-live-1', { cached: 10_000, modalities: { video: { input: 10_000, cached: 10_000 } } }, 0.00275],
  ['gcp.gemini gemini-2.5-pro', {}, 0.01875],
  ['gcp.vertex_ai gemini-2.5-pro', {}, 0.0175],
  ['openai_compatible gemini-2.5-pro https://us-central1-aiplatform.googleapis.com/v1', { input: 300_000 }, 0.7575],
  ['gcp.gemini models/gemini-4-neon', { cached: 10_000 }, 0.009],
])('the recent model %s with the usage %j costs exactly %d dollars', async (...[model, used, dollars, own]) => {
  const { price } = await requestTo(model, {}, own);
  expect(price(used)).toMatchObject({ cost: billionths(dollars), isEstimate: false });
});

test.each([
  ['ttl_30m_tokens', false],
  ['ttl_12h_tokens', true],
])("OpenAI's cache writes in %s give a cost whose isEstimate is %s", async (ttl, isEstimate) => {
  const details = { cache_write_tokens: 8000, cache_write_tokens_details: { [ttl]: 8000 } };
  const usage = { input_tokens: 10_000, output_tokens: 500, input_tokens_details: details };
  const { price } = await requestTo('openai gpt-6-luna');
  const used = readReportedTokens([usage]) ?? {};
  expect(price(used)).toMatchObject({ cost: billionths(0.00145), isEstimate });
});

test('a price quote includes the Redis error if the model has no built-in price and Redis is unavailable', async () => {
  const unavailable = new UnavailableError('unreachable', 'Redis is down', '');
  const { quote } = await requestTo('openai gpt-6.9-sol', {}, undefined, unavailable);
  expect(quote()).toEqual({ kind: 'unpriced', unavailable });
});

// prettier-ignore
test.each<[what: string, model: string, used: Partial<CallUsage>, dollars: number, own?: OwnPrices | undefined, responding?: string]>([
  ['a tier without a price', 'x_ai grok-4.3', { serviceTier: 'priority' }, 0.0275],
  ['fast mode with US-only inference', 'anthropic claude-opus-5-5', readCharges({ usages: [{ speed: 'fast', inference_geo: 'us' }] }), 0.1],
  ["OpenAI's tier at Azure", 'azure.ai.openai gpt-5.5', { serviceTier: 'priority' }, 0.1625],
  ['audio without a price', 'openai gpt-4o-audio-preview', { modalities: { audio: { output: 500 } } }, 0.03],
  ['a generated image', 'openai gpt-5-mini', { toolCalls: { imageGeneration: 1 } }, 0.1735],
  ['an alias that leads to an unlisted model', 'gcp.gemini gemini-pro-latest', {}, 0.026, undefined, 'gemini-9-pro'],
  ['OpenRouter without a stated cost', ROUTER, {}, 0.0035],
  ["OpenRouter's fee without the provider's cost", ROUTER, { fee: 0.001 }, 0.0045],
  ['data residency', 'openai gpt-5-mini https://eu.api.openai.com/v1', {}, 0.0035],
  ['cache reads that the custom prices omit', 'openai gpt-5-mini', { cached: 5000 }, 0.025, OWN],
  ['cache writes with neither a listed nor a custom price', 'anthropic ours', { written: 10_000 }, 0.03, OWN],
  ['audio at custom prices', 'gcp.vertex_ai gemini-2.5-flash', { modalities: { audio: { input: 10_000 } } }, 0.025, { input: 0.6, output: 10 }],
  ['a service tier at custom prices', 'openai gpt-5.5', { serviceTier: 'flex' }, 0.025, OWN],
  ['a long context at custom prices', 'openai gpt-5.5', { input: 300_000 }, 0.605, OWN],
])('the cost of an LLM request is marked as an estimate for %s', async (...[, model, used, dollars, own, responding]) => {
  const { price } = await requestTo(model, {}, own);
  expect(price(used, responding)).toMatchObject({ cost: billionths(dollars), isEstimate: true });
});

test('custom prices of 0 give an exact cost of 0, regardless of caching or a provider-reported cost', async () => {
  const { price } = await requestTo('ollama ours', {}, { input: 0, output: 0 });
  expect(price({ cached: 10, written: 10, cost: 1 })).toEqual({ cost: 0, isEstimate: false });
});

test('a cost of 0 reported by a gateway other than OpenRouter leaves the request unpriced', async () => {
  const { price } = await requestTo('openai_compatible smart http://127.0.0.1/v1');
  expect(price({ cost: 0 })).toBeUndefined();
});

// prettier-ignore
test.each<[what: string, usage: Record<string, unknown>, expected: object]>([
  ['embeddings', { prompt_tokens: 8, total_tokens: 8 }, { input: 8, output: 0 }],
  ['Gemini, if it only reasons and uses a tool', { promptTokenCount: 8, toolUsePromptTokenCount: 2, totalTokenCount: 30 }, { input: 10, output: 20 }],
  ['Bedrock', { inputTokens: 1, outputTokens: 2, totalTokens: 33, cacheWriteInputTokens: 30, cacheDetails: [{ ttl: '1h', inputTokens: 20 }] }, { input: 31, output: 2, written: 30, writtenForHour: 20 }],
  ['Claude through LiteLLM', { prompt_tokens: 31, completion_tokens: 2, cache_creation_input_tokens: 30, prompt_tokens_details: { cache_creation_token_details: { ephemeral_1h_input_tokens: 20 } } }, { input: 31, written: 30, writtenForHour: 20 }],
  ["Anthropic's fast mode", { input_tokens: 1, output_tokens: 2, service_tier: 'standard', speed: 'fast' }, { serviceTier: 'fast' }],
  ['Perplexity', { prompt_tokens: 1, completion_tokens: 2, cost: { total_cost: 0.006 } }, { cost: 0.006 }],
  ['OpenRouter, which repeats its cost as the upstream cost', { prompt_tokens: 1, completion_tokens: 2, cost: 0.5, is_byok: false, cost_details: { upstream_inference_cost: 0.5 } }, { cost: 0.5 }],
])('the usage of an LLM request is read from %s', (_what, usage, expected) => {
  expect({ ...readReportedTokens([usage]), ...readCharges({ usages: [usage] }) }).toMatchObject(expected);
});

test.each(['0', '', 'None', '-1', 'Infinity'])(
  'the LiteLLM cost header "%s" is ignored',
  (value) => {
    const headers = new Map([['x-litellm-response-cost', value]]);
    expect(readCharges({ usages: [], headers }).cost).toBeUndefined();
  },
);
