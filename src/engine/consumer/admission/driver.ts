import { ClosedError } from '../../../base/core/errors';
import type { Job } from '../../../base/core/jobs';
import { sleep } from '../../../base/core/timers';
import type { EmitEvent } from '../../../base/domain/events';
import type { Rank } from '../../../base/domain/message';
import { type ConsumerSettings, declaredDelayMs } from '../../../base/domain/settings';
import type { AcquireLeaseResult, Task } from '../../../base/domain/task';
import type { LimitWait } from '../../../base/domain/waits';
import type { RedisClient, WaitForRedis } from '../../../base/redis/client';
import type { ConsumerSpan } from '../../../base/telemetry/consumerSpan';
import type { QueueCounters } from '../../queues/counters';
import type { CancelCheck } from '../../tasks/cancel/cancelCheck';
import type { TaskLeases } from '../../tasks/lifecycle/leases';
import type { SetAside } from '../../tasks/lifecycle/setAside';
import type { Requeue, Spill } from './exits';
import { PASS, type GateVerdict } from './gate';
import { holdUntil, REQUEUE } from './holdTimes';
import type { Limit } from './limit';
import type { Demand } from './scheduler/entry';
import type { Command, EntryCommand, Input, LeaseReply } from './scheduler/protocol';
import { Scheduler } from './scheduler/scheduler';
import { type Decision, type OverflowSource, Ticket } from './ticket';

export interface DriverOptions {
  readonly settings: ConsumerSettings;
  readonly redis: RedisClient;
  readonly queueId: string;
  readonly taskLeases: TaskLeases;
  readonly setAside: SetAside;
  readonly cancelCheck: CancelCheck;
  readonly queueCounters: QueueCounters;
  readonly waitForRedis: WaitForRedis;
  readonly emit: EmitEvent;
  /** The limits that are set, in the order in which a task acquires their permits. */
  readonly limits: ReadonlyMap<LimitWait, Limit>;
  /** How many deliveries may wait in this process without a concurrency slot. */
  readonly capacity: number;
  /** How many tasks may run at a time. */
  readonly prefetch: () => number;
}

/** A session's overflow queues. See `OverflowQueues`. */
export interface OverflowLender {
  /** Returns the name of an overflow queue for the backlog, or undefined if none is free. Never rejects. */
  borrow(backlogKey: string): Promise<string | undefined>;
  named(overflowQueue: string): OverflowReader | undefined;
}

/** Executes the scheduler's commands for one overflow queue. */
export interface OverflowReader {
  pull(): void;
  filled(): void;
  usedBy(backlogKey: string | undefined): void;
}

/** The deliveries that take up prefetch without a concurrency slot. */
export interface Backlog {
  readonly size: number;
  readonly capacity: number;
  /** Calls the listener when `size` changes, and periodically, until the signal aborts. */
  onChange(listener: () => void, signal: AbortSignal): void;
}

/** The task has its lease, or needs no execution. */
type Admitted = Exclude<AcquireLeaseResult, { kind: 'lease_held' | 'waiting_for_key' }>;

/** How often waiting tasks poll Redis, because Pub/Sub notifications may be lost. */
const POLL_INTERVAL_MS = 2000;

/** Executes the commands of the `Scheduler` on Redis and RabbitMQ, and feeds the answers back. It decides nothing. */
export class Driver implements Backlog {
  size = 0;
  readonly capacity: number;
  private readonly scheduler: Scheduler<Ticket>;
  private readonly listeners = new Set<() => void>();
  /** The idempotency keys that deliveries wait for, by the Redis key of their task record. */
  private readonly watchedKeys = new Map<string, string>();
  private overflowQueues: OverflowLender | undefined;
  /** The commands that are being executed. An input that one of them causes adds its commands at the end. */
  private executing: Command<Ticket>[] | undefined;

  constructor(private readonly options: DriverOptions) {
    const { settings, taskLeases, capacity } = options;
    this.capacity = capacity;
    this.scheduler = new Scheduler({
      capacity,
      maxDelayMs: declaredDelayMs(settings),
      slots: options.prefetch,
      holdsLease: (key) => taskLeases.find(key) !== undefined,
      holdUntil: (wait, { task }) => holdUntil(wait, task, settings),
      now: () => performance.now(),
      random: () => Math.random(),
    });
  }

  get slotsTaken(): number {
    return this.scheduler.slotsTaken;
  }

  /**
   * The send time of the longest-waiting task, as Unix time in ms. Retries and replays are ignored, because they were
   * sent long before they started waiting.
   */
  get oldestSentAt(): number | undefined {
    const times = this.scheduler.backlog.flatMap(({ task, arrival }) =>
      task.replays === undefined && !arrival.isRetry ? task.firstSeen : [],
    );
    return times.length > 0 ? Math.min(...times) : undefined;
  }

