import type { RunResult } from '../../domain/outcome';
import type { Task } from '../../domain/task';
import { groupIn } from '../../messages/backlogGroup';

/** The right of a delivery to run its task. */
export interface Slot {
  /**
   * Does nothing if the delivery already holds the slot.
   *
   * @returns false when its hold time ended first
   * @throws ClosedError when the signal aborts first
   */
  take(): Promise<boolean>;
  free(): void;
}

/** Something that a gate has granted and must get back. */
export interface Permit {
  started?(run: StartedRun): void;
  /** The run has a result, which is settled next. Not called for a run that is withdrawn. */
  ran?(result: RunResult): void;
  /** Called exactly once, also if the task never ran. The execution may still be going on. */
  end(): void;
}

export interface StartedRun {
  readonly result: Promise<RunResult>;
  /** Resolves when the execution has ended or timed out. */
  readonly over: Promise<void>;
  /** Whether an execution was started; a run may wait for its batch first. */
  readonly begun: boolean;
}

/** Links a delivery to the spill lane that it came from. */
export interface LaneTurn {
  readonly lane: string;
  /** The group that the message was moved with. Its header is gone if Redis has lost the signing key since. */
  readonly group: string;
  /** The delivery has a place in the backlog, so the lane's reader need not wait for it to be settled. */
  waits(): void;
  /** The delivery uses a slot from now on, so it no longer counts against the reader. */
  runs(): void;
}

/** The admission state of one delivery. */
export class Ticket {
  readonly permits: Permit[] = [];
  /** The task's backlog group. A requeued or moved message carries it, so that it is not queued behind later tasks again. */
  group: string | undefined;
  /** Whether it has a place in the backlog. */
  isWaiting = false;
  /** Called when the delivery is settled or has returned to RabbitMQ. */
  onClosed: (() => void) | undefined;

  /**
   * @param signal aborts when the delivery's channel ends or the consumer closes
   * @param turn undefined unless the delivery came from a spill lane
   */
  constructor(
    readonly task: Task,
    readonly slot: Slot,
    readonly signal: AbortSignal,
    readonly turn?: LaneTurn,
  ) {}

  /** The backlog group in which the message has waited before this delivery. */
  get waitedIn(): string | undefined {
    return this.turn?.group ?? groupIn(this.task.delivery);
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
