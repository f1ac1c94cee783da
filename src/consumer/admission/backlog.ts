import type { Alarm } from '../../core/alarm';
import { HEADER } from '../../domain/names';
import type { Task } from '../../domain/task';
import { deferredFrom } from '../../messages/backlogGroup';
import type { Deferrals } from './deferrals';
import type { Requeue, Spill } from './gate';
import { RENEWAL } from './holdTimes';
import type { Ticket } from './ticket';
import { goesBefore, type Position, positionOf } from './waitQueues';

/** An overflow queue (`SpillLane`) in use. It holds the waiting tasks of one tenant or idempotency key in RabbitMQ. */
export interface OpenLane {
  readonly queue: string;
  /**
   * The send time of the last task that was read from this queue, as Unix time in ms. Before the first read, it is the
   * send time of the queue's first task.
   */
  readonly front: number;
  /** Announces that a task is being moved into this overflow queue. Call the returned function when the move ends. */
  expect(sentAt: number): () => void;
}

/** Finds or opens the overflow queue for the waiting tasks of a tenant or idempotency key. See `SpillLanes`. */
export interface Lanes {
  find(group: string): OpenLane | undefined;
  /** Assigns a free overflow queue to a tenant or key. Resolves to undefined if none is free. Never rejects. */
  open(group: string): Promise<OpenLane | undefined>;
}

/**
 * Where a delivery is sent when too many are waiting in this process: to an overflow queue (`lane`), which keeps the
 * tasks in order, or to the delay queues, which do not.
 */
type Exit = 'lane' | 'delay';

/** A delivery's handle to its entry in the backlog. */
export interface Place {
  /** Set when the delivery is evicted from a full backlog. Says whether to requeue it or move it to another queue. */
  readonly eviction: Requeue | Spill | undefined;
  /**
   * What the delivery is waiting for:
   *
   * - `tenant`: its tenant's limits to allow another task, or an n8n slot
   * - `key`: the end of an earlier task with the same idempotency key
   * - `stalled_key`: like `key`, but the earlier task is not running in this process
   * - `lease`: the lease on its own task. Later tasks with the same key may be waiting for this task
   */
  waitsFor: 'tenant' | 'key' | 'stalled_key' | 'lease';
  leave(): void;
}

interface Entry extends Place {
  eviction: Requeue | Spill | undefined;
  readonly ticket: Ticket;
  readonly group: string;
  readonly position: Position;
  /**
   * Whether the entry counts toward the backlog's capacity and can be evicted. False if the task was read back from the
   * overflow queue of this same `group`.
   */
  readonly isCounted: boolean;
  readonly waiter: Alarm;
  /** Whether the task must stay in this process, because appending it to the overflow queue would break the order. */
  isAhead: boolean;
}

const PLACES_PER_SLOT = 4;
const MIN_CAPACITY = 32;
const MAX_CAPACITY = 400;
/**
 * How long to stop reading a tenant's or key's overflow queue after `renew` has briefly requeued one of its tasks. The
 * pause lets that task return before later tasks can overtake it.
 */
const RENEWAL_PAUSE_MS = 3 * RENEWAL.delayMs;

export const backlogCapacityFor = (prefetch: number): number =>
  Math.min(Math.max(PLACES_PER_SLOT * prefetch, MIN_CAPACITY), MAX_CAPACITY);

/**
 * Tracks unacknowledged deliveries that cannot start yet, because their tenant is at its limit or an earlier task has
 * the same idempotency key. They use no concurrency slot. The deliveries of one tenant or key form a group.
 *
 * Waiting deliveries use up the prefetch, so the consumer raises the prefetch by up to `capacity`. If more than
 * `capacity` deliveries wait, they keep runnable tasks from being delivered. The backlog then makes room:
 *
 * 1. The largest group moves, in order, to an overflow queue in RabbitMQ. The group's later tasks also go there until
 *    that queue is empty.
 * 2. If no overflow queue is free, the newest task of the largest group is requeued with a delay, and loses its
 *    position.
 *
 * Step 2 normally skips tasks that wait for an idempotency key, because their order matters more than an idle slot. It
 * does requeue them if the task that holds the key is not running in this process. That task's retry or redelivery may
 * be stuck behind them in the queue.
 */
export class Backlog {
  /** The waiting deliveries of each group (tenant or key), sorted by send time. */
  private readonly groups = new Map<string, Entry[]>();
  /** For each tenant or key, when the task that `renew` requeued is expected back (`performance.now()`). */
  private readonly renewing = new Map<string, number>();
  /**
   * For each overflow queue, how many fetched deliveries are not yet running or settled. Includes evicted deliveries.
   */
  private readonly pulled = new Map<string, number>();
  private readonly listeners = new Set<() => void>();
  private lanes: Lanes | undefined;
  private isMakingRoom = false;
  /**
   * Resolves once the most recently evicted deliveries have been published. Later tasks await this to stay in order.
   */
  private evicted: Promise<void> = Promise.resolve();
  /** Number of waiting deliveries that count toward `capacity`. See `Entry.isCounted`. */
  count = 0;
  /** Number of deliveries that are being moved to an overflow queue. */
  moving = 0;

