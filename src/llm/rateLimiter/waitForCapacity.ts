import { randomUUID } from 'node:crypto';

import { ClosedError } from '../../base/core/errors';
import { getOrInsert, perObject } from '../../base/core/maps';
import { sleep } from '../../base/core/timers';
import type { LimitsOwner } from './limitOwners';
import {
  type Ask,
  type AskOptions,
  askSchema,
  type RateLimitOptions,
  type ReserveResult,
  type UsageOptions,
} from '../../base/domain/rateLimits';
import { retryWhileUnavailable } from '../../base/core/retryWhileUnavailable';
import { readSettings } from '../../base/core/validation';
import type { RedisSettings } from '../../base/domain/settings';
import { poolNameOf, withRedis } from '../../base/redis/client';
import { Keys } from '../../base/redis/keys';
import { Renewals, Renewer } from '../../base/redis/renewer';
import {
  type BlockReason,
  type RateLimitRedis,
  RateLimits,
  WAIT_RECORD_INTERVAL_MS,
} from './rateLimits';
import { type Reservation, reservationOf } from './reservation';

/*
 * Waits for rate limit capacity. A request passes through two queues. It first joins a `WaitQueue` in its own process,
 * where only the first request polls Redis. The polling requests of all processes then share a second queue, which
 * `reserve.lua` keeps in Redis.
 *
 * A granted reservation is a lease, which `beginCall` renews until the request ends. If the process dies, the lease
 * expires and the reserved amount is charged.
 */

/** A client for the rate limits in one Redis, and the reservations that must be renewed. */
export interface Reserver {
  readonly rateLimits: RateLimits;
  readonly reservations: Renewals<Reservation>;
}

/** A `Reserver` that renews its reservations on its own timer. */
export interface RateLimiter extends Reserver {
  readonly reservations: Renewer<Reservation>;
}

/**
 * One rate limiter per Redis credential. Entries are never evicted, because each remembers which rate limits it has
 * used. Without that, a rate limit that Redis has lost could be mistaken for a new one.
 */
const rateLimiters = new Map<string, RateLimiter>();

/**
 * Returns the shared rate limiter for these settings. It connects to Redis lazily, through the shared connection pool.
 */
export function rateLimiterFor(settings: RedisSettings): RateLimiter {
  return getOrInsert(rateLimiters, poolNameOf(settings), () => {
    const redis: RateLimitRedis = {
      keys: new Keys(settings.prefix),
      run: (script, keys, args) => withRedis(settings, (open) => open.run(script, keys, args)),
      ask: (operation) => withRedis(settings, (open) => open.ask(operation)),
    };
    const rateLimits = new RateLimits(redis);
    // Renewal errors are ignored: at worst the reservation expires, and the reserved amount is charged.
    return { rateLimits, reservations: reservationRenewer(rateLimits, () => undefined) };
  });
}

export interface WaitForReservationOptions {
  /** Maximum wait, in ms. */
  readonly maxMs: number;
  readonly signal?: AbortSignal | undefined;
  /** Creates the rate limit with these limits when it does not exist. */
  readonly initialLimits?: RateLimitOptions | undefined;
  /** Who sets `initialLimits`. */
  readonly owner?: LimitsOwner | undefined;
  /** Gives up at once while the provider has blocked the rate limit. The request still waits for anything else. */
  readonly skipsBlock?: boolean | undefined;
  /** Called with the reason whenever the request has to wait. */
  onWait?(result: Waits): void;
}

/** The reservation results that mean "wait and try again". */
export type Waits = Extract<ReserveResult, { kind: 'wait' | 'blocked' | 'warming_up' | 'paused' }>;

export type WaitForReservationResult =
  | { readonly kind: 'acquired'; readonly reservation: Reservation; readonly waitedMs: number }
  /** The maximum wait has elapsed, or would elapse before any capacity can become available. */
  | { readonly kind: 'timed_out'; readonly last: Waits; readonly waitedMs: number }
  | Extract<ReserveResult, { kind: 'oversized' | 'unknown' }>;

/** The poll interval while the rate limit is paused, in ms, before jitter. */
const PAUSED_MS = 2000;
/** Maximum jitter in ms, so that waiting requests do not all retry at the moment a block ends. */
const JITTER_MS = 1000;

