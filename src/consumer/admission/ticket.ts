import type { Task } from '../../domain/task';
import type { Permit } from './gate';
import type { Slot } from './slots';

/** Links a delivery to the spill lane that it came from. */
export interface LaneTurn {
  readonly lane: string;
  /** The delivery runs or has a place in the backlog, so the lane's reader need not wait for it to be settled. */
  pass(): void;
}

/** The admission state of one delivery. */
export class Ticket {
  readonly permits: Permit[] = [];
  /** The backlog group that the task last waited in, or would wait in. A requeued message keeps its turn there. */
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

  endPermits(): void {
    for (const permit of this.permits.splice(0)) permit.end();
  }

  close(): void {
    this.endPermits();
    this.slot.free();
    this.onClosed?.();
  }
}
