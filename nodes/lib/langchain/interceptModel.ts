import { fieldsIn, type PlainResponse } from '../../../src/internal';
import { type ResponseObserver, tapResponses } from './rawResponses';
import type { BlockingCallback } from './types';

/*
 * Wraps the methods through which a LangChain chat model sends a request. Each request takes two steps, linked by its
 * LangChain run ID:
 *
 * 1. LangChain calls the model's callbacks. They wait for the rate limit and register a `CallPlan`: an abort signal
 *    and, optionally, a cached response.
 * 2. LangChain calls a wrapped method. The wrapper returns the cached response, or sends the request with the abort
 *    signal.
 *
 * The wrapper also resends requests that the provider has rate-limited, and detects requests that skipped step 1.
 */

/**
 * Tells a wrapped chat model how to handle one LLM request: when to abort it, and whether to return a cached response.
 */
export interface CallPlan {
  /** A cached response to return instead of sending the request. */
  readonly response?: PlainResponse | undefined;
  /** Aborts the request. */
  readonly signal: AbortSignal;
}

/** The abort signal and optional cached response of each pending LLM request, by LangChain run ID. */
const plans = new Map<string, CallPlan>();
/** The `CallPlan` objects (abort signal and cached response) that a wrapped model method has actually picked up. */
const followedPlans = new WeakSet<CallPlan>();

/**
 * Registers the abort signal and optional cached response for the LLM request with this LangChain run ID. Returns a
 * function that unregisters them.
 */
export function planCall(id: string, plan: CallPlan): () => void {
  plans.set(id, plan);
  return () => plans.delete(id);
}

/** Chat model classes that have been seen sending a request through a method that `intercept` does not wrap. */
const bypassing = new WeakSet<object>();

/**
 * Returns whether a finished LLM request went through a wrapped model method, so that its `CallPlan` took effect. If
 * the request bypassed the wrapper, `canIntercept` returns false for the model's class from then on.
 */
export function wasFollowed(plan: CallPlan, model: object): boolean {
  if (!followedPlans.has(plan)) bypassing.add(model.constructor);
  return followedPlans.has(plan);
}

/** Returns whether the wrapper can serve a cached response in place of this model's request. */
export function canIntercept(model: unknown): boolean {
  const { _generate: generate, constructor } = fieldsIn(model);
  const { _convertInputToPromptValue: convert } = (constructor ?? {}) as Partial<ModelClass>;
  return (
    typeof generate === 'function' && typeof convert === 'function' && !bypassing.has(constructor)
  );
}

/**
 * The run IDs of LLM requests for which LangChain has called the start callback, but not yet the model's request
 * method.
 */
const announced = new Set<string>();
/**
 * The prompt and run manager objects of requests that have already been checked. Some models implement `_generate` by
 * calling their streaming method, or vice versa. That inner call must not be mistaken for a new request that skipped
 * the callbacks.
 */
const admitted = new WeakSet<object>();

/**
 * Wraps a callback to record the run ID of each request, so that the model wrapper can detect requests that bypassed
 * the callback.
 */
export function announcing(callback: BlockingCallback): BlockingCallback {
  const start = async (id: string, started: Promise<void>): Promise<void> => {
    await started;
    announced.add(id);
  };
  return {
    ...callback,
    handleChatModelStart: (llm, messages, id, ...rest) =>
      start(id, callback.handleChatModelStart(llm, messages, id, ...rest)),
    handleLLMStart: (llm, prompts, id, ...rest) =>
      start(id, callback.handleLLMStart(llm, prompts, id, ...rest)),
    handleLLMEnd(result, id) {
      announced.delete(id);
      return callback.handleLLMEnd(result, id);
    },
    handleLLMError(error, id) {
      announced.delete(id);
      return callback.handleLLMError(error, id);
    },
  };
}

type Generate = (messages: unknown, options: object, runManager: unknown) => unknown;

