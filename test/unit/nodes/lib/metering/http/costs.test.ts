import { outcomeOf } from '../../../../../../nodes/lib/metering/http/attempt';
import { endpointOf } from '../../../../../../nodes/lib/metering/http/endpoint';
import { readApiRequest } from '../../../../../../nodes/lib/metering/http/request';
import { DEFAULTS } from '../../../../../../nodes/lib/metering/settings';
import { loadPricing } from '../../../../../../src/llm/prices/pricing';
import type { OwnPrices } from '../../../../../../src/llm/prices/tariffs';
import { isProviderHost } from '../../../../../../src/llm/providers/lookup';
import { type PaidApi, recognizeApi } from '../../../../../../src/llm/providers/providerApis';
import { chat, gemini, messages, responsesApi } from '../../../../../support/llm/billedResponses';

/* The expected costs are derived from the published prices, independently of the pricing code. */

/** Meters a request of HTTP Request. `response` is a body, or the events of a stream. */
async function meter(address: string, model: string, response: object, ownPrices?: OwnPrices) {
  const url = new URL(`https://${address}`);
  expect(isProviderHost(url.hostname)).toBe(true);
  const api = recognizeApi('POST', url) as PaidApi;
  const options = { body: { model, input: 'Hi' } };
  const target = { api, url, options, credentialType: undefined, credential: {} };
  const sent = readApiRequest(target, DEFAULTS);
  const withRedis = () => Promise.reject(new Error('no Redis'));
  const pricing = await loadPricing({ model: endpointOf(target), ownPrices, withRedis });
  const { used } = outcomeOf(sent, response);
  const price = used && pricing.price(sent.request, used);
  return {
    used,
    cost: price && [price.cost / 1e9, price.isEstimate ? 'estimate' : 'exact'],
    passesBudget: sent.request.mayBeUnpriced || pricing.quote(sent.request).kind !== 'unpriced',
  };
}

const OPENAI = 'api.openai.com/v1/chat/completions';
const TRANSCRIBE = 'api.openai.com/v1/audio/transcriptions';
const ANTHROPIC = 'api.anthropic.com/v1/messages';
const INTERACTIONS = 'generativelanguage.googleapis.com/v1beta/interactions';
const OCR = 'api.mistral.ai/v1/ocr';
const [FLASH, SONNET] = ['gemini-2.5-flash', 'claude-sonnet-4-6'];
/** A model whose audio input costs more than text. */
const AUDIO = 'gemini-3-flash-preview';

const TOKENS = { input_tokens: 10_000, output_tokens: 500 };
const TOTALS = { total_input_tokens: 10_000, total_output_tokens: 500, total_tokens: 10_500 };
const GEMINI = { promptTokenCount: 10_000, candidatesTokenCount: 500, totalTokenCount: 10_500 };
const HOUR = { usage: { type: 'duration', seconds: 3600 } };
const PAGES = { usage_info: { pages_processed: 100, doc_size_bytes: 5000 } };
const STATED = { usage: { ...TOKENS, cost: { total_cost: 0.0435 } } };
const interaction = (more = {}) => ({ status: 'completed', usage: { ...TOTALS, ...more } });
const withStep = (step: object) => ({
  usage: { ...TOKENS, iterations: [step, { type: 'message', ...TOKENS }] },
});
const COMPACTION = { type: 'compaction', input_tokens: 180_000, output_tokens: 3500 };
const ADVISOR = { type: 'advisor_message', model: 'claude-opus-4-8', ...TOKENS };

type Row = [what: string, address: string, model: string, response: object, dollars: number];

