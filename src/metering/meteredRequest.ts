import { ClosedError, sleep, withTimeout } from '../core/retryWhileUnavailable';
import type { PaidCall } from '../costs/recordCosts';
import type { CallUsage, ModelRequest } from '../domain/llmRequest';
import { errorTypeOf, type RunError } from '../domain/outcome';
import type { RateLimitLimits } from '../domain/rateLimits';
import type { ProviderLimits } from '../domain/reportedLimits';
import { outputOnArrival } from '../rateLimiter/providerHeaders';
import type {
  CallOptions,
  CallResult,
  RateLimitedCall,
  Waits,
} from '../rateLimiter/waitForCapacity';
import { type ChatCall, ChatSpan } from '../telemetry/chatSpan';
import { BudgetRefusal } from './budgetRules';
import { CUT_OFF, type Failure, failureOf } from './failures';
import type { Booking, Charge, RequestCosts } from './requestCosts';

/*
 * The life of one LLM request, whichever library sends it:
 *
 *   admit ──> in flight ──> succeeded | failed | cutOff
 *     ^           │
 *     └── retry ──┘
 *
 * Each attempt reserves money first and rate limit capacity second, so a request that waits for its tenant's budget does
 * not occupy capacity that other tenants share. Each attempt is booked separately. Max Wait covers all of them.
 */

export interface MeterOptions {
  readonly beginCall: (options: CallOptions) => Promise<CallResult>;
  readonly costs: Pick<RequestCosts, 'reserve'>;
  readonly rateLimit: string;
  /** For a rate limit that does not exist yet. */
  readonly initialLimits: RateLimitLimits | undefined;
  readonly tenant: string;
  /** Longest wait, ms. With 0 the request fails as soon as it would have to wait. */
  readonly maxMs: number;
  /** This execution, and the execution that called it. */
  readonly executions: readonly string[];
  /** Prefix of the name under which response lengths are learned. */
  readonly learn: string;
  readonly traced: Pick<ChatCall, 'provider' | 'traceparent'>;
  /** Gets the booking of a request that succeeded. */
  readonly onPaid?: ((call: PaidCall) => void) | undefined;
  /** Aborts any wait. */
  readonly signal: AbortSignal;
}

/** How an attempt failed. */
export interface FailedAttempt {
  readonly error: RunError;
  /** What the provider reported with the error. */
  readonly used?: CallUsage | undefined;
  readonly limits?: ProviderLimits | undefined;
}

/** A request that its rate limit did not allow. It was not sent. */
export class RateLimitRefusal extends Error {
  override readonly name = 'RateLimitRefusal';

  constructor(readonly result: Exclude<CallResult, { kind: 'begun' }>) {
    super(`The rate limit rejected the request: ${result.kind}`);
  }
}

/** Executions in this process that have made a request, the latest last. Their end is not known, so old ones are dropped. */
const startedExecutions = new Set<string>();
const MAX_STARTED = 10_000;

function recordStarted(executions: readonly string[]): void {
  for (const execution of executions) {
    startedExecutions.delete(execution);
    startedExecutions.add(execution);
  }
  for (const oldest of startedExecutions) {
    if (startedExecutions.size <= MAX_STARTED) break;
    startedExecutions.delete(oldest);
  }
}

/** How long the caller waits until the end of an attempt is recorded, ms. Recording continues after that. */
const RECORD_WAIT_MS = 2000;
/** Backoff from the second 429 in a row, for providers that keep asking for too short a wait, ms. */
const BACKOFF = { baseMs: 500, capMs: 10_000 } as const;

/** Providers charge nothing for what they refuse. */
const FREE: Booking = { used: {}, price: { cost: 0, isEstimate: false } };
const UNPRICED: Booking = { used: {}, price: undefined };

