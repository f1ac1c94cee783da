/*
 * The part of the scheduler that keeps waiting deliveries from blocking the queue.
 *
 * The deliveries that wait without a concurrency slot form backlogs: one for each tenant or key, named by its backlog
 * key. They use up prefetch, so the trigger reads ahead by up to `capacity` deliveries. If more than that wait:
 *
 * 1. The largest backlog moves, in order, to an overflow queue. Its later tasks follow it until that queue is empty.
 *    The queue is read one task ahead of the running tasks.
 * 2. If no overflow queue is free, the last task of the largest backlog is deferred: it is requeued with a delay.
 *
 * Step 2 spares the tasks that wait for a key, unless the key is stalled. The message that they wait for may then be
 * behind them in the task queue.
 *
 * After a fault, an overflow queue may be out of order. If the next task of a key is somewhere in it, the queue is
 * searched: it is read on, and the tasks for which there is no room go to its back again.
 */
import { getOrInsert } from '../../../../base/core/maps';
import type { Rank } from '../../../../base/domain/message';
import { deferredFrom } from '../../../../base/messages/backlogKey';
import type { Requeue, Spill } from '../exits';
import { RENEWAL } from '../holdTimes';
import { Deferrals } from './deferrals';
import type { Entry } from './entry';
import { byRank, insert } from './line';
import type { Command, OverflowHead, OverflowInput, Surroundings } from './protocol';

/** How many deliveries may wait in memory per unit of prefetch. `backlogCapacityFor` clamps the total. */
const PLACES_PER_SLOT = 4;
const MIN_CAPACITY = 32;
export const MAX_CAPACITY = 400;
/**
 * How long a backlog's overflow queue is not read after one of its tasks was briefly requeued, so that the task is back
 * first.
 */
const RENEWAL_PAUSE_MS = 3 * RENEWAL.delayMs;

/**
 * A search moves each message through its overflow queue at most once in this time, because the sought task may be
 * gone.
 */
const SEARCH_ROUND_MS = 1000;

export const backlogCapacityFor = (prefetch: number): number =>
  Math.min(Math.max(PLACES_PER_SLOT * prefetch, MIN_CAPACITY), MAX_CAPACITY);

class QueueState {
  /** The backlog that uses the overflow queue. Undefined while it is empty. */
  backlogKey: string | undefined;
  /** The rank of the last message that was read. Before the first read, that of the first message. */
  front: Rank | undefined;
  /** The highest rank that this process has moved to the overflow queue since it was last empty. */
  back: Rank = '';
  /** The result of the last read. Undefined if the overflow queue was empty. */
  last: OverflowHead | undefined;
  /** The earliest time at which a search may read the next message. See `SEARCH_ROUND_MS`. */
  searchFrom = 0;
  /** Whether the reader waits for the command `pull`. */
  isReady = false;
  /** Whether a move has ended since the last `pull`, whose answer may therefore be out of date. */
  wasFilled = false;
  /** The entries that were read and have not started, and whether each has joined the backlog since. */
  readonly pulled = new Map<Entry, boolean>();

  constructor(readonly name: string) {}
}

/** What the handling of overflow queues needs from the rest of the scheduler. */
interface Lines<E extends Entry> {
  issue(command: Command<E>): void;
  evict(entry: E, exit: Requeue | Spill): void;
  isNextOfKey(entry: E): boolean;
  /** Whether other tasks in this process wait for the entry to take its turn at their key. */
  isAwaited(entry: E): boolean;
  keyChanged(key: string): void;
}

/** Whether the overflow queue may hold tasks that go before the entry. A retry goes before all of them. */
const isBehind = ({ arrival }: Entry, { name, front }: QueueState): boolean =>
  front !== undefined &&
  front < arrival.rank &&
  !arrival.isRetry &&
  arrival.fromOverflowQueue !== name;

export class Overflow<E extends Entry> {
  /** The backlogs by backlog key, each sorted by rank. */
  private readonly backlogs = new Map<string, E[]>();
  /**
   * The entries that count toward the capacity and can be evicted. The task that was read from the front of its
   * backlog's overflow queue is left out, because evicting it would put it behind the backlog's later tasks.
   */
  private readonly counted = new Set<E>();
  private readonly moving = new Map<E, QueueState>();
  private readonly overflowQueues = new Map<string, QueueState>();
  /** For each backlog, when its briefly requeued task is expected back. */
  private readonly returning = new Map<string, number>();
  private readonly deferrals: Deferrals;
  /**
   * The state of the request for a free overflow queue. `refused` lasts for one step, which defers the entries that
   * exceed the capacity. The next step may request one again.
   */
  private loan: 'none' | 'requested' | 'refused' = 'none';
  private readAhead = 0;

