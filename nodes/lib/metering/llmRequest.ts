import type { INode, NodeOperationError } from 'n8n-workflow';

import {
  BudgetRefusal,
  type CallUsage,
  type Ending,
  type FailedAttempt,
  MeteredRequest,
  type MeterOptions,
  type ModelRequest,
  type PlainResponse,
  type ProviderLimits,
  RateLimitRefusal,
  readProviderLimits,
  type ResponseFacts,
  type TaskData,
} from '../../../src/internal';
import { readRunError } from '../executions/runError';
import { nodeErrorOf } from '../forms/errors';
import { endedBefore, refusalError } from '../forms/rateLimitErrors';
import {
  type ShownRequest,
  factsOf,
  limitsShown,
  tokensShown,
  type ExecutionView,
} from './executionView';
import type { Tally } from './hints';
import type { CallLimiter } from './limiter';
import type { ProviderResponse } from './responseHeaders';
import type { Reuse, TaskRequest, TaskRequests } from './reuse';

/*
 * The lifecycle of an LLM request of an n8n node. Every adapter takes its requests through these steps, and supplies
 * only how to send a request and how to read its outcome.
 *
 *   begin ──> a cached response ──> endReused
 *     │
 *     └─> admit ──> in flight ──> end | cutOff
 *           ^           │
 *           └── retry ──┘
 *
 * `MeteredRequest` does the accounting of each attempt. This class adds what concerns n8n and the task: the response
 * cache, stopping, the execution view and node errors.
 */

/** The provider API to which LLM requests are sent. */
export interface MeteredEndpoint {
  /** The provider's name in OpenTelemetry's semantic conventions, or `openai_compatible`. */
  readonly provider: string;
  /** The base URL, used to look up the prices of an OpenAI-compatible server. */
  readonly address: string | undefined;
  /** False if `provider` is only a guess. In that case, the provider's published prices may not apply. */
  readonly isIdentified: boolean;
  /** Whether the model or credential is that of a local server. An address is no evidence: it may be a paid API's proxy. */
  readonly isFree?: boolean | undefined;
  /**
   * Returns the name of the default rate limit for a model at this endpoint, used when the user has not selected a rate
   * limit.
   */
  rateLimitOf(modelName: string): string;
  /** Identifies the server if it is not the provider's own. See `gatewayFor`. */
  readonly gateway?: string | undefined;
}

/** What a request needs from the node that sends it. `NodeMeter` implements it. */
export interface Meter {
  readonly node: INode;
  readonly view: ExecutionView;
  readonly tally?: Tally | undefined;
  readonly limiter: CallLimiter;
  /** Undefined if the requests have no task that could be stopped or could reuse responses. */
  readonly task: TaskRequests | undefined;
  /** Aborts when n8n cancels the execution. */
  readonly cancelled: AbortSignal | undefined;
  /** Whether the node gets the provider's last response, instead of this package's error, if resending is given up. */
  readonly passesRefusalOn: boolean;
  optionsAt(
    endpoint: MeteredEndpoint,
    model: string,
    signal: AbortSignal,
  ): Promise<Omit<MeterOptions, 'beginCall' | 'signal'>>;
  /** Whether the workflow handles a budget's rejection at an error output, so that the execution may continue. */
  handlesRejection?(): boolean;
  /** Fails the execution after a budget has rejected a request. */
  endExecution(error: NodeOperationError): Promise<void>;
  /** Returns the fatal error if the execution has already been marked to fail. */
  fatalError(): Error | undefined;
  /** Indexes the data that the provider may quote in an error. */
  readTaskData(): TaskData;
}

export interface RequestDescription {
  readonly endpoint: MeteredEndpoint;
  readonly request: ModelRequest;
  /** How to cache the response for later attempts of the task. Set only for stateless requests. */
  readonly reuse?: Reuse | undefined;
  /** Whether the workflow has another model that takes over if this request fails. */
  readonly hasFallback?: boolean | undefined;
}

export type Outcome = Success | CaughtFailure;

export interface Success {
  readonly used: CallUsage;
  /** The model name reported in the response. */
  readonly model?: string | undefined;
  readonly response?: ProviderResponse | undefined;
  /** The response to cache. */
  readonly stored?: PlainResponse | undefined;
  /** The facts of `stored`, if the response reveals more than `Reuse.factsOf` can read from its stored form. */
  readonly facts?: ResponseFacts | undefined;
}

