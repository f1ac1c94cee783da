import type { UsageReport } from './usage';
import type { GroupMembership } from './groups';
import type { Delivery } from './message';
import type { RunError, TaskOutcome } from './outcome';
import type { Json } from '../core/json';
import type { Reference } from './reference';

/** One unit of work, read from a delivery. */
export interface Task {
  readonly delivery: Delivery;
  readonly reference: Reference;
  /** Empty for a message without an id. */
  readonly messageId: string;
  /** Deduplicates the task: the header, else the body's `idempotency_key`, else `task_id`. */
  readonly key: string;
  readonly fingerprint: string;
  /** ms since 1970: when the task was first sent, else when this delivery arrived. */
  readonly firstSeen: number;
  /** ms since 1970: when the message was sent, if its sender set a time. */
  readonly sentAt?: number | undefined;
  /** ms of this process's monotonic clock: when this delivery arrived. */
  readonly arrivedAt: number;
  /** The message was delivered before. A message without an id is recognized by this. */
  readonly seenBefore: boolean;
  /** ms since 1970: no run begins after it. */
  readonly deadline?: number | undefined;
  /** ms since 1970: no retry begins after it, because the message had a time to live. */
  readonly retryDeadline?: number | undefined;
  /** Id of the dead letter that this message replays. */
  readonly replays?: string | undefined;
  readonly child?: GroupMembership | undefined;
  /** How many tasks led to it, each of which sent the next. */
  readonly round: number;
}

/** Identifies a task outside of its run. */
export interface TaskName {
  readonly queueId: string;
  readonly key: string;
}

/** A key that somebody looks up. */
export interface TaskQuery extends TaskName {
  /** By default the key may be that of a task, that of a conversation's message, or a chat ID. */
  readonly scope?: KeyScope | undefined;
}

/** What a key that is looked up may name. */
export interface KeyScope {
  /** `key`: a task or a message. `delivery`: only the task record under this key. */
  readonly match?: 'key' | 'chat' | 'delivery' | undefined;
  /** The name of one message of a conversation, because several may have the same key. */
  readonly message?: string | undefined;
  /** Either one makes the key a chat ID. An empty text selects the conversation without a tenant or client. */
  readonly tenant?: string | undefined;
  readonly client?: string | undefined;
}

/** The right to work on a task. A later lease on the same task has a higher fence. */
export interface Lease {
  readonly key: string;
  readonly fence: number;
  /** ms since 1970: when the first attempt began. It tells this task from a later one with the same key. */
  readonly since?: number | undefined;
  /** Its run shares no execution with other tasks. */
  readonly alone?: boolean;
}

export type Reason =
  | 'not_utf8'
  | 'not_json'
  | 'invalid_message'
  /** The data does not fit the trigger's schema. */
  | 'invalid_data'
  | 'too_large'
  | 'invalid_header'
  | 'deadline_exceeded'
  | 'idempotency_key_conflict'
  | 'crash_loop'
  | 'payload_not_found'
  /** The error is not retryable, or failures are not retried. */
  | 'execution_failed'
  | 'max_attempts_exceeded'
  /** Snoozed too often, or for too long. */
  | 'max_snoozes_exceeded'
  | 'canceled_by_user'
  | 'run_timeout'
  /**
   * Waited at a Wait node, and its end was not reported in time. It may have succeeded, so it is not retried
   * automatically.
   */
  | 'wait_timeout'
  /** It needs more than its rate limit can ever grant. */
  | 'exceeds_rate_limit'
  /** The money for its calls of models is used up. */
  | 'budget_exceeded'
  /** The result of Task: Complete is too large, or Redis has no room for it. */
  | 'result_not_stored'
  /** A Dead-Letter node of the workflow ended the task. */
  | 'dead_lettered_by_workflow'
  /** A bug in this package. An unsettled delivery would occupy a prefetch slot forever. */
  | 'internal_error';