  constructor(
    private readonly surroundings: Surroundings<E>,
    private readonly lines: Lines<E>,
  ) {
    this.deferrals = new Deferrals(surroundings.maxDelayMs);
  }

  get entries(): E[] {
    return [...this.backlogs.values()].flat();
  }

  /** The number of deliveries that take up prefetch without a concurrency slot. */
  get size(): number {
    return this.counted.size + this.moving.size;
  }

  /**
   * Returns the overflow queue that a new delivery must join to stay behind the tasks that wait for the same permits.
   */
  queueAhead(entry: E, backlogKey: string): string | undefined {
    const overflowQueue = this.queueOf(backlogKey);
    const { waitedIn, isRetry, isRedelivered, demands } = entry.arrival;
    if (!overflowQueue || waitedIn === backlogKey || isRetry) return undefined;
    // A budget hold (`hasOwnBacklog`) moves tasks from this overflow queue to its own. A task that the hold lets
    // through returns only if this overflow queue has earlier tasks. Otherwise no task would start, and all would move
    // between the two overflow queues forever.
    const mayBeEarlier =
      isRedelivered || demands.slice(0, entry.granted).some(({ hasOwnBacklog }) => hasOwnBacklog);
    return !mayBeEarlier || isBehind(entry, overflowQueue) ? overflowQueue.name : undefined;
  }

  /** Returns the overflow queue for the entry's idempotency key, if it may hold tasks that must run first. */
  keyQueueAhead(entry: E): string | undefined {
    const overflowQueue = this.queueOf(entry.arrival.keyBacklog);
    return overflowQueue && isBehind(entry, overflowQueue) ? overflowQueue.name : undefined;
  }

  arrived(entry: E): void {
    this.sourceOf(entry)?.pulled.set(entry, false);
  }

  /** Adds an entry to the backlog of its `backlogKey`, which must not change until it is removed. */
  add(entry: E): void {
    const backlogKey = entry.backlogKey as string;
    const entries = getOrInsert(this.backlogs, backlogKey, () => []);
    if (entries.includes(entry)) return;
    const { waitedIn, isRedelivered } = entry.arrival;
    const source = this.sourceOf(entry);
    if (waitedIn === deferredFrom(backlogKey)) this.deferrals.returned(backlogKey);
    const isHead =
      source &&
      waitedIn === backlogKey &&
      (isRedelivered || entries.every((one) => this.counted.has(one)));
    if (!isHead) this.counted.add(entry);
    if (source?.pulled.has(entry)) source.pulled.set(entry, true);
    insert(entries, entry, byRank);
  }

  remove(entry: E): void {
    const { backlogKey } = entry;
    const entries = backlogKey === undefined ? undefined : this.backlogs.get(backlogKey);
    if (!entries?.includes(entry)) return;
    entries.splice(entries.indexOf(entry), 1);
    if (entries.length === 0) this.backlogs.delete(backlogKey as string);
    this.counted.delete(entry);
  }

  moves(entry: E, to: string): void {
    const overflowQueue = this.queueNamed(to);
    const { rank } = entry.arrival;
    overflowQueue.front ??= rank;
    if (rank > overflowQueue.back) overflowQueue.back = rank;
    this.moving.set(entry, overflowQueue);
  }

  /**
   * Stops reading the overflow queue of an entry's backlog while the entry is briefly requeued, so that it is not
   * overtaken.
   */
  awaitReturn({ backlogKey }: E): void {
    if (backlogKey !== undefined)
      this.returning.set(backlogKey, this.surroundings.now() + RENEWAL_PAUSE_MS);
  }

  /**
   * Stops tracking an entry that no longer waits in this process. If the entry was being moved to an overflow queue,
   * tells that queue's reader that a message has arrived.
   */
  forget(entry: E): void {
    this.sourceOf(entry)?.pulled.delete(entry);
    const overflowQueue = entry.backlogKey === undefined ? undefined : this.moving.get(entry);
    if (!overflowQueue) return;
    this.moving.delete(entry);
    overflowQueue.wasFilled = true;
    this.lines.issue({ kind: 'overflow_filled', overflowQueue: overflowQueue.name });
  }

