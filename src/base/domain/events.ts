import type { ClosedBy } from './groups';
import type { SettleResult, WorkflowName } from './task';

/**
 * The events that a consumer emits. Event names are stable, and fields may be added but are never renamed.
 *
 * | event | when |
 * |---|---|
 * | ready | the consumer has started or resumed reading its queue |
 * | unavailable | RabbitMQ or Redis is not responding; the consumer keeps retrying |
 * | waiting_for_lease | a delivery waits because another process may still be running its task |
 * | waiting_for_rate_limit | a delivery waits for its rate limit; `why` is a `Constraint`, or blocked, warming_up, paused or unknown |
 * | prefetch_changed | the prefetch was adjusted to match the rate limit |
 * | backlog_spilled | tasks waiting for the same tenant or key are moved to an overflow queue |
 * | lanes_exhausted | no overflow queue is available for such tasks; repeated while the shortage lasts |
 * | outage_began | the circuit breaker opened after consecutive executions found a server unavailable; tasks are tried one at a time |
 * | outage_ended | a trial execution succeeded, and the circuit breaker closed |
 * | budget_hold | a spent budget or daily quota has begun to hold the queue or a tenant, or will outlast a deadline |
 * | paused | the queue is paused, and this consumer starts no more tasks |
 * | resumed | the pause has ended |
 * | settled | a delivery's outcome was recorded and the delivery was acked |
 * | message_collected | a message was stored in its conversation's mailbox in Redis |
 * | path_unmatched | a message has no value at Conversation ID Path, or a conversation's run has no text at Text Path |
 * | lease_expired | a lease expired, and its task runs again |
 * | lease_lost | another process took over a running task's lease, or the task's record is gone |
 * | end_unknown | n8n does not report the end of an execution that resumed after a Wait node; the workflow needs a Complete node |
 * | internal_error | a bug in this package: a background job failed, or a delivery is dead-lettered with this reason |
 * | callback_failed | a callback was abandoned or dropped, or its signing key was lost |
 * | callbacks_lost | Redis lost its data while about `count` callbacks were pending |
 * | group_joined | a group's join task was published |
 * | topology_restored | expired or deleted queues or exchanges were declared again |
 * | topology_missing | queues or exchanges are missing, and the trigger is not allowed to declare them |
 * | messages_reclaimed | messages for this queue were moved from `swarm.undeliverable` to their destination |
 * | queue_left | the trigger has switched queues; the old queue receives no new tasks unless `isBound` is set |
 * | queue_shared | other workflows consume the same queue, so each receives only some of the tasks |
 * | consumer_canceled | RabbitMQ cancelled the consumer (queue deleted, node lost) |
 */
export interface ConsumerEvents {
  ready: { readonly epoch: number; readonly broker: string };
  unavailable: { readonly server: 'rabbitmq' | 'redis'; readonly error: string };
  waiting_for_lease: { readonly key: string; readonly askAgainMs: number };
  waiting_for_rate_limit: {
    readonly key: string;
    readonly rateLimit: string;
    readonly why: string;
  };
  prefetch_changed: { readonly prefetch: number };
  backlog_spilled: { readonly group: string; readonly lane: string };
  lanes_exhausted: { readonly reason: LaneShortage };
  outage_began: {
    readonly since: string;
    readonly error: string;
    readonly credential?: string | undefined;
  };
  outage_ended: { readonly since: string };
  /** A task has failed with an error that only a change to its workflow can fix. */
  futile_error: { readonly node: string; readonly remedy: string };
  budget_hold: { readonly text: string };
  paused: { readonly by: string | null; readonly at: string };
  resumed: Record<string, never>;
  settled: { readonly messageId: string | undefined; readonly result: SettleResult };
  message_collected: { readonly key: string; readonly chat: string };
  path_unmatched: UnmatchedPath;
  lease_expired: { readonly key: string; readonly crashes: number };
  lease_lost: { readonly key: string; readonly fence: number };
  end_unknown: { readonly key: string; readonly execution: string | undefined };
  internal_error: { readonly messageId: string | undefined; readonly error: string };
  /** The tasks that an execution was waiting for have ended, but the execution could not be resumed. */
  not_resumed: { readonly execution: string; readonly error: string };
  callback_failed: { readonly task: string; readonly address: string; readonly error: string };
  callbacks_lost: { readonly count: number };
  group_joined: { readonly group: string; readonly by: ClosedBy };
  queue_shared: { readonly workflows: readonly WorkflowName[] };
  consumer_canceled: { readonly queue: string };
  topology_restored: { readonly names: readonly string[] };
  topology_missing: { readonly names: readonly string[]; readonly reason: string };
  messages_reclaimed: { readonly messages: number };
  queue_left: LeftQueue;
}

/**
 * Why no overflow queue (a queue for one tenant's or key's waiting tasks) is available.
 *
 * - `all_in_use`: every overflow queue is taken.
 * - `not_declared`: the queue does not exist, and Verify Only mode or RabbitMQ permissions prevent creating it.
 * - `consumer_timeout`: Task Timeout is too long for RabbitMQ's consumer timeout, which applies to overflow queues.
 */
export type LaneShortage = 'all_in_use' | 'not_declared' | 'consumer_timeout';

/** Reports that a message has no string or number at a path configured in the conversation settings. */
export interface UnmatchedPath {
  readonly setting: 'from' | 'textFrom';
  readonly path: string;
  /** `task_id` of the message. */
  readonly task: string;
}

/** A queue that a trigger consumed before it was switched to another queue. */
export interface LeftQueue {
  readonly queue: string;
  /** The number of tasks still waiting in the old queue and its lane queues (`<queue>.lane.<n>`). */
  readonly waiting: number;
  readonly deadLetters: number;
  /**
   * Whether the old queue is still bound to its exchange. This happens if the trigger is not allowed to change
   * bindings.
   */
  readonly isBound: boolean;
}

export type EventName = keyof ConsumerEvents;

export type EmitEvent = <N extends EventName>(name: N, event: ConsumerEvents[N]) => void;