/** Why a task or a message was dead-lettered. */
export interface DeadLetterCause {
  readonly reason: Reason;
  readonly message: string;
  readonly error?: RunError | undefined;
}

export type Unreadable = { readonly kind: 'unreadable' } & DeadLetterCause;
export type DecodeResult = { readonly kind: 'decoded'; readonly task: Task } | Unreadable;

/** State of the task that a duplicate or conflicting delivery finds. */
export type TaskState = 'running' | 'done' | 'dead_lettered' | 'canceled' | 'retrying' | 'waiting';

export interface AttemptInfo {
  /** Number of this attempt, 1 for the first. Only failed runs count. */
  readonly attempt: number;
  /** Retries that did not use up an attempt. */
  readonly snoozes: number;
  /** ms since a lease on the task was first acquired. */
  readonly ageMs: number;
  /** ms since the first snooze, 0 without one. */
  readonly snoozedMs: number;
}

interface Leased {
  readonly lease: Lease;
  readonly attemptInfo: AttemptInfo;
}

export type AcquireLeaseResult =
  | ({ readonly kind: 'acquired'; readonly crashes: number } & Leased)
  /** Another delivery holds the lease. `running`: an execution works on the task, and reports its end to Redis. */
  | { readonly kind: 'lease_held'; readonly askAgainMs: number; readonly running: boolean }
  /** An earlier task with the same key has not ended. */
  | { readonly kind: 'waiting_for_key'; readonly askAgainMs: number }
  | WithoutRun;

/** The delivery is settled without an execution. */
export type WithoutRun =
  /** Another message carries, or carried, the same task. */
  | { readonly kind: 'duplicate'; readonly state: TaskState }
  /** The task has a later message, which is due then. This one comes back at that time, in case RabbitMQ lost it. */
  | { readonly kind: 'superseded'; readonly dueInMs: number; readonly state: TaskState }
  /** An earlier run reported an outcome that was not settled. Settle it now, without a run. */
  | ({ readonly kind: 'outcome_pending'; readonly outcome: TaskOutcome } & Leased)
  /** A retry is scheduled, but its message may not have been published. */
  | { readonly kind: 'retry_unpublished'; readonly retry: RetryMessage }
  /** The task waited at a Wait node for longer than allowed. */
  | ({ readonly kind: 'wait_timed_out' } & Leased)
  /** The task is dead-lettered, but its dead letter may not have been published. */
  | { readonly kind: 'dead_letter_unpublished'; readonly deadLetterRecord: DeadLetterRecord }
  /** The task has a dead letter, which RabbitMQ may have lost. */
  | {
      readonly kind: 'dead_letter_published';
      readonly deadId: string;
      readonly reason: Reason;
      readonly message: string;
    }
  | ({ readonly kind: 'crash_loop'; readonly crashes: number } & Leased)
  | { readonly kind: 'idempotency_key_conflict'; readonly state: TaskState };

/** A retry to publish. Its id is fixed, so that publishing it twice does not make two tasks. */
export interface RetryMessage {
  readonly id: string;
  readonly delayMs: number;
  /** Number of the attempt that it will be. */
  readonly attempt: number;
  readonly snoozes: number;
}

/** A dead letter to publish. Its id and failure context are fixed, so that publishing it twice makes equal messages. */
export interface DeadLetterRecord {
  readonly deadId: string;
  readonly reason: Reason;
  readonly failure: string;
}

export interface Loaded {
  readonly kind: 'loaded';
  readonly reference: Reference;
  readonly payload?: Json | undefined;
  /** Payloads loaded from Redis, and the time to live that each has left, ms. */
  readonly claims: readonly { readonly claim: string; readonly leftMs: number }[];
  /** Other payloads that whoever may use these may use as well. */
  readonly opens?: readonly string[];
}

export type LoadPayloadResult = Loaded | ({ readonly kind: 'not_loaded' } & DeadLetterCause);

