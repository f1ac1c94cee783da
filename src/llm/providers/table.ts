import type { Provider, RateLimitConvention } from './provider';

/* The AI providers that metering knows. Rate limit conventions are as documented or captured in December 2026. */

const BASE = 'n8n-nodes-base';
const AI = '@n8n/n8n-nodes-langchain';

const OPENAI_TOKENS = ['x-ratelimit-*-tokens', 'x-ratelimit-*-project-tokens'];

/** The convention of OpenAI, also used for compatible servers and any provider without a convention of its own. */
export const OPENAI_RATE_LIMITS: RateLimitConvention = {
  refill: 'continuous',
  counts: 'refunded',
  headers: {
    requests: ['x-ratelimit-*-requests'],
    // Cerebras appends `-minute` to the header names.
    total: [...OPENAI_TOKENS, 'x-ratelimit-*-tokens-minute'],
  },
};

/** A provider of images, audio or video, with a proprietary API and without prices in the bundled list. */
const media = (name: string, hosts: readonly string[], proprietaryPaths: RegExp): Provider => ({
  name,
  hosts,
  priceList: false,
  proprietaryPaths,
});

export const PROVIDERS: readonly Provider[] = [
  {
    name: 'openai',
    hosts: ['api.openai.com', '*.api.openai.com'],
    credentials: ['openAiApi'],
    namesCompatibleRequests: true,
    meteredNodes: [`${AI}.openAi`],
    nodes: [`${AI}.openAiAssistant`, `${BASE}.openAi`],
    priceList: 'openai',
    // The regional endpoints for data residency.
    surchargedHosts: ['*.api.openai.com'],
  },
  {
    name: 'anthropic',
    hosts: ['api.anthropic.com'],
    credentials: ['anthropicApi'],
    clientCredential: 'anthropicApi',
    meteredNodes: [`${AI}.anthropic`],
    priceList: 'anthropic',
    rateLimits: {
      refill: 'continuous',
      counts: 'produced',
      headers: {
        requests: ['anthropic-ratelimit-requests-*'],
        input: ['anthropic-ratelimit-input-tokens-*'],
        output: ['anthropic-ratelimit-output-tokens-*'],
        total: ['anthropic-ratelimit-tokens-*'],
      },
    },
  },
  {
    name: 'gcp.gemini',
    hosts: ['generativelanguage.googleapis.com'],
    credentials: ['googlePalmApi'],
    clientCredential: 'googlePalmApi',
    meteredNodes: [`${AI}.googleGemini`],
    langChainTypes: ['googlegenerativeai', 'GoogleGenerativeAIEmbeddings'],
    priceList: 'google',
  },
  {
    name: 'gcp.vertex_ai',
    hosts: [
      'aiplatform.googleapis.com',
      '*-aiplatform.googleapis.com',
      'aiplatform.*.rep.googleapis.com',
    ],
    // Not in `credentials`, because all of Google's services accept it.
    clientCredential: 'googleApi',
    langChainTypes: ['google', 'BaseGoogleEmbeddings'],
    hasAccountPerEndpoint: true,
    priceList: 'google',
  },
  {
    name: 'azure.ai.openai',
    hosts: [
      '*.openai.azure.com',
      '*.services.ai.azure.com',
      '*.cognitiveservices.azure.com',
      '*.models.ai.azure.com',
    ],
    otherHosts: ['*.azure.com'],
    credentials: ['azureOpenAiApi', 'azureEntraCognitiveServicesOAuth2Api'],
    clientCredential: 'azureOpenAiApi',
    namesCompatibleRequests: true,
    langChainTypes: ['azure_openai', 'AzureOpenAIEmbeddings'],
    hasAccountPerEndpoint: true,
    priceList: 'azure',
    // Azure reports requests per ten seconds: a limit of 120 per minute appears as "20".
    rateLimits: { ...OPENAI_RATE_LIMITS, refill: 'minute', counts: 'kept', requestsOfSeconds: 10 },
  },
  {
    name: 'aws.bedrock',
    hosts: [
      'bedrock-runtime.*.amazonaws.com',
      'bedrock-runtime-fips.*.amazonaws.com',
      'bedrock-mantle.*.api.aws',
    ],
    langChainTypes: ['chat_bedrock_converse', 'BedrockEmbeddings', 'BedrockInvokeModelEmbeddings'],
    hasAccountPerEndpoint: true,
    priceList: 'aws',
    // The model IDs at `bedrock-mantle` have no version.
    omittedSuffixes: ['-1:0', '-v1:0'],
    proprietaryPaths: /^\/model\/([^/]+)\/(?:converse|invoke)/,
  },
  {
    name: 'mistral_ai',
    hosts: ['api.mistral.ai', 'codestral.mistral.ai'],
    otherHosts: ['*.mistral.ai'],
    credentials: ['mistralCloudApi'],
    clientCredential: 'mistralCloudApi',
    meteredNodes: [`${BASE}.mistralAi`],
    langChainTypes: ['MistralAIEmbeddings'],
    priceList: 'mistral',
    rateLimits: {
      refill: 'minute',
      counts: 'kept',
      withoutMaximum: 32_000,
      headers: {
        requests: ['x-ratelimit-*-req-minute'],
        total: [
          // Mistral switches these headers to the monthly limit when that limit is closer to running out. This is
          // harmless, because the `-minute` headers still give the per-minute limit, and the lowest limit is used.
          'ratelimitbysize-*',
          'x-ratelimitbysize-*-minute',
          'x-ratelimit-*-tokens-minute',
        ],
      },
    },
  },
  {
    name: 'groq',
    hosts: ['api.groq.com'],
    credentials: ['groqApi'],
    clientCredential: 'groqApi',
    namesCompatibleRequests: true,
    priceList: 'groq',
    // Groq's request-count headers describe a daily limit, not a per-minute limit, so use only its token headers.
    rateLimits: { ...OPENAI_RATE_LIMITS, headers: { total: OPENAI_TOKENS } },
  },
  {
    name: 'cohere',
    hosts: ['api.cohere.ai', 'api.cohere.com'],
    credentials: ['cohereApi'],
    clientCredential: 'cohereApi',
    langChainTypes: ['CohereEmbeddings'],
    priceList: 'cohere',
    // Cohere sends these headers only for trial keys.
    rateLimits: {
      refill: 'minute',
      counts: 'refunded',
      headers: { requests: ['x-trial-endpoint-call-*'] },
    },
  },
  {
    name: 'deepseek',
    hosts: ['api.deepseek.com'],
    credentials: ['deepSeekApi'],
    namesCompatibleRequests: true,
    priceList: 'deepseek',
  },
  {
    name: 'x_ai',
    hosts: ['api.x.ai'],
    credentials: ['xAiApi'],
    namesCompatibleRequests: true,
    priceList: 'x-ai',
    rateLimits: { ...OPENAI_RATE_LIMITS, requestsOfSeconds: 60 },
  },
  {
    name: 'openrouter',
    hosts: ['openrouter.ai', '*.openrouter.ai'],
    credentials: ['openRouterApi'],
    nodes: [`${AI}.lmChatOpenRouter`],
    priceList: 'openrouter',
    statesCosts: true,
    router: {
      address: 'https://openrouter.ai/api/v1',
      ownModels: /^openrouter\/|:online$/,
      dearestHostFactor: 20,
    },
  },
  {
    name: 'perplexity',
    hosts: ['api.perplexity.ai'],
    credentials: ['perplexityApi'],
    nodes: [`${BASE}.perplexity`],
    priceList: 'perplexity',
    statesCosts: true,
  },
  {
    name: 'alibaba',
    hosts: ['dashscope.aliyuncs.com', 'dashscope-intl.aliyuncs.com', 'dashscope-us.aliyuncs.com'],
    credentials: ['alibabaCloudApi'],
    meteredNodes: [`${AI}.alibabaCloud`],
    priceList: false,
  },
  {
    name: 'minimax',
    hosts: ['api.minimax.io', 'api.minimaxi.com'],
    credentials: ['minimaxApi'],
    meteredNodes: [`${AI}.minimax`],
    priceList: 'minimax',
  },
  {
    name: 'moonshotai',
    hosts: ['api.moonshot.ai', 'api.moonshot.cn'],
    credentials: ['moonshotApi'],
    meteredNodes: [`${AI}.moonshot`],
    priceList: 'moonshotai',
  },
  {
    name: 'nvidia',
    hosts: ['integrate.api.nvidia.com'],
    credentials: ['nvidiaApi'],
    priceList: false,
  },
  {
    name: 'vercel',
    hosts: ['ai-gateway.vercel.sh'],
    credentials: ['vercelAiGatewayApi'],
    priceList: false,
  },
  {
    name: 'huggingface',
    hosts: ['router.huggingface.co', 'api-inference.huggingface.co'],
    // The list has prices only for the providers behind the router, which it identifies by the path.
    priceList: false,
    proprietaryPaths: /^(?:\/hf-inference)?\/models\/([^/]+(?:\/[^/]+)?)(?:$|\/pipeline\/)/,
  },
  {
    // Hugging Face, under the name that its LangChain models report.
    name: 'hf',
    credentials: ['huggingFaceApi'],
    langChainTypes: ['HuggingFaceInferenceEmbeddings'],
    priceList: false,
  },
  {
    // Any gateway that speaks OpenAI's API.
    name: 'custom_endpoint',
    credentials: ['customModelEndpointApi'],
    meteredNodes: [`${AI}.customModelEndpoint`],
    priceList: false,
  },
  { name: 'ai21', hosts: ['api.ai21.com'], priceList: false },
  { name: 'aimlapi', hosts: ['api.aimlapi.com'], priceList: false },
  { name: 'cerebras', hosts: ['api.cerebras.ai'], priceList: 'cerebras' },
  { name: 'deepinfra', hosts: ['api.deepinfra.com'], priceList: false },
  { name: 'fireworks', hosts: ['api.fireworks.ai'], priceList: 'fireworks' },
  { name: 'github', hosts: ['models.github.ai'], priceList: false },
  { name: 'jina', hosts: ['api.jina.ai', 'deepsearch.jina.ai'], priceList: false },
  { name: 'novita', hosts: ['api.novita.ai'], priceList: 'novita' },
  { name: 'requesty', hosts: ['router.requesty.ai'], priceList: false },
  { name: 'sambanova', hosts: ['api.sambanova.ai'], priceList: false },
  { name: 'together', hosts: ['api.together.ai', 'api.together.xyz'], priceList: 'together' },
  { name: 'voyageai', hosts: ['api.voyageai.com'], priceList: 'voyageai' },
  { name: 'zai', hosts: ['api.z.ai'], priceList: 'zai' },
  { name: 'n8n', nodes: [`${BASE}.messageAnAgent`], priceList: false },

  {
    name: 'ollama',
    hosts: ['ollama.com'],
    credentials: ['ollamaApi'],
    clientCredential: 'ollamaApi',
    meteredNodes: [`${AI}.ollama`],
    nodes: [`${AI}.lmChatOllama`, `${AI}.lmOllama`, `${AI}.embeddingsOllama`],
    langChainTypes: ['OllamaEmbeddings'],
    hasAccountPerEndpoint: true,
    isLocal: true,
    hostedModels: /[:-]cloud$/i,
    priceList: false,
  },
  {
    name: 'lemonade',
    credentials: ['lemonadeApi'],
    nodes: [`${AI}.lmChatLemonade`, `${AI}.lmLemonade`, `${AI}.embeddingsLemonade`],
    isLocal: true,
    priceList: false,
  },
  { name: 'oracle', nodes: [`${AI}.embeddingsOracleDb`], isLocal: true, priceList: false },

  media('assemblyai', ['api.assemblyai.com', 'api.eu.assemblyai.com'], /^\/v2\/(transcript)$/),
  media('atlascloud', ['api.atlascloud.ai'], /^\/api\/v1\/model\/(generate\w+)$/),
  media('bfl', ['api.bfl.ai', 'api.*.bfl.ai'], /^\/v1\/(flux[^/]*)$/),
  media('deepgram', ['api.deepgram.com', 'api.eu.deepgram.com'], /^\/v1\/(listen|speak|read)$/),
  {
    ...media(
      'elevenlabs',
      ['api.elevenlabs.io', 'api.*.elevenlabs.io'],
      /^\/v1\/(?:((?:text|speech)-to-\w+|sound-generation|audio-isolation)|(music|dubbing)$)/,
    ),
    priceList: 'elevenlabs',
  },
  media('fal', ['fal.run', 'queue.fal.run'], /^\/(?!.*\/requests\/)(.+)$/),
  media('heygen', ['api.heygen.com'], /^\/v\d\/(\w+)\/(?:[^/]+\/)?generate$/),
  media(
    'ideogram',
    ['api.ideogram.ai'],
    /^\/(?:v1\/(ideogram-[^/]+)\/|(generate|remix|edit|upscale)$)/,
  ),
  media('kie', ['api.kie.ai'], /^\/api\/v1\/((?:[^/]+\/)*(?:generate|extend|createTask))$/),
  media('kling', ['api.klingai.com', 'api-*.klingai.com'], /^\/v1\/((?:images|videos)\/[^/]+)$/),
  media('leonardo', ['cloud.leonardo.ai'], /^\/api\/rest\/v\d\/(generations[^/]*)$/),
  media('piapi', ['api.piapi.ai'], /^\/api\/v1\/(task)$/),
  media(
    'replicate',
    ['api.replicate.com'],
    /^\/v1\/(?:(predictions)|(?:models|deployments)\/([^/]+\/[^/]+)\/predictions)$/,
  ),
  media('runway', ['api.dev.runwayml.com'], /^\/v1\/([a-z]+_to_[a-z]+)$/),
  media(
    'stability',
    ['api.stability.ai'],
    /^\/(?:v2beta\/(stable-image\/.+)|v1\/generation\/([^/]+))/,
  ),
  media(
    'wavespeed',
    ['api.wavespeed.ai'],
    /^\/api\/v\d\/(?!media\/|predictions\/|user\/)([^/]+\/.+)$/,
  ),
];
