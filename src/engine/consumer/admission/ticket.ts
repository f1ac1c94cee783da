import { ClosedError } from '../../../base/core/errors';
import type { Rank } from '../../../base/domain/message';
import { HEADER } from '../../../base/domain/names';
import type { RunResult } from '../../../base/domain/outcome';
import type { AcquireLeaseResult, Task } from '../../../base/domain/task';
import { backlogKeyIn, isUrgent, keyBacklogOf } from '../../../base/messages/backlogKey';
import { conversationHeaderOf } from '../../../base/messages/conversation';
import { isLocalCopy } from '../../../base/messages/localCopy';
import type { Requeue, Spill } from './exits';
import { type Demand, Entry } from './scheduler/entry';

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

/** The overflow queue from which a delivery came. */
export interface OverflowSource {
  readonly overflowQueue: string;
  /**
   * The tenant or idempotency key that the message was waiting for, copied from its header. The header itself may not
   * survive: the signature check strips it if Redis has lost the signing key.
   */
  readonly backlogKey: string;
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

/** How the scheduler ends a delivery's wait. */
export type Decision =
  | { readonly kind: 'admit' }
  | { readonly kind: 'drop'; readonly isBehind: boolean }
  | Requeue
  | Spill;

const ignore = (): void => undefined;

/** The admission state of one delivery: the scheduler's entry, and what the driver holds for it. */
export class Ticket extends Entry {
  /** Only reported, by `inspect.ts`. Nothing is decided by it. */
  stage: TicketStage = 'admission';
  readonly permits: Permit[] = [];
  leaseReply: AcquireLeaseResult | undefined;
  /** `decide` and `fail` settle the promise of `nextDecision`. */
  decide: (decision: Decision) => void = ignore;
  fail: (error: unknown) => void = ignore;

  /** @param signal aborts when the delivery's channel ends or the consumer closes */
  constructor(
    readonly task: Task,
    readonly signal: AbortSignal,
    rank: Rank,
    demands: readonly Demand[],
    source?: OverflowSource,
  ) {
    const { key, fingerprint, delivery } = task;
    super({
      key,
      keyBacklog: keyBacklogOf(task),
      fingerprint,
      rank,
      demands,
      // After a restart, or with conversations, more tasks may be delivered than can run. If they all held leases, a
      // process crash would raise the crash count of tasks that never started.
      takesSlot: delivery.exceedsPrefetch === true || conversationHeaderOf(delivery) !== '',
      isUrgent: isUrgent(task),
      isRetry: HEADER.attempt in delivery.headers,
      isRedelivered: delivery.redelivered,
      waitedIn: source?.backlogKey ?? backlogKeyIn(delivery),
      fromOverflowQueue: source?.overflowQueue,
    });
  }

  /** Whether the delivery exists only in this process: see `localCopy.ts`. */
  get isLocal(): boolean {
    return isLocalCopy(this.task.delivery);
  }

  nextDecision(): Promise<Decision> {
    return new Promise((resolve, reject) => {
      this.decide = resolve;
      this.fail = reject;
    });
  }

  failIfAborted(): boolean {
    if (this.signal.aborted) this.fail(new ClosedError('closed'));
    return this.signal.aborted;
  }

  reach(stage: TicketStage): void {
    this.stage = stage;
    this.waitsFor = undefined;
  }

  endPermits(): void {
    for (const permit of this.permits.splice(0)) permit.end();
  }
}