export type SettleResult =
  | { readonly kind: 'done' }
  | { readonly kind: 'canceled' }
  | { readonly kind: 'dropped'; readonly state: TaskState }
  | { readonly kind: 'retried'; readonly retry: RetryMessage; readonly counts: boolean }
  /** The run waits at a Wait node. `retry` comes back when the longest allowed wait is over. */
  | { readonly kind: 'waiting'; readonly retry: RetryMessage }
  /** The task cannot run now. The message comes back later under the same id. */
  | { readonly kind: 'requeued'; readonly delayMs: number }
  | { readonly kind: 'dead_lettered'; readonly reason: Reason }
  /** The delayed original of a released retry was dropped or delayed again. Its copy has been counted. */
  | { readonly kind: 'redundant' }
  /** Another process took over the lease, or the key belongs to another task now. */
  | { readonly kind: 'lease_lost' };

/** A run that failed or was snoozed. */
export interface Attempt {
  /** ISO time. */
  readonly at: string;
  readonly error: string;
  /** Delay until the next attempt, ms; absent for the last. */
  readonly delay_ms?: number | undefined;
  /** False for a snooze. */
  readonly counts?: boolean | undefined;
  readonly execution?: string | undefined;
  /** Why the task was dead-lettered then; only before a replay. */
  readonly reason?: string | undefined;
  /** Number of an attempt that began; only before a replay. */
  readonly attempt?: number | undefined;
}

/**
 * Reads the history in a task's hash: JSON objects separated by commas. Entries that a Lua script wrote have `at` in
 * ms.
 */
export function attemptsOf(history = ''): Attempt[] {
  try {
    const all = JSON.parse(`[${history}]`) as (Omit<Attempt, 'at'> & { at: string | number })[];
    return all.map((attempt) => ({ ...attempt, at: new Date(attempt.at).toISOString() }));
  } catch {
    return [];
  }
}

/** The workflow that runs the tasks. n8n gives it an id when it is saved first. */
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
  /** What all attempts used. */
  readonly usage?: UsageReport | undefined;
  readonly attempts: readonly Attempt[];
  readonly first_seen: string;
  readonly failed_at: string;
  readonly exchange: string;
  readonly routing_key: string;
  readonly queue: string;
}

/** Upper bounds of the histogram buckets for times, ms: 0.1 s to one day. Longer times go into one more bucket. */
export const TIME_BOUNDS_MS = [
  100, 500, 1000, 2500, 5000, 10_000, 30_000, 60_000, 300_000, 900_000, 3_600_000, 21_600_000,
  86_400_000,
] as const;

/**
 * Identifies the delivery that a node reports an outcome for. The item has it in `swarm.delivery`, as an opaque text.
 */
export type DeliveryToken = { readonly test: true } | LiveToken;

export interface LiveToken {
  readonly test: false;
  readonly queueId: string;
  readonly key: string;
  readonly fence: number;
  /** First 16 digits. A token of an earlier task must not end a later one with the same key. */
  readonly fingerprint: string;
  /** ms since 1970: when its first attempt began, if that is known. */
  readonly since?: number | undefined;
  /** How many tasks led to it, each of which sent the next, by default 0. */
  readonly round?: number | undefined;
  /** What the task was given by its sender: see `grantsOf`. */
  readonly rights?: readonly string[] | undefined;
  /** Another failure makes the task a dead letter. */
  readonly isLast?: boolean | undefined;
  /** The API client that sent the task. What replaces the task belongs to the conversations of that client. */
  readonly client?: string | undefined;
  /** Tokens of version 1.1 and earlier do not have it. */
  readonly tenant?: TaskTenant | undefined;
}

/** The tenant of a task, which its children and its join inherit. */
export interface TaskTenant {
  readonly name: string;
  /** It is the fixed tenant of the API client that sent the task or its ancestor. */
  readonly isFixed: boolean;
}
