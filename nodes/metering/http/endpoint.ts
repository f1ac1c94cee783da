import type { PaidApi } from '../../../src';
import { type Fields, fieldsOf } from '../../internals/langchain';
import { limitName, providerAt } from '../../internals/modelIdentity';
import { firstOf } from '../../shared/errors';
import type { Endpoint } from '../nodeMeter';

/** Providers that have a chat model of their own, by credential type and by host. It gives them these names. */
const PROVIDERS: readonly (readonly [provider: string, credentialType: string, host: RegExp])[] = [
  ['anthropic', 'anthropicApi', /^api\.anthropic\.com$/],
  ['gcp.gemini', 'googlePalmApi', /^generativelanguage\.googleapis\.com$/],
  ['gcp.vertex_ai', 'googleApi', /aiplatform\.googleapis\.com$/],
  ['azure.ai.openai', 'azureOpenAiApi', /\.azure\.com$/],
  ['groq', 'groqApi', /^api\.groq\.com$/],
  ['mistral_ai', 'mistralCloudApi', /\.mistral\.ai$/],
  ['cohere', 'cohereApi', /^api\.cohere\.(?:ai|com)$/],
  ['ollama', 'ollamaApi', /^ollama\.com$/],
];

const KEY_HEADERS = ['x-api-key', 'x-goog-api-key', 'api-key', 'authorization'];

export interface Target {
  readonly api: PaidApi;
  readonly url: URL;
  readonly options: Fields;
  readonly credentialType: string | undefined;
  /** Empty unless it is a provider's. */
  readonly credential: Fields;
}

/** Its rate limits have the same names as those of a chat model with the same key. */
export function endpointOf(target: Target): Endpoint {
  const provider = providerOf(target);
  // Ollama's chat model does not reveal its key.
  const key = provider === 'ollama' ? undefined : keyOf(target);
  const account = azureResourceOf(target) ?? target.api.baseUrl;
  return {
    provider,
    address: target.api.baseUrl,
    isIdentified: true,
    rateLimitOf: (model) => limitName(provider, model, key, account),
  };
}

function providerOf({ api, url, credentialType }: Target): string {
  const own =
    PROVIDERS.find(([, type]) => type === credentialType) ??
    PROVIDERS.find(([, , host]) => credentialType !== 'openAiApi' && host.test(url.hostname));
  return own?.[0] ?? providerAt(api.baseUrl);
}

function keyOf({ url, options, credential }: Target): string | undefined {
  const headers = headersOf(options);
  const inHeaders = KEY_HEADERS.map((name) => headers[name]);
  const inQuery = [fieldsOf(options.qs).key, url.searchParams.get('key')];
  return firstOf([credential.apiKey, ...inHeaders, ...inQuery], (key) =>
    typeof key === 'string' && key !== '' ? key.replace(/^bearer /i, '').trim() : undefined,
  );
}

/** As Azure OpenAI Chat Model names it. */
function azureResourceOf({ api, url, credential }: Target): string | undefined {
  if (!api.baseUrl.includes('/openai/deployments/')) return undefined;
  const named = [credential.endpoint, credential.resourceName].filter(Boolean).join(' ');
  return named || url.hostname.replace(/\.openai\.azure\.com$/, '');
}

/** With names in lower case. */
function headersOf({ headers }: Fields): Fields {
  const entries = Object.entries(fieldsOf(headers));
  return Object.fromEntries(entries.map(([name, value]) => [name.toLowerCase(), value]));
}

/** They may change from one attempt of a task to the next, without an effect on the response. */
const INCIDENTAL_HEADERS = new Set([...KEY_HEADERS, 'traceparent', 'tracestate', 'x-request-id']);

/** What shapes the response apart from the body. It may contain a key, so only its hash may be stored. */
export function envelopeOf({ url, options }: Target): object {
  const headers = Object.entries(headersOf(options));
  return [url.href, options.qs, headers.filter(([name]) => !INCIDENTAL_HEADERS.has(name))];
}