/** The default reason for waiting: other requests are ahead in the queue. Used until Redis reports a reason. */
const BEHIND_OTHERS: Waits = { kind: 'wait', constraint: 'line', ms: 1, askAgainMs: 1 };

interface Waiter {
  readonly tenant: string;
  readonly begun: boolean;
  readonly skipsBlock: boolean;
  /** Called when it may have become this waiter's turn. */
  wake?(): void;
}

/**
 * The requests in this process that are waiting for one rate limit. Only the head polls Redis, because the others would
 * get the same reply. Executions that have already made a request go first. A tenant that has exhausted its share is
 * skipped, so that it does not hold up other tenants.
 */
class WaitQueue {
  private waiters: Waiter[] = [];
  private readonly overShare = new Set<string>();
  /** Why the requests have to wait, according to the latest reply from Redis. */
  last = BEHIND_OTHERS;

  get length(): number {
    return this.waiters.length;
  }

  enter({ tenant, begun }: Pick<Ask, 'tenant' | 'begun'>, skipsBlock: boolean): Waiter {
    const waiter: Waiter = { tenant, begun, skipsBlock };
    const at = begun ? this.waiters.findIndex((other) => !other.begun) : -1;
    this.waiters.splice(at < 0 ? this.waiters.length : at, 0, waiter);
    return waiter;
  }

  leave(waiter: Waiter): void {
    this.waiters = this.waiters.filter((other) => other !== waiter);
    this.first()?.wake?.();
  }

  /** Records the latest reply from Redis. A block wakes the requests that do not wait for its end. */
  heard(result: Waits): void {
    const isNewBlock = result.kind === 'blocked' && this.last.kind !== 'blocked';
    this.last = result;
    if (isNewBlock) for (const waiter of this.waiters) if (waiter.skipsBlock) waiter.wake?.();
  }

  /** Whether `waiter` should ask Redis now. A request that skips a block must not queue behind one that waits it out. */
  isTurnOf(waiter: Waiter): boolean {
    return this.first() === waiter || (waiter.skipsBlock && this.last.kind === 'blocked');
  }

  /** Waits for the turn of `waiter`. Gives up after `ms`, or when the signal aborts. */
  async untilTurnOf(waiter: Waiter, ms: number, signal: AbortSignal | undefined): Promise<void> {
    if (this.isTurnOf(waiter)) return;
    const woken = new AbortController();
    waiter.wake = () => woken.abort();
    signal?.addEventListener('abort', waiter.wake, { once: true });
    await sleep(ms, woken.signal);
    signal?.removeEventListener('abort', waiter.wake);
  }

  /** Skips this tenant's requests for `ms`, so that other tenants can proceed. */
  skipTenant(tenant: string, ms: number): void {
    this.overShare.add(tenant);
    setTimeout(() => {
      this.overShare.delete(tenant);
      this.first()?.wake?.();
    }, ms).unref();
    this.first()?.wake?.();
  }

  private first(): Waiter | undefined {
    return this.waiters.find(({ tenant }) => !this.overShare.has(tenant));
  }
}

const waitQueuesOf = perObject(() => new Map<string, WaitQueue>());
const waitQueueOf = (rateLimits: RateLimits, rateLimit: string): WaitQueue =>
  getOrInsert(waitQueuesOf(rateLimits), rateLimit, () => new WaitQueue());

/**
 * Waits until the rate limit grants a reservation, retrying while Redis is unavailable.
 *
 * @throws ClosedError when the signal aborts; nothing stays reserved
 * @throws UnavailableError if Redis is still unavailable when the maximum wait has elapsed
 */
