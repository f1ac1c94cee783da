import { sha256 } from '../../src/internal';
import { firstOf } from '../shared/errors';
import { fieldsOf } from './langchain';

/* Determines which provider, endpoint and API key a LangChain model uses. */

/** Maps LangChain model types to the provider names in OpenTelemetry's semantic conventions. */
const PROVIDERS: Readonly<Record<string, string>> = {
  azure_openai: 'azure.ai.openai',
  chat_bedrock_converse: 'aws.bedrock',
  // In LangChain, `google` is Vertex AI and `googlegenerativeai` is the Gemini API.
  google: 'gcp.vertex_ai',
  googlegenerativeai: 'gcp.gemini',
};

/**
 * Maps API hosts to providers for models of LangChain's OpenAI type, which n8n also uses for DeepSeek, xAI, OpenRouter,
 * Azure AI Foundry and others.
 */
const HOSTS: readonly (readonly [RegExp, string])[] = [
  [/(^|\.)api\.openai\.com$/, 'openai'],
  [/\.azure\.com$/, 'azure.ai.openai'],
  [/^api\.deepseek\.com$/, 'deepseek'],
  [/^api\.groq\.com$/, 'groq'],
  [/^api\.x\.ai$/, 'x_ai'],
];

/**
 * A LangChain model type that is not in `PROVIDERS`, such as `ollama`, is used as the provider name if it matches this
 * pattern.
 */
const NAME = /^[a-z0-9._-]{1,40}$/;

/** Returns a model's provider name, which is used for traces, prices and rate limit names. */
export function providerOf(model: unknown): string {
  const { _llmType: type } = fieldsOf(model);
  if (typeof type !== 'function') return 'unknown';
  try {
    const named: unknown = (type as () => unknown).call(model);
    const kind = typeof named === 'string' ? named.toLowerCase() : '';
    if (kind === 'openai') return providerAt(baseUrlOf(model));
    return PROVIDERS[kind] ?? (NAME.test(kind) ? kind : 'unknown');
  } catch {
    // The object does not behave like a LangChain model.
    return 'unknown';
  }
}

/** Returns the base URL of an OpenAI-compatible model. The URL may be private, so never display it. */
export function baseUrlOf(model: unknown): string | undefined {
  const { baseURL } = fieldsOf(fieldsOf(model).clientConfig);
  return typeof baseURL === 'string' && baseURL !== '' ? baseURL : undefined;
}

/** The provider of an OpenAI-compatible API. Never returns the URL itself, because it may be private. */
export function providerAt(baseUrl: string | undefined): string {
  if (baseUrl === undefined) return 'openai';
  const { hostname } = new URL(baseUrl);
  return HOSTS.find(([host]) => host.test(hostname))?.[1] ?? 'openai_compatible';
}

/**
 * Returns whether the model has the properties that `providerOf` needs. For example, if an OpenAI model lacked
 * `clientConfig`, which holds its base URL, any compatible server would be mistaken for OpenAI.
 */
export function hasIdentity(model: unknown): boolean {
  const { _llmType: type, clientConfig } = fieldsOf(model);
  return typeof type === 'function' && (providerOf(model) !== 'openai' || clientConfig != null);
}

/** Whether an OpenAI model sends its requests to the Responses API instead of Chat Completions. */
export const usesResponsesApi = (model: unknown): boolean =>
  fieldsOf(model).useResponsesApi === true;

/** The properties in which n8n's chat models store their API key. */
const KEYS = ['apiKey', 'azureOpenAIApiKey', 'anthropicApiKey'];
/** Dummy API keys that n8n sets when a model uses another kind of authentication, or none (observed in n8n 2.40). */
const PLACEHOLDERS = ['databricks-oauth', 'lemonade-placeholder-key'];
/**
 * Providers whose accounts are not identified by API key. Their limits apply per resource, region or project, and their
 * keys can change between runs.
 */
const WITHOUT_KEY = ['azure.ai.openai', 'aws.bedrock', 'gcp.vertex_ai'];
/** The model properties that together identify the endpoint to which requests are sent. */
const URL_FIELDS = [
  'baseURL',
  'baseUrl',
  'apiUrl',
  'serverURL',
  'endpointHost',
  'azureOpenAIEndpoint',
  'azureOpenAIApiInstanceName',
  'region',
  'location',
  'projectId',
];

/**
 * Returns the name of a model's default rate limit, which applies when the user has not selected one. All nodes with
 * the same API key and model get the same name. The name contains 12 hex digits of the key's hash, never the key
 * itself.
 */
export function limitNameOf(
  model: unknown,
  modelName: string,
  provider = providerOf(model),
): string {
  return limitName(provider, modelName, keyOf(model), urlOf(model));
}

/**
 * Builds the name of an automatic rate limit: `<provider>:<model>:<hash of the account>`.
 *
 * @param url identifies the account when there is no API key, or when the provider's keys change between runs
 */
export function limitName(
  provider: string,
  modelName: string,
  key: string | undefined,
  url: string,
): string {
  const account = (WITHOUT_KEY.includes(provider) ? undefined : key) ?? url;
  return `${provider}:${modelName}:${sha256(account).slice(0, 12)}`;
}

function keyOf(model: unknown): string | undefined {
  const fields = fieldsOf(model);
  return firstOf(KEYS, (name) => {
    const key = fields[name];
    return typeof key === 'string' && key !== '' && !PLACEHOLDERS.includes(key) ? key : undefined;
  });
}

function urlOf(model: unknown): string {
  const own = fieldsOf(model);
  const given = fieldsOf(own.lc_kwargs);
  const sources = [own, fieldsOf(own.clientConfig), given, fieldsOf(given.authOptions)];
  const parts = URL_FIELDS.map((name) => firstOf(sources, ({ [name]: part }) => part || undefined));
  return parts.filter((part) => typeof part === 'string').join(' ');
}
