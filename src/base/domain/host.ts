import type { HostBounds } from './bottleneck';
import type { ExecutionEnd, RunEnd } from './outcome';
import type { Hop } from './taskBody';
import type { UnmeteredChange } from './usage';
import type { Json } from '../core/json';
import type { FileStore } from './files';
import type { TaskFiles } from './task';

/**
 * A message's AMQP metadata, as shown to the workflow. Retries keep the exchange and routing key of the first delivery.
 */
export interface MessageInfo {
  readonly exchange: string;
  readonly routing_key: string;
  readonly redelivered: boolean;
  readonly correlation_id?: string;
  readonly reply_to?: string;
  readonly type?: string;
  readonly app_id?: string;
  /** The AMQP timestamp property, as ISO 8601. */
  readonly timestamp?: string;
  readonly priority?: number;
  /** The sender's string, number and boolean headers, up to 4,096 characters in total. */
  readonly headers?: Readonly<Record<string, string | number | boolean>>;
}

/** The n8n item that the trigger outputs for a delivery. */
export interface DeliveryItem {
  readonly task_id: string;
  readonly intent: string;
  readonly ref: string | null;
  readonly tenant: string | null;
  readonly deadline: string | null;
  readonly data: Json;
  readonly payload?: Json;
  /** The host turns this field into the item's files. */
  readonly agent_swarm_files?: TaskFiles;
  readonly swarm: {
    /** An opaque token that identifies this delivery to operations such as Task: Complete and Task: Fail. */
    readonly delivery: string;
    readonly queue: string;
    /** The attempt number, starting at 1. */
    readonly attempt: number;
    /** Whether the task will be dead-lettered if this attempt fails. */
    readonly last_attempt: boolean;
    readonly message: MessageInfo;
    readonly group?: string;
    /** The idempotency key of the parent task that fanned out this task. */
    readonly parent?: string;
    /** The message's W3C trace context. */
    readonly traceparent?: string;
    /** The queues that passed this task on with the Hand Off operation, oldest first. */
    readonly hops?: readonly Hop[];
    readonly test?: true;
  };
}

/** A suspended n8n execution that is waiting for its child tasks to end. */
export interface WaitingExecution {
  readonly execution: string;
  /** The ID of the node at which the execution is suspended. */
  readonly node: string;
  /** The secret that n8n issued for resuming the execution, if any. */
  readonly secret?: string | undefined;
  /** When the execution's first node started, as Unix time in ms. Identifies the execution if there is no secret. */
  readonly startedAt?: number | undefined;
  /**
   * When the host's timer wakes the execution, as Unix time in ms. It identifies this wait without the execution's
   * record, which can be huge. Release 1.3.0 stored neither this nor `callers`.
   *
   * @compat 1.3.0 data
   */
  readonly wakeAt?: number | undefined;
  /** The IDs of the executions that wait for this one. */
  readonly callers?: readonly string[] | undefined;
}

/**
 * Whether a suspended execution can be resumed.
 *
 * - `not_ready`: the execution is running, has ended, or is about to resume by itself.
 * - `foreign`: the execution is not known to be of this n8n instance. An unrelated execution may have the same ID.
 */
export type Readiness = 'ready' | 'not_ready' | 'foreign';

/** The saved outcome of an execution that resumed after a Wait node, as returned by `RunHost.endOf`. */
export type SavedEnd = ExecutionEnd & {
  /**
   * Finds the nodes that made paid, unmetered requests after the Wait node. Absent if n8n has no record of the
   * execution.
   */
  readonly readUnmetered?: (taskKey: string) => Promise<UnmeteredChange | undefined>;
};

/** A task or message that has been dead-lettered. Fields whose value is unknown are null. */
export interface FailedTask {
  readonly task: {
    readonly task_id: string | null;
    readonly key: string | null;
    readonly queue: string | null;
    readonly intent: string | null;
    readonly ref: string | null;
    readonly tenant: string | null;
    /** How many attempts have started. Snoozes do not count. */
    readonly attempts: number;
    readonly reason: string;
    readonly dead_letter_id: string;
  };
  readonly message: string | null;
  /** The name of the error. */
  readonly error: string | null;
  readonly httpStatus: number | null;
  readonly node: string | null;
  /** The ID of the task's last execution. */
  readonly execution: string | null;
}

/** A mistake in the workflow that runs a queue's tasks. */
export interface WorkerMistake {
  /** A sentence that names the node. */
  readonly problem: string;
  readonly remedy: string;
  /** Whether every task must meet the mistake. */
  readonly isCertain: boolean;
}

/** The engine's interface to the application that runs workflows: n8n, or a mock in benchmarks. */
export interface RunHost {
  /**
   * Whether the host may queue executions and run them in other processes that can outlive this process (n8n's queue
   * mode).
   */
  readonly remote?: boolean;
  /**
   * Whether the host stores each successful execution's output (with `reportExecutionEnd`) before `start` resolves. If
   * true, a missing output is unexpected, and the task's result is marked as omitted.
   */
  readonly reportsOutputs?: boolean;
  /** Whether each execution begins with `followExecution`, and so skips a task that was canceled while it was queued. */
  readonly reportsStarts?: boolean;
  /** Where the host keeps files. The trigger deletes those whose payload has expired. */
  readonly fileStore?: FileStore;
  /**
   * Starts one execution for one or more deliveries. The promise normally resolves when the execution ends, but may
   * never settle. Must not throw synchronously.
   */
  start(items: readonly DeliveryItem[]): Promise<RunEnd>;
  /**
   * Returns the outcome of an execution that was suspended at a Wait node: `waiting` until it ends, or undefined if the
   * host will never know. Omitting this method is equivalent to always returning undefined.
   */
  endOf?(execution: string): Promise<ExecutionEnd | undefined>;
  /**
   * Whether a task's execution ID comes from another n8n installation. True if the local execution with that ID has
   * nothing to do with the task.
   */
  isForeign?(execution: string, taskKey: string): Promise<boolean>;
  /** Returns the keys of the tasks that an execution started with; none if the host has no such execution. */
  readonly tasksOf?: (execution: string) => Promise<string[]>;
  /** Stops a running or suspended execution and its sub-workflows. Returns false if it had ended by itself. */
  readonly stop?: (execution: string) => Promise<boolean>;
  /**
   * Called once a dead letter is in its queue. The delivery is settled only when the promise resolves, so the call is
   * repeated after a crash. Must not reject.
   */
  readonly deadLettered?: ((failed: FailedTask) => Promise<void>) | undefined;
  /** Whether the workflow has been published since the last call, without a restart of this trigger. */
  readonly wasPublished?: () => Promise<boolean>;
  /** Checks the published workflow. Called with each heartbeat. */
  readonly findMistakes?: () => Promise<readonly WorkerMistake[]>;
  /** Called every few seconds while tasks run, if Parallel Tasks is automatic. */
  readonly readBounds?: () => Promise<HostBounds>;
  /** Called before `resume`. If this method is omitted, every execution is considered ready. */
  readiness?(waiting: WaitingExecution): Promise<Readiness>;
  /**
   * Whether a user has stopped the suspended execution or a parent execution that is waiting for it. Returns undefined
   * if this host does not know the execution.
   */
  wasStopped?(waiting: WaitingExecution): Promise<boolean | undefined>;
  /**
   * Resumes a suspended execution by re-running its waiting node. Does nothing if the execution is running or has
   * ended. Hosts that never suspend executions omit this method.
   *
   * @throws Error explaining why the resume request failed
   */
  resume?(waiting: WaitingExecution): Promise<void>;
}