export async function waitForReservation(
  rateLimits: RateLimits,
  rateLimit: string,
  asked: AskOptions,
  options: WaitForReservationOptions,
): Promise<WaitForReservationResult> {
  const { maxMs, signal, initialLimits, owner, skipsBlock = false, onWait } = options;
  const ask = readSettings(askSchema, asked);
  const startedAt = performance.now();
  const waited = () => performance.now() - startedAt;
  const left = () => Math.max(0, maxMs - waited());
  const queue = waitQueueOf(rateLimits, rateLimit);
  const waiter = queue.enter(ask, skipsBlock);
  // A request that cannot wait skips the local queue, because it may fit even if larger requests ahead of it do not.
  const isNext = () => maxMs === 0 || queue.isTurnOf(waiter);
  const reserve = () => {
    const now = { ...ask, behind: queue.length - 1 };
    return initialLimits
      ? rateLimits.reserveOrCreate(rateLimit, now, initialLimits, owner)
      : rateLimits.reserve(rateLimit, now);
  };
  // Errors can be ignored, because the reservation or wait queue entry expires by itself.
  const release = () => rateLimits.release(rateLimit, ask.id).catch(() => undefined);

  try {
    for (;;) {
      if (!isNext()) {
        onWait?.(queue.last);
        await queue.untilTurnOf(waiter, left(), signal);
      }
      if (signal?.aborted) throw new ClosedError('closed');
      if (!isNext()) return { kind: 'timed_out', last: queue.last, waitedMs: waited() };
      const result = await retryWhileUnavailable(reserve, { signal, limitMs: left() });
      if (signal?.aborted) throw new ClosedError('closed');
      switch (result.kind) {
        case 'granted': {
          queue.last = BEHIND_OTHERS;
          const reservation = reservationOf(rateLimit, ask, result.reserved);
          return { kind: 'acquired', reservation, waitedMs: waited() };
        }
        case 'oversized':
        case 'unknown':
          return result;
        case 'wait':
        case 'blocked':
        case 'warming_up':
        case 'paused': {
          const skips = skipsBlock && result.kind === 'blocked';
          if (!skips) onWait?.(result);
          queue.heard(result);
          if (skips || left() === 0 || minWait(result) > left()) {
            await release();
            return { kind: 'timed_out', last: result, waitedMs: waited() };
          }
          const pauseMs = Math.min(pauseAfter(result, Math.random()), left());
          if (result.kind === 'wait' && result.constraint === 'tenant_share') {
            queue.skipTenant(ask.tenant, pauseMs);
          } else {
            await sleep(pauseMs, signal);
          }
          break;
        }
      }
    }
  } catch (error) {
    await release();
    throw error;
  } finally {
    queue.leave(waiter);
  }
}

/**
 * Returns the shortest time that the request may have to wait, in ms. A provider's block or a daily limit ends at a
 * known time. For a per-minute limit the result is 0, because another request may return unused tokens at any moment.
 */
function minWait(result: Waits): number {
  switch (result.kind) {
    case 'blocked':
    case 'warming_up':
      return result.ms;
    case 'wait':
      return result.constraint.endsWith('_day') ? result.ms : 0;
    case 'paused':
      return 0;
  }
}

/**
 * Returns the delay before the next poll in ms: the delay in `result`, plus jitter.
 *
 * @param chance a random number from 0 to 1
 */
export function pauseAfter(result: Waits, chance: number): number {
  switch (result.kind) {
    case 'wait':
      return result.askAgainMs * (1 + chance / 10);
    case 'blocked':
    case 'warming_up':
      return result.ms + chance * JITTER_MS;
    case 'paused':
      return PAUSED_MS * (1 + chance);
  }
}

/**
 * How long a reservation lasts without renewal, in ms. It is short, so that a crashed process does not hold capacity
 * for long.
 */
const LEASE_MS = 30_000;
/**
 * How long to keep trying to end a reservation while Redis is unavailable, in ms. After that, the reservation expires
 * and the reserved amount is charged.
 */
const END_WAIT_MS = 60_000;

export interface CallOptions extends WaitForReservationOptions {
  readonly rateLimit: string;
  /** The reservation ID, random by default. Requests with the same ID are charged once. */
  readonly id?: string;
  /** The queue of the task that makes the request. That queue's trigger lowers its prefetch while the request waits. */
  readonly queueId?: string | undefined;
  readonly ask: Omit<AskOptions, 'id' | 'leaseMs'>;
}

/**
 * An in-flight LLM request that holds a reservation. End it with `end`, `refused` or `notSent`. Only the first of these
 * calls has an effect, and none of them throws.
 */
export interface RateLimitedCall {
  readonly reservation: Reservation;
  readonly waitedMs: number;
  /** Charges the request's actual usage. Omitted amounts default to the reserved amounts. */
  end(usage?: UsageOptions): Promise<void>;
  /**
   * Reports that the provider rejected the request. Further requests under this rate limit are blocked for `ms`. If
   * `ms` is omitted, exponential backoff sets the duration.
   */
  refused(ms?: number, why?: BlockReason): Promise<void>;
  /** Refunds the whole reservation. Use it only if the request was definitely not sent. */
  notSent(): Promise<void>;
}

