import { AsyncLocalStorage } from 'node:async_hooks';

import {
  compatibleNameAt,
  type Fields,
  fieldsIn,
  firstIn,
  providerOfLangChainType,
} from '../../../src/internal';
import { baseUrlOf } from './modelIdentity';

/*
 * Intercepts the requests of LangChain embeddings models for metering. These models have no callbacks and discard the
 * usage that the provider reports, so the low-level method that sends each request is wrapped. A single
 * `embedDocuments` call may send many requests.
 */

/** One request of an embeddings model. */
export interface EmbeddingsRequest {
  readonly method: string;
  /** The texts and the options, as plain data. */
  readonly input: unknown;
  /** Sends the request once, without retries. */
  send(): Promise<unknown>;
  /** Extracts the plain data from the result of `send`. */
  bodyOf(response: unknown): unknown;
  /** Rebuilds the result of `send` from what `bodyOf` has extracted. */
  responseOf(body: unknown): unknown;
  /** Runs `attempt` under the model's own concurrency limit, retries and backoff. */
  withRetries<T>(attempt: () => Promise<T>): Promise<T>;
}

export type SendRequest = (request: EmbeddingsRequest) => Promise<unknown>;

interface ModelClass extends Partial<Pick<EmbeddingsRequest, 'bodyOf' | 'responseOf'>> {
  /**
   * The name of the model property whose value has the `methods`, such as `client`. If omitted, the methods are on the
   * model itself.
   */
  readonly holder?: string;
  /** The methods that send one request. */
  readonly methods: readonly string[];
  readonly inputOf?: (given: readonly unknown[]) => unknown;
}

const WITH_RETRY = ['embeddingWithRetry'];

const BEDROCK: ModelClass = {
  holder: 'client',
  methods: ['send'],
  inputOf: ([command]) => JSON.parse(String(fieldsIn(fieldsIn(command).input).body)) as unknown,
  bodyOf: (response) =>
    JSON.parse(Buffer.from(fieldsIn(response).body as Uint8Array).toString()) as unknown,
  responseOf: (body) => ({ body: Buffer.from(JSON.stringify(body)) }),
};

/** How to intercept each known embeddings class, by class name. An entry also applies to subclasses. */
const CLASSES: Readonly<Record<string, ModelClass>> = {
  OpenAIEmbeddings: { methods: WITH_RETRY },
  NvidiaEmbeddings: { methods: WITH_RETRY },
  AzureOpenAIEmbeddings: { methods: WITH_RETRY },
  MistralAIEmbeddings: { methods: WITH_RETRY },
  CohereEmbeddings: {
    methods: WITH_RETRY,
    // The response repeats the input texts, which must not be stored.
    bodyOf: (response) => ({ ...fieldsIn(response), texts: undefined }),
  },
  GoogleGenerativeAIEmbeddings: {
    holder: 'client',
    methods: ['embedContent', 'batchEmbedContents'],
  },
  BaseGoogleEmbeddings: {
    holder: 'connection',
    methods: ['request'],
    bodyOf: (response) => fieldsIn(response).data,
    responseOf: (data) => ({ data }),
  },
  OllamaEmbeddings: { holder: 'client', methods: ['embed'] },
  HuggingFaceInferenceEmbeddings: { methods: ['_embed'] },
  BedrockEmbeddings: BEDROCK,
  BedrockInvokeModelEmbeddings: BEDROCK,
};

const CALLS = ['embedDocuments', 'embedQuery'];

type Method = (this: unknown, ...given: unknown[]) => Promise<unknown>;
type Methods = Record<string, Method>;

/**
 * Reads a method while bypassing n8n's logging proxy. The proxy's wrappers for `embedDocuments` and `embedQuery` would
 * call our replacement, causing infinite recursion.
 */
const methodOf = (holder: object, name: string): unknown =>
  Object.getOwnPropertyDescriptor(holder, name)?.value ??
  fieldsIn(Object.getPrototypeOf(holder))[name];

const hasMethods = (holder: unknown, names: readonly string[]): boolean =>
  names.every((name) => typeof methodOf(fieldsIn(holder), name) === 'function');

/** Returns the `CLASSES` entry for a model's class, or for its nearest listed superclass. */
function classOf(
  model: unknown,
): (ModelClass & { readonly name: string; readonly prototype: object }) | undefined {
  const prototype = Object.getPrototypeOf(model) as object | null;
  if (!prototype) return undefined;
  const { name } = prototype.constructor;
  const known = CLASSES[name];
  return known ? { ...known, name, prototype } : classOf(prototype);
}

/** The call in progress. `embedQuery` may call `embedDocuments`, which must not count as a second call. */
const running = new AsyncLocalStorage<{
  readonly model: object;
  readonly send: SendRequest | undefined;
}>();

/**
 * Wraps a model's `embedDocuments` and `embedQuery` in `around`. If the model's class is unknown or its internals have
 * changed, each whole call is treated as a single request. Objects that are not LangChain embeddings models are left
 * unchanged.
 *
 * @param around receives `run`, which performs the original call. `run(send)` routes each request through `send`;
 *   `run()` sends the requests unmetered.
 */
export function interceptEmbeddings(
  model: object,
  around: (run: (send?: SendRequest) => Promise<unknown>) => Promise<unknown>,
): void {
  if (!hasMethods(model, CALLS) || !Object.isExtensible(model)) return;
  const hasRequests = interceptRequests(model);
  for (const method of CALLS) {
    const original = methodOf(model, method) as Method;
    (model as Methods)[method] = async function (...given) {
      if (running.getStore()?.model === model) return await original.apply(this, given);
      return await around((send) => {
        const current = { model, send: hasRequests ? send : undefined };
        const call = () => running.run(current, () => original.apply(this, given));
        return hasRequests || !send ? call() : send({ ...AS_IS, method, input: given, send: call });
      });
    };
  }
}

