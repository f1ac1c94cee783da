import { ClosedError } from '../../base/core/errors';
import { sleep, withTimeout } from '../../base/core/timers';
import { currentTime } from '../../base/core/time';
import { errorTypeOf, type RunError } from '../../base/domain/outcome';
import type { RateLimitLimits } from '../../base/domain/rateLimits';
import type { ProviderLimits } from '../../base/domain/reportedLimits';
import { maxBackoff } from '../../base/domain/settings';
import { type ChatCall, ChatSpan } from '../../base/telemetry/chatSpan';
import type { CallUsage, ModelRequest } from '../../llm/providers/llmRequest';
import { outputOnArrival } from '../../llm/rateLimiter/providerHeaders';
import type {
  CallOptions,
  CallResult,
  RateLimitedCall,
  Waits,
} from '../../llm/rateLimiter/waitForCapacity';
import { type Amounts, bookedAmounts, type PaidCall } from '../../llm/spending/recordCosts';
import { BudgetRefusal } from './budgetRules';
import { CUT_OFF, type Failure, failureOf } from './failures';
import type { Booking, Charge, RequestCosts } from './requestCosts';

/*
 * The lifecycle of one LLM request, independent of the client library:
 *
 *   admit ──> in flight ──> succeeded | failed | cutOff
 *     ^           │
 *     └── retry ──┘
 *
 * Each attempt reserves budget first and rate limit capacity second, so a request that waits for its tenant's budget does
 * not occupy capacity that other tenants share. Costs are recorded per attempt. Max Wait spans all attempts.
 */

export interface MeterOptions {
  /** Reserves capacity. `limits` are those that the user has entered for the request's model, if any. */
  readonly beginCall: (options: CallOptions, limits?: RateLimitLimits) => Promise<CallResult>;
  readonly costs: Pick<RequestCosts, 'reserve'>;
  readonly rateLimit: string;
  /** The limits with which to create the rate limit if it does not exist yet. */
  readonly initialLimits: RateLimitLimits | undefined;
  readonly tenant: string;
  /** Maximum total wait in ms. With 0, the request fails instead of waiting. */
  readonly maxMs: number;
  /**
   * Whether another model takes over if this request fails. The request then neither waits for the end of a block nor
   * is resent after a 429. It still waits for capacity, for a pause and for the budgets.
   */
  readonly hasFallback?: boolean | undefined;
  /** The ID of the current execution, followed by its parent's ID if it is a sub-workflow. */
  readonly executions: readonly string[];
  /** The prefix of the key under which typical response lengths are tracked. The model name is appended. */
  readonly learn: string;
  readonly traced: Pick<ChatCall, 'provider' | 'traceparent'>;
  /** Called with the usage and cost of a successful request. */
  readonly onPaid?: ((call: PaidCall) => void) | undefined;
  /** Called with what each sent attempt adds to the recorded usage. */
  readonly onBooked?: ((amounts: Amounts, hasFailed: boolean) => void) | undefined;
  /** Aborts any wait. */
  readonly signal: AbortSignal;
}

/** How an attempt failed. */
export interface FailedAttempt {
  readonly error: RunError;
  /** The usage that the provider reported along with the error. */
  readonly used?: CallUsage | undefined;
  readonly limits?: ProviderLimits | undefined;
}

/** Thrown when the rate limit rejects an LLM request before it is sent. */
export class RateLimitRefusal extends Error {
  override readonly name = 'RateLimitRefusal';

  constructor(readonly result: Exclude<CallResult, { kind: 'begun' }>) {
    super(`The rate limit rejected the request: ${result.kind}`);
  }
}

/**
 * An LRU set of the executions in this process that have made an LLM request. Its size is capped, because this module
 * is not told when an execution ends.
 */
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

/**
 * How long the caller waits for an attempt's usage to be recorded, in ms. Recording then continues in the background.
 */
