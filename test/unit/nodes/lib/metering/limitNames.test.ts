import { identifyEmbeddings } from '../../../../../nodes/lib/langchain/embeddingsModels';
import { gatewayOf, limitNameOf } from '../../../../../nodes/lib/langchain/modelIdentity';
import { endpointOf } from '../../../../../nodes/lib/metering/http/endpoint';
import { sha256 } from '../../../../../src/internal';
import { type PaidApi, recognizeApi } from '../../../../../src/llm/providers/providerApis';

/* The names of automatic rate limits are stored in Redis, along with the limits that users have entered for them. */

const KEY = 'sk-1';
const nameOf = (provider: string, account: string) =>
  `${provider}:m:${sha256(account).slice(0, 12)}`;

const AZURE = 'https://acme.openai.azure.com';
const BEDROCK = 'https://bedrock-runtime.us-east-1.amazonaws.com';
const GEMINI = 'https://generativelanguage.googleapis.com/v1beta';
const VERTEX = 'https://europe-west4-aiplatform.googleapis.com/v1/projects/p/models/m';
const PROXY = 'https://proxy.example/v1';

// prettier-ignore
test.each<[type: string, baseURL: string | undefined, provider: string, account?: string]>([
  ['openai', undefined, 'openai'],
  ['openai', 'https://api.openai.com/v1', 'openai'],
  ['openai', 'https://eu.api.openai.com/v1', 'openai'],
  ['openai', 'https://api.deepseek.com', 'deepseek'],
  ['openai', 'https://api.groq.com/openai/v1', 'groq'],
  ['openai', 'https://api.x.ai/v1', 'x_ai'],
  ['openai', AZURE, 'azure.ai.openai', AZURE],
  ['openai', 'https://acme.inference.ml.azure.com', 'azure.ai.openai', 'https://acme.inference.ml.azure.com'],
  ['azure_openai', PROXY, 'azure.ai.openai', PROXY],
  ['chat_bedrock_converse', BEDROCK, 'aws.bedrock', BEDROCK],
  ['google', PROXY, 'gcp.vertex_ai', PROXY],
  ['googlegenerativeai', undefined, 'gcp.gemini'],
  ['anthropic', PROXY, 'anthropic'],
  ['mistral_ai', undefined, 'mistral_ai'],
  ['cohere', undefined, 'cohere'],
  ['groq', undefined, 'groq'],
  ['hf', undefined, 'hf'],
  ['Not A Name', undefined, 'unknown'],
  ['openai', 'https://api.anthropic.com/v1', 'openai_compatible'],
  ['openai', 'https://api.mistral.ai/v1', 'openai_compatible'],
  ['openai', 'https://api.moonshot.ai/v1', 'openai_compatible'],
  ['openai', 'https://openrouter.ai/api/v1', 'openai_compatible'],
  ['openai', `${GEMINI}/openai`, 'openai_compatible'],
  ['openai', `${BEDROCK}/openai/v1`, 'openai_compatible'],
  ['openai', PROXY, 'openai_compatible'],
])('a chat model of type %s at %s has the rate limit of %s', (type, baseURL, provider, account = KEY) => {
  const model = { _llmType: () => type, apiKey: KEY, clientConfig: { baseURL } };
  expect(limitNameOf(model, 'm')).toBe(nameOf(provider, account));
});

// prettier-ignore
test.each<[url: string, credentialType: string | undefined, provider: string, account?: string]>([
  ['https://api.openai.com/v1/responses', undefined, 'openai'],
  ['https://api.deepseek.com/chat/completions', undefined, 'deepseek'],
  ['https://api.x.ai/v1/responses', 'openAiApi', 'x_ai'],
  ['https://api.groq.com/openai/v1/responses', 'openAiApi', 'groq'],
  ['https://api.anthropic.com/v1/messages', undefined, 'anthropic'],
  ['https://codestral.mistral.ai/v1/chat/completions', undefined, 'mistral_ai'],
  ['https://api.cohere.com/v2/chat', undefined, 'cohere'],
  ['https://ollama.com/api/chat', undefined, 'ollama', 'https://ollama.com'],
  [`${GEMINI}/models/m:generateContent`, undefined, 'gcp.gemini'],
  [`${GEMINI}/models/m:generateContent`, 'googleApi', 'gcp.vertex_ai', `${GEMINI}/models/m`],
  [`${VERTEX}:generateContent`, undefined, 'gcp.vertex_ai', VERTEX],
  [`${AZURE}/openai/deployments/m/chat/completions`, undefined, 'azure.ai.openai', 'acme'],
  [`${AZURE}/openai/v1/responses`, 'openAiApi', 'azure.ai.openai', `${AZURE}/openai/v1`],
  [`${BEDROCK}/model/m/converse`, undefined, 'aws.bedrock', BEDROCK],
  ['https://api.elevenlabs.io/v1/text-to-speech/voice', undefined, 'elevenlabs'],
  ['https://router.huggingface.co/hf-inference/models/a/b', 'huggingFaceApi', 'huggingface'],
  [`${PROXY}/messages`, 'anthropicApi', 'anthropic'],
  [`${PROXY}/models/m:generateContent`, 'googlePalmApi', 'gcp.gemini'],
  [`${PROXY}/chat/completions`, 'azureOpenAiApi', 'azure.ai.openai', PROXY],
  [`${PROXY}/chat/completions`, 'groqApi', 'groq'],
  [`${PROXY}/chat/completions`, 'mistralCloudApi', 'mistral_ai'],
  [`${PROXY}/rerank`, 'cohereApi', 'cohere'],
  [`${PROXY}/api/chat`, 'ollamaApi', 'ollama', PROXY],
  [`${PROXY}/chat/completions`, 'azureEntraCognitiveServicesOAuth2Api', 'openai_compatible'],
  [`${PROXY}/chat/completions`, 'deepSeekApi', 'openai_compatible'],
  [`${PROXY}/chat/completions`, 'openAiApi', 'openai_compatible'],
  [`${GEMINI}/openai/chat/completions`, 'openAiApi', 'openai_compatible'],
  [`${BEDROCK}/openai/v1/chat/completions`, undefined, 'openai_compatible'],
  ['https://router.huggingface.co/v1/chat/completions', undefined, 'openai_compatible'],
  ['https://api.perplexity.ai/chat/completions', 'perplexityApi', 'openai_compatible'],
])('a request to %s with the credential %s has the rate limit of %s', (address, credentialType, provider, account = KEY) => {
  const url = new URL(address);
  const api = recognizeApi('POST', url) as PaidApi;
  const endpoint = endpointOf({ api, url, options: {}, credentialType, credential: { apiKey: KEY } });
  expect(endpoint.rateLimitOf('m')).toBe(nameOf(provider, account));
});