  constructor(
    readonly capacity: number,
    private readonly deferrals: Deferrals,
  ) {}

  /**
   * The send time of the longest-waiting task, as Unix time in ms. Retries and replays are ignored, because they were
   * sent long before they started waiting.
   */
  get oldestSentAt(): number | undefined {
    const times = [...this.groups.values()].flat().flatMap(({ ticket: { task } }) => {
      const isFirstAttempt =
        task.replays === undefined && !(HEADER.attempt in task.delivery.headers);
      return isFirstAttempt ? task.firstSeen : [];
    });
    return times.length > 0 ? Math.min(...times) : undefined;
  }

  /** Lets the backlog move excess deliveries to these overflow queues, until the signal aborts. */
  attach(lanes: Lanes, signal: AbortSignal): void {
    if (signal.aborted) return;
    this.lanes = lanes;
    signal.addEventListener('abort', () => (this.lanes = undefined), { once: true });
  }

  /** Calls the listener after each change, and on each `poll`, until the signal aborts. */
  onChange(listener: () => void, signal: AbortSignal): void {
    if (signal.aborted) return;
    this.listeners.add(listener);
    signal.addEventListener('abort', () => this.listeners.delete(listener), { once: true });
  }

  /** Removes expired bookkeeping and notifies the listeners. Must be called periodically. */
  poll(): void {
    const now = performance.now();
    for (const [group, until] of this.renewing) if (until <= now) this.renewing.delete(group);
    this.deferrals.prune(now);
    this.changed();
  }

  /**
   * Returns the overflow queue that a new delivery must join to stay behind earlier tasks of its tenant or key. Returns
   * undefined if the delivery can stay in this process.
   */
  laneAhead(ticket: Ticket, group: string): OpenLane | undefined {
    const lane = this.lanes?.find(group);
    return lane && !hasHadTurn(ticket, group, lane) ? lane : undefined;
  }

  /** Whether older tasks of the same tenant or key may still be in an overflow queue. They must run first. */
  isBehindLane({ task, turn, rank }: Ticket, group: string): boolean {
    const lane = this.lanes?.find(group);
    if (!lane || turn?.lane === lane.queue || isRetry(task)) return false;
    return lane.front < rank;
  }

  /**
   * Directs a new delivery to an overflow queue. First waits until previously evicted deliveries have been republished,
   * so that the new delivery cannot overtake them.
   */
  async follow(ticket: Ticket, group: string, lane: OpenLane): Promise<Spill> {
    const spill = this.spill(ticket, group, lane);
    await this.evicted;
    return spill;
  }

  /** Adds a waiting delivery under its tenant or key, in send order. `waiter` is woken if the delivery is evicted. */
  add(ticket: Ticket, group: string, waiter: Alarm): Place {
    const { task, turn } = ticket;
    if (ticket.waitedIn === deferredFrom(group)) this.deferrals.returned(group);
    const entry: Entry = {
      ticket,
      group,
      waiter,
      position: positionOf(ticket.rank, task),
      isCounted: turn?.group !== group,
      isAhead: this.lanes?.find(group) !== undefined && !isRetry(task),
      eviction: undefined,
      waitsFor: 'tenant',
      leave: () => {
        ticket.isWaiting = false;
        if (!entry.eviction) this.remove(entry);
        this.changed();
      },
    };
    const entries = this.groups.get(group) ?? [];
    this.groups.set(group, entries);
    const before = entries.findLastIndex(({ position }) => goesBefore(position, entry.position));
    entries.splice(before + 1, 0, entry);
    if (entry.isCounted) this.count += 1;
    ticket.group = group;
    ticket.isWaiting = true;
    turn?.waits();
    this.changed();
    return entry;
  }

  /**
   * Returns the decision to requeue a delivery briefly, because it has been unacknowledged for too long. Also pauses
   * reading from the overflow queue of its tenant or key, so that later tasks do not overtake it.
   */
  renew({ group }: Ticket): Requeue {
    if (group !== undefined) this.renewing.set(group, performance.now() + RENEWAL_PAUSE_MS);
    return RENEWAL;
  }

  /**
   * Adds a delivery to the count of deliveries fetched from the overflow queue `lane`. Once the delivery is running or
   * settled, call the returned function (idempotent) to subtract it again.
   */
  pulledFrom(lane: string): () => void {
    const { pulled } = this;
    pulled.set(lane, (pulled.get(lane) ?? 0) + 1);
    let isCounted = true;
    return () => {
      if (!isCounted) return;
      isCounted = false;
      const left = (pulled.get(lane) ?? 0) - 1;
      if (left > 0) pulled.set(lane, left);
      else pulled.delete(lane);
      this.changed();
    };
  }

