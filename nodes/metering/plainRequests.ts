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
} from '../../src';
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

/** An LLM request that its adapter sends itself, unlike those of chat models, which LangChain sends. */
export interface PlainRequest<T> {
  readonly endpoint: Endpoint;
  readonly request: ModelRequest;
  /** Only for a stateless request, whose response is of use to a later attempt of the task. */
  readonly reuse?: Reuse<T> | undefined;
  /** Whether it can be sent again after a 429. A body that is a stream cannot. */
  readonly canResend: boolean;
  /** Makes one attempt. Does not reject for an error of the provider. @param signal aborts when the task is stopped */
  send(signal: AbortSignal): Promise<Attempt<T>>;
}

export interface Reuse<T> {
  readonly content: RequestContent;
  /** The response is kept even if its node fails, as a vector is when its database is unavailable. */
  readonly isNeverAtFault?: boolean;
  factsOf(stored: PlainResponse): ResponseFacts;
  restore(stored: PlainResponse): T;
}

export interface Attempt<T> {
  /** A promise for a stream that the node has yet to read. It must not reject, and such a request is not sent again. */
  readonly outcome: Outcome | Promise<Outcome>;
  /** Returns or throws what the node would have got without metering. */
  deliver(): T;
}

export type Outcome = Success | Failure;

export interface Success {
  readonly used: CallUsage;
  /** The model that the response names. */
  readonly model?: string | undefined;
  readonly response?: ProviderResponse | undefined;
  /** For `Reuse.restore`. */
  readonly stored?: PlainResponse | undefined;
}

export interface Failure {
  readonly error: unknown;
  /** False if it is known that no request left the process, as when the credential cannot be read. */
  readonly wasSent?: boolean | undefined;
  readonly used?: CallUsage | undefined;
  readonly response?: ProviderResponse | undefined;
}

const CUT_OFF = Symbol('the outcome will never be known');

/** Meters the plain requests of one run of a node: stop, reuse, budgets, rate limit, waiting out a 429, and costs. */
export class PlainRequests {
  /** Set when the task was stopped. The node must end with this error, even if it has caught it. */
  stopError: NodeOperationError | undefined;

  private readonly closing = new AbortController();
  /** Streams whose end is not booked yet. */
  private readonly ending = new Set<Promise<void>>();
  /** A request that its adapter sends again after an error keeps its name, under which the next attempt looks for it. */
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

  /** @throws NodeOperationError when the request must not be sent; whatever `Attempt.deliver` throws */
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

  /** Call it when the node has ended. A stream that was not read to its end counts with its estimate. */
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

  /** Never rejects. */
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