const AS_IS: Pick<EmbeddingsRequest, 'bodyOf' | 'responseOf' | 'withRetries'> = {
  bodyOf: (response) => response,
  responseOf: (body) => body,
  withRetries: (attempt) => attempt(),
};

/**
 * Wraps the methods that send a single request, and stops the model from retrying by itself. Callers retry through
 * `withRetries` instead, so that each retry is rate-limited and recorded separately.
 *
 * @returns false if the class is unknown or has changed, in which case the model is left unchanged
 */
function interceptRequests(model: object): boolean {
  const known = classOf(model);
  const { caller, client } = model as Record<string, Methods>;
  const holder = (known?.holder ? fieldsIn(model)[known.holder] : model) as Methods;
  if (!known || !caller?.call || !hasMethods(holder, known.methods)) return false;
  // A subclass that overrides `embedDocuments` or `embedQuery` may bypass the wrapped method, so its requests would not
  // be counted.
  if (CALLS.some((name) => methodOf(model, name) !== methodOf(known.prototype, name))) return false;
  const retry = caller.call.bind(caller) as EmbeddingsRequest['withRetries'];
  // Unmetered calls get a caller of their own. They would otherwise queue behind requests that wait for the rate limit.
  const Caller = caller.constructor as unknown as new (settings: object) => { call: typeof retry };
  let apart: InstanceType<typeof Caller> | undefined;
  const retryApart: typeof retry = (attempt) => (apart ??= new Caller(caller)).call(attempt);
  caller.call = (send, ...given) => (send as Method)(...given);
  caller.callWithOptions = (_options, send, ...given) => (send as Method)(...given);
  if (known.name === 'CohereEmbeddings' && client?.embed) {
    // Disable the Cohere SDK's own retries, which happen below LangChain and cannot be metered.
    const embed = client.embed.bind(client);
    client.embed = (request) => embed(request, { maxRetries: 0 });
  }
  for (const method of known.methods) {
    const original = holder[method] as Method;
    // Match LangChain, which does not retry a failed Gemini batch but returns empty vectors for it.
    const isRetried = method !== 'batchEmbedContents';
    const withRetries = isRetried ? retry : AS_IS.withRetries;
    holder[method] = async function (...given) {
      const send = () => original.apply(this, given);
      const call = running.getStore();
      if (call?.model !== model || !call.send) return await (isRetried ? retryApart(send) : send());
      const input = known.inputOf?.(given) ?? given;
      return await call.send({ ...AS_IS, ...known, method, input, send, withRetries });
    };
  }
  return true;
}

export interface EmbeddingsIdentity {
  readonly provider: string;
  /** The model's properties. Common settings are also copied to the names that chat models use, such as `apiKey`. */
  readonly fields: Fields;
}

/** @throws TypeError for an invalid base URL */
export async function identifyEmbeddings(model: object): Promise<EmbeddingsIdentity> {
  const known = classOf(model);
  const own = fieldsIn(model);
  const at = (path: string) =>
    path.split('.').reduce<unknown>((of, name) => fieldsIn(of)[name], own);
  const first = (...paths: string[]) => firstIn(paths, (path) => at(path) ?? undefined);
  const region = at('client.config.region');
  const isOpenAi = known && own.clientConfig;
  const fields = {
    ...own,
    // Prefer Azure's deployment name: in the Azure class, `model` only holds OpenAI's default.
    model: first('azureOpenAIApiDeploymentName', 'model'),
    apiKey: first('apiKey', 'client._options.token'),
    baseUrl: first(
      'baseUrl',
      'azureOpenAIBasePath',
      'endpointUrl',
      'client._requestOptions.baseUrl',
    ),
    location: at('connection.location'),
    projectId: at('connection.client.gauth._cachedProjectId'),
    region: typeof region === 'function' ? await (region as () => unknown)() : region,
  };
  const provider = known && providerOfLangChainType(known.name)?.name;
  return {
    provider: provider ?? (isOpenAi ? compatibleNameAt(baseUrlOf(model)) : 'unknown'),
    fields,
  };
}

/**
 * Returns one execution's view of a Simple Vector Store, or of the tool that searches it. n8n would otherwise search
 * with the most recently supplied embeddings model, which may belong to another execution.
 *
 * @param supplied the store or tool, or `{ vectorStore, reranker }` if a reranker is connected
 * @param around wraps each call of a method through the view
 */
export function viewOfStore(
  supplied: unknown,
  model: object,
  around: (call: () => unknown) => unknown,
): unknown {
  const store = fieldsIn(supplied) as Record<PropertyKey, unknown>;
  if (store.vectorStore) {
    return { ...store, vectorStore: viewOfStore(store.vectorStore, model, around) };
  }
  // n8n's logging proxy searches the shared store itself, and reads its model before the first `await`.
  const withModel = (call: () => unknown): unknown => {
    const shared = store.embeddings;
    if (!shared) return call();
    store.embeddings = model;
    try {
      return call();
    } finally {
      store.embeddings = shared;
    }
  };
  return new Proxy(store, {
    get(target, name): unknown {
      const value = target[name];
      if (name === 'embeddings') return value && model;
      if (typeof value !== 'function' || name === 'constructor') return value;
      return function (this: unknown, ...given: unknown[]) {
        return around(() => withModel(() => Reflect.apply(value, this, given)));
      };
    },
  });
}