  apply(input: OverflowInput): void {
    switch (input.kind) {
      case 'overflow_lent':
        this.loan = input.overflowQueue === undefined ? 'refused' : 'none';
        if (input.overflowQueue !== undefined)
          this.moveBacklog(input.backlogKey, this.queueNamed(input.overflowQueue));
        return;
      case 'overflow_reassigned':
        return this.assign(this.queueNamed(input.overflowQueue), input.backlogKey);
      case 'overflow_ready':
        this.queueNamed(input.overflowQueue).isReady = true;
        return;
      case 'overflow_read':
        return this.read(this.queueNamed(input.overflowQueue), input.head);
      case 'session_ended':
        this.loan = 'none';
        return this.overflowQueues.clear();
    }
  }

  /**
   * If the backlogs exceed the capacity, moves a backlog to its overflow queue, requests one, or defers a task.
   *
   * @returns whether any entry has left
   */
  makeRoom(): boolean {
    if (this.counted.size <= this.surroundings.capacity || this.loan === 'requested') return false;
    const backlogKey = this.longest((name) => this.movable(name))[0]?.backlogKey;
    const overflowQueue = backlogKey === undefined ? undefined : this.queueOf(backlogKey);
    if (backlogKey !== undefined && overflowQueue) {
      this.moveBacklog(backlogKey, overflowQueue);
      return true;
    }
    if (backlogKey === undefined || this.loan === 'refused') return this.deferOne();
    this.loan = 'requested';
    this.lines.issue({ kind: 'borrow_overflow', backlogKey });
    return false;
  }

  /** Issues the commands that bring in more deliveries. */
  finishStep(isTick: boolean): void {
    if (this.loan === 'refused') this.loan = 'none';
    if (isTick) {
      const now = this.surroundings.now();
      for (const [backlogKey, until] of this.returning)
        if (until <= now) this.returning.delete(backlogKey);
      this.deferrals.prune(now);
    }
    for (const overflowQueue of this.overflowQueues.values()) {
      if (!overflowQueue.isReady || !this.mayPull(overflowQueue)) continue;
      overflowQueue.isReady = overflowQueue.wasFilled = false;
      this.lines.issue({ kind: 'pull', overflowQueue: overflowQueue.name });
    }
    if (this.size === this.readAhead && !isTick) return;
    this.readAhead = this.size;
    this.lines.issue({ kind: 'set_read_ahead', size: this.size });
  }

  // Overflow queues

  private queueNamed(name: string): QueueState {
    return getOrInsert(this.overflowQueues, name, () => new QueueState(name));
  }

  private queueOf(backlogKey: string): QueueState | undefined {
    for (const overflowQueue of this.overflowQueues.values())
      if (overflowQueue.backlogKey === backlogKey) return overflowQueue;
    return undefined;
  }

  private sourceOf({ arrival: { fromOverflowQueue } }: E): QueueState | undefined {
    return fromOverflowQueue === undefined ? undefined : this.overflowQueues.get(fromOverflowQueue);
  }

  private read(overflowQueue: QueueState, head: OverflowHead | undefined): void {
    overflowQueue.last = head;
    overflowQueue.searchFrom = head ? this.surroundings.now() + SEARCH_ROUND_MS - head.ageMs : 0;
    // An empty reply does not free the overflow queue if a message may have entered it after the read.
    if (!head && (overflowQueue.wasFilled || [...this.moving.values()].includes(overflowQueue)))
      return;
    overflowQueue.front = head?.rank;
    if (!head) overflowQueue.back = '';
    this.assign(overflowQueue, head && (overflowQueue.backlogKey ?? head.backlogKey));
  }

  private assign(overflowQueue: QueueState, backlogKey: string | undefined): void {
    const [first] = this.backlogs.get(overflowQueue.backlogKey ?? '') ?? [];
    if (first) this.lines.keyChanged(first.arrival.key);
    if (backlogKey !== overflowQueue.backlogKey)
      this.lines.issue({ kind: 'overflow_used', overflowQueue: overflowQueue.name, backlogKey });
    overflowQueue.backlogKey = backlogKey;
  }

  /**
   * Whether the overflow queue must be searched, because the next task of a key waits for an earlier task that is in
   * it.
   */
  private isSought(overflowQueue: QueueState): boolean {
    if (this.surroundings.now() < overflowQueue.searchFrom) return false;
    if (this.entries.some(({ seeks }) => seeks === overflowQueue.name)) return true;
    const first = this.backlogs.get(overflowQueue.backlogKey ?? '')?.find(({ isCopy }) => !isCopy);
    return (
      first?.waitsFor === 'key' && isBehind(first, overflowQueue) && this.lines.isNextOfKey(first)
    );
  }

