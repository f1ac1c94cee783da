import type { UsageReport } from './usage';
import type { GroupMembership } from './groups';
import type { Delivery } from './message';
import type { RunError, TaskOutcome } from './outcome';
import type { Json } from '../core/json';
import type { TaskBody } from './taskBody';
import type { FileInfo } from './files';

/** One unit of work, read from a delivery. */
export interface Task {
  readonly delivery: Delivery;
  readonly reference: TaskBody;
  /** The AMQP message ID, or an empty string if there is none. */
  readonly messageId: string;
  /** The idempotency key: the `x-idempotency-key` header, else the body's `idempotency_key`, else `task_id`. */
  readonly key: string;
  readonly fingerprint: string;
  /** When the task was first sent or, if that is unknown, when this delivery arrived. Unix time in ms. */
  readonly firstSeen: number;
  /** When the message was sent, as Unix time in ms, if the sender set a timestamp. */
  readonly sentAt?: number | undefined;
  /** When this delivery arrived, as Unix time in ms. */
  readonly receivedAt?: number;
  /** When this delivery arrived, in ms on this process's monotonic clock. */
  readonly arrivedAt: number;
  /** Whether this is a redelivery. For a message without an ID, only this flag tells a redelivery from a duplicate. */
  readonly seenBefore: boolean;
  /** The time after which the task must not start, as Unix time in ms. */
  readonly deadline?: number | undefined;
  /** The time after which no retry starts, derived from the message's TTL. Unix time in ms. */
  readonly retryDeadline?: number | undefined;
  /** The ID of the dead letter that this message replays. */
  readonly replays?: string | undefined;
  readonly child?: GroupMembership | undefined;
  /**
   * The task's depth in a dispatch chain (task A dispatches B, B dispatches C, and so on). Used to stop endless loops.
   */
  readonly round: number;
}

/** Identifies a task by its queue and idempotency key, independently of any attempt. */
export interface TaskName {
  readonly queueId: string;
  readonly key: string;
}

/** The parameters for looking up a task. */
export interface TaskQuery extends TaskName {
  /** Narrows the lookup. By default, `key` may be a task's key, a conversation message's key or a chat ID. */
  readonly scope?: KeyScope | undefined;
}

/** Restricts what the key in a `TaskQuery` may match. */
export interface KeyScope {
  /**
   * How to interpret the query's key:
   *
   * - `key`: as the idempotency key of a task or of a debounced chat message
   * - `chat`: as a chat ID
   * - `delivery`: only as the exact key of a task record
   */
  readonly match?: 'key' | 'chat' | 'delivery' | undefined;
  /**
   * The internal identifier of one debounced chat message. Needed because several messages may share an idempotency
   * key.
   */
  readonly message?: string | undefined;
  /**
   * The tenant and HTTP API client that a conversation belongs to, or '' for none. If either is set, the query's key is
   * interpreted as a chat ID.
   */
  readonly tenant?: string | undefined;
  readonly client?: string | undefined;
}

/** The exclusive, time-limited right to run a task. `fence` is a fencing token that increases with each new lease. */
export interface Lease {
  readonly key: string;
  readonly fence: number;
  /**
   * When the first attempt started, as Unix time in ms. Distinguishes this task from a later task with the same key.
   */
  readonly since?: number | undefined;
  /** Whether the task must run in its own execution instead of in a batch. */
  readonly alone?: boolean;
}

export type Reason =
  | 'not_utf8'
  | 'not_json'
  | 'invalid_message'
  /** The task's data does not match the trigger's schema. */
  | 'invalid_data'
  | 'too_large'
  | 'invalid_header'
  | 'deadline_exceeded'
  | 'idempotency_key_conflict'
  | 'crash_loop'
  | 'payload_not_found'
  /** The execution failed with a non-retryable error, or retries are disabled. */
  | 'execution_failed'
  | 'max_attempts_exceeded'
  /** The task was snoozed (retried without using an attempt) too often or for too long. */
  | 'max_snoozes_exceeded'
  | 'canceled_by_user'
  | 'run_timeout'
  /**
   * The execution was suspended at a Wait node, and its end was not reported in time. It may have succeeded, so the
   * task is not retried automatically.
   */
  | 'wait_timeout'
  /** The task needs more capacity than its rate limit can ever grant. */
  | 'exceeds_rate_limit'
  /** A budget for the task's LLM requests is exhausted. */
  | 'budget_exceeded'
  /** The result passed to the Task: Complete operation is too large, or Redis has too little memory to store it. */
  | 'result_not_stored'
  /** The task could go on only by repeating a finished write. */
  | 'cannot_continue'
  /** A Dead-Letter node of the workflow ended the task. */
  | 'dead_lettered_by_workflow'
  /**
   * A bug in this package. The delivery is dead-lettered, because it would otherwise occupy a prefetch slot forever.
   */
  | 'internal_error';

/** Why a task or a message was dead-lettered. */
export interface DeadLetterCause {
  readonly reason: Reason;
  readonly message: string;
  readonly error?: RunError | undefined;
}

