import type { NodeOperationError } from 'n8n-workflow';

import {
  beginTaskRequest,
  type CallUsage,
  currentTime,
  type Ending,
  type FailedAttempt,
  forgetAnswers,
  type ModelRequest,
  nameRequest,
  type OpenTaskRequest,
  type PlainResponse,
  type ProviderLimits,
  readProviderLimits,
  type RequestContent,
  type ResponseFacts,
} from '../../src/internal';
import { readRunError } from '../executions/runError';
import { untilAborted } from '../internals/interceptModel';
import { runningNode } from '../internals/workflowNodes';
import { factsOf } from './executionView';
import { FinalResponses } from './finalResponses';
import { Gate, type GatedRequest } from './gate';
import type { Endpoint, NodeMeter } from './nodeMeter';
import { rememberRequest } from './reports/bookedRequests';
import type { ProviderResponse } from './responseHeaders';
import { attemptOf, stopExecution } from './taskScope';

/**
 * An LLM request that a metering adapter sends itself, such as an HTTP or embeddings request. Chat model requests are
 * sent by LangChain instead.
 */
export interface PlainRequest<T> {
  readonly endpoint: Endpoint;
  readonly request: ModelRequest;
  /** How to cache the response for later attempts of the task. Set only for stateless requests. */
  readonly reuse?: Reuse<T> | undefined;
  /** Whether the request can be resent after a 429. False if its body is a stream. */
  readonly canResend: boolean;
  /**
   * Sends the request once. Provider errors are returned in the `Attempt` rather than thrown.
   *
   * @param signal aborts when the task is stopped
   */
  send(signal: AbortSignal): Promise<Attempt<T>>;
}

export interface Reuse<T> {
  readonly content: RequestContent;
  /**
   * Whether to keep the cached response even if the node fails. For example, embeddings stay valid when the vector
   * database is unavailable.
   */
  readonly isNeverAtFault?: boolean;
  factsOf(stored: PlainResponse): ResponseFacts;
  restore(stored: PlainResponse): T;
}

export interface Attempt<T> {
  /**
   * The request's outcome. It is a promise if the outcome is not known yet, for example for an unread stream. The
   * promise must not reject. A request that returns a promise here is never resent.
   */
  readonly outcome: Outcome | Promise<Outcome>;
  /** Returns the result, or throws the error, that the node would have received without metering. */
  deliver(): T;
}

export type Outcome = Success | Failure;

export interface Success {
  readonly used: CallUsage;
  /** The model name reported in the response. */
  readonly model?: string | undefined;
  readonly response?: ProviderResponse | undefined;
  /** The response to cache, in the format that `Reuse.restore` accepts. */
  readonly stored?: PlainResponse | undefined;
}

export interface Failure {
  readonly error: unknown;
  /** False if the request is known not to have been sent, for example because the credential could not be read. */
  readonly wasSent?: boolean | undefined;
  readonly used?: CallUsage | undefined;
  readonly response?: ProviderResponse | undefined;
}

const CUT_OFF = Symbol('the outcome will never be known');

/**
 * Meters the `PlainRequest`s of one node run. For each request, it checks whether the task was stopped, tries the
 * response cache, waits for the budgets and the rate limit, sends the request (again after a 429), and records the
 * cost.
 */
export class PlainRequests {
  /**
   * The error that is set when the task is stopped. The node must fail with this error, even if the node's own code has
   * caught it.
   */
  stopError: NodeOperationError | undefined;

  private readonly closing = new AbortController();
  /**
   * Pending work for requests whose outcome is deferred, such as streams. Each promise resolves once the usage is
   * recorded.
   */
  private readonly ending = new Set<Promise<void>>();
  /**
   * The response cache keys of each request. A request that is resent after an error must keep its keys, or the task's
   * next attempt would not find the response.
   */
  private readonly names = new WeakMap<object, ReturnType<typeof nameRequest>>();
  private readonly finalResponses: FinalResponses | undefined;

  constructor(private readonly meter: NodeMeter) {
    const { task, withRedis, source } = meter;
    const root = runningNode(source.context) ?? source.context.getNode();
    this.finalResponses =
      task &&
      new FinalResponses(source.context, root.name, (names) =>
        forgetAnswers(withRedis, task.token, names),
      );
  }

  /**
   * @throws NodeOperationError if metering rejects the request
   * @throws any error that `Attempt.deliver` throws
   */
  async send<T>(plain: PlainRequest<T>): Promise<T> {
    const stopping = new AbortController();
    const ofTask = await this.beginForTask(plain, stopping);
    try {
      if (ofTask?.reused && plain.reuse) {
        this.meter.source.view.enter({ model: plain.request.model }).ended({ reused: true });
        rememberRequest(this.meter.source.context, undefined);
        await this.store(plain, ofTask, ofTask.reused);
        return plain.reuse.restore(ofTask.reused);
      }
      return await this.sendMetered(plain, ofTask, stopping.signal);
    } catch (error) {
      ofTask?.close();
      this.finalResponses?.callFailed(error);
      throw error;
    }
  }