const RECORD_WAIT_MS = 2000;
/** Extra backoff from the second consecutive 429 onwards, for providers whose requested retry delay is too short. */
const BACKOFF = { baseMs: 500, factor: 2, capMs: 10_000 } as const;
/** The backoff of a request whose service tier is full and that blocks no rate limit. It equals that of a block. */
const TIER_BACKOFF = { baseMs: 1000, factor: 2, capMs: 60_000 } as const;

/** The cost of a request that the provider rejected, and for which it reported no usage. */
const FREE: Booking = { used: {}, price: { cost: 0, isEstimate: false } };
const UNPRICED: Booking = { used: {}, price: undefined };

/**
 * Waits for usage to be recorded, so that the next request sees the freed capacity and budget. Gives up after
 * `RECORD_WAIT_MS`, in case Redis is unavailable.
 */
async function recorded(...recordings: Promise<void>[]): Promise<void> {
  const late = () => new Error('Redis did not respond in time');
  await withTimeout(RECORD_WAIT_MS, Promise.all(recordings), late).catch(() => undefined);
}

type Refused = Extract<Failure, { kind: 'refused' }>;

interface Attempt {
  readonly call: RateLimitedCall;
  readonly charge: Charge;
}

/** The result of ending a metered request. */
export interface Ending {
  /** The usage and cost to record, or undefined if the last attempt was never sent. */
  readonly booking: Booking | undefined;
  /** Resolves when the rate limit and budgets have been updated, or after two seconds. Never rejects. */
  readonly recorded: Promise<void>;
}

export class MeteredRequest {
  /** The number of attempts that the budgets and the rate limit allowed. */
  attempts = 0;
  waitedMs = 0;
  /**
   * The most recent reason for waiting: a rate limit `Constraint`, a rate limit state such as `blocked`, or `budget`.
   */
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

  /**
   * Whether an attempt has passed the budgets and the rate limit, and has not ended yet. If false, calling `retry` or
   * ending the request throws.
   */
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

  /** Whether to wait and resend the request: the error is a temporary rate limit, and Max Wait has not run out. */
  shouldWaitOut(error: RunError): boolean {
    const failure = failureOf(error);
    if (failure.kind !== 'refused' || !failure.isRateLimit || this.options.hasFallback)
      return false;
    // Providers ask for a short delay even at a daily quota. Resending would only hide the error that holds the queue.
    if (error.dailyQuota && (error.dailyQuota.resetsAt ?? Infinity) > currentTime() + this.leftMs)
      return false;
    return this.leftMs > this.tierPauseMs(failure);
  }

