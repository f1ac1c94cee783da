import type { RunResult } from '../../domain/outcome';
import type { Task } from '../../domain/task';
import { groupIn, waitingSince } from '../../messages/backlogGroup';

/** What a delivery can wait for. `holdTimes.ts` limits each wait. */
export type Wait =
  'n8n_slot' | 'tenant' | 'key' | 'lease' | 'execution' | 'slot' | 'outage' | 'rate_limit';

/** A delivery's handle to a concurrency slot, which it must hold to run its task. */
export interface Slot {
  /** Whether `take` is waiting for a free slot. */
  isWaiting: boolean;
  /**
   * Waits for a free concurrency slot. Does nothing if the delivery already holds a slot.
   *
   * @returns false if the wait timed out
   * @throws ClosedError when the signal aborts first
   */
  take(): Promise<boolean>;
  free(): void;
}

/** A resource that was acquired so that a task can start, such as a rate limit reservation. It must be released. */
export interface Permit {
  started?(run: StartedRun): void;
  /**
   * Called with the execution's result, before it is recorded. Not called if the execution failed only because a new
   * chat message interrupted it.
   */
  ran?(result: RunResult): void;
  /** Releases the resource. Called exactly once, even if the task never ran. The execution may still be running. */
  end(): void;
}

export interface StartedRun {
  readonly result: Promise<RunResult>;
  /** Resolves when the execution has ended or timed out. */
  readonly over: Promise<void>;
  /** Whether the n8n execution has started. False while the task is waiting for its batch to fill. */
  readonly begun: boolean;
}

/** Lets a delivery from an overflow queue report its progress to that queue's reader. `lane` identifies the queue. */
export interface LaneTurn {
  readonly lane: string;
  /**
   * The tenant or idempotency key that the message was waiting for, copied from its header. The header itself may not
   * survive: the signature check strips it if Redis has lost the signing key.
   */
  readonly group: string;
  /** Tells the overflow queue's reader that the delivery has joined the in-process backlog and is waiting there. */
  waits(): void;
  /**
   * Tells the overflow queue's reader that the delivery has a concurrency slot. The delivery then stops counting toward
   * the limit on messages fetched ahead.
   */
  runs(): void;
}

/**
 * How far a task's delivery has come:
 *
 * - `admission`: it has no lease yet
 * - `leased`: it passes the remaining admission checks and loads its payload
 * - `running`: it is in an execution, or waits for its batch to fill
 * - `settling`: its state is recorded, any retry, dead letter or copy is published, and it is acked
 */
export type TicketStage = 'admission' | 'leased' | 'running' | 'settling';

/** The admission state of one delivery. */
export class Ticket {
  /** `stage` and `waitsFor` are only reported, by `inspect.ts`. Nothing is decided by them. */
  stage: TicketStage = 'admission';
  waitsFor: Wait | undefined;
  readonly permits: Permit[] = [];
  /** Orders the waiting tasks, in this process and in Redis. */
  readonly rank: number;
  /**
   * The tenant or idempotency key that is holding up the task. It is written to a header when the message is requeued
   * or moved, so that the task does not go to the back of the line when it returns.
   */
  group: string | undefined;
  /** Whether the delivery is currently waiting in the backlog. */
  isWaiting = false;
  /** Called when the delivery is settled or has returned to RabbitMQ. */
  onClosed: (() => void) | undefined;

  /**
   * @param signal aborts when the delivery's channel ends or the consumer closes
   * @param turn set only if the delivery came from an overflow queue
   */
  constructor(
    readonly task: Task,
    readonly slot: Slot,
    readonly signal: AbortSignal,
    readonly turn?: LaneTurn,
  ) {
    this.rank = waitingSince(task);
  }

  /**
   * The tenant or idempotency key that the message was waiting on when it was requeued or moved to an overflow queue.
   */
  get waitedIn(): string | undefined {
    return this.turn?.group ?? groupIn(this.task.delivery);
  }

  reach(stage: TicketStage): void {
    this.stage = stage;
    this.waitsFor = undefined;
  }

  endPermits(): void {
    for (const permit of this.permits.splice(0)) permit.end();
  }

  close(): void {
    this.endPermits();
    this.slot.free();
    this.onClosed?.();
  }
}