/** Waits until the next request can use what this one released, but not for an unavailable Redis. */
async function recorded(...recordings: Promise<void>[]): Promise<void> {
  const late = () => new Error('Redis did not respond in time');
  await withTimeout(RECORD_WAIT_MS, Promise.all(recordings), late).catch(() => undefined);
}

interface Attempt {
  readonly call: RateLimitedCall;
  readonly charge: Charge;
}

/** The end of a request. */
export interface Ending {
  /** Undefined if the last attempt was not sent. */
  readonly booking: Booking | undefined;
  /** Resolves when the rate limit and the budgets know of it, or after two seconds. Never rejects. */
  readonly recorded: Promise<void>;
}

export class MeteredRequest {
  /** Attempts that were admitted. */
  attempts = 0;
  waitedMs = 0;
  /** The last reason for waiting: a constraint of the rate limit, its state, or `budget`. */
  waitedFor: string | undefined;
  /** Tokens that the rate limit reserved for the last attempt. */
  reserved = { input: 0, output: 0 };

  private attempt: Attempt | undefined;
  private refusals = 0;
  private readonly span: ChatSpan;

  constructor(
    readonly request: ModelRequest,
    private readonly options: MeterOptions,
  ) {
    const { rateLimit, executions, traced } = options;
    this.span = new ChatSpan({
      model: request.model,
      rateLimit,
      execution: executions[0],
      ...traced,
    });
  }

  /** Only then may `retry` or one of the methods that end the request be called. */
  get isInFlight(): boolean {
    return this.attempt !== undefined;
  }

  /**
   * Resolves when the request may be sent.
   *
   * @throws BudgetRefusal; RateLimitRefusal; ClosedError when the signal aborts; UnavailableError
   */
  async admit(): Promise<void> {
    let charge: Charge | undefined;
    try {
      charge = await this.reserveMoney();
      const call = await this.reserveCapacity();
      this.reserved = call.reservation.reserved;
      charge.start(this.reserved.output);
      this.attempt = { call, charge };
      this.attempts += 1;
    } catch (error) {
      this.span.refused(this.reasonOf(error));
      if (charge) await recorded(charge.release());
      throw error;
    }
  }

  /** Whether the provider would reject the same request again. */
  isRejection(error: RunError): boolean {
    return failureOf(error).kind === 'rejected';
  }

  /** Whether the request should be sent again after this error, because the provider only asks it to wait. */
  shouldWaitOut(error: RunError): boolean {
    const failure = failureOf(error);
    return failure.kind === 'refused' && failure.isRateLimit && this.leftMs > 0;
  }

  /** Ends the failed attempt, and admits the next one. @throws as `admit` */
  async retry(failed: FailedAttempt): Promise<void> {
    const failure = failureOf(failed.error);
    this.span.repeats(errorTypeOf(failed.error));
    await this.endAttempt(failure, failed).recorded;
    this.refusals = failure.kind === 'refused' ? this.refusals + 1 : 0;
    if (this.refusals > 1) {
      const { baseMs, capMs } = BACKOFF;
      const pauseMs = Math.min(baseMs * 2 ** (this.refusals - 2), capMs, this.leftMs);
      await sleep(pauseMs, this.options.signal);
      this.waitedMs += pauseMs;
    }
    await this.admit();
  }

  succeeded(used: CallUsage, respondingModel?: string, limits?: ProviderLimits): Ending {
    const { call, charge } = this.takeAttempt();
    const tokens = { input: used.input, output: used.output };
    const booking = charge.bookingOf(used, respondingModel);
    this.options.onPaid?.(charge.callOf(booking));
    this.span.ended(used.by === 'provider' ? tokens : undefined);
    const ended = call.end({ ...tokens, ok: true, provider: limits });
    return { booking, recorded: recorded(ended, charge.book(booking)) };
  }

