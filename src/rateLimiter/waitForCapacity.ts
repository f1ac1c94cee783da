import { randomUUID } from 'node:crypto';

import {
  type Ask,
  type AskOptions,
  askSchema,
  type RateLimitOptions,
  type ReserveResult,
  type UsageOptions,
} from '../domain/rateLimits';
import { ClosedError, retryWhileUnavailable, sleep } from '../core/retryWhileUnavailable';
import { readSettings } from '../core/validation';
import type { RedisSettings } from '../domain/settings';
import { poolNameOf, withRedis } from '../redis/client';
import { Keys } from '../redis/keys';
import { Renewer } from '../redis/renewer';
import {
  type BlockReason,
  type RateLimitRedis,
  RateLimits,
  WAIT_RECORD_INTERVAL_MS,
} from './rateLimits';
import { type Reservation, reservationOf } from './reservation';

/** The rate limits in one Redis, and the reservations of the calls that this process makes. */
export interface RateLimiter {
  readonly rateLimits: RateLimits;
  readonly reservations: Renewer<Reservation>;
}

/**
 * One for each credential. Kept for the life of the process, because a rate limit that it has seen and that is missing
 * later was lost, not new.
 */
const rateLimiters = new Map<string, RateLimiter>();

/** Connects to Redis when first needed, and shares the connection with everything that uses the same settings. */
export function rateLimiterFor(settings: RedisSettings): RateLimiter {
  const name = poolNameOf(settings);
  const known = rateLimiters.get(name);
  if (known) return known;
  const redis: RateLimitRedis = {
    keys: new Keys(settings.prefix),
    run: (script, keys, args) => withRedis(settings, (open) => open.run(script, keys, args)),
    ask: (operation) => withRedis(settings, (open) => open.ask(operation)),
  };
  const rateLimits = new RateLimits(redis);
  // An error needs no handling here: the reservation expires, and its call is charged as reserved.
  const rateLimiter = {
    rateLimits,
    reservations: reservationRenewer(rateLimits, () => undefined),
  };
  rateLimiters.set(name, rateLimiter);
  return rateLimiter;
}

export interface WaitForReservationOptions {
  /** Maximum wait, ms. */
  readonly maxMs: number;
  readonly signal?: AbortSignal | undefined;
  /** Creates the rate limit with these limits when it does not exist. */
  readonly initialLimits?: RateLimitOptions | undefined;
  /** Called with the reason each time that the rate limit asks to wait. */
  onWait?(result: Waits): void;
}

/** Results after which another attempt can succeed. */
export type Waits = Extract<ReserveResult, { kind: 'wait' | 'blocked' | 'warming_up' | 'paused' }>;

export type WaitForReservationResult =
  | { readonly kind: 'acquired'; readonly reservation: Reservation; readonly waitedMs: number }
  /** The maximum wait is over, or ends before there can be capacity. */
  | { readonly kind: 'timed_out'; readonly last: Waits; readonly waitedMs: number }
  | Extract<ReserveResult, { kind: 'oversized' | 'unknown' }>;

/** Pause between two attempts while the rate limit is paused, ms. */
const PAUSED_MS = 2000;
/** All waiting calls may start when a block ends. Their attempts are spread over this time, ms. */
const JITTER_MS = 1000;

/** The reason for waiting until the head of the wait queue has a reply from Redis. */
const BEHIND_OTHERS: Waits = { kind: 'wait', constraint: 'line', ms: 1, askAgainMs: 1 };

interface Waiter {
  readonly tenant: string;
  readonly begun: boolean;
  /** Called when the call may be the first one now. */
  wake?(): void;
}

/**
 * The calls of this process that wait for one rate limit. Only the first one asks Redis: the others would get the same
 * answer. Calls of runs that have begun go first. A tenant that uses up its share does not hold up the others.
 */
class WaitQueue {
  private waiters: Waiter[] = [];
  private readonly overShare = new Set<string>();
  /** What the first call was told last. */
  last = BEHIND_OTHERS;

  get length(): number {
    return this.waiters.length;
  }

  enter({ tenant, begun }: Pick<Ask, 'tenant' | 'begun'>): Waiter {
    const waiter: Waiter = { tenant, begun };
    const at = begun ? this.waiters.findIndex((other) => !other.begun) : -1;
    this.waiters.splice(at < 0 ? this.waiters.length : at, 0, waiter);
    return waiter;
  }

  leave(waiter: Waiter): void {
    this.waiters = this.waiters.filter((other) => other !== waiter);
    this.first()?.wake?.();
  }

  isFirst(waiter: Waiter): boolean {
    return this.first() === waiter;
  }

  /** Resolves when the waiter is the head, after `ms`, or when the signal aborts. */
  async untilFirst(waiter: Waiter, ms: number, signal: AbortSignal | undefined): Promise<void> {
    if (this.isFirst(waiter)) return;
    const woken = new AbortController();
    waiter.wake = () => woken.abort();
    signal?.addEventListener('abort', waiter.wake, { once: true });
    await sleep(ms, woken.signal);
    signal?.removeEventListener('abort', waiter.wake);
  }

