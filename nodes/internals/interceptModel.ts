import { fieldsOf } from '../RateLimitedChatModel/langchain';

/** An answer of a model as data. */
export interface StoredResponse {
  readonly text: string;
  /** The fields of its message. */
  readonly message: Readonly<Record<string, unknown>>;
}

/** What happens to a call of a model. */
export interface CallPlan {
  /** Returned instead of a request. */
  readonly response?: StoredResponse | undefined;
  /** Aborts the request. */
  readonly signal: AbortSignal;
}

/** By the id that LangChain gives a call and its callbacks. */
const plans = new Map<string, CallPlan>();

/** @returns a function that forgets the plan */
export function planCall(id: string, plan: CallPlan): () => void {
  plans.set(id, plan);
  return () => plans.delete(id);
}

type Generate = (messages: unknown, options: object, runManager: unknown) => unknown;

/** The methods of LangChain's chat models behind `invoke` and `stream`. */
interface Model {
  _generate: Generate;
  _streamResponseChunks?: Generate;
  withConfig(...given: unknown[]): unknown;
}

const followed = new WeakSet<object>();

/**
 * Makes a model follow the plans of its calls. Not with LangChain's `cache`: it serves no streams, and computes its key
 * from all settings of the model, the API key included.
 */
export function followPlans(model: unknown): void {
  if (typeof fieldsOf(model)._generate !== 'function' || followed.has(model as object)) return;
  followed.add(model as object);
  const one = model as Model;
  const { _generate: generate, _streamResponseChunks: stream, withConfig } = one;
  one._generate = async function (messages, options, runManager) {
    const plan = planOf(runManager);
    if (!plan) return await generate.call(this, messages, options, runManager);
    if (plan.response) return { generations: [generationOf(this, plan.response)], llmOutput: {} };
    const signal = joined(plan, options);
    const call = Promise.resolve(generate.call(this, messages, { ...options, signal }, runManager));
    return await untilAborted(plan.signal, call);
  };
  // A model that cannot stream has the method of LangChain's base class, which LangChain recognises.
  if (stream && !isOfBaseClass(one, stream)) {
    one._streamResponseChunks = async function* (messages, options, runManager) {
      const plan = planOf(runManager);
      if (plan?.response) {
        yield generationOf(this, plan.response);
        return;
      }
      const given = plan ? { ...options, signal: joined(plan, options) } : options;
      const parts = stream.call(this, messages, given, runManager) as AsyncGenerator;
      yield* plan ? partsUntilAborted(plan.signal, parts) : parts;
    };
  }
  if (typeof withConfig !== 'function') return;
  // OpenAI's model makes another one of its class for tools. Others bind this one.
  one.withConfig = function (...given) {
    const made = withConfig.apply(this, given);
    followPlans(made);
    return made;
  };
}

const planOf = (runManager: unknown) => plans.get(String(fieldsOf(runManager).runId));

function joined(plan: CallPlan, options: object): AbortSignal {
  const { signal } = options as { readonly signal?: AbortSignal };
  return signal ? AbortSignal.any([signal, plan.signal]) : plan.signal;
}

/** LangChain's base class of chat models is the one that has `_generateUncached` (seen in 1.2). */
function isOfBaseClass(model: object, method: unknown): boolean {
  const above = Object.getPrototypeOf(model) as object | null;
  if (above === null) return false;
  return Object.hasOwn(above, '_generateUncached')
    ? fieldsOf(above)._streamResponseChunks === method
    : isOfBaseClass(above, method);
}

/** Rejects with the reason of the signal. Not every model ends its request at once. */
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
    // Not awaited, because it waits for the next part.
    parts.return(undefined).catch(() => undefined);
  }
}

/** What LangChain's classes of chat models have. */
interface ModelClass {
  _convertInputToPromptValue(input: unknown): { toChatMessages(): object[] };
}

/** The message needs LangChain's own class, which the model uses to convert `{ role }`. */
function generationOf(model: object, { text, message }: StoredResponse): object {
  const { constructor } = model as { readonly constructor: unknown };
  const prompt = (constructor as ModelClass)._convertInputToPromptValue([
    { role: 'assistant', content: '' },
  ]);
  const [sample] = prompt.toChatMessages();
  const AiMessage = (sample as object).constructor as new (fields: object) => object;
  // The earlier attempt has paid for it.
  const usage_metadata = { input_tokens: 0, output_tokens: 0, total_tokens: 0 };
  return { text, message: new AiMessage({ ...message, usage_metadata }), generationInfo: {} };
}
