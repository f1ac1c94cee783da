import { randomUUID } from 'node:crypto';

import type { UsageOptions } from '../domain/rateLimits';
import type { Lease } from '../domain/task';
import type { RateLimits } from './rateLimits';
import { type Reservation, reservationIdOf } from './reservation';

/** The result of a call: its usage, or `refused` when the provider answered with HTTP 429. */
export type Used =
  | ({ readonly kind: 'used' } & Omit<UsageOptions, 'ok'>)
  | { readonly kind: 'refused'; readonly retryAfterMs?: number | undefined };

export type UsedResult =
  /** The reservation has ended. */
  | 'ended'
  /** The reservation had ended before; nothing changed. */
  | 'already'
  /** Added to the usage of the run, which is charged at its end. */
  | 'noted'
  /** There was no reservation; charged now. */
  | 'charged'
  /** All calls are blocked for a while. */
  | 'blocked'
  /** The rate limit does not exist. */
  | 'none';

/**
 * Reports a call that was made without this pack.
 *
 * @param source.charge the reservation for this call
 * @param source.task the task of the run, for which its trigger may have made a reservation that covers all calls
 */
export async function reportUsage(
  rateLimits: RateLimits,
  rateLimit: string,
  used: Used,
  source: {
    readonly charge?: Reservation | undefined;
    readonly task?: (Lease & { readonly queueId: string }) | undefined;
  },
): Promise<UsedResult> {
  const { charge, task } = source;
  const id = charge?.id ?? randomUUID();
  if (used.kind === 'refused') {
    if ((await rateLimits.block(rateLimit, used.retryAfterMs, id)) === undefined) return 'none';
    if (charge) await rateLimits.reconcile(charge, { input: 0, output: 0, ok: false });
    return 'blocked';
  }
  const { requests, input, output } = used;
  const usage = { requests, input, output };
  if (charge) {
    const ended = await rateLimits.reconcile(charge, usage);
    return ended === 'unknown' ? 'charged' : ended;
  }
  const noted = task
    ? await rateLimits.report(rateLimit, reservationIdOf(task.queueId, task), id, usage)
    : 'unknown';
  if (noted !== 'unknown') return noted === 'ended' ? 'already' : noted;
  const reserved = { requests: 0, input: 0, output: 0 };
  const nothing = { rateLimit, id, tenant: '', learn: '', reserved, leaseMs: 0 };
  const ended = await rateLimits.reconcile(nothing, usage);
  return ended === 'none' ? ended : 'charged';
}
