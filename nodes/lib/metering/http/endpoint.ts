import {
  type Fields,
  fieldsIn,
  firstIn,
  nameOfRequest,
  type PaidApi,
  providerOfCredential,
} from '../../../../src/internal';
import { gatewayFor, limitName } from '../../langchain/modelIdentity';
import type { MeteredEndpoint } from '../llmRequest';

const KEY_HEADERS = [
  'x-api-key',
  'x-goog-api-key',
  'xi-api-key',
  'x-key',
  'api-key',
  'authorization',
];

/** Where a request to a paid API goes, and with which options and credential. */
export interface RequestTarget {
  readonly api: PaidApi;
  readonly url: URL;
  readonly options: Fields;
  readonly credentialType: string | undefined;
  /** The decrypted credential. Empty unless the request uses an LLM provider's credential. */
  readonly credential: Fields;
}

/**
 * Identifies the provider and account of an HTTP request, so that it shares an automatic rate limit with chat models
 * that use the same API key and model.
 */
export function endpointOf(target: RequestTarget): MeteredEndpoint {
  const provider = target.api.provider ?? nameOfRequest(target.api.baseUrl, target.credentialType);
  const key = keyOf(target);
  const account = azureResourceOf(target) ?? target.api.baseUrl;
  return {
    provider,
    address: target.api.baseUrl,
    isIdentified: true,
    isFree: providerOfCredential(target.credentialType ?? '')?.isLocal,
    rateLimitOf: (model) => limitName(provider, model, key, account),
    gateway: gatewayFor(provider, key, target.api.baseUrl),
  };
}

function keyOf({ url, options, credential }: RequestTarget): string | undefined {
  const headers = headersOf(options);
  const inHeaders = KEY_HEADERS.map((name) => headers[name]);
  const inQuery = [fieldsIn(options.qs).key, url.searchParams.get('key')];
  return firstIn([credential.apiKey, ...inHeaders, ...inQuery], (key) =>
    typeof key === 'string' && key !== '' ? key.replace(/^bearer /i, '').trim() : undefined,
  );
}

/** Returns the Azure resource in the same format that Azure OpenAI Chat Model uses for its rate limit names. */
function azureResourceOf({ api, url, credential }: RequestTarget): string | undefined {
  if (!api.baseUrl.includes('/openai/deployments/')) return undefined;
  const named = [credential.endpoint, credential.resourceName].filter(Boolean).join(' ');
  return named || url.hostname.replace(/\.openai\.azure\.com$/, '');
}

/** The request headers, with their names in lower case. */
function headersOf({ headers }: Fields): Fields {
  const entries = Object.entries(fieldsIn(headers));
  return Object.fromEntries(entries.map(([name, value]) => [name.toLowerCase(), value]));
}
