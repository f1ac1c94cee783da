import { join } from 'node:path';

import type { ModelRequest } from '../../src';
import {
  type BilledResponse,
  chat,
  gemini,
  liteLlm,
  messages,
  responsesApi,
  toolCalls,
} from '../support/llm/billedResponses';
import { type Forked, startForked } from '../support/process/forked';
import { WAYS } from './modelWays';
import type { PriceCase, Priced, Question } from './pricedModelsHost';
import { node24 } from '../support/process/programs';

/**
 * A child process that builds chat models with n8n's own nodes. The expected costs in this file are derived from the
 * published prices, independently of the pricing code.
 */
let host: Forked<Question, Priced | ModelRequest | unknown[]>;
beforeAll(async () => {
  host = await startForked(join(__dirname, 'pricedModelsHost.ts'), {}, { execPath: node24() });
});
afterAll(() => host?.stop());

type Model = Omit<PriceCase, 'responses'>;

const openAi = (value: string, more = {}): Model => ({
  name: 'OpenAI',
  parameters: { model: { value }, responsesApiEnabled: true, ...more },
  endpoint: { provider: 'openai' },
});
const compatible = (value: string, address: string, options = {}): Model => ({
  ...openAi(value, { responsesApiEnabled: false, options }),
  endpoint: { provider: 'openai_compatible', address },
});
const openAiChat = (value: string, options = {}): Model =>
  openAi(value, { responsesApiEnabled: false, options });
const claude = (value: string, options = {}): Model => ({
  name: 'Anthropic',
  typeVersion: 1.5,
  parameters: { model: { value }, options },
});
const google = (model: string): Model => ({
  name: 'Google Gemini',
  parameters: { modelName: `models/${model}` },
});
const openRouter = (model: string): Model => ({
  name: 'OpenRouter',
  parameters: { model },
  endpoint: { provider: 'openai_compatible', address: 'https://openrouter.ai/api/v1' },
});
const grok: Model = {
  name: 'xAI Grok',
  parameters: { model: 'grok-4.3' },
  endpoint: { provider: 'x_ai' },
};

const MINI = 'gpt-5-mini';
const SONNET = 'claude-sonnet-5';
const FLASH = 'gemini-2.5-flash';
/** A model whose audio input costs more than text. */
const AUDIO = 'gemini-3-flash-preview';
const LLAMA = 'meta-llama/llama-3.3-70b-instruct';
const GATEWAY = 'http://litellm:4000/v1';
const SEARCH = { builtInTools: { webSearch: {} } };
const HOUR = { promptCaching: '1h' };
const OWN = { input: 2, cached: 0.2, output: 10 };
const tier = (serviceTier: string) => openAi('gpt-5.5', { options: { serviceTier } });
const tokens = (modality: string, tokenCount: number) => [{ modality, tokenCount }];
const GEMINI_USAGE = {
  promptTokenCount: 10_000,
  candidatesTokenCount: 500,
  totalTokenCount: 10_500,
};

type Row = [what: string, model: Model, response: BilledResponse, dollars: number];

const inEveryWay = <T>(expected: T) =>
  Object.fromEntries(Object.keys(WAYS).map((way) => [way, expected]));

async function expectCost([, model, response, dollars]: Row, isEstimate: boolean): Promise<void> {
  expect(await host.ask({ price: { ...model, responses: [response] } })).toEqual(
    inEveryWay([[expect.any(Number), expect.closeTo(dollars, 8), isEstimate]]),
  );
}