test.each([
  ['OpenAIEmbeddings', 'openai'],
  ['AzureOpenAIEmbeddings', 'azure.ai.openai'],
  ['MistralAIEmbeddings', 'mistral_ai'],
  ['CohereEmbeddings', 'cohere'],
  ['GoogleGenerativeAIEmbeddings', 'gcp.gemini'],
  ['BaseGoogleEmbeddings', 'gcp.vertex_ai'],
  ['OllamaEmbeddings', 'ollama'],
  ['HuggingFaceInferenceEmbeddings', 'hf'],
  ['BedrockEmbeddings', 'aws.bedrock'],
  ['BedrockInvokeModelEmbeddings', 'aws.bedrock'],
  ['OtherEmbeddings', 'unknown'],
])('an embeddings model of the class %s belongs to %s', async (name, provider) => {
  const prototype = { constructor: { name } };
  const model = Object.assign(Object.create(prototype) as object, { clientConfig: {} });
  expect(await identifyEmbeddings(model)).toMatchObject({ provider });
});

describe('a gateway', () => {
  const ofChat = (type: string, baseURL?: string) =>
    gatewayOf({ _llmType: () => type, apiKey: KEY, clientConfig: { baseURL } });
  function ofRequest(address: string, credentialType: string) {
    const url = new URL(address);
    const api = recognizeApi('POST', url) as PaidApi;
    return endpointOf({ api, url, options: {}, credentialType, credential: { apiKey: KEY } })
      .gateway;
  }
  async function ofEmbeddings(name: string, fields: object) {
    const model = Object.assign(Object.create({ constructor: { name } }) as object, fields, {
      apiKey: KEY,
    });
    const identity = await identifyEmbeddings(model);
    return gatewayOf(identity.fields, identity.provider);
  }

  test('is the same for chat models, embeddings and HTTP requests, however its URL is spelt', async () => {
    const root = 'https://proxy.example/team';
    const spellings = [root, `${root}/`, `${root}/v1/`, 'https://PROXY.example:443/team/v1'];
    const all = [
      ...spellings.map((url) => ofChat('openai', url)),
      ofChat('anthropic', root),
      await ofEmbeddings('OpenAIEmbeddings', { clientConfig: { baseURL: `${root}/v1` } }),
      await ofEmbeddings('GoogleGenerativeAIEmbeddings', {
        client: { _requestOptions: { baseUrl: root } },
      }),
      ofRequest(`${root}/chat/completions`, 'openAiApi'),
      ofRequest(`${root}/v1/embeddings`, 'openAiApi'),
      ofRequest(`${root}/v1/messages`, 'anthropicApi'),
      ofRequest(`${root}/v1beta/models/m:generateContent`, 'googlePalmApi'),
    ];
    expect(all).toEqual(all.map(() => 'proxy.example/team'));
  });

  test('differs by host, port and path', () => {
    const urls = [
      'http://a/v1',
      'http://b/v1',
      'http://a:4000/v1',
      'http://a/4000/v1',
      'http://a/x/v1',
    ];
    expect(new Set(urls.map((url) => ofChat('openai', url))).size).toBe(urls.length);
  });

  test("is not a provider's own host, nor a server whose URL is part of the name already", () => {
    expect([
      ofChat('openai'),
      ofChat('openai', 'https://openrouter.ai/api/v1'),
      ofChat('anthropic', 'https://api.anthropic.com'),
      ofChat('azure_openai', PROXY),
      ofRequest(`${PROXY}/api/chat`, 'ollamaApi'),
    ]).toEqual(Array(5).fill(undefined));
  });
});
