import { z } from 'zod/v4';

import { ValidationError } from '../core/errors';
import { type Amount, type Ask, rateLimitNameSchema } from '../domain/rateLimits';
import { decodeToken, encodeToken } from '../messages/signature';
import { sha256 } from '../core/json';
import type { Lease } from '../domain/task';

const count = z.number().int().nonnegative();
const amountSchema = z.object({ requests: count, input: count, output: count });

const reservationSchema = z.object({
  rateLimit: rateLimitNameSchema,
  id: z.string().min(1),
  tenant: z.string(),
  /** Group of calls whose answers have a similar length, see `askSchema`; empty: nothing is learned. */
  learn: z.string(),
  reserved: amountSchema,
  leaseMs: count,
});

/** A reserved part of a rate limit. Plain data, so that another process can end it. */
export type Reservation = Readonly<z.infer<typeof reservationSchema>>;

export function reservationOf(rateLimit: string, ask: Ask, reserved: Amount): Reservation {
  const { id, tenant, learn, leaseMs } = ask;
  return { rateLimit, id, tenant, learn, reserved, leaseMs };
}

/** The id of the reservation that a trigger makes for one attempt of a task. Others can derive it from the lease. */
export function reservationIdOf(queueId: string, { key, fence }: Lease): string {
  return `task-${sha256(JSON.stringify([queueId, key, String(fence)]))}`;
}

/** Encodes a reservation as text for items of a workflow. */
export const writeReservation = (reservation: Reservation): string => encodeToken(reservation);

/** @throws ValidationError when `writeReservation` did not write the text */
export function readReservation(text: string): Reservation {
  const read = reservationSchema.safeParse(decodeToken(text));
  if (read.success) return read.data;
  throw new ValidationError(
    'Reservation',
    'was not returned by Rate Limit: Wait for Capacity',
    "Use rate_limit.reservation from that node's output, unchanged.",
  );
}