// prettier-ignore
const EXACT: Row[] = [
  ['cache reads', openAi(MINI), responsesApi(MINI, { details: { cached_tokens: 8000 } }), 0.0017],
  ['a long context', openAi('gpt-5.5'), responsesApi('gpt-5.5', { input: 300_000 }), 3.0225],
  ['web searches', openAi(MINI, SEARCH), responsesApi(MINI, { items: toolCalls(3) }), 0.0335],
  ['web searches and opened pages', openAi('gpt-6-luna', SEARCH), responsesApi('gpt-6-luna', { items: [...toolCalls(3), ...toolCalls(2, 'web_search_call', 'open_page')] }), 0.03125],
  ['file searches', openAi(MINI), responsesApi(MINI, { items: toolCalls(2, 'file_search_call') }), 0.0085],
  ['the priority tier', tier('priority'), responsesApi('gpt-5.5', { tier: 'priority' }), 0.1625],
  ['the flex tier', tier('flex'), responsesApi('gpt-5.5', { tier: 'flex' }), 0.0325],
  ['a priority request that was downgraded', tier('priority'), responsesApi('gpt-5.5'), 0.065],
  ["a project's priority tier in Chat Completions", openAiChat('gpt-5.5'), chat('gpt-5.5', {}, { service_tier: 'priority' }), 0.1625],
  ['cache writes in the Responses API', openAi('gpt-6-sol'), responsesApi('gpt-6-sol', { details: { cache_write_tokens: 9900 } }), 0.02995],
  ['cache writes in Chat Completions', openAiChat('gpt-6-sol'), chat('gpt-6-sol', { prompt_tokens_details: { cached_tokens: 0, cache_write_tokens: 9900 } }), 0.02995],
  ["OpenAI's audio", openAiChat('gpt-audio'), chat('gpt-audio', { prompt_tokens_details: { audio_tokens: 1000 }, completion_tokens_details: { audio_tokens: 400 } }), 0.0811],
  ["Anthropic's cache reads", claude(SONNET), messages(SONNET, { read: 50_000 }), 0.01502],
  ['cache writes for 5 minutes', claude(SONNET, { promptCaching: '5m' }), messages(SONNET, { short: 50_000 }), 0.13002],
  ['cache writes for 1 hour', claude(SONNET, HOUR), messages(SONNET, { long: 50_000 }), 0.20502],
  ['both kinds of cache writes, and searches', claude(SONNET, HOUR), messages(SONNET, { long: 10_000, short: 10_000, searches: 2 }), 0.09002],
  ['cache writes at a custom price', { ...claude(SONNET, HOUR), prices: { ...OWN, writtenForHour: 3 } }, messages(SONNET, { long: 50_000 }), 0.15502],
  ['a compaction', claude(SONNET), messages(SONNET, {}, { iterations: [{ type: 'compaction', input_tokens: 50_000, output_tokens: 100 }, { type: 'message', input_tokens: 10, output_tokens: 500 }] }), 0.10602],
  ["Gemini's thinking", google(FLASH), gemini(FLASH, { ...GEMINI_USAGE, candidatesTokenCount: 100, thoughtsTokenCount: 400 }), 0.00425],
  ['audio input', google(AUDIO), gemini(AUDIO, { ...GEMINI_USAGE, promptTokensDetails: tokens('AUDIO', 10_000) }), 0.0115],
  ['cached audio', google(AUDIO), gemini(AUDIO, { ...GEMINI_USAGE, promptTokensDetails: tokens('AUDIO', 8000), cachedContentTokenCount: 6000, cacheTokensDetails: tokens('AUDIO', 5000) }), 0.00555],
  ['image output', google('gemini-3.1-flash-image'), gemini('gemini-3.1-flash-image', { promptTokenCount: 100, candidatesTokenCount: 1120, candidatesTokensDetails: tokens('IMAGE', 1120), totalTokenCount: 1220 }), 0.06725],
  ['an alias of Gemini', google('gemini-pro-latest'), gemini('gemini-3.1-pro-preview', GEMINI_USAGE), 0.026],
  ['OpenRouter with a fingerprint', openRouter(LLAMA), chat(LLAMA, { cost: 0.00924 }, { system_fingerprint: 'fp' }), 0.00924],
  ['OpenRouter without a fingerprint', openRouter(LLAMA), chat(LLAMA, { cost: 0.00924 }), 0.00924],
  ['openrouter/auto', openRouter('openrouter/auto'), chat(`anthropic/${SONNET}`, { cost: 0.025 }), 0.025],
  ['Mistral Large 4, whose promotion has ended', compatible('mistral-large-4', 'https://api.mistral.ai/v1'), chat('mistral-large-4'), 0.00805],
  ['an :online model', openRouter(`google/${FLASH}:online`), chat(`google/${FLASH}`, { cost: 0.02425 }), 0.02425],
  ['a model that is newer than the price list', openRouter('maker/new'), chat('maker/new', { cost: 0.01 }), 0.01],
  ['a free model at OpenRouter', openRouter('maker/new:free'), chat('maker/new:free', { cost: 0 }), 0],
  ['OpenRouter with bring-your-own-key billing', openRouter(LLAMA), chat(LLAMA, { cost: 0.001, is_byok: true, cost_details: { upstream_inference_cost: 0.02 } }), 0.021],
  ["xAI's reasoning", grok, chat('grok-4.3', { completion_tokens: 100, completion_tokens_details: { reasoning_tokens: 400 } }), 0.01375],
  ["xAI's stated cost", grok, chat('grok-4.3', { cost_in_usd_ticks: 275_000_000 }, { service_tier: 'priority' }), 0.0275],
  ['an Azure deployment', { name: 'Azure OpenAI' }, chat('gpt-5-mini-2025-08-07'), 0.0035],
  ['an OpenAI model at a gateway', compatible(MINI, GATEWAY), chat(MINI), 0.0035],
];

