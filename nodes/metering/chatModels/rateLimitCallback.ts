import {
  currentTime,
  type FailedAttempt,
  type ModelRequest,
  type ProviderLimits,
  readProviderLimits,
} from '../../../src/internal';
import { readRunError } from '../../executions/runError';
import type { LlmResult } from '../../internals/langchain';
import { factsOf, limitsShown, type View } from '../executionView';
import { type CallLimiter, Gate, type GatedRequest, type GateOptions } from '../gate';
import {
  observeCall,
  type ObservedCall,
  observedCall,
  type ProviderResponse,
} from '../responseHeaders';
import { readUsage, respondingModel, usageOfError } from './usage';

/** An LLM request that is waiting or in flight. */
interface PendingRequest extends GatedRequest {
  readonly id: string;
  readonly observed: ObservedCall;
  /** How many times the model has retried this request by itself. Reset when this package resends the request. */
  ownRetries: number;
  /** The error and HTTP response of this request's previous attempt. */
  before?: { readonly error: unknown; readonly response: ProviderResponse | undefined };
}

/**
 * Connects LangChain's callbacks to the metering engine, and shows each request in n8n's execution view. Requests are
 * tracked by LangChain run ID. Each starts with `enter`, may be retried through `repeat` or `waitOut`, and finishes
 * with `end` or `fail`. If LangChain never reports an end, as for a partly read stream, `close` finishes the request
 * when the node that uses the model is done.
 */
export class RateLimitCallback {
  private readonly pending = new Map<string, PendingRequest>();
  private readonly closing = new AbortController();
  private readonly gate: Gate;

  constructor(
    rateLimiter: CallLimiter,
    private readonly context: GateOptions,
    view: View,
  ) {
    this.gate = new Gate(rateLimiter, context, view);
    if (context.cancelled?.aborted) this.close();
    context.cancelled?.addEventListener('abort', this.close, { once: true });
  }

  /**
   * Waits until the budgets and the rate limit allow a request. A second call with the same ID has no effect.
   *
   * Call this before the first `await` in a LangChain callback. It sets the async context through which the provider's
   * response headers are captured.
   *
   * @throws NodeOperationError when the request must not be sent
   */
  async enter(id: string, request: ModelRequest): Promise<void> {
    if (this.pending.has(id)) return;
    const gated = this.gate.open(request, this.closing.signal);
    const pending = { ...gated, id, observed: observeCall(id), ownRetries: 0 };
    this.pending.set(id, pending);
    await this.admitted(pending, gated.metered.admit());
  }

  async end(id: string, result: LlmResult): Promise<void> {
    const pending = this.take(id);
    if (!pending?.metered.isInFlight) return;
    const { metered, entry, observed } = pending;
    const used = readUsage(result, metered.request, this.context.settings.charsPerToken, observed);
    const limits = this.limitsIn(responseTo(pending));
    const { booking, recorded } = metered.succeeded(
      used,
      respondingModel(result, observed),
      limits,
    );
    entry.ended({
      ...factsOf(metered, booking),
      ...(limits && { provider_limits: limitsShown(limits) }),
    });
    await recorded;
  }

  /** Records a request that has failed after all of its retries. */
  async fail(id: string, error: unknown): Promise<void> {
    const pending = this.take(id);
    if (!pending?.metered.isInFlight) return;
    const { metered, entry } = pending;
    const failed = this.attemptOf(pending, error);
    const { kind, booking, recorded } = metered.failed(failed, !isRepeated(pending, error));
    entry.ended({ ...factsOf(metered, booking), failed: kind });
    await recorded;
  }

  /**
   * Records a failed attempt before the model's built-in retry, then waits for the budgets and the rate limit again.
   *
   * The request is identified by its async context. If the model has lost that context, the first request in flight is
   * used, so two concurrent requests may have their statistics swapped.
   *
   * @param maxRetries the number of retries after which the model gives up
   */
  async repeat(error: unknown, maxRetries: number): Promise<void> {
    const pending =
      this.pending.get(observedCall()?.id ?? '') ??
      [...this.pending.values()].find(({ metered }) => metered.isInFlight);
    if (!pending?.metered.isInFlight || pending.ownRetries >= maxRetries) return;
    const failed = this.attemptOf(pending, error);
    // If the error is permanent, throw to stop the model's retries.
    if (pending.metered.isRejection(failed.error)) throw error;
    await this.retry(pending, error, failed);
    pending.ownRetries += 1;
  }

