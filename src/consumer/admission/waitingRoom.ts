import type { Job } from '../../core/jobs';
import { ClosedError } from '../../core/retryWhileUnavailable';
import type { EmitEvent } from '../../domain/events';
import type { ConsumerSettings } from '../../domain/settings';
import type { AcquireLeaseResult, Task, WithoutRun } from '../../domain/task';
import { keyGroupOf } from '../../messages/backlogGroup';
import type { QueueCounters } from '../../queues/counters';
import type { RedisClient, WaitForRedis } from '../../redis/client';
import type { TaskLeases } from '../../tasks/leases';
import type { ConsumerSpan } from '../../telemetry/consumerSpan';
import type { Backlog, Place } from './backlog';
import { type Gate, passGates, type Requeue, type Spill } from './gate';
import { holdUntil, REQUEUE } from './holdTimes';
import type { Slots } from './slots';
import type { Ticket, Wait } from './ticket';
import { positionOf, Waiter, type WaitQueues } from './waitQueues';

export interface WaitingRoomOptions {
  readonly settings: ConsumerSettings;
  readonly redis: RedisClient;
  readonly queueId: string;
  readonly taskLeases: TaskLeases;
  readonly queueCounters: QueueCounters;
  readonly waitForRedis: WaitForRedis;
  readonly emit: EmitEvent;
  readonly slots: Slots;
  readonly backlog: Backlog;
  /** One wait queue per task or tenant, named after its Redis key. A Pub/Sub message with that name wakes the queue. */
  readonly waitQueues: WaitQueues;
  /** The admission checks that a delivery must pass before it requests its task's lease. */
  readonly gates: readonly Gate<Requeue | Spill>[];
}

/** Another process has the task's lease, or an earlier task with the same key has not ended. */
type Waiting = Extract<AcquireLeaseResult, { kind: 'lease_held' | 'waiting_for_key' }>;

/** The result of `enter`: the lease was acquired, the task needs no execution, or the message must wait in RabbitMQ. */
export type Entered =
  Extract<AcquireLeaseResult, { kind: 'acquired' }> | WithoutRun | Requeue | Spill;

/** How often waiting tasks poll Redis, because Pub/Sub notifications may be lost. */
const POLL_INTERVAL_MS = 2000;
/**
 * Tasks with the same idempotency key run one at a time. The key counts as stalled once the next task in line has
 * waited this long, unless the task ahead of it is running in this process.
 */
const STALLED_MS = 1000;

/**
 * Holds deliveries until they can acquire the lease of their task. A delivery waits in one of two ways:
 *
 * - If another process holds the lease, the delivery counts toward the concurrency limit and its tenant's limits.
 * - If this process holds the lease, the delivery waits in the `Backlog` and does not count toward these limits.
 *
 * A delivery also waits in the `Backlog` until earlier tasks with the same idempotency key have ended. Such tasks run
 * in the order in which they were sent.
 *
 * Waiting deliveries are woken by Redis notifications and by polling. They are requeued at the deadlines in
 * `holdTimes.ts`.
 */
export class WaitingRoom {
  constructor(private readonly options: WaitingRoomOptions) {}

  /** Wakes the deliveries that a notification names, and periodically those that are due to ask Redis again. */
  job(): Job {
    const { redis, queueId, taskLeases, slots, backlog, waitQueues } = this.options;
    return {
      everyMs: POLL_INTERVAL_MS,
      subscribe: () =>
        redis.listen(redis.keys.changedTasks(queueId), (key) => waitQueues.wake(key)),
      async run() {
        // Do not wake a delivery if this process already holds the lease of its task. After a data loss in Redis, the
        // delivery would obtain a second lease for the same task.
        waitQueues.wakeDue((key) => taskLeases.find(key) !== undefined);
        slots.wakeAll();
        backlog.poll();
      },
    };
  }

  /** Wakes all waiting deliveries, so that they notice if their channel has closed. */
  wakeAll(): void {
    this.options.slots.wakeAll();
    this.options.waitQueues.wakeAll();
  }