test.each(EXACT)('the cost of an LLM request is exact for %s', (...row) => expectCost(row, false));

// prettier-ignore
const ESTIMATED: Row[] = [
  ['cache writes that the custom prices omit', { ...claude(SONNET, HOUR), prices: OWN }, messages(SONNET, { long: 50_000 }), 0.20502],
  ['searches that the custom prices omit', { ...openAi(MINI, SEARCH), prices: OWN }, responsesApi(MINI, { items: toolCalls(3) }), 0.055],
  ['Code Interpreter', openAi(MINI), responsesApi(MINI, { items: toolCalls(2, 'code_interpreter_call') }), 0.0335],
  ['an unknown count', openAiChat(MINI), chat(MINI, { hologram_tokens: 9 }), 0.0035],
  ['a search model', openAiChat('gpt-4o-search-preview'), chat('gpt-4o-search-preview'), 0.04],
];

test.each(ESTIMATED)('the cost of an LLM request is marked as an estimate for %s', (...row) =>
  expectCost(row, true),
);

test('the cost of a response without usage is an estimate', async () => {
  const priced = await host.ask({ price: { ...openAiChat(MINI), responses: [chat(MINI, null)] } });
  expect(priced).toEqual(inEveryWay([[expect.any(Number), expect.any(Number), true]]));
});

const OVERLOADED = { type: 'overloaded_error', code: 'overloaded', message: 'Overloaded' };
const USED = { input_tokens: 10_000, output_tokens: 500 };
const FAILED = { status: 'failed', model: MINI, output: [], usage: USED, error: OVERLOADED };

// prettier-ignore
test.each<[api: string, model: Model, events: object[], dollars: number]>([
  ['Responses', openAi(MINI), [{ type: 'response.created', response: { ...FAILED, usage: null, error: null } }, { type: 'response.failed', response: FAILED }], 0.0035],
  ['Chat Completions', openAiChat(MINI), [...chat(MINI).events, { error: OVERLOADED }], 0.0035],
  ['Messages', claude(SONNET), [...messages(SONNET, {}).events.slice(0, 2), { type: 'error', error: OVERLOADED }], 0.00003],
])('an overload inside a stream of %s blocks the rate limit, and the reported usage is charged', async (_api, model, events, dollars) => {
  expect(await host.ask({ fail: { ...model, responses: [{ body: {}, events }] } })).toMatchObject([
    { failed: 'refused', used: { cost_usd: expect.closeTo(dollars, 8) as number, is_estimated: true } },
  ]);
});

test('a LiteLLM alias is priced from the cost header, and a stream without that header is unpriced rather than free', async () => {
  const responses = [liteLlm('smart', '0.00022500000000000002')];
  const [stated, unpriced] = [[[10_000, 0.000225, false]], [[10_000, null, false]]];
  expect(await host.ask({ price: { ...compatible('smart', GATEWAY), responses } })).toEqual({
    plain: stated,
    'with tools': stated,
    streamed: unpriced,
    'with tools, streamed': unpriced,
  });
});

test('concurrent requests of one model each get the cost of their own response', async () => {
  const numbers = [1, 2, 3, 4, 5, 6];
  const responses = numbers.map((n) => chat(LLAMA, { prompt_tokens: n, cost: n }));
  expect(await host.ask({ price: { ...openRouter(LLAMA), responses } })).toEqual(
    inEveryWay(numbers.map((n) => [n, n, false])),
  );
});

const read = (model: Model) => host.ask({ read: model });
const nodeOf = (folder: string, file = folder, more = {}) => ({
  node: `${folder}/${file}`,
  ...more,
});
const OLLAMA = { credential: { baseUrl: 'http://127.0.0.1' } };