export interface CaughtFailure {
  readonly error: unknown;
  /** False if the request is known not to have been sent, for example because the credential could not be read. */
  readonly wasSent?: boolean | undefined;
  /** Whether `retry` has already recorded this error. The attempt that it admitted was then never sent. */
  readonly isRecorded?: boolean | undefined;
  readonly used?: CallUsage | undefined;
  readonly response?: ProviderResponse | undefined;
}

interface Accounting {
  readonly metered: MeteredRequest;
  readonly rateLimit: string;
  readonly entry: ShownRequest;
}

export class LlmRequest {
  private readonly stopping = new AbortController();
  private ofTask: TaskRequest | undefined;
  /** Undefined until `admit` is called, which a request with a cached response never needs. */
  private accounting: Accounting | undefined;
  private isOver = false;

  /** @param closing aborts when the node has finished, which ends any wait */
  constructor(
    private readonly meter: Meter,
    readonly described: RequestDescription,
    private readonly closing: AbortSignal,
  ) {}

  /** Aborts when the task is stopped, with the error that the node must throw. */
  get stopped(): AbortSignal {
    return this.stopping.signal;
  }

  /** Whether `end` will cache the response. */
  get isCached(): boolean {
    return this.ofTask?.isCached === true;
  }

  get isInFlight(): boolean {
    return !this.isOver && this.accounting?.metered.isInFlight === true;
  }

  /**
   * Returns the cached response of an earlier attempt, or else waits until the request may be sent.
   *
   * @throws NodeOperationError if the task was stopped, or if a budget or the rate limit rejects the request
   */
  async begin(): Promise<PlainResponse | undefined> {
    const { task, view } = this.meter;
    const begun = task && (await task.begin(this.described.reuse, this.stopping));
    if (begun instanceof Error) {
      view.enter({ model: this.described.request.model }).refused(begun);
      throw this.abandon(begun);
    }
    this.ofTask = begun;
    if (!begun?.reused) await this.admit();
    return begun?.reused;
  }

  /** Waits until the budgets and the rate limit allow the request. Throws like `begin`. */
  async admit(): Promise<void> {
    const { meter } = this;
    const fatal = meter.fatalError();
    if (fatal) throw this.abandon(fatal);
    const { endpoint, request, hasFallback } = this.described;
    const signal = AbortSignal.any([this.stopped, this.closing]);
    const options = await meter.optionsAt(endpoint, request.model, signal);
    const { rateLimit } = options;
    this.accounting = {
      rateLimit,
      metered: new MeteredRequest(request, {
        ...options,
        hasFallback,
        signal,
        beginCall: meter.limiter.begin,
      }),
      entry: meter.view.enter({
        rate_limit: rateLimit,
        model: request.model,
        estimated: tokensShown(request),
      }),
    };
    await this.admitted(this.accounting.metered.admit());
  }

  /** Whether the provider would reject the same request again. */
  isRejected(failure: CaughtFailure): boolean {
    return this.sent.metered.isRejection(this.attemptOf(failure).error);
  }

  /** Whether the request should be sent again after this failure, even though the node would give up. */
  shouldWaitOut(failure: CaughtFailure): boolean {
    return this.sent.metered.shouldWaitOut(this.attemptOf(failure).error);
  }

  /**
   * Records a failed attempt, and waits until the request may be sent again. Throws like `begin`.
   *
   * @returns false if the request has ended instead, and the node must get the failed attempt's response
   */
  async retry(failure: CaughtFailure): Promise<boolean> {
    const passesOn = this.meter.passesRefusalOn || this.described.hasFallback;
    const admission = this.sent.metered.retry(this.attemptOf(failure));
    return await this.admitted(admission, passesOn ? failure : undefined);
  }

  /** Records the outcome and the usage of the request, and caches a successful response. Never rejects. */
  async end(outcome: Outcome): Promise<void> {
    const { isInFlight } = this;
    if ('error' in outcome) this.abandon(outcome.error);
    else this.close();
    if (!isInFlight) return;
    const { metered } = this.sent;
    if ('error' in outcome) {
      const failed = this.attemptOf(outcome);
      const wasSent = outcome.wasSent !== false || failed.error.httpStatus !== undefined;
      const ending = metered.failed(failed, wasSent && !outcome.isRecorded);
      return await this.show(ending, { failed: ending.kind });
    }
    const { used, model, response, stored, facts } = outcome;
    const limits = this.limitsIn(response);
    const ending = metered.succeeded(used, model, limits);
    await Promise.all([
      this.show(ending, limits && { provider_limits: limitsShown(limits) }),
      stored && this.ofTask?.complete(stored, facts),
    ]);
  }