export type CallResult =
  | { readonly kind: 'begun'; readonly call: RateLimitedCall }
  | Exclude<WaitForReservationResult, { kind: 'acquired' }>;

/**
 * Waits for a reservation, and keeps renewing it until the request has ended.
 *
 * @throws ClosedError when the signal aborts; nothing stays reserved
 * @throws UnavailableError if Redis is still unavailable when the maximum wait has elapsed
 * @throws ValidationError for out-of-range values
 */
export async function beginCall(rateLimiter: Reserver, options: CallOptions): Promise<CallResult> {
  const { rateLimit, id = randomUUID(), ask, queueId, ...waiting } = options;
  const { rateLimits } = rateLimiter;
  const asked = { ...ask, id, leaseMs: LEASE_MS };
  let waitReportTimer: NodeJS.Timeout | undefined;
  const onWait = (why: Waits) => {
    waiting.onWait?.(why);
    // Tell the queue's trigger that a task is waiting for this rate limit. Skip this if `maxMs` is 0: the request then
    // fails without waiting, and a fallback model may serve it.
    if (waitReportTimer || queueId === undefined || waiting.maxMs === 0) return;
    const reportWait = () => void rateLimits.noteWait(queueId, rateLimit).catch(() => undefined);
    reportWait();
    waitReportTimer = setInterval(reportWait, WAIT_RECORD_INTERVAL_MS).unref();
  };
  try {
    const result = await waitForReservation(rateLimits, rateLimit, asked, { ...waiting, onWait });
    if (result.kind !== 'acquired') return result;
    const { reservation, waitedMs } = result;
    return { kind: 'begun', call: startCall(rateLimiter, reservation, waitedMs) };
  } finally {
    clearInterval(waitReportTimer);
  }
}

function startCall(
  rateLimiter: Reserver,
  reservation: Reservation,
  waitedMs: number,
): RateLimitedCall {
  const { rateLimits } = rateLimiter;
  const { rateLimit, id } = reservation;
  const stopRenewing = rateLimiter.reservations.hold(`${rateLimit}\n${id}`, reservation);
  let ended = false;
  const endWith = async (operation: () => Promise<unknown>) => {
    if (ended) return;
    ended = true;
    stopRenewing();
    await retryWhileUnavailable(operation, { limitMs: END_WAIT_MS }).catch(() => undefined);
  };
  return {
    reservation,
    waitedMs,
    end: (usage) => endWith(() => rateLimits.reconcile(reservation, usage)),
    refused: (ms, why) =>
      endWith(async () => {
        await rateLimits.block(rateLimit, ms, id, why);
        const usage = { input: 0, output: 0, ok: false, refused: true, provider: why?.provider };
        await rateLimits.reconcile(reservation, usage);
      }),
    notSent: () => endWith(() => rateLimits.release(rateLimit, id)),
  };
}

export const RENEW_RESERVATIONS_MS = LEASE_MS / 3;

/** Creates the set of a trigger's reservations, which a job must renew every `RENEW_RESERVATIONS_MS`. */
export const reservationRenewals = (
  rateLimits: Pick<RateLimits, 'extend'>,
): Renewals<Reservation> => new Renewals((some) => extendAll(rateLimits, some));

/** Creates a `Renewer` that periodically extends the reservations of this process's in-flight requests. */
export function reservationRenewer(
  rateLimits: Pick<RateLimits, 'extend'>,
  onUnavailable: (error: Error) => void,
  everyMs = RENEW_RESERVATIONS_MS,
): Renewer<Reservation> {
  return new Renewer(everyMs, (some) => extendAll(rateLimits, some), onUnavailable);
}

async function extendAll(
  rateLimits: Pick<RateLimits, 'extend'>,
  reservations: readonly Reservation[],
): Promise<void> {
  for (const rateLimit of new Set(reservations.map((one) => one.rateLimit))) {
    await rateLimits.extend(
      rateLimit,
      reservations.filter((one) => one.rateLimit === rateLimit),
    );
  }
}
