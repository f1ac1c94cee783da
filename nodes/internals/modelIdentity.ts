import { sha256 } from '../../src';
import { firstOf } from '../shared/errors';
import { fieldsOf } from './langchain';

/* Which provider, endpoint and API key a LangChain model uses. */

/** LangChain's names of model types, and the names of their providers in OpenTelemetry's semantic conventions. */
const PROVIDERS: Readonly<Record<string, string>> = {
  azure_openai: 'azure.ai.openai',
  chat_bedrock_converse: 'aws.bedrock',
  // Vertex AI. Gemini's own API is the next.
  google: 'gcp.vertex_ai',
  googlegenerativeai: 'gcp.gemini',
};

/**
 * Providers by the URL of an OpenAI model: n8n uses this type also for DeepSeek, xAI, OpenRouter, Azure AI Foundry
 * and others.
 */
const HOSTS: readonly (readonly [RegExp, string])[] = [
  [/(^|\.)api\.openai\.com$/, 'openai'],
  [/\.azure\.com$/, 'azure.ai.openai'],
  [/^api\.deepseek\.com$/, 'deepseek'],
  [/^api\.groq\.com$/, 'groq'],
  [/^api\.x\.ai$/, 'x_ai'],
];

/** Other providers keep the name that LangChain has for them, such as `ollama`. */
const NAME = /^[a-z0-9._-]{1,40}$/;

/** The provider of a model, for traces. */
export function providerOf(model: unknown): string {
  const { _llmType: type } = fieldsOf(model);
  if (typeof type !== 'function') return 'unknown';
  try {
    const named: unknown = (type as () => unknown).call(model);
    const kind = typeof named === 'string' ? named.toLowerCase() : '';
    if (kind === 'openai') return providerAt(baseUrlOf(model));
    return PROVIDERS[kind] ?? (NAME.test(kind) ? kind : 'unknown');
  } catch {
    // Not a model of LangChain.
    return 'unknown';
  }
}

/** Where the requests of an OpenAI model go. It may be private, so it is shown nowhere. */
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

/** Whether `providerOf` can be trusted. Without `clientConfig`, every OpenAI-compatible server would look like OpenAI. */
export function hasIdentity(model: unknown): boolean {
  const { _llmType: type, clientConfig } = fieldsOf(model);
  return typeof type === 'function' && (providerOf(model) !== 'openai' || clientConfig != null);
}

/** Whether an OpenAI model sends its requests to the Responses API instead of Chat Completions. */
export const usesResponsesApi = (model: unknown): boolean =>
  fieldsOf(model).useResponsesApi === true;

/** Where the models of n8n's nodes keep their key. */
const KEYS = ['apiKey', 'azureOpenAIApiKey', 'anthropicApiKey'];
/** What n8n writes there when a model authenticates in another way, or not at all (seen in n8n 2.40). */
const PLACEHOLDERS = ['databricks-oauth', 'lemonade-placeholder-key'];
/** Their limits belong to a resource, a region or a project, and their keys may change from run to run. */
const WITHOUT_KEY = ['azure.ai.openai', 'aws.bedrock', 'gcp.vertex_ai'];
/** Together they say where the requests of a model go. */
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
 * The name of the rate limit that applies to a model when nobody chose one: the same for everything that uses the same
 * key and model. Contains 12 hex digits of a hash of the key, never the key itself.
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
