import type { INode, NodeOperationError } from 'n8n-workflow';

import {
  BudgetRefusal,
  MeteredRequest,
  type MeterOptions,
  type ModelRequest,
  type RateLimitLimits,
  RateLimitRefusal,
} from '../../src';
import { nodeErrorOf } from '../shared/errors';
import { endedBefore, refusalError } from '../shared/rateLimitErrors';
import { type Entry, tokensShown, type View } from './executionView';
import type { GateSettings } from './settings';

/** The part of the rate limiter that a gate needs. */
export interface CallLimiter {
  readonly begin: MeterOptions['beginCall'];
  /** For error messages. */
  limitsOf(rateLimit: string): Promise<RateLimitLimits | undefined>;
}

export interface GateOptions extends Pick<
  MeterOptions,
  'costs' | 'executions' | 'learn' | 'traced' | 'onPaid'
> {
  readonly node: INode;
  readonly settings: GateSettings;
  /** For Max Share per Tenant. */
  readonly tenant?: string;
  /** Name of the rate limit for requests to a model. */
  rateLimitOf(modelName: string): string;
  readonly cancelled: AbortSignal | undefined;
  /** Ends the execution after a budget has refused a request. */
  endExecution?(error: NodeOperationError): Promise<void>;
  /** The error with which the execution is ending, if any. */
  fatalError?(): Error | undefined;
}

/** A request of the metering core, with what n8n shows of it. */
export interface GatedRequest {
  readonly metered: MeteredRequest;
  readonly rateLimit: string;
  readonly entry: Entry;
}

/** What all adapters do alike: starts the requests of a node in the metering core, and turns refusals into n8n's errors. */
export class Gate {
  constructor(
    private readonly rateLimiter: CallLimiter,
    private readonly options: GateOptions,
    private readonly view: View,
  ) {}

  /**
   * @param signal aborts its waits
   * @throws the error with which the execution is ending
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

  /** Shows that a request was not admitted, and ends the execution if a budget is the reason. @returns the error to throw */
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
