import { fieldsIn } from '../../../src/internal';

interface RetryGate {
  /** Resolves when the failed request may be sent again. */
  repeat(error: unknown, maxRetries: number): Promise<void>;
}

/** The retry settings of LangChain's `AsyncCaller`, the `caller` object through which a model sends requests. */
interface Retrying {
  /** Called and awaited after each failed attempt. Throwing stops further retries. */
  onFailedAttempt?: (error: unknown) => unknown;
  maxRetries?: number;
}

/**
 * Makes a model's built-in retries wait for the rate limit. They would otherwise bypass it, because LangChain calls the
 * callbacks only for the first attempt.
 *
 * This patches LangChain's retry helper (`caller`) on the model and on its inner models. When tools are bound to a
 * model, LangChain builds a copy from the constructor fields, so those fields are patched too.
 *
 * If a model creates a new helper for each request, its retries are disabled instead. Retries inside a provider's SDK
 * (AWS Bedrock, Cohere) cannot be observed.
 *
 * @returns whether the model's retries can be rate-limited
 */
export function gateOwnRetries(model: unknown, gate: RetryGate): boolean {
  const own = fieldsIn(model);
  const callers = [own, fieldsIn(own.completions), fieldsIn(own.responses)].map(
    ({ caller }) => caller as Retrying | undefined,
  );
  const first = callers.find((caller) => typeof caller?.onFailedAttempt === 'function');
  const { fields } = own;
  if (typeof fields === 'object' && fields !== null) wrap(fields, gate, first);
  for (const caller of new Set(callers)) if (caller) wrap(caller, gate);
  // Disable the retries of a model that has its own `maxRetries` property, because they would bypass the rate limit. Do
  // so even if the value is undefined, which LangChain treats as six retries.
  if ('maxRetries' in own) (model as { maxRetries: number }).maxRetries = 0;
  return first !== undefined;
}

function wrap(holder: Retrying, gate: RetryGate, otherwise?: Retrying): void {
  const original = holder.onFailedAttempt ?? otherwise?.onFailedAttempt;
  if (typeof original !== 'function') return;
  const maxRetries = holder.maxRetries ?? otherwise?.maxRetries ?? Infinity;
  holder.onFailedAttempt = async (error) => {
    try {
      await original(error);
    } catch (thrown) {
      throw withCause(thrown, error);
    }
    await gate.repeat(error, maxRetries);
  };
}

/**
 * Attaches the provider's error as `cause`, because early n8n 2 releases drop it along with its Retry-After header. The
 * property is non-enumerable, so that n8n does not save it.
 */
function withCause(thrown: unknown, cause: unknown): unknown {
  if (thrown !== cause && thrown instanceof Error && thrown.cause === undefined) {
    Object.defineProperty(thrown, 'cause', { value: cause, configurable: true, writable: true });
  }
  return thrown;
}