  /**
   * Ends all open requests; call this when the node has finished. A stream that was not fully read is charged at its
   * estimate.
   */
  async close(): Promise<void> {
    this.closing.abort();
    await Promise.all(this.ending);
  }

  private async beginForTask<T>(
    { request, reuse }: PlainRequest<T>,
    stopping: AbortController,
  ): Promise<OpenTaskRequest | undefined> {
    const { task, withRedis, source } = this.meter;
    if (!task) return undefined;
    const { token, isAlone, batch, reusesResponses } = task;
    const stop = () => (this.stopError ??= stopExecution(source.context, token));
    if (reusesResponses && reuse && !this.names.has(reuse)) {
      this.names.set(reuse, nameRequest(attemptOf(source.context, token), reuse.content));
    }
    const begun = await beginTaskRequest(withRedis, {
      ...{ token, batch },
      request: reuse && this.names.get(reuse),
      factsOf: (stored) => (reuse as Reuse<T>).factsOf(stored),
      onStop: isAlone || batch ? () => stopping.abort(stop()) : undefined,
    });
    if (begun.kind === 'open') return begun;
    const refusal = stop();
    source.view.enter({ model: request.model }).refused(refusal);
    throw refusal;
  }

  private async sendMetered<T>(
    plain: PlainRequest<T>,
    ofTask: OpenTaskRequest | undefined,
    stopped: AbortSignal,
  ): Promise<T> {
    const { meter } = this;
    const options = meter.gateOptions(plain.endpoint);
    const gate = new Gate(meter.limiter, options, meter.source.view);
    const ended = AbortSignal.any(
      [stopped, this.closing.signal, options.cancelled].flatMap((signal) => signal ?? []),
    );
    const gated = gate.open(plain.request, ended);
    const { metered } = gated;
    const end = (outcome: Outcome | typeof CUT_OFF) => this.end(plain, gated, ofTask, outcome);
    for (let failed: FailedAttempt | undefined; ;) {
      try {
        await (failed ? metered.retry(failed) : metered.admit());
      } catch (error) {
        const shown = await gate.refuse(gated, error, ended);
        throw stopped.aborted ? stopped.reason : shown;
      }
      const attempt = await untilAborted(stopped, plain.send(stopped)).catch(
        async (error: unknown) => {
          await end(CUT_OFF);
          throw error;
        },
      );
      const { outcome } = attempt;
      if (outcome instanceof Promise) {
        const ending = untilAborted(ended, outcome).then(end, () => end(CUT_OFF));
        this.ending.add(ending);
        void ending.finally(() => this.ending.delete(ending));
        return attempt.deliver();
      }
      failed = 'error' in outcome ? failedAttempt(plain, outcome) : undefined;
      if (failed && plain.canResend && metered.shouldWaitOut(failed.error)) continue;
      await end(outcome);
      return attempt.deliver();
    }
  }

  /** Records a request's outcome and usage, and caches a successful response. Never rejects. */
  private async end<T>(
    plain: PlainRequest<T>,
    { metered, entry }: GatedRequest,
    ofTask: OpenTaskRequest | undefined,
    outcome: Outcome | typeof CUT_OFF,
  ): Promise<void> {
    ofTask?.close();
    const show = ({ booking, recorded }: Ending, failed?: string) => {
      entry.ended({ ...factsOf(metered, booking), ...(failed !== undefined && { failed }) });
      return recorded;
    };
    if (outcome === CUT_OFF) return await show(metered.cutOff(), 'no end was reported');
    if ('error' in outcome) {
      const failed = failedAttempt(plain, outcome);
      const wasSent = outcome.wasSent !== false || failed.error.httpStatus !== undefined;
      const ending = metered.failed(failed, wasSent);
      return await show(ending, ending.kind);
    }
    const { used, model, response, stored } = outcome;
    await Promise.all([
      show(metered.succeeded(used, model, limitsIn(plain, response))),
      ofTask && stored && this.store(plain, ofTask, stored),
    ]);
  }

  private async store<T>(
    { reuse }: PlainRequest<T>,
    ofTask: OpenTaskRequest,
    response: PlainResponse,
  ): Promise<void> {
    if (!reuse || !ofTask.names) return;
    const facts = reuse.factsOf(response);
    if (!reuse.isNeverAtFault) this.finalResponses?.add(ofTask.names, response, !facts.callsTools);
    await ofTask.complete(response, facts);
  }
}

function failedAttempt<T>(plain: PlainRequest<T>, failure: Failure): FailedAttempt {
  const { error, used, response } = failure;
  const also = response ? [{ ...response, headers: Object.fromEntries(response.headers) }] : [];
  return {
    error: readRunError(error, also, currentTime(), true),
    used,
    limits: limitsIn(plain, response),
  };
}

function limitsIn<T>(
  { endpoint }: PlainRequest<T>,
  response: ProviderResponse | undefined,
): ProviderLimits | undefined {
  return response && readProviderLimits(endpoint.provider, response.headers, response.sentAt);
}