export type Unreadable = { readonly kind: 'unreadable' } & DeadLetterCause;
export type DecodeResult = { readonly kind: 'decoded'; readonly task: Task } | Unreadable;

/** The state of the existing task when a duplicate or conflicting message arrives. */
export type TaskState = 'running' | 'done' | 'dead_lettered' | 'canceled' | 'retrying' | 'waiting';

export interface AttemptInfo {
  /** The attempt number, starting at 1. It increases only after a failed run. */
  readonly attempt: number;
  /** The number of retries that did not use an attempt. */
  readonly snoozes: number;
  /** Time since the task was first leased, in ms. */
  readonly ageMs: number;
  /** Time in ms since the task was first snoozed (retried without using an attempt), or 0 if it never was. */
  readonly snoozedMs: number;
}

export interface Leased {
  readonly lease: Lease;
  readonly attemptInfo: AttemptInfo;
}

/** Where a trigger has republished a task, and when its message enters that queue (Unix time in ms). */
export interface Whereabouts {
  /** A lane queue, or '' for the task queue. */
  readonly lane: string;
  readonly dueAt: number;
}

export type AcquireLeaseResult =
  | ({ readonly kind: 'acquired'; readonly crashes: number } & Leased)
  /**
   * Another delivery holds the lease. `running` means that an execution is working on the task and will report its end
   * to Redis.
   */
  | { readonly kind: 'lease_held'; readonly askAgainMs: number; readonly running: boolean }
  /** An earlier task with the same key has not ended. `earlier` is set if that task was set aside before it started. */
  | {
      readonly kind: 'waiting_for_key';
      readonly askAgainMs: number;
      readonly earlier?: Whereabouts;
    }
  | WithoutRun;

/**
 * The cases in which the consumer handles a message without running the workflow. Each is a possible result of trying
 * to acquire the task's lease.
 */
export type WithoutRun =
  /** The message is a duplicate: the same task has already arrived in another message. */
  | { readonly kind: 'duplicate'; readonly state: TaskState }
  /** The task was canceled. It gets no record, because its key belongs to another task. */
  | { readonly kind: 'canceled' }
  /**
   * A newer message for this task is due in `dueInMs`. This message is delayed until then, as a backup in case RabbitMQ
   * has lost the newer message.
   */
  | { readonly kind: 'superseded'; readonly dueInMs: number; readonly state: TaskState }
  /**
   * An earlier execution reported the task's outcome, but the consumer never acted on it. Apply that outcome instead of
   * running the task again.
   */
  | ({ readonly kind: 'outcome_pending'; readonly outcome: TaskOutcome } & Leased)
  /** A retry is scheduled, but its message may not have been published. */
  | { readonly kind: 'retry_unpublished'; readonly retry: RetryMessage }
  /** The task waited at a Wait node for longer than allowed. */
  | ({ readonly kind: 'wait_timed_out' } & Leased)
  /** Redis records the task as dead-lettered, but its message may not have reached the dead-letter queue. */
  | { readonly kind: 'dead_letter_unpublished'; readonly deadLetterRecord: DeadLetterRecord }
  /** The task's dead letter has been published, but RabbitMQ may have lost it since. */
  | {
      readonly kind: 'dead_letter_published';
      readonly deadId: string;
      readonly reason: Reason;
      readonly message: string;
    }
  | ({ readonly kind: 'crash_loop'; readonly crashes: number } & Leased)
  | { readonly kind: 'idempotency_key_conflict'; readonly state: TaskState };

/** A retry to publish. Its message ID is fixed, so publishing it twice does not run the task twice. */
export interface RetryMessage {
  readonly id: string;
  readonly delayMs: number;
  /** The attempt number that the retry will have. */
  readonly attempt: number;
  readonly snoozes: number;
}

/**
 * A dead letter to publish. Its ID and failure context are fixed, so publishing it twice produces identical messages.
 */
export interface DeadLetterRecord {
  readonly deadId: string;
  readonly reason: Reason;
  readonly failure: string;
}

export interface Loaded {
  readonly kind: 'loaded';
  readonly reference: TaskBody;
  readonly payload?: Json | undefined;
  /** The payloads loaded from Redis, each with its remaining TTL in ms. */
  readonly claims: readonly { readonly claim: string; readonly leftMs: number }[];
  /** References to further stored payloads, found inside the task's own payloads. The task may read these too. */
  readonly opens?: readonly string[];
  readonly files?: TaskFiles | undefined;
}

/** The files of a task, and the payloads that hold them. */
export interface TaskFiles {
  readonly claims: readonly string[];
  readonly files: readonly FileInfo[];
}

export type LoadPayloadResult = Loaded | ({ readonly kind: 'not_loaded' } & DeadLetterCause);

