import { fieldsOf } from './langchain';

interface RetryGate {
  /** Resolves when the failed request may be sent again. */
  repeat(error: unknown, maxRetries: number): Promise<void>;
}

/** The part of LangChain's callers that repeats requests. */
interface Retrying {
  /** Called and awaited after each failed attempt. Its error ends the attempts. */
  onFailedAttempt?: (error: unknown) => unknown;
  maxRetries?: number;
}

/**
 * Makes the retries of a model wait for the rate limit too. Its callbacks are called only for the first request.
 *
 * Changes the callers of the model, those of the models inside it, and the fields from which a model with tools is
 * created. A model that creates a caller for each request gets a single attempt. Retries inside an SDK (AWS Bedrock,
 * Cohere) cannot be seen.
 *
 * @returns whether the model has a caller whose retries can be gated
 */
export function gateOwnRetries(model: unknown, gate: RetryGate): boolean {
  const own = fieldsOf(model);
  const callers = [own, fieldsOf(own.completions), fieldsOf(own.responses)].map(
    ({ caller }) => caller as Retrying | undefined,
  );
  const first = callers.find((caller) => typeof caller?.onFailedAttempt === 'function');
  const { fields } = own;
  if (typeof fields === 'object' && fields !== null) wrap(fields, gate, first);
  for (const caller of new Set(callers)) if (caller) wrap(caller, gate);
  // Undefined when nobody set it. LangChain then makes six.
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
 * Early versions of n8n 2 drop the provider's response, whose headers have Retry-After. Not enumerable, so that n8n
 * does not save it.
 */
function withCause(thrown: unknown, cause: unknown): unknown {
  if (thrown !== cause && thrown instanceof Error && thrown.cause === undefined) {
    Object.defineProperty(thrown, 'cause', { value: cause, configurable: true, writable: true });
  }
  return thrown;
}