// Cohere's chat node is not listed, because it has no option that limits output tokens.
// prettier-ignore
test.each<[name: string, option: string, changes?: Partial<Model>]>([
  ['OpenAI', 'maxTokens', openAiChat('gpt-4o')],
  ['OpenAI', 'maxTokens', openAiChat(MINI)],
  ['OpenAI, Responses API', 'maxTokens', openAi(MINI)],
  ['Azure OpenAI', 'maxTokens', { parameters: { authentication: 'azureOpenAiApi' } }],
  ['Anthropic', 'maxTokensToSample', claude(SONNET)],
  ['Groq', 'maxTokensToSample'],
  ['Google Gemini', 'maxOutputTokens', google(FLASH)],
  ['Mistral Cloud', 'maxTokens'],
  ['OpenRouter', 'maxTokens'],
  ['DeepSeek', 'maxTokens'],
  ['xAI Grok', 'maxTokens'],
  ['Alibaba Cloud', 'maxTokens', nodeOf('LmChatAlibabaCloud')],
  ['MiniMax', 'maxTokens', nodeOf('LmChatMinimax')],
  ['Moonshot', 'maxTokens', nodeOf('LmChatMoonshot')],
  ['NVIDIA', 'maxTokens', nodeOf('LmChatNvidia')],
  ['Vercel AI Gateway', 'maxTokens', nodeOf('LmChatVercelAiGateway')],
  ['Databricks', 'maxTokens', nodeOf('LmChatDatabricks', undefined, { credential: { host: 'https://127.0.0.1' } })],
  ['Lemonade', 'maxTokens', nodeOf('LMChatLemonade', 'LmChatLemonade', OLLAMA)],
  ['Ollama', 'numPredict', nodeOf('LMChatOllama', 'LmChatOllama', OLLAMA)],
  ['Ollama without chat', 'numPredict', nodeOf('LMOllama', 'LmOllama', OLLAMA)],
  ['Lemonade without chat', 'maxTokens', nodeOf('LMLemonade', 'LmLemonade', OLLAMA)],
  ['Cohere without chat', 'maxTokens', nodeOf('LMCohere', 'LmCohere')],
  ['Hugging Face', 'maxTokens', nodeOf('LMOpenHuggingFaceInference', 'LmOpenHuggingFaceInference')],
  ['AWS Bedrock', 'maxTokensToSample', nodeOf('LmChatAwsBedrock', undefined, { credential: { region: 'us-east-1', accessKeyId: 'a', secretAccessKey: 'b' } })],
  ['Google Vertex', 'maxOutputTokens', nodeOf('LmChatGoogleVertex', undefined, { credential: { email: 'a@example.com', privateKey: 'b', region: 'us-central1' }, parameters: { modelName: FLASH, projectId: 'p' } })],
])('the output token limit is read from the %s node (option %s)', async (name, option, changes = {}) => {
  const parameters = { model: 'm', ...changes.parameters, options: { [option]: 77 } };
  expect(await read({ ...changes, name, parameters })).toMatchObject({ maxOutput: 77 });
});

// prettier-ignore
test.each<[what: string, model: Model, expected: Partial<ModelRequest>]>([
  ['Service Tier', tier('priority'), { serviceTier: 'priority' }],
  ['Prompt Caching', claude(SONNET, HOUR), { cacheTtl: '1h' }],
  ['Built-in Tools and their limit', openAi(MINI, { builtInTools: { webSearch: {}, codeInterpreter: true }, options: { extraBody: '{"max_tool_calls":2}' } }), { hostedTools: ['webSearch', 'codeExecution'], maxToolCalls: 2 }],
  ['Conversation ID', openAi(MINI, { options: { conversationId: 'c' } }), { hasHiddenInput: true }],
  ['several choices', openAiChat(MINI, { extraBody: '{"n":3}' }), { choices: 3 }],
  ["xAI's priority", { ...grok, parameters: { model: 'grok-4.3', options: { priority: true } } }, { serviceTier: 'priority' }],
])('the pricing-relevant setting "%s" is read from the request', async (_what, model, expected) => {
  expect(await read(model)).toMatchObject(expected);
});

test('max_tokens in Extra Body, which LangChain does not send, is not treated as an output limit', async () => {
  const request = await read(openAiChat('gpt-4o', { extraBody: '{"max_tokens":5}' }));
  expect(request).not.toHaveProperty('maxOutput');
});