/** The methods of LangChain's chat models behind `invoke` and `stream`. */
interface Model {
  _generate: Generate;
  _streamResponseChunks?: Generate;
  withConfig(...given: unknown[]): unknown;
}

export interface Interceptor {
  /**
   * Called before an LLM request that skipped LangChain's start callback, and so was not metered. Throw to prevent the
   * request.
   */
  onBypass(): void;
  /** Called when a request has failed before any of its response arrived. Resolves with whether to send it again. */
  shouldResend(runId: string, error: unknown): Promise<boolean>;
  readonly observeResponse?: ResponseObserver | undefined;
}

/**
 * The current interceptor of each wrapped model. If a node supplies the same model again, only the interceptor is
 * replaced.
 */
const interceptors = new WeakMap<object, Interceptor>();

/**
 * Wraps a model's request methods. Cached responses are served here rather than through LangChain's `cache`, which does
 * not support streaming and derives its key from all model settings, including the API key.
 */
export function intercept(model: unknown, interceptor: Interceptor): void {
  if (typeof fieldsIn(model)._generate !== 'function') return;
  const isWrapped = interceptors.has(model as object);
  interceptors.set(model as object, interceptor);
  if (isWrapped) return;
  const latest = () => interceptors.get(model as object) ?? interceptor;
  const current: Interceptor = {
    onBypass: () => latest().onBypass(),
    shouldResend: (runId, error) => latest().shouldResend(runId, error),
    observeResponse: () => latest().observeResponse?.(),
  };
  tapResponses(model, () => current.observeResponse?.());
  const one = model as Model;
  const { _generate: generate, _streamResponseChunks: stream, withConfig } = one;
  one._generate = async function (messages, options, runManager) {
    const plan = admit(messages, runManager, current);
    if (plan?.response) return { generations: [generationOf(this, plan.response)], llmOutput: {} };
    const given = plan ? { ...options, signal: joined(plan, options) } : options;
    const send = () => generate.call(this, messages, given, runManager);
    const call = resending(send, (error) => resends(current, runManager, plan, error));
    return await (plan ? untilAborted(plan.signal, call) : call);
  };
  // Do not wrap the base class's implementation: LangChain compares against it to detect models that cannot stream.
  if (stream && !isOfBaseClass(one, stream)) {
    one._streamResponseChunks = async function* (messages, options, runManager) {
      const plan = admit(messages, runManager, current);
      if (plan?.response) {
        yield generationOf(this, plan.response);
        return;
      }
      const given = plan ? { ...options, signal: joined(plan, options) } : options;
      const open = () => stream.call(this, messages, given, runManager) as AsyncGenerator;
      const parts = reopening(open, (error) => resends(current, runManager, plan, error));
      yield* plan ? partsUntilAborted(plan.signal, parts) : parts;
    };
  }
  if (typeof withConfig !== 'function') return;
  // When tools are bound, OpenAI's model creates a new instance, which must be wrapped too. Other models keep using
  // this instance.
  one.withConfig = function (...given) {
    const made = withConfig.apply(this, given);
    if (made !== this) intercept(made, current);
    return made;
  };
}

const runIdOf = (runManager: unknown): string => String(fieldsIn(runManager).runId);

/**
 * Returns whether to resend a failed request. Never resends after an abort, because some models do not check the signal
 * before sending.
 */
async function resends(
  interceptor: Interceptor,
  runManager: unknown,
  plan: CallPlan | undefined,
  error: unknown,
): Promise<boolean> {
  return (await interceptor.shouldResend(runIdOf(runManager), error)) && !plan?.signal.aborted;
}

type ShouldResend = (error: unknown) => Promise<boolean>;

async function resending<T>(send: () => T, shouldResend: ShouldResend): Promise<Awaited<T>> {
  for (;;) {
    try {
      return await send();
    } catch (error) {
      if (!(await shouldResend(error))) throw error;
    }
  }
}

