import { ClosedError, RejectedError, UnavailableError } from '../../../base/core/errors';
import { sleep } from '../../../base/core/timers';
import type { LimitsOwner } from '../../../llm/rateLimiter/limitOwners';
import type { TaskRateLimit } from '../../../base/domain/rateLimits';
import { retryWhileUnavailable } from '../../../base/core/retryWhileUnavailable';
import type { Lease } from '../../../base/domain/task';
import {
  beginCall,
  type RateLimitedCall,
  type Reserver,
  type Waits,
} from '../../../llm/rateLimiter/waitForCapacity';
import { reservationIdOf } from '../../../llm/rateLimiter/reservation';
import type { Requeue } from './exits';
import { PASS, type Reject, type GateVerdict } from './gate';
import { type HoldSettings, holdUntil, MAX_RATE_LIMIT_DELAY_MS, REQUEUE } from './holdTimes';
import type { Permit, StartedRun, Ticket } from './ticket';

/** How long the rate limit's state is cached, so that a burst of deliveries shares one Redis read. */
const STATE_AGE_MS = 200;

export interface RateLimitGateOptions {
  readonly settings: HoldSettings;
  readonly rateLimit: TaskRateLimit;
  /** Who sets the rate limit's `initialLimits`. */
  readonly owner: LimitsOwner;
  readonly rateLimiter: Reserver;
  readonly queueId: string;
  /**
   * Called when a task must wait.
   *
   * @param why the name of the exhausted limit, or one of `blocked`, `warming_up`, `paused` and `unknown`
   */
  waits(key: string, why: string): void;
}

type RateLimitVerdict = GateVerdict<Requeue | Reject>;

/** How long the rate limit will admit no tasks (0 if it admits them), and the reason. */
interface Blockage {
  readonly ms: number;
  readonly why: string;
}

/**
 * Admits tasks when the trigger's rate limit allows. A delivery waits for up to Max Hold Time, and is then requeued.
 */
export class RateLimitGate {
  private lastRead: { readonly at: number; readonly blockage: Promise<Blockage> } | undefined;

  constructor(private readonly options: RateLimitGateOptions) {}

  async enter(ticket: Ticket, lease: Lease): Promise<RateLimitVerdict> {
    const { task, signal } = ticket;
    const { use } = this.options.rateLimit;
    const until = holdUntil('rate_limit', task, this.options.settings);
    const left = () => Math.max(0, until - performance.now());
    for (;;) {
      const result = await (use === 'reserve'
        ? this.reserve(ticket, lease, left()).catch(laterWithoutRedis)
        : this.whileBlocked(ticket));
      if (result.kind !== 'requeue' || left() === 0) return result;
      // Hold the delivery and try again. Requeuing it immediately would make RabbitMQ deliver the next message, which
      // the rate limit would also block, until the whole queue was cycling through the delay queues.
      await sleep(Math.min(result.delayMs * (1 + Math.random() / 10), left()), signal);
    }
  }

  private async whileBlocked(ticket: Ticket): Promise<RateLimitVerdict> {
    const { signal } = ticket;
    const { ms, why } = await this.readRecentBlockage(signal);
    if (signal.aborted) throw new ClosedError('closed');
    if (ms === 0) return PASS;
    this.waits(ticket, why);
    return { kind: 'requeue', delayMs: Math.min(ms, MAX_RATE_LIMIT_DELAY_MS) };
  }

  private waits(ticket: Ticket, why: string): void {
    ticket.waitsFor = 'rate_limit';
    this.options.waits(ticket.task.key, why);
  }

  private async readRecentBlockage(signal: AbortSignal): Promise<Blockage> {
    const { lastRead } = this;
    const now = performance.now();
    if (lastRead && now - lastRead.at < STATE_AGE_MS) return await lastRead.blockage;
    const blockage = retryWhileUnavailable(() => this.readBlockage(), { signal, refused: 'wait' });
    this.lastRead = { at: now, blockage };
    blockage.catch(() => (this.lastRead = undefined));
    return await blockage;
  }

  private async readBlockage(): Promise<Blockage> {
    const { rateLimiter, rateLimit, owner } = this.options;
    const state = await rateLimiter.rateLimits.state(rateLimit.name);
    if (!state) {
      if (!rateLimit.initialLimits) return { ms: REQUEUE.delayMs, why: 'unknown' };
      await rateLimiter.rateLimits.create(rateLimit.name, rateLimit.initialLimits, {
        ifThere: 'keep',
        owner,
      });
      return { ms: 1, why: 'warming_up' };
    }
    const { paused, nextTryMs, warmUpMs } = state;
    if (paused) return { ms: REQUEUE.delayMs, why: 'paused' };
    return warmUpMs > nextTryMs
      ? { ms: warmUpMs, why: 'warming_up' }
      : { ms: nextTryMs, why: 'blocked' };
  }

  private async reserve(ticket: Ticket, lease: Lease, maxMs: number): Promise<RateLimitVerdict> {
    const { rateLimiter, rateLimit, queueId, owner } = this.options;
    const { task, signal } = ticket;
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
      owner,
      onWait: (why) => this.waits(ticket, why.kind === 'wait' ? why.constraint : why.kind),
    });
    switch (result.kind) {
      case 'begun':
        return { kind: 'pass', permit: permitOf(result.call) };
      case 'timed_out':
        return { kind: 'requeue', delayMs: unavailableFor(result.last) };
      case 'unknown':
        this.waits(ticket, 'unknown');
        return REQUEUE;
      case 'oversized': {
        const { constraint, limit, asked } = result;
        const [amount, span] = constraint.split('_');
        const unit =
          amount === 'requests' ? amount : amount === 'total' ? 'tokens' : `${amount} tokens`;
        const message = `the task needs ${asked} ${unit}, but rate limit "${rateLimit.name}" allows one task at most ${limit} per ${span}`;
        return { kind: 'dead_lettered', cause: { reason: 'exceeds_rate_limit', message } };
      }
    }
  }
}

function permitOf(reservation: RateLimitedCall): Permit {
  let hasStarted = false;
  return {
    started(run) {
      hasStarted = true;
      void endWithExecution(reservation, run);
    },
    end() {
      if (!hasStarted) void reservation.notSent();
    },
  };
}

/**
 * Ends a rate limit reservation when its execution is over.
 *
 * An HTTP 429 error is treated like any other failure here, because it may come from any service that the workflow
 * calls. Only the Rate-Limited Chat Model node can tell that a 429 came from the LLM provider.
 */
async function endWithExecution(reservation: RateLimitedCall, run: StartedRun): Promise<void> {
  const result = await run.result.catch(() => undefined);
  await run.over;
  if (!run.begun) return await reservation.notSent();
  const end = result?.kind === 'ended' ? result.end : result;
  await reservation.end({ ok: end?.kind !== 'fail' && end?.kind !== 'failed' });
}

/** Requeues the task if Redis rejected the login or was unavailable for the whole wait. Rethrows other errors. */
function laterWithoutRedis(error: unknown): RateLimitVerdict {
  if (!(error instanceof UnavailableError || error instanceof RejectedError)) throw error;
  return REQUEUE;
}

function unavailableFor(last: Waits): number {
  return last.kind === 'paused'
    ? REQUEUE.delayMs
    : Math.min(Math.max(last.ms, 1000), MAX_RATE_LIMIT_DELAY_MS);
}