  private mayPull(overflowQueue: QueueState): boolean {
    const { name, front = '', last, pulled } = overflowQueue;
    for (const hasWaited of pulled.values()) if (!hasWaited) return false;
    // RabbitMQ may requeue messages out of order, so a redelivered task could be waiting for one that is still unread.
    const backlogKey = last?.backlogKey ?? overflowQueue.backlogKey;
    if (last?.isRedelivered || backlogKey === undefined) return true;
    if (this.returning.has(backlogKey)) return false;
    const goesFirst = ({ arrival }: E) =>
      arrival.fromOverflowQueue === name || arrival.rank <= front;
    const ahead = this.backlogs.get(backlogKey)?.filter(goesFirst) ?? [];
    if (ahead.some(({ waitsFor }) => waitsFor !== 'key')) return false;
    return (
      (ahead.length === 0 || this.isSought(overflowQueue)) && !this.holdsTooMany(overflowQueue)
    );
  }

  /**
   * Limits the deliveries from overflow queues, to which RabbitMQ's prefetch does not apply. Redelivered messages do
   * not count: they are read without a pause, so they could use up the limit and stall the other overflow queues.
   */
  private holdsTooMany(overflowQueue: QueueState): boolean {
    if (overflowQueue.pulled.size === 0) return false;
    const { capacity } = this.surroundings;
    const countIn = ({ pulled }: QueueState) =>
      [...pulled.keys()].filter(({ arrival }) => !arrival.isRedelivered).length;
    let surplus = 0;
    for (const one of this.overflowQueues.values()) surplus += Math.max(0, countIn(one) - 1);
    return this.counted.size > capacity || (countIn(overflowQueue) > 0 && surplus > capacity);
  }

  // Eviction

  /**
   * Returns the longest list that `leaving` gives for any backlog. In a tie, the backlog that began to wait first is
   * chosen, so that new backlogs get room.
   */
  private longest(leaving: (backlogKey: string) => E[]): E[] {
    let longest: E[] = [];
    for (const [backlogKey, entries] of this.backlogs) {
      const chosen = entries.length > longest.length ? leaving(backlogKey) : [];
      if (chosen.length > longest.length) longest = chosen;
    }
    return longest;
  }

  /** Returns the entries of a backlog that may move to the back of its overflow queue. */
  private movable(backlogKey: string): E[] {
    const overflowQueue = this.queueOf(backlogKey);
    const entries = this.backlogs.get(backlogKey) ?? [];
    const isSearched = overflowQueue && entries.some(({ seeks }) => seeks === overflowQueue.name);
    const movable = entries.filter((entry) => {
      const { keyBacklog, waitedIn, isRetry, rank } = entry.arrival;
      if (entry.step !== 'in_line' || !this.counted.has(entry)) return false;
      // The next task of a key stays, because all others wait for it.
      const isFollower = entry.waitsFor === 'key' && !this.lines.isNextOfKey(entry);
      if (backlogKey === keyBacklog && !isFollower) return false;
      if (!overflowQueue || isSearched || isRetry) return true;
      // A tenant's task must not move behind a later one. Only the order of a key is restored by a search.
      if (backlogKey !== keyBacklog && rank < overflowQueue.back) return false;
      return waitedIn !== backlogKey && isBehind(entry, overflowQueue);
    });
    // During a search, move only the latest task. The earlier tasks will run soon, and would need another search.
    return isSearched ? movable.slice(-1) : movable;
  }

  private moveBacklog(backlogKey: string, overflowQueue: QueueState): void {
    const entries = this.movable(backlogKey);
    this.assign(overflowQueue, backlogKey);
    for (const entry of entries)
      this.lines.evict(entry, { kind: 'spill', overflowQueue: overflowQueue.name });
  }

  private deferOne(): boolean {
    const now = this.surroundings.now();
    const last = this.longest((backlogKey) => {
      const entries = this.backlogs.get(backlogKey) ?? [];
      const isStalled = entries.some(({ stallsAt }) => stallsAt <= now);
      return entries.filter(
        (entry) =>
          (entry.step === 'in_line' || entry.step === 'watching_lease') &&
          this.counted.has(entry) &&
          // Never defer a task while later tasks with its key wait for it. If those tasks filled the backlog, this task
          // would be deferred each time that it came back, and none of them would run.
          !this.lines.isAwaited(entry) &&
          (isStalled || entry.waitsFor !== 'key'),
      );
    }).at(-1);
    if (last?.backlogKey === undefined) return false;
    const delayMs = this.deferrals.defer(last.backlogKey, now, this.surroundings.random());
    this.lines.evict(last, { kind: 'requeue', delayMs });
    last.backlogKey = deferredFrom(last.backlogKey);
    return true;
  }
}
