import { z } from 'zod/v4';

import { ValidationError } from '../../base/core/errors';
import { sha256 } from '../../base/core/sha256';
import { type Amount, type Ask, rateLimitNameSchema } from '../../base/domain/rateLimits';
import { decodeToken, encodeToken } from '../../base/messages/signature';
import type { Lease } from '../../base/domain/task';

const count = z.number().int().nonnegative();
const amountSchema = z.object({ requests: count, input: count, output: count });

const reservationSchema = z.object({
  rateLimit: rateLimitNameSchema,
  id: z.string().min(1),
  tenant: z.string(),
  /** The key under which typical response lengths are tracked (see `askSchema`), or '' to disable tracking. */
  learn: z.string(),
  reserved: amountSchema,
  leaseMs: count,
});

/** Capacity reserved in a rate limit. It is plain data, so that another process can end the reservation. */
export type Reservation = Readonly<z.infer<typeof reservationSchema>>;

export function reservationOf(rateLimit: string, ask: Ask, reserved: Amount): Reservation {
  const { id, tenant, learn, leaseMs } = ask;
  return { rateLimit, id, tenant, learn, reserved, leaseMs };
}

/**
 * Returns the ID of the reservation that a trigger makes for a task attempt. It is derived from the lease, so that
 * nodes in other processes can compute it too.
 */
export function reservationIdOf(queueId: string, { key, fence }: Lease): string {
  return `task-${sha256(JSON.stringify([queueId, key, String(fence)]))}`;
}

/** Encodes a reservation as a string that a workflow can pass between nodes. */
export const writeReservation = (reservation: Reservation): string => encodeToken(reservation);

/** @throws ValidationError if the string was not produced by `writeReservation` */
export function readReservation(text: string): Reservation {
  const read = reservationSchema.safeParse(decodeToken(text));
  if (read.success) return read.data;
  throw new ValidationError(
    'Reservation',
    'was not returned by Rate Limit: Wait for Capacity',
    "Use rate_limit.reservation from that node's output, unchanged.",
  );
}