  /** A notification names the Redis key of a task, or of a tenant's permits. */
  job(): Job {
    const { redis, queueId } = this.options;
    const notified = (name: string) => {
      const key = this.watchedKeys.get(name);
      this.step(
        key === undefined ? { kind: 'permits_changed', line: name } : { kind: 'key_changed', key },
      );
    };
    return {
      everyMs: POLL_INTERVAL_MS,
      subscribe: () => redis.listen(redis.keys.changedTasks(queueId), notified),
      run: async () => this.tick(),
    };
  }

  tick(): void {
    for (const [name, key] of this.watchedKeys)
      if (!this.scheduler.has(key)) this.watchedKeys.delete(name);
    this.step({ kind: 'tick' });
  }

  onChange(listener: () => void, signal: AbortSignal): void {
    if (signal.aborted) return;
    this.listeners.add(listener);
    signal.addEventListener('abort', () => this.listeners.delete(listener), { once: true });
  }

  /** Lets the scheduler use these overflow queues until the session ends. */
  attach(overflowQueues: OverflowLender): void {
    this.overflowQueues = overflowQueues;
  }

  /** Ends the waits of the deliveries whose signal has aborted, so that they need no listeners of their own. */
  endSession(): void {
    this.overflowQueues = undefined;
    for (const ticket of this.scheduler.waiting) ticket.failIfAborted();
    this.step({ kind: 'session_ended' });
  }

  /** Returns the ticket of a new delivery. The caller must pass it to `close` in the end. */
  ticketFor(
    task: Task,
    rank: Rank,
    signal: AbortSignal,
    source: OverflowSource | undefined,
  ): Ticket {
    const demands: Demand[] = [];
    for (const limit of this.options.limits.values()) {
      const demand = limit.demandOf(task);
      if (demand) demands.push(demand);
    }
    return new Ticket(task, signal, rank, demands, source);
  }

  /**
   * Waits until the delivery has its task's lease, needs no execution, or must wait in RabbitMQ.
   *
   * @param isNew false if the delivery lost its lease and is trying again. If the task has been retried or
   *   dead-lettered in the meantime, the delivery is then treated as a plain duplicate.
   * @throws ClosedError when `ticket.signal` aborts
   */
  async enter(
    ticket: Ticket,
    span: ConsumerSpan | undefined,
    isNew: boolean,
  ): Promise<Admitted | Requeue | Spill> {
    const { task, arrival, signal } = ticket;
    const { cancelCheck, taskLeases, waitForRedis } = this.options;
    // The lease request checks for cancellations too, but only after the wait for the permits.
    if (cancelCheck.isNeeded && arrival.demands.length > 0)
      this.dropCanceled([ticket]).catch(() => undefined);
    const decision = ticket.isLocal ? decisionOnCopy(ticket) : await this.decide(ticket, 'arrived');
    if (decision.kind === 'requeue' || decision.kind === 'spill') return decision;
    if (decision.kind === 'drop') {
      const request = () => taskLeases.acquireLease(task, arrival.rank, decision.isBehind);
      const { kind } = (ticket.leaseReply = await waitForRedis(request, signal));
      // The task has begun through another delivery, for which this one may still have to stand in.
      if (kind === 'lease_held' || kind === 'waiting_for_key') {
        ticket.isCopy = true;
        return REQUEUE;
      }
    }
    const found = ticket.leaseReply as Admitted;
    const result = isNew ? found : asKnownDuplicate(found);
    span?.acquired(task, result);
    this.options.queueCounters.acquired(task, result);
    if (result.kind === 'acquired' && result.crashes > 0) {
      this.options.emit('lease_expired', { key: task.key, crashes: result.crashes });
    }
    return result;
  }

  /** Ends the waits of the deliveries that a cancellation covers. */
  async dropCanceled(tickets = this.scheduler.unleased): Promise<void> {
    const review = async (entry: Ticket) => {
      const verdict = await this.options.cancelCheck.readBatched(entry.task);
      if (verdict?.covers) this.step({ kind: 'canceled', entry });
    };
    await Promise.all(tickets.map(review));
  }

  /** The gate at which a leased task waits for a concurrency slot. Prefetch is no limit while the trigger reads ahead. */
  takeSlot(ticket: Ticket): GateVerdict<Requeue> | Promise<GateVerdict<Requeue>> {
    if (ticket.hasSlot || ticket.isLocal) return PASS;
    return this.decide(ticket, 'wants_slot').then((one) => (one.kind === 'requeue' ? one : PASS));
  }

  close(ticket: Ticket): void {
    // Free the slot first. Otherwise the next task of the same tenant would take it from a task that waits for it.
    this.step({ kind: 'closed', entry: ticket });
    ticket.endPermits();
  }

  step(input: Input<Ticket>): void {
    const commands = this.scheduler.step(input);
    if (this.executing) return void this.executing.push(...commands);
    this.executing = commands;
    try {
      for (const command of commands) this.execute(command);
    } finally {
      this.executing = undefined;
    }
  }

  private decide(ticket: Ticket, kind: 'arrived' | 'wants_slot'): Promise<Decision> {
    const decision = ticket.nextDecision();
    if (!ticket.failIfAborted()) this.step({ kind, entry: ticket });
    return decision;
  }