  /**
   * Called when the model has given up on a request. If the error is a 429, waits until the provider accepts requests
   * again.
   *
   * @returns whether to resend the request
   * @throws NodeOperationError if Max Wait elapses or a budget rejects the request
   */
  async waitOut(id: string, error: unknown): Promise<boolean> {
    const pending = this.pending.get(id);
    if (!pending?.metered.isInFlight) return false;
    const failed = this.attemptOf(pending, error);
    if (!pending.metered.shouldWaitOut(failed.error)) return false;
    // If `repeat` has already handled this error, it has also waited for the rate limit, so do not wait again.
    if (!isRepeated(pending, error)) await this.retry(pending, error, failed);
    pending.before = { error: undefined, response: pending.observed.response };
    pending.ownRetries = 0;
    return true;
  }

  /** Ends all requests. Safe to call more than once. */
  readonly close = (): void => {
    this.context.cancelled?.removeEventListener('abort', this.close);
    // Pass an abort reason. Without one, Node creates an `AbortError`, whose stack trace costs time on every agent
    // step.
    this.closing.abort('closed');
    for (const { id, metered, entry } of this.pending.values()) {
      if (!metered.isInFlight) continue;
      this.take(id);
      entry.ended({ ...factsOf(metered, metered.cutOff().booking), failed: 'no end was reported' });
    }
  };

  private async retry(
    pending: PendingRequest,
    error: unknown,
    failed: FailedAttempt,
  ): Promise<void> {
    await this.admitted(pending, pending.metered.retry(failed));
    pending.before = { error, response: pending.observed.response };
  }

  /**
   * Waits for the budgets and the rate limit to admit an attempt. If they reject it, ends the request and throws an n8n
   * node error.
   */
  private async admitted(pending: PendingRequest, admission: Promise<void>): Promise<void> {
    try {
      await admission;
    } catch (error) {
      this.take(pending.id);
      throw await this.gate.refuse(pending, error, this.closing.signal);
    }
    if (this.pending.has(pending.id)) return;
    // The request was stopped while it waited for the budgets and the rate limit, so release its reservations.
    pending.entry.ended({ ...factsOf(pending.metered, undefined), failed: 'not_sent' });
    await pending.metered.withdraw();
  }

  /**
   * Extracts the details of a failed attempt. Must run before any `await`, because n8n's own callback then strips the
   * headers from the error.
   */
  private attemptOf(pending: PendingRequest, error: unknown): FailedAttempt {
    const response = responseTo(pending);
    // Include the observed HTTP response, because some models omit it from their errors.
    const isRefusal = response !== undefined && response.status >= 400;
    const also = isRefusal ? [{ ...response, headers: Object.fromEntries(response.headers) }] : [];
    return {
      error: readRunError(error, also, currentTime(), true),
      used: usageOfError(error),
      limits: this.limitsIn(response),
    };
  }

  private limitsIn(response: ProviderResponse | undefined): ProviderLimits | undefined {
    return (
      response &&
      readProviderLimits(this.context.traced.provider, response.headers, response.sentAt)
    );
  }

  private take(id: string): PendingRequest | undefined {
    const pending = this.pending.get(id);
    if (pending) pending.observed.ended = true;
    this.pending.delete(id);
    return pending;
  }
}

/** The response to the current attempt. */
function responseTo({ observed, before }: PendingRequest): ProviderResponse | undefined {
  return observed.response === before?.response ? undefined : observed.response;
}

/**
 * Returns whether `error` is, or wraps, the previous attempt's error. If so, capacity was reserved for a retry, but the
 * model gave up without sending it.
 */
function isRepeated({ before }: PendingRequest, error: unknown): boolean {
  const { cause } = (error ?? {}) as { cause?: unknown };
  return before?.error !== undefined && (error === before.error || cause === before.error);
}
