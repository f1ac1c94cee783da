import type { Task } from '../../../base/domain/task';
import type { Demand } from './scheduler/entry';
import type { Permit, Ticket } from './ticket';

/**
 * A limit for which a task waits without a concurrency slot or lease. The limit only grants and refuses permits. The
 * scheduler orders the waiting tasks, and moves them out of the way of other tasks.
 */
export interface Limit {
  /** Undefined if the limit does not apply to the task. */
  demandOf(task: Task): Demand | undefined;
  /** @throws ClosedError if the ticket's signal aborts first, in which case there is nothing to release */
  acquire(ticket: Ticket, request: PermitRequest): Promise<PermitReply>;
  /** Called when a task begins to wait. */
  recordWait?(task: Task): void;
}

export interface PermitRequest {
  /** The task's priority class (`LEAD`), for the choice between several processes. */
  readonly lead: number;
  /** Must be called once for a granted permit, when it is free again. */
  readonly ended: () => void;
  /** Makes the next task in line ask again. */
  readonly changed: () => void;
}

export type PermitReply =
  | { readonly kind: 'granted'; readonly permit: Permit }
  /** `waitMs` is the time until the next request. With 0, the task waits for a notification or the next poll. */
  | { readonly kind: 'refused'; readonly waitMs: number };