  private execute(command: Command<Ticket>): void {
    switch (command.kind) {
      case 'borrow_overflow':
        return void this.borrowOverflowQueue(command.backlogKey);
      case 'pull':
        return this.overflowQueues?.named(command.overflowQueue)?.pull();
      case 'overflow_filled':
        return this.overflowQueues?.named(command.overflowQueue)?.filled();
      case 'overflow_used':
        return this.overflowQueues?.named(command.overflowQueue)?.usedBy(command.backlogKey);
      case 'set_read_ahead':
        this.size = command.size;
        return this.listeners.forEach((listener) => listener());
      default:
        return this.executeFor(command.entry, command);
    }
  }

  private executeFor(ticket: Ticket, command: EntryCommand<Ticket>): void {
    // A delivery with a lease goes on even without its channel, because it has to use or release that lease.
    if (command.kind !== 'admit' && ticket.failIfAborted()) return;
    switch (command.kind) {
      case 'ask_permit':
        return void this.askPermit(ticket, command.demand, command.lead).catch(ticket.fail);
      case 'ask_lease':
        return void this.askLease(ticket, command.isBehind).catch(ticket.fail);
      case 'release_permits':
        return ticket.endPermits();
      case 'report_wait':
        return this.limitOf(command.demand).recordWait?.(ticket.task);
      default:
        return ticket.decide(command);
    }
  }

  private limitOf({ wait }: Demand): Limit {
    return this.options.limits.get(wait) as Limit;
  }

  private async askPermit(entry: Ticket, demand: Demand, lead: number): Promise<void> {
    const { line } = demand;
    const reply = await this.limitOf(demand).acquire(entry, {
      lead,
      ended: () => this.step({ kind: 'permit_ended', line }),
      changed: () => this.step({ kind: 'permits_changed', line }),
    });
    const rests = reply.kind === 'refused' && reply.waitMs > 0;
    if (reply.kind === 'granted') {
      entry.permits.push(reply.permit);
      this.step({ kind: 'permit_granted', entry });
    } else {
      this.step({ kind: 'permit_refused', entry, rests });
    }
    if (entry.failIfAborted() || !rests) return;
    await sleep(reply.waitMs, entry.signal);
    this.step({ kind: 'rested', entry });
  }

  private async askLease(entry: Ticket, isBehind: boolean): Promise<void> {
    const { taskLeases, setAside, waitForRedis, emit } = this.options;
    const { task, signal, arrival } = entry;
    const request = () => taskLeases.acquireLease(task, arrival.rank, isBehind);
    const found = (entry.leaseReply = await waitForRedis(request, signal));
    if (found.kind === 'lease_held' || found.kind === 'waiting_for_key') {
      if (signal.aborted) throw new ClosedError('closed');
      emit('waiting_for_lease', { key: task.key, askAgainMs: found.askAgainMs });
      this.watch(task.key);
    }
    const earlier = found.kind === 'waiting_for_key' ? found.earlier : undefined;
    this.step({ kind: 'lease_reply', entry, reply: leaseReplyOf(found), earlierIn: earlier?.lane });
    if (!earlier || !this.scheduler.isNextOfKey(entry)) return;
    // After a failure, the next poll tries again.
    const isGone = await setAside.forgetIfGone(task, arrival.rank, earlier).catch(() => false);
    if (isGone) this.step({ kind: 'key_changed', key: task.key });
  }

  private watch(key: string): void {
    const name = this.options.redis.keys.task(this.options.queueId, key);
    if (this.watchedKeys.has(name)) return;
    this.watchedKeys.set(name, key);
    // Notifications use another connection, so one may have overtaken the reply.
    this.step({ kind: 'key_changed', key });
  }

  private async borrowOverflowQueue(backlogKey: string): Promise<void> {
    const { overflowQueues } = this;
    const overflowQueue = await overflowQueues?.borrow(backlogKey);
    if (!overflowQueues || overflowQueues === this.overflowQueues)
      this.step({ kind: 'overflow_lent', backlogKey, overflowQueue });
  }
}

/**
 * A local copy waits for nothing. It asks for its lease directly, as a canceled delivery does, because in an outage the
 * waiting deliveries hold all slots. They may hold the permits too, so a task that needs one is left to its message.
 */
function decisionOnCopy({ arrival }: Ticket): Decision {
  const needsPermit = arrival.demands.some((demand) => !demand.isLifted?.());
  return needsPermit ? REQUEUE : { kind: 'drop', isBehind: false };
}

function leaseReplyOf(found: AcquireLeaseResult): LeaseReply {
  if (found.kind === 'waiting_for_key') return 'key';
  if (found.kind === 'lease_held') return found.running ? 'execution' : 'lease';
  return found.kind === 'acquired' ? 'acquired' : 'decided';
}

function asKnownDuplicate(found: Admitted): Admitted {
  if (found.kind === 'superseded') return { kind: 'duplicate', state: found.state };
  if (found.kind === 'dead_letter_published') return { kind: 'duplicate', state: 'dead_lettered' };
  return found;
}
