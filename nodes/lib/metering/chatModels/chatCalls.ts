import { type CallPlan, canIntercept, planCall, wasFollowed } from '../../langchain/interceptModel';
import { readResponse } from '../../langchain/modelResponses';
import type { LlmResult, StartParams } from '../../langchain/types';
import type { CaughtFailure, LlmRequest, Meter, RequestDescription } from '../llmRequest';
import { NodeRequests } from '../nodeRequests';
import {
  observeCall,
  type ObservedCall,
  observedCall,
  type ProviderResponse,
} from '../responseHeaders';
import { readFailure, readUsage, respondingModel } from './usage';

/** A LangChain call that is waiting or in flight. */
interface Call {
  readonly request: LlmRequest;
  readonly params: StartParams | undefined;
  readonly observed: ObservedCall;
  /** How many times the model has retried this request by itself. Reset when this package resends the request. */
  ownRetries: number;
  /** The error and HTTP response of this request's previous attempt. */
  before?: { readonly error: unknown; readonly response: ProviderResponse | undefined };
  /** Defined only if the request must not be sent. Returns false if the model called the provider anyway. */
  wasFollowed?(): boolean;
  forgetPlan?(): void;
}

export interface ChatOptions {
  readonly model: object;
  readonly charsPerToken: number;
  /** Called if the model has sent a request that it was told not to send. */
  onPlanIgnored(): void;
}

/**
 * Translates LangChain's events into the steps of `LlmRequest`. Calls are tracked by LangChain run ID. Each starts with
 * `enter`, may be retried through `repeat` or `waitOut`, and finishes with `end` or `fail`. If LangChain never reports
 * an end, as for a partly read stream, `close` finishes the call when the node that uses the model is done.
 */
export class ChatCalls {
  private readonly calls = new Map<string, Call>();
  private readonly requests: NodeRequests;

  constructor(
    private readonly meter: Meter,
    private readonly options: ChatOptions,
  ) {
    this.requests = new NodeRequests(meter, () => {
      for (const { request } of this.calls.values()) void request.cutOff();
    });
  }

  /**
   * Waits until the request may be sent, or offers the model a cached response. A second call with the same ID has no
   * effect: the same callback can be registered in several of the model's callback lists.
   *
   * Call this before the first `await` in a LangChain callback. It sets the async context through which the provider's
   * response headers are captured.
   *
   * @throws NodeOperationError when the request must not be sent
   */
  async enter(id: string, described: RequestDescription, params?: StartParams): Promise<void> {
    if (this.calls.has(id)) return;
    const request = this.requests.open(described);
    const call: Call = { request, params, observed: observeCall(id), ownRetries: 0 };
    this.calls.set(id, call);
    const plan = await request.begin().then(
      (response): CallPlan => ({ response, signal: request.stopped }),
      (error: unknown) => this.refused(id, request, error),
    );
    if (!this.calls.has(id)) throw new Error('The node finished before this LLM request was sent');
    call.forgetPlan = planCall(id, plan);
    if (plan.response ?? plan.signal.aborted) {
      call.wasFollowed = () => wasFollowed(plan, this.options.model);
    }
  }

  async end(id: string, result: LlmResult): Promise<void> {
    const call = this.take(id);
    if (!call) return;
    const { request, observed, params } = call;
    if (call.wasFollowed?.()) return await request.endReused();
    if (observed.raw?.error) return await request.end(failureOf(call, undefined));
    // Read the result before the first `await`. After that, n8n's own callback removes the model's message from it.
    const read = request.isCached ? readResponse(result, params) : undefined;
    const success = {
      used: readUsage(result, request.described.request, this.options.charsPerToken, observed),
      model: respondingModel(result, observed),
      response: responseTo(call),
      ...(read && { stored: read.response, facts: read.facts }),
    };
    if (call.wasFollowed) {
      // The request was billed, so it must count towards the rate limit and the budgets.
      this.options.onPlanIgnored();
      await request.admit();
    }
    await request.end(success);
  }

  /** Records a request that has failed after all of its retries. */
  async fail(id: string, error: unknown): Promise<void> {
    const call = this.take(id);
    await call?.request.end(failureOf(call, error));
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
    const call =
      this.calls.get(observedCall()?.id ?? '') ??
      [...this.calls.values()].find(({ request }) => request.isInFlight);
    if (!call?.request.isInFlight || call.ownRetries >= maxRetries) return;
    const failure = failureOf(call, error);
    // Throwing stops the model's retries.
    if (call.request.isRejected(failure) || !(await call.request.retry(failure))) throw error;
    call.before = { error, response: call.observed.response };
    call.ownRetries += 1;
  }

  /**
   * Called when the model has given up on a request. If the error is a 429, waits until the provider accepts requests
   * again.
   *
   * @returns whether to resend the request
   * @throws NodeOperationError like `LlmRequest.retry`
   */
  async waitOut(id: string, error: unknown): Promise<boolean> {
    const call = this.calls.get(id);
    if (!call?.request.isInFlight) return false;
    const failure = failureOf(call, error);
    if (!call.request.shouldWaitOut(failure)) return false;
    // If `repeat` has already handled this error, it has also waited for the rate limit, so do not wait again.
    if (!failure.isRecorded && !(await call.request.retry(failure))) return false;
    call.before = { error: undefined, response: call.observed.response };
    call.ownRetries = 0;
    return true;
  }

  /** Ends all requests. Safe to call more than once. */
  close(): void {
    void this.requests.close();
    for (const id of this.calls.keys()) this.take(id);
  }

  /**
   * LangChain reports no end for a call that fails to start, so n8n would show the model as running for ever. If the
   * execution goes on with a fallback model, the call therefore starts, and fails in the wrapper before it is sent.
   */
  private refused(id: string, request: LlmRequest, error: unknown): CallPlan {
    const goesOn = request.described.hasFallback && !this.meter.fatalError();
    if (goesOn && canIntercept(this.options.model)) return { signal: AbortSignal.abort(error) };
    this.take(id);
    throw error;
  }

  private take(id: string): Call | undefined {
    const call = this.calls.get(id);
    if (!call) return undefined;
    this.calls.delete(id);
    call.observed.ended = true;
    call.forgetPlan?.();
    return call;
  }
}

const failureOf = (call: Call, error: unknown): CaughtFailure => ({
  ...readFailure(error, call.observed.raw),
  response: responseTo(call),
  isRecorded: isRepeated(call, error),
});

/** The response to the current attempt. */
function responseTo({ observed, before }: Call): ProviderResponse | undefined {
  return observed.response === before?.response ? undefined : observed.response;
}

/**
 * Returns whether `error` is, or wraps, the previous attempt's error. If so, capacity was reserved for a retry, but the
 * model gave up without sending it.
 */
function isRepeated({ before }: Call, error: unknown): boolean {
  const { cause } = (error ?? {}) as { cause?: unknown };
  return before?.error !== undefined && (error === before.error || cause === before.error);
}