export type SettleResult =
  | { readonly kind: 'done' }
  | { readonly kind: 'canceled' }
  | { readonly kind: 'dropped'; readonly state: TaskState }
  | { readonly kind: 'retried'; readonly retry: RetryMessage; readonly counts: boolean }
  /**
   * The execution is suspended at a Wait node. `retry` is a delayed message that arrives when the wait limit expires.
   */
  | { readonly kind: 'waiting'; readonly retry: RetryMessage }
  /** The task cannot start yet. Its message is delivered again after `delayMs`, with the same ID. */
  | { readonly kind: 'requeued'; readonly delayMs: number }
  | { readonly kind: 'dead_lettered'; readonly reason: Reason }
  /**
   * This retry message is redundant, because a copy of it was published to run the retry early (see `release.ts`). The
   * redundant message was dropped or delayed again, and is not counted in the statistics.
   */
  | { readonly kind: 'redundant' }
  /** Another process took over the lease, or the key belongs to another task now. */
  | { readonly kind: 'lease_lost' };

/** An entry in a task's history: a run that failed or was snoozed (retried without using an attempt). */
export interface Attempt {
  /** When the run ended, as ISO 8601. */
  readonly at: string;
  readonly error: string;
  /** The delay before the next attempt, in ms. Absent for the final attempt. */
  readonly delay_ms?: number | undefined;
  /**
   * Whether the run counted towards Max Attempts. False if the task was only postponed, for example by a rate limit.
   */
  readonly counts?: boolean | undefined;
  readonly execution?: string | undefined;
  /** Why the task was dead-lettered after this run. Set only once the dead letter has been replayed. */
  readonly reason?: string | undefined;
  /**
   * The attempt number, if the attempt started. Set only on entries from before the task was replayed from the
   * dead-letter queue.
   */
  readonly attempt?: number | undefined;
}

/**
 * Parses the history field of a task hash, a comma-separated sequence of JSON objects. In entries written by Lua
 * scripts, `at` is a Unix time in ms.
 */
export function attemptsOf(history = ''): Attempt[] {
  try {
    const all = JSON.parse(`[${history}]`) as (Omit<Attempt, 'at'> & { at: string | number })[];
    return all.map((attempt) => ({ ...attempt, at: new Date(attempt.at).toISOString() }));
  } catch {
    return [];
  }
}

/** The workflow that runs the tasks. It has no ID until it is first saved in n8n. */
export interface WorkflowName {
  readonly name: string;
  readonly id?: string | undefined;
}

/** Why a task was dead-lettered: JSON in the header `x-swarm-failure` of its dead letter. */
export interface FailureContext {
  readonly reason: Reason;
  readonly message: string;
  readonly error?: string | undefined;
  readonly http_status?: number | undefined;
  readonly node?: string | undefined;
  readonly stack?: string | undefined;
  readonly workflow?: string | undefined;
  readonly workflow_id?: string | undefined;
  readonly execution?: string | undefined;
  readonly host: string;
  /** The LLM usage and cost of all attempts. */
  readonly usage?: UsageReport | undefined;
  readonly attempts: readonly Attempt[];
  readonly first_seen: string;
  readonly failed_at: string;
  readonly exchange: string;
  readonly routing_key: string;
  readonly queue: string;
}

/**
 * Upper bounds of the duration histogram buckets, in ms (0.1 s to one day). Longer durations go into an overflow
 * bucket.
 */
export const TIME_BOUNDS_MS = [
  100, 500, 1000, 2500, 5000, 10_000, 30_000, 60_000, 300_000, 900_000, 3_600_000, 21_600_000,
  86_400_000,
] as const;

/**
 * Identifies the delivery for which a node reports an outcome. Workflows see it as the opaque string `swarm.delivery`.
 */
export type DeliveryToken = { readonly test: true } | LiveToken;

export interface LiveToken {
  readonly test: false;
  readonly queueId: string;
  readonly key: string;
  readonly fence: number;
  /**
   * The first 16 hex digits of the task's fingerprint, so that a stale token cannot end a later task with the same key.
   */
  readonly fingerprint: string;
  /** When the task's first attempt started, as Unix time in ms, if known. */
  readonly since?: number | undefined;
  /** The task's depth in a dispatch chain (task A dispatches B, B dispatches C, and so on). Defaults to 0. */
  readonly round?: number | undefined;
  /** The stored payloads and fan-out groups that the sender has allowed the task to access: see `grantsOf`. */
  readonly rights?: readonly string[] | undefined;
  /** Whether the task will be dead-lettered if this attempt fails. */
  readonly isLast?: boolean | undefined;
  /**
   * The HTTP API client that sent the task. Each client has its own conversations. Follow-up tasks, such as the join
   * task of a fan-out, therefore inherit this value.
   */
  readonly client?: string | undefined;
  /**
   * The task's tenant. Absent from tokens issued by version 1.1 and earlier.
   *
   * @compat 1.1.0 data
   */
  readonly tenant?: TaskTenant | undefined;
  /** The references to the payloads that hold the task's files. */
  readonly files?: readonly string[] | undefined;
}

/** A task's tenant, which its child tasks and its join task inherit. */
export interface TaskTenant {
  readonly name: string;
  /**
   * True if the tenant comes from the configuration of an HTTP API client, so the sender could not choose it. A task's
   * descendants inherit this flag.
   */
  readonly isFixed: boolean;
}
