import { RejectedError, UnavailableError } from '../../core/errors';
import type { TaskRateLimit } from '../../domain/rateLimits';
import { ClosedError, retryWhileUnavailable, sleep } from '../../core/retryWhileUnavailable';
import type { Lease, Task } from '../../domain/task';
import {
  beginCall,
  type RateLimitedCall,
  type RateLimiter,
  type Waits,
} from '../../rateLimiter/waitForCapacity';
import { reservationIdOf } from '../../rateLimiter/reservation';

/**
 * Delay of a requeued task when it is unknown how long the rate limit is closed, ms; and the longest delay, because a
 * limit may be resumed earlier.
 */
const UNKNOWN_MS = 30_000;
const MAX_MS = 5 * 60_000;
/** How long the state of a rate limit is reused, ms: deliveries that come together read it once. */
const STATE_AGE_MS = 200;

export interface RateLimitGateOptions {
  readonly rateLimit: TaskRateLimit;
  readonly rateLimiter: RateLimiter;
  readonly queueId: string;
  /** Called when a task waits. @param why the constraint, or blocked, warming_up, paused, unknown */
  waits(key: string, why: string): void;
}

export type AcquireRateLimitResult =
  /** The reservation, if there is one, must be ended when the execution is over. */
  | { readonly kind: 'go'; readonly reservation?: RateLimitedCall }
  /** Nothing is reserved. */
  | { readonly kind: 'not_yet'; readonly ms: number }
  /** The task needs more than the rate limit can ever grant. */
  | { readonly kind: 'never'; readonly message: string };

/** How long the rate limit is closed, 0 for open, and why. */
interface Closed {
  readonly ms: number;
  readonly why: string;
}

/**
 * Lets tasks run when the trigger's rate limit allows it. A delivery waits here for a short time; for longer it is
 * requeued.
 */
export class RateLimitGate {
  private lastRead: { readonly at: number; readonly closed: Promise<Closed> } | undefined;

  constructor(private readonly options: RateLimitGateOptions) {}

  /**
   * @param maxMs longest time to wait here
   * @throws ClosedError when the signal aborts; nothing is reserved then
   */
  async acquire(
    task: Task,
    lease: Lease,
    maxMs: number,
    signal: AbortSignal,
  ): Promise<AcquireRateLimitResult> {
    const { use } = this.options.rateLimit;
    const until = performance.now() + maxMs;
    const left = () => Math.max(0, until - performance.now());
    for (;;) {
      const result = await (use === 'reserve'
        ? this.reserve(task, lease, left(), signal).catch(laterWithoutRedis)
        : this.whileBlocked(task, signal));
      if (result.kind !== 'not_yet' || left() === 0) return result;
      // If it left at once, the next one would come at once, and the whole queue would go round.
      await sleep(Math.min(result.ms * (1 + Math.random() / 10), left()), signal);
    }
  }

  private async whileBlocked(task: Task, signal: AbortSignal): Promise<AcquireRateLimitResult> {
    const { ms, why } = await this.readClosed(signal);
    if (signal.aborted) throw new ClosedError('closed');
    if (ms === 0) return { kind: 'go' };
    this.options.waits(task.key, why);
    return { kind: 'not_yet', ms: Math.min(ms, MAX_MS) };
  }

  private async readClosed(signal: AbortSignal): Promise<Closed> {
    const { lastRead } = this;
    const now = performance.now();
    if (lastRead && now - lastRead.at < STATE_AGE_MS) return await lastRead.closed;
    const closed = retryWhileUnavailable(() => this.closedFor(), { signal, refused: 'wait' });
    this.lastRead = { at: now, closed };
    closed.catch(() => (this.lastRead = undefined));
    return await closed;
  }

  private async closedFor(): Promise<Closed> {
    const { rateLimiter, rateLimit } = this.options;
    const state = await rateLimiter.rateLimits.state(rateLimit.name);
    if (!state) {
      if (!rateLimit.initialLimits) return { ms: UNKNOWN_MS, why: 'unknown' };
      await rateLimiter.rateLimits.create(rateLimit.name, rateLimit.initialLimits, {
        ifThere: 'keep',
      });
      return { ms: 1, why: 'warming_up' };
    }
    const { paused, nextTryMs, warmUpMs } = state;
    if (paused) return { ms: UNKNOWN_MS, why: 'paused' };
    return warmUpMs > nextTryMs
      ? { ms: warmUpMs, why: 'warming_up' }
      : { ms: nextTryMs, why: 'blocked' };
  }

  private async reserve(
    task: Task,
    lease: Lease,
    maxMs: number,
    signal: AbortSignal,
  ): Promise<AcquireRateLimitResult> {
    const { rateLimiter, rateLimit, queueId, waits } = this.options;
    const { estimate, tenant } = task.reference;
    const { requests, input, output } = rateLimit.estimate;
    const requested = {
      requests: estimate?.requests ?? requests,
      input: estimate?.input_tokens ?? input,
      output: estimate?.output_tokens ?? output,
    };
    const isMore =
      requested.requests > requests || requested.input > input || requested.output > output;
    const result = await beginCall(rateLimiter, {
      rateLimit: rateLimit.name,
      id: reservationIdOf(queueId, lease),
      ask: { ...requested, tenant: tenant ?? '', most: isMore ? rateLimit.maxPerTask : 1 },
      maxMs,
      signal,
      initialLimits: rateLimit.initialLimits,
      onWait: (why) => waits(task.key, why.kind === 'wait' ? why.constraint : why.kind),
    });
    switch (result.kind) {
      case 'begun':
        return { kind: 'go', reservation: result.call };
      case 'timed_out':
        return { kind: 'not_yet', ms: unavailableFor(result.last) };
      case 'unknown':
        waits(task.key, 'unknown');
        return { kind: 'not_yet', ms: UNKNOWN_MS };
      case 'oversized': {
        const { constraint, limit, asked } = result;
        const message = `needs ${asked} of ${constraint} of rate limit "${rateLimit.name}", which never grants a task more than ${limit}`;
        return { kind: 'never', message };
      }
    }
  }
}

/** Redis was unavailable until the longest time to wait was over, or it refused the login. */
function laterWithoutRedis(error: unknown): AcquireRateLimitResult {
  if (!(error instanceof UnavailableError || error instanceof RejectedError)) throw error;
  return { kind: 'not_yet', ms: UNKNOWN_MS };
}

function unavailableFor(last: Waits): number {
  return last.kind === 'paused' ? UNKNOWN_MS : Math.min(Math.max(last.ms, 1000), MAX_MS);
}