/** Opens a stream, retrying only until its first chunk arrives. A later retry would deliver chunks twice. */
async function* reopening(open: () => AsyncGenerator, shouldResend: ShouldResend): AsyncGenerator {
  const { parts, first } = await resending(async () => {
    const opened = open();
    return { parts: opened, first: await opened.next() };
  }, shouldResend);
  if (first.done) return;
  try {
    yield first.value;
    yield* parts;
  } finally {
    await parts.return(undefined);
  }
}

/**
 * Calls `onBypass` if the request skipped LangChain's start callback. Returns the abort signal and cached response
 * registered for the request, if any.
 *
 * @throws the abort reason, if the signal has already aborted
 */
function admit(
  messages: unknown,
  runManager: unknown,
  interceptor: Interceptor,
): CallPlan | undefined {
  const id = runIdOf(runManager);
  const parts = [messages, runManager].filter((part) => typeof part === 'object' && part !== null);
  if (!announced.delete(id) && !parts.some((part) => admitted.has(part))) interceptor.onBypass();
  for (const part of parts) admitted.add(part);
  const plan = plans.get(id);
  if (plan) followedPlans.add(plan);
  plan?.signal.throwIfAborted();
  return plan;
}

function joined(plan: CallPlan, options: object): AbortSignal {
  const { signal } = options as { readonly signal?: AbortSignal };
  return signal ? AbortSignal.any([signal, plan.signal]) : plan.signal;
}

/**
 * Returns whether `method` is the `_streamResponseChunks` of LangChain's base chat model. The base class is recognised
 * by its `_generateUncached` method (observed in LangChain 1.2).
 */
function isOfBaseClass(model: object, method: unknown): boolean {
  const above = Object.getPrototypeOf(model) as object | null;
  if (above === null) return false;
  return Object.hasOwn(above, '_generateUncached')
    ? fieldsIn(above)._streamResponseChunks === method
    : isOfBaseClass(above, method);
}

/**
 * Awaits `operation`, but rejects with the abort reason as soon as `signal` aborts. Some models do not end an aborted
 * request promptly.
 */
export async function untilAborted<T>(signal: AbortSignal, operation: Promise<T>): Promise<T> {
  let onAbort = (): void => undefined;
  const aborted = new Promise<never>((_resolve, reject) => {
    onAbort = () => reject(signal.reason as Error);
  });
  if (signal.aborted) onAbort();
  signal.addEventListener('abort', onAbort);
  try {
    return await Promise.race([aborted, operation]);
  } finally {
    signal.removeEventListener('abort', onAbort);
  }
}

async function* partsUntilAborted(signal: AbortSignal, parts: AsyncGenerator): AsyncGenerator {
  try {
    for (;;) {
      const next = await untilAborted(signal, parts.next());
      if (next.done) return;
      yield next.value;
    }
  } catch (error) {
    throw signal.aborted ? signal.reason : error;
  } finally {
    // Do not await `return`, which blocks until the stream's next chunk arrives.
    parts.return(undefined).catch(() => undefined);
  }
}

/** The static side of a LangChain chat model class. */
interface ModelClass {
  _convertInputToPromptValue(input: unknown): { toChatMessages(): object[] };
}

/**
 * Rebuilds a LangChain generation from a cached response. The generation's message must be an instance of LangChain's
 * `AIMessage`. To get that class, this function has the model build a sample message and takes the sample's
 * constructor.
 */
function generationOf(model: object, { text, message }: PlainResponse): object {
  const { constructor } = model as { readonly constructor: unknown };
  const prompt = (constructor as ModelClass)._convertInputToPromptValue([
    { role: 'assistant', content: '' },
  ]);
  const [sample] = prompt.toChatMessages();
  const AiMessage = (sample as object).constructor as new (fields: object) => object;
  // Report zero usage, because an earlier attempt has already paid for this response.
  const usage_metadata = { input_tokens: 0, output_tokens: 0, total_tokens: 0 };
  return { text, message: new AiMessage({ ...message, usage_metadata }), generationInfo: {} };
}
