import type { ExecutionEnd, RunEnd } from './outcome';
import type { Hop } from './reference';
import type { UnmeteredChange } from './usage';
import type { Json } from '../core/json';

/** What AMQP knows about a message. A retry still names the exchange and routing key of the first delivery. */
export interface MessageInfo {
  readonly exchange: string;
  readonly routing_key: string;
  readonly redelivered: boolean;
  readonly correlation_id?: string;
  readonly reply_to?: string;
  readonly type?: string;
  readonly app_id?: string;
  /** ISO time. */
  readonly timestamp?: string;
  readonly priority?: number;
  /** Those of the sender that are text, numbers or booleans, up to 4,096 characters together. */
  readonly headers?: Readonly<Record<string, string | number | boolean>>;
}

/** The item that a workflow gets for a delivery. */
export interface DeliveryItem {
  readonly task_id: string;
  readonly intent: string;
  readonly ref: string | null;
  readonly tenant: string | null;
  readonly deadline: string | null;
  readonly data: Json;
  readonly payload?: Json;
  readonly swarm: {
    /** Opaque token by which Complete, Fail and the other nodes name the delivery. */
    readonly delivery: string;
    readonly queue: string;
    /** 1 for the first. */
    readonly attempt: number;
    /** Another failure makes the task a dead letter. */
    readonly last_attempt: boolean;
    readonly message: MessageInfo;
    readonly group?: string;
    /** Key of the task that fanned it out. */
    readonly parent?: string;
    /** W3C trace context of its message. */
    readonly traceparent?: string;
    /** Where the task was before it was handed off, oldest first. */
    readonly hops?: readonly Hop[];
    readonly test?: true;
  };
}

/** An execution that waits for the groups that it has fanned out. */
export interface WaitingExecution {
  readonly execution: string;
  /** Id of the node that waits. */
  readonly node: string;
  /** The secret that the host gave the execution, if it gives any. */
  readonly secret?: string | undefined;
  /** When its first node started, ms since 1970. Identifies an execution that has no secret. */
  readonly startedAt?: number | undefined;
}

/**
 * Whether a waiting execution can be resumed now. `not_ready`: it runs, has ended, or is about to wake up by itself.
 * `foreign`: this host has no such execution, although it may have another one with the same ID.
 */
export type Readiness = 'ready' | 'not_ready' | 'foreign';

/** What `RunHost.endOf` may return: the end of an execution after a Wait node. */
export type SavedEnd = ExecutionEnd & {
  /** Finds the paid nodes that ran unmetered after the Wait node. Absent when the host has no record of the execution. */
  readonly readUnmetered?: (taskKey: string) => Promise<UnmeteredChange | undefined>;
};

/** Starts workflows: n8n, or a stand-in in benchmarks. */
export interface RunHost {
  /** Runs may wait in a queue of the host, run in other processes, and outlive this one. */
  readonly remote?: boolean;
  /**
   * Each successful execution records its output with `reportExecutionEnd` before `start` resolves. A task that ends
   * without it gets a result that is marked as omitted.
   */
  readonly reportsOutputs?: boolean;
  /**
   * Starts one run for one or several deliveries. Resolves when the run ends, or never. Must not throw synchronously.
   */
  start(items: readonly DeliveryItem[]): Promise<RunEnd>;
  /**
   * How an execution ended that had stopped at a Wait node; `waiting` until it ends. Undefined when the host will never
   * know. A host without this method knows no such end.
   */
  endOf?(execution: string): Promise<ExecutionEnd | undefined>;
  /** Whether this host's execution of that ID belongs to other work, so that the task runs in another installation. */
  isForeign?(execution: string, taskKey: string): Promise<boolean>;
  /** Asked before `resume`. Without this method every execution counts as ready. */
  readiness?(waiting: WaitingExecution): Promise<Readiness>;
  /**
   * Whether a user has stopped a waiting execution, or one that waits for it in turn. Undefined when this host has no such
   * execution.
   */
  wasStopped?(waiting: WaitingExecution): Promise<boolean | undefined>;
  /**
   * Lets the node of a waiting execution run again, unless the execution runs or has ended. A host without this method
   * has no such executions.
   *
   * @throws Error saying why the host could not be asked
   */
  resume?(waiting: WaitingExecution): Promise<void>;
}
