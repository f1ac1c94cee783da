import type { DeadLetterCause } from '../../../base/domain/task';
import type { Requeue } from './exits';
import type { Permit, Ticket } from './ticket';

/**
 * A gate is an admission check that a task must pass once it has its lease. It may make the task wait, up to the limits in
 * `holdTimes.ts`. The order of the gates is defined in `createAdmission.ts`.
 *
 * @throws ClosedError when `ticket.signal` aborts. A gate that throws this error leaves no resources to release.
 */
export type Gate<R extends GateRefusal, Context = void> = (
  ticket: Ticket,
  context: Context,
) => GateVerdict<R> | Promise<GateVerdict<R>>;

export type GateVerdict<R extends GateRefusal = GateRefusal> = Pass | R;

export interface Pass {
  readonly kind: 'pass';
  readonly permit?: Permit | undefined;
}

/**
 * The task must never run. An admission check may reject a task only while the task's lease is held, because the
 * rejection cannot be recorded without the lease.
 */
export type Reject =
  | { readonly kind: 'canceled' }
  | { readonly kind: 'dead_lettered'; readonly cause: DeadLetterCause };

export type GateRefusal = Requeue | Reject;

export const PASS: Pass = { kind: 'pass' };

/**
 * Runs a delivery's admission checks in order. Resources that they acquire, such as a rate limit reservation, are added
 * to `ticket.permits` for later release.
 *
 * @returns the first refusal, or undefined if every check passed
 */
export async function passGates<R extends GateRefusal, Context>(
  gates: readonly Gate<R, Context>[],
  ticket: Ticket,
  context: Context,
): Promise<R | undefined> {
  for (const gate of gates) {
    const answer = gate(ticket, context);
    const verdict = 'kind' in answer ? answer : await answer;
    ticket.waitsFor = undefined;
    if (verdict.kind !== 'pass') return verdict;
    if (verdict.permit) ticket.permits.push(verdict.permit);
  }
  return undefined;
}
