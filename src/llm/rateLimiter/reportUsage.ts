import { randomUUID } from 'node:crypto';

import type { UsageOptions } from '../../base/domain/rateLimits';
import type { Lease } from '../../base/domain/task';
import type { RateLimits } from './rateLimits';
import { type Reservation, reservationIdOf } from './reservation';

/** The result of an LLM request: its usage, or `refused` if the provider responded with HTTP 429. */
export type Used =
  | ({ readonly kind: 'used' } & Omit<UsageOptions, 'ok'>)
  | { readonly kind: 'refused'; readonly retryAfterMs?: number | undefined };

export type UsedResult =
  /** The usage was charged, and the reservation was ended. */
  | 'ended'
  /** The reservation had already ended, so nothing changed. */
  | 'already'
  /** The usage was added to the task's reservation, and will be charged when the run ends. */
  | 'noted'
  /** There was no reservation, so the usage was charged directly. */
  | 'charged'
  /** The rate limit has been blocked temporarily, because the provider rejected the request. */
  | 'blocked'
  /** The rate limit does not exist. */
  | 'none';

/**
 * Charges a rate limit for a request that this package did not meter itself.
 *
 * @param source.charge the reservation for this request, if any
 * @param source.task the current task, for which the trigger may hold one reservation that covers all its requests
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