  /**
   * Whether to pause fetching the tasks of `group` (a tenant or idempotency key) from their overflow queue in RabbitMQ.
   * Fetching pauses while a task that must run before them has yet to start, or while this process already holds too
   * many waiting tasks in memory.
   */
  holdsUp({ queue, front }: OpenLane, group: string): boolean {
    const isOwn = ({ ticket }: Entry) => ticket.turn?.lane === queue;
    const isEarlier = (entry: Entry) => isOwn(entry) || entry.position.rank <= front;
    if (this.renewing.has(group) || this.groups.get(group)?.some(isEarlier)) return true;
    // Limit how many deliveries are fetched from overflow queues, because RabbitMQ's prefetch does not apply to
    // `basic.get`. Evicted deliveries count too: they stay unacknowledged until their republished copy is confirmed.
    const pulled = [...this.pulled.values()].reduce((sum, count) => sum + count, 0);
    if (this.pulled.has(queue) && pulled > this.capacity + this.pulled.size) return true;
    return this.count > this.capacity && [...this.groups.values()].some((all) => all.some(isOwn));
  }

  private changed(): void {
    for (const listener of this.listeners) listener();
    if (this.count > this.capacity && !this.isMakingRoom) void this.makeRoom();
  }

  private async makeRoom(): Promise<void> {
    this.isMakingRoom = true;
    // Yield, so that the caller of `add` can set `waitsFor` on its new entry before entries are chosen for eviction.
    await Promise.resolve();
    while (this.count > this.capacity) {
      const group = this.longest('lane')[0]?.group;
      const lane = group === undefined ? undefined : await this.lanes?.open(group);
      if (group !== undefined && lane) this.moveGroup(group, lane);
      else if (this.count <= this.capacity || !this.deferOne()) break;
    }
    this.isMakingRoom = false;
  }

  private moveGroup(group: string, lane: OpenLane): void {
    const entries = [...(this.groups.get(group) ?? [])];
    const [first] = entries;
    // If these tasks share an idempotency key, the first task must stay in this process. Redis has recorded that it
    // runs next, so all other tasks with that key wait for it. Putting it behind them in the overflow queue would
    // deadlock.
    if (first && first.waitsFor !== 'tenant') first.isAhead = true;
    // Do not move tasks that are in the middle of a request, for example to Redis for their lease. They would reach the
    // overflow queue late, and so out of order.
    for (const entry of entries) entry.isAhead ||= !entry.waiter.isAsleep;
    for (const entry of leavingBy('lane', entries))
      this.evict(entry, this.spill(entry.ticket, group, lane));
    this.evicted = new Promise((resolve) => setImmediate(resolve));
  }

  /** Requeues, with a delay, the newest task of the busiest tenant or key. Returns false if no task is eligible. */
  private deferOne(): boolean {
    const last = this.longest('delay').at(-1);
    if (!last) return false;
    last.ticket.group = deferredFrom(last.group);
    this.evict(last, { kind: 'requeue', delayMs: this.deferrals.defer(last.group) });
    return true;
  }

  /**
   * Finds the tenant or key with the most entries that may be evicted to `exit`, and returns those entries. A tie goes
   * to the tenant or key that entered the backlog first, which leaves room for newcomers.
   */
  private longest(exit: Exit): Entry[] {
    let longest: Entry[] = [];
    for (const entries of this.groups.values()) {
      if (entries.length <= longest.length) continue;
      const chosen = leavingBy(exit, entries);
      if (chosen.length > longest.length) longest = chosen;
    }
    return longest;
  }

  private spill(ticket: Ticket, group: string, lane: OpenLane): Spill {
    const arrived = lane.expect(ticket.rank);
    this.moving += 1;
    ticket.group = group;
    ticket.onClosed = () => {
      this.moving -= 1;
      arrived();
    };
    this.changed();
    return { kind: 'spill', lane: lane.queue };
  }

  private evict(entry: Entry, eviction: Requeue | Spill): void {
    entry.eviction = eviction;
    this.remove(entry);
    entry.waiter.wake();
  }

  private remove(entry: Entry): void {
    const entries = this.groups.get(entry.group) ?? [];
    entries.splice(entries.indexOf(entry), 1);
    if (entries.length === 0) this.groups.delete(entry.group);
    if (entry.isCounted) this.count -= 1;
  }
}

/** Filters `entries` down to those that may be evicted to the destination `exit`. */
function leavingBy(exit: Exit, entries: readonly Entry[]): Entry[] {
  const counted = entries.filter(({ isCounted }) => isCounted);
  // If a task is waiting for its lease, never move it to the overflow queue. Tasks in that queue may be waiting for it
  // to end, so putting it behind them would deadlock.
  if (exit === 'lane') return counted.filter((one) => !one.isAhead && one.waitsFor !== 'lease');
  const isStalled = entries.some(({ waitsFor }) => waitsFor === 'stalled_key');
  return counted.filter(({ waitsFor }) => isStalled || waitsFor !== 'key');
}

const isRetry = ({ delivery }: Task): boolean => HEADER.attempt in delivery.headers;

/**
 * Whether a task may skip the overflow queue of its `group` (a tenant or idempotency key). It may if:
 *
 * - it already waited in this group during an earlier delivery, or
 * - it is a retry, or
 * - it was redelivered, and is at least as old as the task at the front of the overflow queue.
 */
function hasHadTurn({ task, waitedIn, rank }: Ticket, group: string, { front }: OpenLane): boolean {
  if (waitedIn === group || isRetry(task)) return true;
  return task.delivery.redelivered && rank <= front;
}