  /** Lets the calls of other tenants go first for a while. */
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

const waitQueues = new WeakMap<RateLimits, Map<string, WaitQueue>>();

function waitQueueOf(rateLimits: RateLimits, rateLimit: string): WaitQueue {
  const queues = waitQueues.get(rateLimits) ?? new Map<string, WaitQueue>();
  waitQueues.set(rateLimits, queues);
  const queue = queues.get(rateLimit) ?? new WaitQueue();
  queues.set(rateLimit, queue);
  return queue;
}

/**
 * Waits until the rate limit grants a reservation, and while Redis is unavailable.
 *
 * @throws ClosedError when the signal aborts; nothing stays reserved
 * @throws UnavailableError when Redis is unavailable until the maximum wait is over
 */
export async function waitForReservation(
  rateLimits: RateLimits,
  rateLimit: string,
  asked: AskOptions,
  options: WaitForReservationOptions,
): Promise<WaitForReservationResult> {
  const { maxMs, signal, initialLimits, onWait } = options;
  const ask = readSettings(askSchema, asked);
  const startedAt = performance.now();
  const waited = () => performance.now() - startedAt;
  const left = () => Math.max(0, maxMs - waited());
  const queue = waitQueueOf(rateLimits, rateLimit);
  const waiter = queue.enter(ask);
  // A call that may not wait asks at once: those before it may need more than it does.
  const isNext = () => maxMs === 0 || queue.isFirst(waiter);
  const reserve = () => {
    const now = { ...ask, behind: queue.length - 1 };
    return initialLimits
      ? rateLimits.reserveOrCreate(rateLimit, now, initialLimits)
      : rateLimits.reserve(rateLimit, now);
  };
  // When this fails, the reservation or its position in the wait queue expires.
  const release = () => rateLimits.release(rateLimit, ask.id).catch(() => undefined);

  try {
    for (;;) {
      if (!isNext()) {
        onWait?.(queue.last);
        await queue.untilFirst(waiter, left(), signal);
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
          onWait?.(result);
          queue.last = result;
          if (left() === 0 || minWait(result) > left()) {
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
 * The time in which there is surely no capacity, ms. Blocks and daily limits do not end early, but calls may return
 * unused tokens of a minute limit at any time.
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
 * How long to sleep before the next attempt, ms: at least as long as the result says, with jitter.
 *
 * @param chance random, 0 to 1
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

/** How long a reservation lasts without renewal, ms. It expires soon after its process has died. */
const LEASE_MS = 30_000;
/**
 * How long the end of a call waits for Redis, ms. After that the reservation expires, and the call is charged as
 * reserved.
 */
const END_WAIT_MS = 60_000;

export interface CallOptions extends WaitForReservationOptions {
  readonly rateLimit: string;
  /** Random by default. Calls with the same id are charged once. */
  readonly id?: string;
  /** Queue of the task whose execution makes the call. Its trigger takes fewer tasks while such calls wait. */
  readonly queueId?: string | undefined;
  readonly ask: Omit<AskOptions, 'id' | 'leaseMs'>;
}

/**
 * A running call of a model. Only the first call of `end`, `refused` or `notSent` has an effect, and none of them
 * throws.
 */
export interface RateLimitedCall {
  readonly reservation: Reservation;
  readonly waitedMs: number;
  /** The call has ended. Usage that is left out is charged as reserved. */
  end(usage?: UsageOptions): Promise<void>;
  /** The provider refused the call. Blocks the rate limit for `ms`, or for a time that the rate limit chooses. */
  refused(ms?: number, why?: BlockReason): Promise<void>;
  /** The call was surely not sent. Returns the whole reservation. */
  notSent(): Promise<void>;
}

export type CallResult =
  | { readonly kind: 'begun'; readonly call: RateLimitedCall }
  | Exclude<WaitForReservationResult, { kind: 'acquired' }>;

/**
 * Waits for a reservation and renews it until the call has ended.
 *
 * @throws ClosedError when the signal aborts; nothing stays reserved
 * @throws UnavailableError when Redis is unavailable until the maximum wait is over
 * @throws ValidationError for values out of range
 */
export async function beginCall(
  rateLimiter: RateLimiter,
  options: CallOptions,
): Promise<CallResult> {
  const { rateLimit, id = randomUUID(), ask, queueId, ...waiting } = options;
  const { rateLimits } = rateLimiter;
  const asked = { ...ask, id, leaseMs: LEASE_MS };
  let waitReportTimer: NodeJS.Timeout | undefined;
  const onWait = (why: Waits) => {
    waiting.onWait?.(why);
    // A call that may not wait keeps no task waiting: another model may take it.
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
  rateLimiter: RateLimiter,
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

/** Renews the reservations of the calls that this process makes. */
export function reservationRenewer(
  rateLimits: Pick<RateLimits, 'extend'>,
  onUnavailable: (error: Error) => void,
  everyMs = LEASE_MS / 3,
): Renewer<Reservation> {
  const renew = async (some: readonly Reservation[]) => {
    for (const rateLimit of new Set(some.map((one) => one.rateLimit))) {
      await rateLimits.extend(
        rateLimit,
        some.filter((one) => one.rateLimit === rateLimit),
      );
    }
  };
  return new Renewer(everyMs, renew, onUnavailable);
}