  /** Ends a request that was answered with the cached response. Never rejects. */
  async endReused(): Promise<void> {
    const { ofTask } = this;
    this.close();
    this.meter.view.enter({ model: this.described.request.model }).ended({ reused: true });
    this.meter.tally?.add({ reused: 1 });
    if (ofTask?.reused) await ofTask.complete(ofTask.reused);
  }

  /** Ends a request whose outcome will never be known, such as a partly read stream. It is charged at its estimate. */
  async cutOff(): Promise<void> {
    const { isInFlight } = this;
    this.close();
    if (isInFlight) await this.show(this.sent.metered.cutOff(), { failed: 'no end was reported' });
  }

  private get sent(): Accounting {
    if (!this.accounting) throw new Error('The request was not admitted');
    return this.accounting;
  }

  private close(): void {
    this.isOver = true;
    this.ofTask?.close();
  }

  /** Closes a request that ends with `error`, and returns the error. */
  private abandon<T>(error: T): T {
    this.close();
    this.meter.task?.failed(error);
    return error;
  }

  private show({ booking, recorded }: Ending, more?: object): Promise<void> {
    const { metered, entry } = this.sent;
    entry.ended({ ...factsOf(metered, booking), ...more });
    return recorded;
  }

  /**
   * Waits for an attempt to be admitted, and returns whether to send it.
   *
   * @param last the failure with which the request ends, instead of throwing, if the rate limit rejects the attempt
   */
  private async admitted(admission: Promise<void>, last?: CaughtFailure): Promise<boolean> {
    const { metered, rateLimit, entry } = this.sent;
    const { tally } = this.meter;
    try {
      await (tally?.timed(admission) ?? admission);
    } catch (error) {
      if (metered.attempts === 0) tally?.add({ unsent: 1 });
      if (last && error instanceof RateLimitRefusal) {
        this.abandon(last.error);
        entry.ended({ ...factsOf(metered, undefined), failed: 'refused' });
        return false;
      }
      const shown = this.abandon(await this.explainError(rateLimit, error));
      entry.refused(shown);
      // A fallback model would take over after any error, so end the execution even if the budget is only reserved.
      const isFatal =
        error instanceof BudgetRefusal &&
        (this.described.hasFallback || (error.outcome && !this.meter.handlesRejection?.()));
      if (isFatal) await this.meter.endExecution(shown);
      throw shown;
    }
    if (!this.isOver) return true;
    // The node gave up while the request waited, so release its reservations.
    entry.ended({ ...factsOf(metered, undefined), failed: 'not_sent' });
    await metered.withdraw();
    return false;
  }

  private async explainError(rateLimit: string, error: unknown): Promise<NodeOperationError> {
    const { node, limiter, task } = this.meter;
    if (this.stopped.aborted) return this.stopped.reason as NodeOperationError;
    if (error instanceof RateLimitRefusal) {
      const limits = await limiter.readConfiguredLimits(rateLimit).catch(() => undefined);
      return refusalError(node, rateLimit, error.result, limits, task !== undefined);
    }
    if (error instanceof BudgetRefusal) {
      return Object.assign(nodeErrorOf(node, error), !error.outcome && { httpCode: '429' });
    }
    return this.closing.aborted ? endedBefore(node, rateLimit) : nodeErrorOf(node, error);
  }

  /** Must run before any `await`, because n8n's own LangChain callback then strips the headers from the error. */
  private attemptOf({ error, used, response }: CaughtFailure): FailedAttempt {
    // Include the observed HTTP response, because some clients omit it from their errors.
    const isRefusal = response !== undefined && response.status >= 400;
    const also = isRefusal ? [{ ...response, headers: Object.fromEntries(response.headers) }] : [];
    const limits = this.limitsIn(response);
    const data = () => this.meter.readTaskData();
    return { error: readRunError(error, also, { isModel: true, data }), used, limits };
  }

  private limitsIn(response: ProviderResponse | undefined): ProviderLimits | undefined {
    const { provider } = this.described.endpoint;
    return response && readProviderLimits(provider, response.headers, response.sentAt);
  }
}