// prettier-ignore
test.each<Row>([
  ['Interactions', INTERACTIONS, FLASH, interaction(), 0.00425],
  ['a stream of Interactions', INTERACTIONS, FLASH, [{ event_type: 'step.delta', delta: { text: 'Yes' } }, { event_type: 'interaction.completed', interaction: interaction() }], 0.00425],
  ['Interactions with thoughts, and tool results outside the total', INTERACTIONS, FLASH, interaction({ total_thought_tokens: 500, total_tool_use_tokens: 1000, total_tokens: 11_000 }), 0.0058],
  ['Interactions with cached audio', INTERACTIONS, AUDIO, { ...interaction({ total_cached_tokens: 6000, input_tokens_by_modality: [{ modality: 'audio', tokens: 8000 }], cached_tokens_by_modality: [{ modality: 'audio', tokens: 5000 }] }), model: AUDIO }, 0.00555],
  ['a multi-region host of Vertex AI', `aiplatform.eu.rep.googleapis.com/v1/models/${FLASH}:generateContent`, '', gemini(FLASH, GEMINI).body, 0.00425],
  ["Bedrock's OpenAI-compatible host", 'bedrock-mantle.us-east-1.api.aws/v1/responses', 'openai.gpt-oss-120b', { usage: TOKENS }, 0.0018],
  ["Together's second host", 'api.together.ai/v1/chat/completions', 'meta-llama/Llama-3.3-70B-Instruct-Turbo', { usage: TOKENS }, 0.00924],
  ["Perplexity's Agent API", 'api.perplexity.ai/v1/agent', 'openai/gpt-5', STATED, 0.0435],
  ["Perplexity's Responses API", 'api.perplexity.ai/v1/responses', 'perplexity/sonar', STATED, 0.0435],
  ['a transcription by duration', TRANSCRIBE, 'whisper-1', HOUR, 0.36],
  ['a transcription by duration that also reports tokens', 'api.mistral.ai/v1/audio/transcriptions', 'voxtral-mini-2602', { usage: { prompt_audio_seconds: 1800, prompt_tokens: 4, completion_tokens: 500 } }, 0.09],
  ['a transcription by tokens', TRANSCRIBE, 'gpt-4o-transcribe', { usage: { ...TOKENS, input_token_details: { audio_tokens: 10_000 } } }, 0.065],
  ['OCR', OCR, 'mistral-ocr-latest', PAGES, 0.4],
  ['OCR with annotations', OCR, 'mistral-ocr-latest', { ...PAGES, document_annotation: '{}' }, 0.5],
  ['OCR with annotated images', OCR, 'mistral-ocr-latest', { ...PAGES, pages: [{ images: [{ image_annotation: '{}' }] }] }, 0.5],
  ['the searches of Gemini 2, which are billed once', INTERACTIONS, FLASH, { model: FLASH, ...interaction({ grounding_tool_count: [{ type: 'google_search', count: 3 }] }) }, 0.03925],
  ['a compaction', ANTHROPIC, SONNET, withStep(COMPACTION), 0.63],
  ['a compaction in a stream', ANTHROPIC, SONNET, [{ type: 'message_start', message: { usage: TOKENS } }, { type: 'message_delta', ...withStep(COMPACTION) }], 0.63],
  ['an advisor with higher prices', ANTHROPIC, SONNET, withStep(ADVISOR), 0.1],
  ['reasoning, predictions and timings', OPENAI, 'gpt-5', chat('gpt-5', { completion_tokens_details: { reasoning_tokens: 9, accepted_prediction_tokens: 9, rejected_prediction_tokens: 9 }, queue_time: 0.1, completion_tokens_per_sec: 90, total_latency: 1 }).body, 0.0175],
  ['an unknown count of 0', OPENAI, 'gpt-5', chat('gpt-5', { hologram_tokens: 0 }).body, 0.0175],
  ['an unknown count beside a stated cost', OPENAI, 'gpt-5', chat('gpt-5', { hologram_tokens: 9, cost: 1 }).body, 1],
  ['a stream of Responses', 'api.openai.com/v1/responses', 'gpt-5', responsesApi('gpt-5').events, 0.0175],
  ['a stream of Messages with cache writes', ANTHROPIC, SONNET, messages(SONNET, { short: 1000 }).events, 0.01128],
])('the cost is exact, and a budget accepts the request, for %s', async (_what, address, model, response, dollars) => {
  expect(await meter(address, model, response)).toMatchObject({ cost: [expect.closeTo(dollars, 8), 'exact'], passesBudget: true });
});

