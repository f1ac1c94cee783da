import type { Rank } from '../../../../base/domain/message';
import type { DeliveryWait } from '../../../../base/domain/waits';
import type { Demand, Entry } from './entry';

/* Everything that passes between the scheduler and its driver. Times are in ms on a monotonic clock. */

/** What the scheduler may look up. Every answer comes from memory. */
export interface Surroundings<E extends Entry> {
  /** How many deliveries may wait in the backlog. */
  readonly capacity: number;
  /** The longest delay whose delay queues are known to exist. */
  readonly maxDelayMs: number;
  /** How many tasks may run at a time. */
  slots(): number;
  /** Whether this process is renewing a lease on the key. */
  holdsLease(key: string): boolean;
  /** When a wait that begins now must end. */
  holdUntil(wait: DeliveryWait, entry: E): number;
  now(): number;
  random(): number;
}

/** The answer to a lease request: the lease, a task that needs no execution, or the reason to wait. */
export type LeaseReply = 'acquired' | 'decided' | 'key' | 'lease' | 'execution';

/** What the scheduler needs to know about a message that was read from an overflow queue. */
export interface OverflowHead {
  readonly backlogKey: string | undefined;
  readonly rank: Rank;
  readonly isRedelivered: boolean;
  /** How long the message has been in the queue. */
  readonly ageMs: number;
}

export type Input<E extends Entry> =
  /** A delivery has arrived, or has lost its lease and starts again. */
  | { readonly kind: 'arrived'; readonly entry: E }
  | { readonly kind: 'permit_granted'; readonly entry: E }
  /** With `rests`, the entry does not ask again before the input `rested`. */
  | { readonly kind: 'permit_refused'; readonly entry: E; readonly rests: boolean }
  | { readonly kind: 'rested'; readonly entry: E }
  /** A granted permit is free again. */
  | { readonly kind: 'permit_ended'; readonly line: string }
  /** `earlierIn` names the queue in which an earlier task with the same key was set aside. */
  | {
      readonly kind: 'lease_reply';
      readonly entry: E;
      readonly reply: LeaseReply;
      readonly earlierIn?: string | undefined;
    }
  /** A cancellation covers the delivery, so it need not wait for a permit, a slot or its key. */
  | { readonly kind: 'canceled'; readonly entry: E }
  /** An admitted delivery that has no slot is ready to use one. */
  | { readonly kind: 'wants_slot'; readonly entry: E }
  /** An admitted delivery has passed all remaining checks. */
  | { readonly kind: 'started'; readonly entry: E }
  /** The delivery is settled, or back in RabbitMQ. Valid in every state. */
  | { readonly kind: 'closed'; readonly entry: E }
  | { readonly kind: 'key_changed'; readonly key: string }
  | { readonly kind: 'permits_changed'; readonly line: string }
  /** Time has passed, or the number of slots has changed. Also makes up for lost notifications. */
  | { readonly kind: 'tick' }
  | OverflowInput;

export type OverflowInput =
  /** The answer to `borrow_overflow`. `overflowQueue` is undefined if none is free. */
  | {
      readonly kind: 'overflow_lent';
      readonly backlogKey: string;
      readonly overflowQueue: string | undefined;
    }
  /** Redis has lent an overflow queue that is in use to another backlog. */
  | {
      readonly kind: 'overflow_reassigned';
      readonly overflowQueue: string;
      readonly backlogKey: string;
    }
  /** The reader of an overflow queue waits for the command `pull`. */
  | { readonly kind: 'overflow_ready'; readonly overflowQueue: string }
  /** The answer to `pull`. `head` is undefined if the queue was empty. */
  | {
      readonly kind: 'overflow_read';
      readonly overflowQueue: string;
      readonly head: OverflowHead | undefined;
    }
  /** The session has ended, and with it all readers. */
  | { readonly kind: 'session_ended' };

export type EntryCommand<E extends Entry> = { readonly entry: E } & (
  | { readonly kind: 'ask_permit'; readonly demand: Demand; readonly lead: number }
  /** With `isBehind`, the delivery gets the lease only if its own task already has the key. */
  | { readonly kind: 'ask_lease'; readonly isBehind: boolean }
  | { readonly kind: 'release_permits' }
  /** Lets status lookups show that the task waits for this permit. */
  | { readonly kind: 'report_wait'; readonly demand: Demand }
  /** Answers `arrived` and `wants_slot`, as do the next two. */
  | { readonly kind: 'admit' }
  | { readonly kind: 'spill'; readonly overflowQueue: string }
  | { readonly kind: 'requeue'; readonly delayMs: number }
  /** Answers `arrived` for a canceled delivery. It has left the scheduler, and Redis has yet to record its end. */
  | { readonly kind: 'drop'; readonly isBehind: boolean }
);

export type Command<E extends Entry> =
  | EntryCommand<E>
  | { readonly kind: 'borrow_overflow'; readonly backlogKey: string }
  | { readonly kind: 'pull'; readonly overflowQueue: string }
  /** A message has been moved into the overflow queue. */
  | { readonly kind: 'overflow_filled'; readonly overflowQueue: string }
  /** The overflow queue is now used by this backlog, or by none. */
  | {
      readonly kind: 'overflow_used';
      readonly overflowQueue: string;
      readonly backlogKey: string | undefined;
    }
  /** This many deliveries take up prefetch without a concurrency slot. */
  | { readonly kind: 'set_read_ahead'; readonly size: number };