  /** Records the failed attempt and waits until the next attempt may be sent. Throws the same errors as `admit`. */
  async retry(failed: FailedAttempt): Promise<void> {
    const failure = failureOf(failed.error);
    this.span.repeats(errorTypeOf(failed.error));
    await this.endAttempt(failure, failed).recorded;
    const pauseMs = this.options.hasFallback ? 0 : Math.min(this.pauseAfter(failure), this.leftMs);
    this.refusals = failure.kind === 'refused' ? this.refusals + 1 : 0;
    if (pauseMs > 0) {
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
    return { booking, recorded: recorded(ended, this.book(charge, booking, false)) };
  }

  /**
   * Ends the request with an error.
   *
   * @param wasSent false if capacity was reserved for a retry that was never sent. `failed` then describes the attempt
   *   before it
   */
  failed(failed: FailedAttempt, wasSent = true): Ending & Pick<Failure, 'kind'> {
    const failure = wasSent ? failureOf(failed.error) : ({ kind: 'not_sent' } as const);
    if (!wasSent) this.attempts -= 1;
    this.span.failed(errorTypeOf(failed.error));
    return { kind: failure.kind, ...this.endAttempt(failure, failed) };
  }

  /** Releases the reservations of an admitted attempt that will not be sent. */
  async withdraw(): Promise<void> {
    this.span.failed('ended_before');
    await this.endAttempt({ kind: 'not_sent' }, {}).recorded;
  }

  /** Ends a request whose outcome will never be known, such as an abandoned stream, and charges its estimated cost. */
  cutOff(): Ending {
    this.span.failed('no_end');
    return this.endAttempt(CUT_OFF, {});
  }

  private get leftMs(): number {
    return Math.max(0, this.options.maxMs - this.waitedMs);
  }

  /**
   * Whether a refusal may concern only the request's service tier. Providers refuse Flex requests whenever they lack
   * spare capacity, with the same status as a rate limit, while standard requests still succeed.
   */
  private isOfTier({ isRateLimit, why }: Refused): boolean {
    return this.request.serviceTier === 'flex' && (isRateLimit || why.overloaded === true);
  }

  /** How long the request itself must wait after a refusal of its tier, because no block will delay it. */
  private tierPauseMs(failure: Refused): number {
    return this.isOfTier(failure) ? (failure.ms ?? maxBackoff(TIER_BACKOFF, this.refusals + 1)) : 0;
  }

  private pauseAfter(failure: Failure): number {
    if (failure.kind !== 'refused') return 0;
    const extraMs = this.refusals > 0 ? maxBackoff(BACKOFF, this.refusals) : 0;
    return Math.max(this.tierPauseMs(failure), extraMs);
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
    const options: CallOptions = {
      rateLimit,
      ask: {
        input,
        output,
        tenant,
        outputOnArrival: outputOnArrival(traced.provider, maxOutput),
        // Give priority to executions that have already made a request, and to their sub-workflows.
        begun: executions.some((execution) => startedExecutions.has(execution)),
        learn: `${learn}:${model}`.slice(0, 1000),
      },
      maxMs: this.leftMs,
      skipsBlock: this.options.hasFallback,
      initialLimits: initialLimits ?? {},
      signal,
      onWait: (why: Waits) => (reason = why.kind === 'wait' ? why.constraint : why.kind),
    };
    const result = await beginCall(options, initialLimits);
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

  /** Returns the reason why the request was not admitted, for use as a span attribute. */
  private reasonOf(error: unknown): string {
    if (this.options.signal.aborted) return 'ended_before';
    if (error instanceof RateLimitRefusal) return error.result.kind;
    return error instanceof BudgetRefusal ? 'budget' : 'unavailable';
  }

  private endAttempt(failure: Failure, { used, limits }: Partial<FailedAttempt>): Ending {
    const { call, charge } = this.takeAttempt();
    const ending = (ended: Promise<void>, booking: Booking | undefined): Ending => ({
      booking,
      recorded: recorded(ended, booking ? this.book(charge, booking, true) : charge.release()),
    });
    const reported = used && charge.bookingOf(used);
    const withoutBlock = () => call.end({ input: 0, output: 0, ok: false, provider: limits });
    switch (failure.kind) {
      case 'not_sent':
        return ending(call.notSent(), undefined);
      case 'refused':
        if (this.isOfTier(failure)) return ending(withoutBlock(), reported ?? FREE);
        return ending(
          call.refused(failure.ms, { ...failure.why, provider: limits }),
          reported ?? FREE,
        );
      case 'rejected':
        return ending(withoutBlock(), reported ?? FREE);
      case 'unknown': {
        const unreported = failure.mayBeBilled ? charge.estimate : UNPRICED;
        return ending(
          call.end({ input: used?.input, output: used?.output, ok: false, provider: limits }),
          reported ?? unreported,
        );
      }
    }
  }

  private book(charge: Charge, booking: Booking, hasFailed: boolean): Promise<void> {
    this.options.onBooked?.(bookedAmounts(charge.callOf(booking)), hasFailed);
    return charge.book(booking);
  }

  private takeAttempt(): Attempt {
    const { attempt } = this;
    if (!attempt) throw new Error('The request is not in flight');
    this.attempt = undefined;
    return attempt;
  }
}
