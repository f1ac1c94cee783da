import type { INode, NodeOperationError } from 'n8n-workflow';

import {
  BudgetRefusal,
  MeteredRequest,
  type MeterOptions,
  type ModelRequest,
  type RateLimitLimits,
  RateLimitRefusal,
} from '../../src/internal';
import { nodeErrorOf } from '../shared/errors';
import { endedBefore, refusalError } from '../shared/rateLimitErrors';
import { type Entry, tokensShown, type View } from './executionView';
import type { GateSettings } from './settings';

/** The subset of the rate limiter that `Gate` uses. */
export interface CallLimiter {
  readonly begin: MeterOptions['beginCall'];
  /** Returns a rate limit's configured limits, for use in error messages. */
  limitsOf(rateLimit: string): Promise<RateLimitLimits | undefined>;
}

export interface GateOptions extends Pick<
  MeterOptions,
  'costs' | 'executions' | 'learn' | 'traced' | 'onPaid'
> {
  readonly node: INode;
  readonly settings: GateSettings;
  /** The tenant that the requests are made for. Used to cap each tenant's share of the rate limit. */
  readonly tenant?: string;
  /** Returns the name of the rate limit that applies to a model. */
  rateLimitOf(modelName: string): string;
  readonly cancelled: AbortSignal | undefined;
  /** Fails the execution after a budget has rejected a request. */
  endExecution?(error: NodeOperationError): Promise<void>;
  /** Returns the fatal error if the execution has already been marked to fail. */
  fatalError?(): Error | undefined;
}

/** A metered request together with its entry in n8n's execution view. */
export interface GatedRequest {
  readonly metered: MeteredRequest;
  readonly rateLimit: string;
  readonly entry: Entry;
}

/**
 * Logic shared by all metering adapters: registers a node's requests with the metering engine, and converts budget and
 * rate limit rejections to n8n errors.
 */
export class Gate {
  constructor(
    private readonly rateLimiter: CallLimiter,
    private readonly options: GateOptions,
    private readonly view: View,
  ) {}

  /**
   * Creates a metered request and adds it to the execution view.
   *
   * @param signal aborts waiting for the budgets and the rate limit
   * @throws the execution's fatal error, if it has one
   */
  open(request: ModelRequest, signal: AbortSignal): GatedRequest {
    const { costs, executions, learn, traced, settings, tenant = '', rateLimitOf } = this.options;
    const fatal = this.options.fatalError?.();
    if (fatal) throw fatal;
    const rateLimit = rateLimitOf(request.model);
    const entry = this.view.enter({
      rate_limit: rateLimit,
      model: request.model,
      estimated: tokensShown(request),
    });
    const metered = new MeteredRequest(request, {
      ...{ costs, executions, learn, traced, tenant, rateLimit, signal },
      onPaid: this.options.onPaid,
      beginCall: this.rateLimiter.begin,
      initialLimits: settings.limits,
      maxMs: settings.maxMs,
    });
    return { metered, rateLimit, entry };
  }

  /**
   * Shows a rejected request in the execution view, and fails the execution if a budget rejected it. Returns the error
   * to throw.
   */
  async refuse(
    { rateLimit, entry }: GatedRequest,
    error: unknown,
    signal: AbortSignal,
  ): Promise<NodeOperationError> {
    const shown = await this.errorOf(rateLimit, error, signal);
    entry.refused(shown);
    if (error instanceof BudgetRefusal && error.outcome) await this.options.endExecution?.(shown);
    return shown;
  }

  private async errorOf(
    rateLimit: string,
    error: unknown,
    signal: AbortSignal,
  ): Promise<NodeOperationError> {
    const { node } = this.options;
    if (error instanceof RateLimitRefusal) {
      const limits = await this.rateLimiter.limitsOf(rateLimit).catch(() => undefined);
      return refusalError(node, rateLimit, error.result, limits);
    }
    if (error instanceof BudgetRefusal) {
      return Object.assign(nodeErrorOf(node, error), !error.outcome && { httpCode: '429' });
    }
    return signal.aborted ? endedBefore(node, rateLimit) : nodeErrorOf(node, error);
  }
}