  /**
   * Runs a delivery's first admission checks, and waits for the lease of its task.
   *
   * @param isNew false if the delivery lost its lease and is trying again. If the task has been retried or
   *   dead-lettered in the meantime, the delivery is then treated as a plain duplicate.
   * @throws ClosedError when `ticket.signal` aborts
   */
  async enter(ticket: Ticket, span: ConsumerSpan | undefined, isNew: boolean): Promise<Entered> {
    const { taskLeases, settings, emit, waitForRedis, redis, queueId } = this.options;
    const { gates, backlog, waitQueues } = this.options;
    const { task, slot, signal } = ticket;
    const name = redis.keys.task(queueId, task.key);
    const group = keyGroupOf(task);
    const position = positionOf(ticket.rank, task);
    let waiter: Waiter | undefined;
    let place: Place | undefined;
    let stallsAt = Infinity;
    const laneAhead = () => (waiter ? undefined : backlog.laneAhead(ticket, group));
    const isBehind = () =>
      waitQueues.isBehind(name, position, waiter) ||
      !!laneAhead() ||
      backlog.isBehindLane(ticket, group);
    try {
      for (let hasPassed = false; ;) {
        const refusal = hasPassed ? undefined : await passGates(gates, ticket, undefined);
        if (refusal) return refusal;
        const found = await waitForRedis(
          () => taskLeases.acquireLease(task, ticket.rank, isBehind()),
          signal,
        );
        if (found.kind !== 'lease_held' && found.kind !== 'waiting_for_key') {
          return this.report(task, isNew ? found : asKnownDuplicate(found), span);
        }
        emit('waiting_for_lease', { key: task.key, askAgainMs: found.askAgainMs });
        const needsKey = found.kind === 'waiting_for_key';
        // A waiting delivery counts toward the concurrency and tenant limits only if another process is running its
        // task. In the other cases it must not count: either the task has not started, or it is running in this process
        // and is already counted.
        hasPassed = !needsKey && !taskLeases.find(task.key);
        if (!hasPassed) {
          ticket.endPermits();
          slot.free();
        }
        const lane = needsKey ? laneAhead() : undefined;
        if (lane) return await backlog.follow(ticket, group, lane);
        const until = holdUntil(waitFor(found), task, settings);
        if (performance.now() >= until) return needsKey && waiter ? backlog.renew(ticket) : REQUEUE;
        if (hasPassed && !(await slot.take())) return REQUEUE;
        // Put a duplicate of a running task first in line. If the lease holder dies, the duplicate must take over
        // before any later task with the same idempotency key starts.
        const first = needsKey ? position : positionOf(-Infinity, task);
        waiter ??= waitQueues.join(name, new Waiter(first, task.key));
        waiter.until = until;
        if (hasPassed) ticket.turn?.runs();
        else place ??= backlog.add(ticket, group, waiter);
        const isIdle = needsKey && !isBehind() && !taskLeases.find(task.key);
        stallsAt = isIdle ? Math.min(stallsAt, performance.now() + STALLED_MS) : Infinity;
        const key = performance.now() >= stallsAt ? 'stalled_key' : 'key';
        if (place) place.waitsFor = needsKey ? key : 'lease';
        ticket.waitsFor = waitFor(found);
        await waiter.woken();
        if (signal.aborted) throw new ClosedError('closed');
        if (place?.eviction) return place.eviction;
      }
    } finally {
      if (waiter) waitQueues.leave(name, waiter);
      place?.leave();
    }
  }

  private report(task: Task, result: Exclude<AcquireLeaseResult, Waiting>, span?: ConsumerSpan) {
    const { queueCounters, emit } = this.options;
    span?.acquired(task, result);
    queueCounters.acquired(task, result);
    if (result.kind === 'acquired' && result.crashes > 0) {
      emit('lease_expired', { key: task.key, crashes: result.crashes });
    }
    return result;
  }
}

function asKnownDuplicate(
  found: Exclude<AcquireLeaseResult, Waiting>,
): Exclude<AcquireLeaseResult, Waiting> {
  if (found.kind === 'superseded') return { kind: 'duplicate', state: found.state };
  if (found.kind === 'dead_letter_published') return { kind: 'duplicate', state: 'dead_lettered' };
  return found;
}

function waitFor(result: Waiting): Wait {
  if (result.kind === 'waiting_for_key') return 'key';
  // If the task is running in another process, use the longer `execution` wait limit, so that this delivery is still
  // here to be acked or retried when the execution ends.
  return result.running ? 'execution' : 'lease';
}
