import type { DeadLetterCause } from '../../domain/task';
import type { Permit, Ticket } from './ticket';

/**
 * One condition for running a task. A gate may keep the delivery waiting, within its time in `holdTimes.ts`.
 * `createAdmission.ts` lists the gates in their order.
 *
 * @throws ClosedError when the ticket's signal aborts; nothing is granted then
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

/** The task cannot run now, and continues to wait at the end of a spill lane. */
export interface Spill {
  readonly kind: 'spill';
  readonly lane: string;
}

/** The task must not run at all. Recording that needs its lease. */
export type Reject =
  | { readonly kind: 'canceled' }
  | { readonly kind: 'dead_lettered'; readonly cause: DeadLetterCause };

export type Refusal = Requeue | Spill | Reject;

export const PASS: Pass = { kind: 'pass' };

/**
 * Takes a ticket through gates, and adds their permits to it.
 *
 * @returns the first refusal; undefined when all gates are passed
 */
export async function passGates<R extends Refusal, Context>(
  gates: readonly Gate<R, Context>[],
  ticket: Ticket,
  context: Context,
): Promise<R | undefined> {
  for (const gate of gates) {
    const verdict = await gate(ticket, context);
    if (verdict.kind !== 'pass') return verdict;
    if (verdict.permit) ticket.permits.push(verdict.permit);
  }
  return undefined;
}