// prettier-ignore
test.each<Row>([
  ['an unknown count', OPENAI, 'gpt-5', chat('gpt-5', { realtime_tokens: 9 }).body, 0.0175],
  ['an unknown count in known details', OPENAI, 'gpt-5', chat('gpt-5', { prompt_tokens_details: { hologram_tokens: 9 } }).body, 0.0175],
  ['a known count in unknown details', OPENAI, 'gpt-5', chat('gpt-5', { reviewer: { input_tokens: 9 } }).body, 0.0175],
  ['an unknown count of embeddings', 'api.voyageai.com/v1/embeddings', 'voyage-3.5', { usage: { total_tokens: 10_000, image_pixels: 9 } }, 0.0006],
  ['an unknown hosted tool', ANTHROPIC, SONNET, { usage: { ...TOKENS, server_tool_use: { oracle_requests: 1 } } }, 0.0375],
  ['an unknown kind of step', ANTHROPIC, SONNET, withStep({ ...COMPACTION, type: 'dream' }), 0.0375],
  ['a compaction in the priority tier', ANTHROPIC, SONNET, { usage: { ...withStep(COMPACTION).usage, service_tier: 'priority' } }, 1.26],
  ['a duration beside tokens, if only tokens have a price', TRANSCRIBE, 'gpt-4o-transcribe', { usage: { ...TOKENS, seconds: 60 } }, 0.03],
  ['a usage object that is nested too deeply to check', OPENAI, 'gpt-5', chat('gpt-5', { nested: JSON.parse('['.repeat(20_000) + ']'.repeat(20_000)) as unknown }).body, 0.0175],
  ['an unlisted advisor', ANTHROPIC, SONNET, withStep({ ...ADVISOR, model: 'next' }), 0.075],
  ['grounding with Maps', INTERACTIONS, FLASH, interaction({ grounding_tool_count: [{ type: 'google_maps', count: 2 }] }), 0.00425],
])('the cost is an estimate for %s', async (_what, address, model, response, dollars) => {
  expect((await meter(address, model, response)).cost).toEqual([expect.closeTo(dollars, 8), 'estimate']);
});

test('the tokens of a compaction and the searches of Interactions count towards the usage', async () => {
  const searching = interaction({ grounding_tool_count: [{ type: 'google_search', count: 3 }] });
  expect((await meter(ANTHROPIC, SONNET, withStep(COMPACTION))).used).toMatchObject({
    input: 190_000,
    output: 4000,
  });
  expect((await meter(INTERACTIONS, 'gemini-3-flash', searching)).used?.toolCalls).toEqual({
    webSearch: 3,
  });
});

test("an advisor's cost is an estimate at custom prices, which are those of the requested model", async () => {
  const own = { input: 1, output: 10 };
  expect((await meter(ANTHROPIC, SONNET, withStep(ADVISOR), own)).cost).toEqual([0.03, 'estimate']);
});

test("Mistral's cached tokens count towards the usage", async () => {
  const response = { usage: { ...TOKENS, num_cached_tokens: 69 } };
  const { used } = await meter('api.mistral.ai/v1/chat/completions', 'mistral-large', response);
  expect(used?.cached).toBe(69);
});

test('a duration is unpriced rather than free if the model has only prices for tokens', async () => {
  const own = { input: 1, output: 1 };
  expect((await meter(TRANSCRIBE, 'gpt-4o-transcribe', HOUR)).cost).toBeUndefined();
  expect((await meter(TRANSCRIBE, 'unlisted', HOUR, own)).cost).toBeUndefined();
  expect((await meter(TRANSCRIBE, 'whisper-1', HOUR, own)).cost).toEqual([0.36, 'exact']);
});