  /** @param wasSent false if the error is that of the previous attempt, and the admitted one was never made */
  failed(failed: FailedAttempt, wasSent = true): Ending & Pick<Failure, 'kind'> {
    const failure = wasSent ? failureOf(failed.error) : ({ kind: 'not_sent' } as const);
    if (!wasSent) this.attempts -= 1;
    this.span.failed(errorTypeOf(failed.error));
    return { kind: failure.kind, ...this.endAttempt(failure, failed) };
  }

  /** The attempt was admitted, but is not wanted any more. */
  async withdraw(): Promise<void> {
    this.span.failed('ended_before');
    await this.endAttempt({ kind: 'not_sent' }, {}).recorded;
  }

  /** The outcome will never be known, as with a stream that nobody reads to its end. */
  cutOff(): Ending {
    this.span.failed('no_end');
    return this.endAttempt(CUT_OFF, {});
  }

  private get leftMs(): number {
    return Math.max(0, this.options.maxMs - this.waitedMs);
  }

  private async reserveMoney(): Promise<Charge> {
    const { costs, signal } = this.options;
    const charge = await costs.reserve(this.request, { maxMs: this.leftMs, signal });
    if (charge.waitedMs > 0) this.waitedFor = 'budget';
    this.waitedMs += Math.round(charge.waitedMs);
    return charge;
  }

  private async reserveCapacity(): Promise<RateLimitedCall> {
    const { beginCall, rateLimit, initialLimits, tenant, executions, learn, traced, signal } =
      this.options;
    const { input, output, maxOutput, model } = this.request;
    let reason: string | undefined;
    const result = await beginCall({
      rateLimit,
      ask: {
        input,
        output,
        tenant,
        outputOnArrival: outputOnArrival(traced.provider, maxOutput),
        // Requests of an execution that has made one before, and of its sub-workflows, come first.
        begun: executions.some((execution) => startedExecutions.has(execution)),
        learn: `${learn}:${model}`.slice(0, 1000),
      },
      maxMs: this.leftMs,
      initialLimits: initialLimits ?? {},
      signal,
      onWait: (why: Waits) => (reason = why.kind === 'wait' ? why.constraint : why.kind),
    });
    if (result.kind !== 'begun') throw new RateLimitRefusal(result);
    if (signal.aborted) {
      await recorded(result.call.notSent());
      throw new ClosedError('closed');
    }
    recordStarted(executions);
    this.waitedFor = reason ?? this.waitedFor;
    this.waitedMs += Math.round(result.call.waitedMs);
    this.span.granted(result.call.waitedMs, reason);
    return result.call;
  }

  /** Why the request was not admitted, for its span. */
  private reasonOf(error: unknown): string {
    if (this.options.signal.aborted) return 'ended_before';
    if (error instanceof RateLimitRefusal) return error.result.kind;
    return error instanceof BudgetRefusal ? 'budget' : 'unavailable';
  }

  private endAttempt(failure: Failure, { used, limits }: Partial<FailedAttempt>): Ending {
    const { call, charge } = this.takeAttempt();
    const ending = (ended: Promise<void>, booking: Booking | undefined): Ending => ({
      booking,
      recorded: recorded(ended, booking ? charge.book(booking) : charge.release()),
    });
    switch (failure.kind) {
      case 'not_sent':
        return ending(call.notSent(), undefined);
      case 'refused':
        return ending(call.refused(failure.ms, { ...failure.why, provider: limits }), FREE);
      case 'rejected':
        return ending(call.end({ input: 0, output: 0, ok: false, provider: limits }), FREE);
      case 'unknown': {
        const unreported = failure.mayBeBilled ? charge.estimate : UNPRICED;
        return ending(
          call.end({ input: used?.input, output: used?.output, ok: false, provider: limits }),
          used ? charge.bookingOf(used) : unreported,
        );
      }
    }
  }

  private takeAttempt(): Attempt {
    const { attempt } = this;
    if (!attempt) throw new Error('The request is not in flight');
    this.attempt = undefined;
    return attempt;
  }
}
