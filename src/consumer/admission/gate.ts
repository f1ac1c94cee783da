import type { DeadLetterCause } from '../../domain/task';
import type { Permit, Ticket } from './ticket';

/**
 * A gate is an admission check that a task must pass before it runs. It may make the task wait, up to the limits in
 * `holdTimes.ts`. The order of the gates is defined in `createAdmission.ts`.
 *
 * @throws ClosedError when `ticket.signal` aborts. A gate that throws this error leaves no resources to release.
 */
export type Gate<R extends Refusal, Context = void> = (
  ticket: Ticket,
  context: Context,
) => Verdict<R> | Promise<Verdict<R>>;

export type Verdict<R extends Refusal = Refusal> = Pass | R;

export interface Pass {
  readonly kind: 'pass';
  readonly permit?: Permit | undefined;
}

/** The task cannot run now. Its message returns to the queue after a delay, and no attempt is used up. */
export interface Requeue {
  readonly kind: 'requeue';
  readonly delayMs: number;
}

/** The task cannot run yet, and moves to the back of the overflow queue in RabbitMQ that `lane` names. */
export interface Spill {
  readonly kind: 'spill';
  readonly lane: string;
}

/**
 * The task must never run. An admission check may reject a task only while the task's lease is held, because the
 * rejection cannot be recorded without the lease.
 */
export type Reject =
  | { readonly kind: 'canceled' }
  | { readonly kind: 'dead_lettered'; readonly cause: DeadLetterCause };

export type Refusal = Requeue | Spill | Reject;

export const PASS: Pass = { kind: 'pass' };

/**
 * Runs a delivery's admission checks in order. Resources that they acquire, such as a rate limit reservation, are added
 * to `ticket.permits` for later release.
 *
 * @returns the first refusal, or undefined if every check passed
 */
export async function passGates<R extends Refusal, Context>(
  gates: readonly Gate<R, Context>[],
  ticket: Ticket,
  context: Context,
): Promise<R | undefined> {
  for (const gate of gates) {
    const verdict = await gate(ticket, context);
    ticket.waitsFor = undefined;
    if (verdict.kind !== 'pass') return verdict;
    if (verdict.permit) ticket.permits.push(verdict.permit);
  }
  return undefined;
}
