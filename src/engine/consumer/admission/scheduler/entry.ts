import type { Rank } from '../../../../base/domain/message';
import type { DeliveryWait, LimitWait } from '../../../../base/domain/waits';

/** A task's need for a permit of one limit. */
export interface Demand {
  readonly wait: LimitWait;
  /** Names the line of the tasks that compete for the same permits. */
  readonly line: string;
  /** The key of the backlog that the task joins while it waits for the permit. */
  readonly backlogKey: string;
  /** How many permits this process may hold. The scheduler counts them, so the limit survives a data loss in Redis. */
  readonly atOnce: number;
  /**
   * Whether the task takes a concurrency slot before it asks. Otherwise a task that waits for a slot would tie up a
   * permit that another process could use. Tasks that take no slot ask one at a time.
   */
  readonly takesSlot: boolean;
  /**
   * Whether `backlogKey` takes the task out of any other backlog, and applies only until the permit is granted. Such a
   * backlog may mix tenants, so a task that stayed in it while it waits for its tenant would hold up the others.
   */
  readonly hasOwnBacklog?: boolean;
  /** Whether the limit currently needs no permit. A task still waits for the tasks that are in line. */
  isLifted?(): boolean;
}

/** What the scheduler needs to know about a delivery. None of it changes. */
export interface Arrival {
  readonly key: string;
  /** The key of the backlog that the task joins while another task uses its idempotency key. */
  readonly keyBacklog: string;
  readonly fingerprint: string;
  readonly rank: Rank;
  /** The permits to acquire, in this order. */
  readonly demands: readonly Demand[];
  /** Whether the task takes a concurrency slot before its lease even if it needs no permit. */
  readonly takesSlot: boolean;
  readonly isUrgent: boolean;
  readonly isRetry: boolean;
  readonly isRedelivered: boolean;
  /** The key of the backlog in which the task waited before it was requeued or moved, such as `tenant:acme`. */
  readonly waitedIn: string | undefined;
  /** The overflow queue from which the delivery came. */
  readonly fromOverflowQueue: string | undefined;
}

/** The states of an entry. `scheduler.ts` describes them. */
export type Step =
  'in_line' | 'needs_slot' | 'asking' | 'watching_lease' | 'leaving' | 'admitted' | 'closed';

/** The one record of a delivery's wait. Only the scheduler changes it until the delivery is admitted. */
export class Entry {
  step: Step = 'closed';
  /** Why the delivery last had to wait. It keeps its value while the delivery asks again. */
  waitsFor: DeliveryWait | undefined;
  /** When the current wait ends with a requeue. */
  until = Infinity;
  /** A message that is moved or requeued carries this key, so that it keeps its place when it returns. */
  backlogKey: string | undefined;
  /** The delivery's number in the order of arrival. */
  number = 0;
  /** How many of the demands are met. */
  granted = 0;
  hasSlot = false;
  /** What the delivery does when it gets its slot. */
  slotIsFor: 'permit' | 'lease' | 'watch' | 'run' = 'run';
  /** Whether Redis may answer differently now than it did to the last request. */
  isDue = false;
  /** Whether Redis has said when to ask for the permit again, and that time has not come. */
  isResting = false;
  /** Whether the last lease request claimed the next turn of the key. Redis remembers that. */
  claimsKey = false;
  /** The queue that holds an earlier task with the same key, according to Redis. */
  seeks: string | undefined;
  /** Whether the task has already begun through another delivery. */
  isCopy = false;
  /** When the task's key counts as stalled, if it is next and nothing in this process holds the key. */
  stallsAt = Infinity;

  constructor(readonly arrival: Arrival) {}

  /** The demand that is to be met next. */
  get demand(): Demand | undefined {
    return this.arrival.demands[this.granted];
  }
}
