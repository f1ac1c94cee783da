import type { ClosedBy } from './groups';
import type { SettleResult, WorkflowName } from './task';

/**
 * Events of a consumer. Names are stable; fields are added, never renamed.
 *
 * | event | when |
 * |---|---|
 * | ready | the queue is being consumed (again) |
 * | unavailable | RabbitMQ or Redis does not answer; the consumer keeps trying |
 * | waiting_for_lease | a delivery waits because another process may still work on its task |
 * | waiting_for_rate_limit | a delivery waits for its rate limit: `why` is the constraint, or blocked, warming_up, paused, unknown |
 * | prefetch_changed | the prefetch follows the rate limit and has a new value |
 * | backlog_spilled | the tasks that wait for a tenant or key move to a spill lane |
 * | lanes_exhausted | a backlog found no spill lane; repeated while that lasts |
 * | outage_began | executions fail in a row because a server is unavailable: single tasks are tried from now on |
 * | outage_ended | one of them succeeded |
 * | paused | the queue is paused, and this consumer starts no more tasks |
 * | resumed | the pause has ended |
 * | settled | the outcome of a delivery is recorded and the delivery is acked |
 * | message_collected | a message is in the mailbox of its conversation |
 * | path_unmatched | a message has nothing at Conversation ID Path, or a run has no text at Text Path |
 * | lease_expired | a lease expired and its task runs again |
 * | lease_lost | another process took over the lease of a run, or its key is gone |
 * | end_unknown | an execution resumed after a Wait node and n8n does not report its end: its workflow needs a Complete node |
 * | internal_error | a bug in this package: the delivery is dead-lettered with the reason `internal_error` |
 * | callback_failed | a callback is given up, dropped, or lost with the signing key |
 * | callbacks_lost | Redis lost its data while about `count` callbacks were pending |
 * | group_joined | the join task of a group is in the queue |
 * | topology_restored | queues or exchanges had expired or were deleted, and are declared again |
 * | topology_missing | queues or exchanges are missing, and the trigger may not declare them |
 * | messages_reclaimed | messages of the queue were moved from `swarm.undeliverable` to their destination |
 * | queue_left | the trigger consumed another queue before: new tasks no longer go there, unless `isBound` |
 * | queue_shared | other workflows consume the same queue: each gets a part of the tasks |
 * | consumer_canceled | RabbitMQ canceled the consumer (queue deleted, node lost) |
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
  outage_began: { readonly since: string; readonly error: string };
  outage_ended: { readonly since: string };
  paused: { readonly by: string | null; readonly at: string };
  resumed: Record<string, never>;
  settled: { readonly messageId: string | undefined; readonly result: SettleResult };
  message_collected: { readonly key: string; readonly chat: string };
  path_unmatched: UnmatchedPath;
  lease_expired: { readonly key: string; readonly crashes: number };
  lease_lost: { readonly key: string; readonly fence: number };
  end_unknown: { readonly key: string; readonly execution: string | undefined };
  internal_error: { readonly messageId: string | undefined; readonly error: string };
  /** The tasks of a waiting execution have ended, but it could not be continued. */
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
 * Why a backlog has no spill lane. `not_declared`: a lane is missing under Verify Only, or forbidden. `consumer_timeout`:
 * Task Timeout does not fit into the broker's timeout, which applies to lanes.
 */
export type LaneShortage = 'all_in_use' | 'not_declared' | 'consumer_timeout';

/** A path of the conversation settings at which a message has no text or number. */
export interface UnmatchedPath {
  readonly setting: 'from' | 'textFrom';
  readonly path: string;
  /** `task_id` of the message. */
  readonly task: string;
}

/** A queue that a trigger has left for another one. */
export interface LeftQueue {
  readonly queue: string;
  /** Tasks that wait in it, and in its fair queues. */
  readonly waiting: number;
  readonly deadLetters: number;
  /** It still gets messages from its exchange, because the pack may not change the topology. */
  readonly isBound: boolean;
}

export type EventName = keyof ConsumerEvents;

export type EmitEvent = <N extends EventName>(name: N, event: ConsumerEvents[N]) => void;
