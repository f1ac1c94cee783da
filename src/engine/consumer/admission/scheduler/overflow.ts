/*
 * The part of the scheduler that keeps waiting deliveries from blocking the queue.
 *
 * The deliveries that wait without a concurrency slot are the backlog. Those of one tenant or key form a group. They
 * use up prefetch, so the trigger reads ahead by up to `capacity` deliveries. If more than that wait:
 *
 * 1. The largest group moves, in order, to an overflow queue (`lane`). Its later tasks follow it until the lane is
 *    empty. The lane is read one task ahead of the running tasks.
 * 2. If no lane is free, the last task of the largest group is deferred: it is requeued with a delay.
 *
 * Step 2 spares the tasks that wait for a key, unless the key is stalled. The message that they wait for may then be
 * behind them in the queue.
 *
 * After a fault, a lane may be out of order. If the next task of a key is somewhere in it, the lane is searched: it is
 * read on, and the tasks for which there is no room go to its back again.
 */
import { getOrInsert } from '../../../../base/core/maps';
import type { Rank } from '../../../../base/domain/message';
import { deferredFrom } from '../../../../base/messages/backlogKey';
import type { Requeue, Spill } from '../exits';
import { RENEWAL } from '../holdTimes';
import { Deferrals } from './deferrals';
import type { Entry } from './entry';
import { byRank, insert } from './line';
import type { Command, LaneHead, LaneInput, Surroundings } from './protocol';

/** How many deliveries may wait in memory per unit of prefetch. `backlogCapacityFor` clamps the total. */
const PLACES_PER_SLOT = 4;
const MIN_CAPACITY = 32;
export const MAX_CAPACITY = 400;
/** How long a group's lane is not read after one of its tasks was briefly requeued, so that the task is back first. */
const RENEWAL_PAUSE_MS = 3 * RENEWAL.delayMs;

/** A search moves each message through its lane at most once in this time, because the sought task may be gone. */
const SEARCH_ROUND_MS = 1000;

export const backlogCapacityFor = (prefetch: number): number =>
  Math.min(Math.max(PLACES_PER_SLOT * prefetch, MIN_CAPACITY), MAX_CAPACITY);

class Lane {
  /** The group that uses the lane. Undefined while it is empty. */
  group: string | undefined;
  /** The rank of the last message that was read. Before the first read, that of the first message. */
  front: Rank | undefined;
  /** The highest rank that this process has moved to the lane since it was last empty. */
  back: Rank = '';
  /** The result of the last read. Undefined if the lane was empty. */
  last: LaneHead | undefined;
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

/** What this part needs from the rest of the scheduler. */
interface Lines<E extends Entry> {
  issue(command: Command<E>): void;
  evict(entry: E, exit: Requeue | Spill): void;
  isNextOfKey(entry: E): boolean;
  /** Whether other tasks in this process wait for the entry to take its turn at their key. */
  isAwaited(entry: E): boolean;
  keyChanged(key: string): void;
}

/** Whether the lane may hold tasks that go before the entry. A retry goes before all of them. */
const isBehind = ({ arrival }: Entry, { name, front }: Lane): boolean =>
  front !== undefined && front < arrival.rank && !arrival.isRetry && arrival.fromLane !== name;

export class Overflow<E extends Entry> {
  /** The backlog by group, sorted by rank. */
  private readonly groups = new Map<string, E[]>();
  /**
   * The entries that count toward the capacity and can be evicted. The task that was read from the front of its group's
   * lane is left out, because evicting it would put it behind the group's later tasks.
   */
  private readonly counted = new Set<E>();
  private readonly moving = new Map<E, Lane>();
  private readonly lanes = new Map<string, Lane>();
  /** For each group, when its briefly requeued task is expected back. */
  private readonly returning = new Map<string, number>();
  private readonly deferrals: Deferrals;
  /**
   * The state of the request for a free lane. `refused` lasts for one step, which defers the entries that exceed the
   * capacity. The next step may request a lane again.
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
    return [...this.groups.values()].flat();
  }

  /** The number of deliveries that take up prefetch without a concurrency slot. */
  get size(): number {
    return this.counted.size + this.moving.size;
  }

  /** Returns the lane that a new delivery must join to stay behind the tasks that wait for the same permits. */
  laneAhead(entry: E, group: string): string | undefined {
    const lane = this.laneOf(group);
    const { waitedIn, isRetry, isRedelivered, demands } = entry.arrival;
    if (!lane || waitedIn === group || isRetry) return undefined;
    // A budget hold (`hasOwnGroup`) moves tasks from this lane to its own. A task that the hold lets through returns only
    // if this lane has earlier tasks. Otherwise no task would start, and all would move between the two lanes forever.
    const mayBeEarlier =
      isRedelivered || demands.slice(0, entry.granted).some(({ hasOwnGroup }) => hasOwnGroup);
    return !mayBeEarlier || isBehind(entry, lane) ? lane.name : undefined;
  }

  /** Returns the lane of the entry's key, if it may hold earlier tasks. */
  keyLaneAhead(entry: E): string | undefined {
    const lane = this.laneOf(entry.arrival.keyGroup);
    return lane && isBehind(entry, lane) ? lane.name : undefined;
  }

  arrived(entry: E): void {
    this.sourceOf(entry)?.pulled.set(entry, false);
  }

  /** Adds an entry to the backlog under its `group`, which must not change until it is removed. */
  add(entry: E): void {
    const group = entry.group as string;
    const entries = getOrInsert(this.groups, group, () => []);
    if (entries.includes(entry)) return;
    const { waitedIn, isRedelivered } = entry.arrival;
    const source = this.sourceOf(entry);
    if (waitedIn === deferredFrom(group)) this.deferrals.returned(group);
    const isHead =
      source &&
      waitedIn === group &&
      (isRedelivered || entries.every((one) => this.counted.has(one)));
    if (!isHead) this.counted.add(entry);
    if (source?.pulled.has(entry)) source.pulled.set(entry, true);
    insert(entries, entry, byRank);
  }

  remove(entry: E): void {
    const { group } = entry;
    const entries = group === undefined ? undefined : this.groups.get(group);
    if (!entries?.includes(entry)) return;
    entries.splice(entries.indexOf(entry), 1);
    if (entries.length === 0) this.groups.delete(group as string);
    this.counted.delete(entry);
  }

  moves(entry: E, to: string): void {
    const lane = this.laneNamed(to);
    const { rank } = entry.arrival;
    lane.front ??= rank;
    if (rank > lane.back) lane.back = rank;
    this.moving.set(entry, lane);
  }

  /** Stops reading the lane of an entry's group while the entry is briefly requeued, so that it is not overtaken. */
  awaitReturn({ group }: E): void {
    if (group !== undefined) this.returning.set(group, this.surroundings.now() + RENEWAL_PAUSE_MS);
  }

  /** Called when the entry runs or is closed. */
  forget(entry: E): void {
    this.sourceOf(entry)?.pulled.delete(entry);
    const lane = entry.group === undefined ? undefined : this.moving.get(entry);
    if (!lane) return;
    this.moving.delete(entry);
    lane.wasFilled = true;
    this.lines.issue({ kind: 'lane_filled', lane: lane.name });
  }

  apply(input: LaneInput): void {
    switch (input.kind) {
      case 'lane_lent':
        this.loan = input.lane === undefined ? 'refused' : 'none';
        if (input.lane !== undefined) this.moveGroup(input.group, this.laneNamed(input.lane));
        return;
      case 'lane_reassigned':
        return this.assign(this.laneNamed(input.lane), input.group);
      case 'lane_ready':
        this.laneNamed(input.lane).isReady = true;
        return;
      case 'lane_read':
        return this.read(this.laneNamed(input.lane), input.head);
      case 'lanes_closed':
        this.loan = 'none';
        return this.lanes.clear();
    }
  }

  /**
   * If the backlog exceeds its capacity, moves a group to its lane, requests a lane, or defers a task.
   *
   * @returns whether any entry has left
   */
  makeRoom(): boolean {
    if (this.counted.size <= this.surroundings.capacity || this.loan === 'requested') return false;
    const group = this.longest((name) => this.movable(name))[0]?.group;
    const lane = group === undefined ? undefined : this.laneOf(group);
    if (group !== undefined && lane) {
      this.moveGroup(group, lane);
      return true;
    }
    if (group === undefined || this.loan === 'refused') return this.deferOne();
    this.loan = 'requested';
    this.lines.issue({ kind: 'borrow_lane', group });
    return false;
  }

  /** Issues the commands that bring in more deliveries. */
  finishStep(isTick: boolean): void {
    if (this.loan === 'refused') this.loan = 'none';
    if (isTick) {
      const now = this.surroundings.now();
      for (const [group, until] of this.returning) if (until <= now) this.returning.delete(group);
      this.deferrals.prune(now);
    }
    for (const lane of this.lanes.values()) {
      if (!lane.isReady || !this.mayPull(lane)) continue;
      lane.isReady = lane.wasFilled = false;
      this.lines.issue({ kind: 'pull', lane: lane.name });
    }
    if (this.size === this.readAhead && !isTick) return;
    this.readAhead = this.size;
    this.lines.issue({ kind: 'set_read_ahead', size: this.size });
  }

  // Lanes

  private laneNamed(name: string): Lane {
    return getOrInsert(this.lanes, name, () => new Lane(name));
  }

  private laneOf(group: string): Lane | undefined {
    for (const lane of this.lanes.values()) if (lane.group === group) return lane;
    return undefined;
  }

  private sourceOf({ arrival: { fromLane } }: E): Lane | undefined {
    return fromLane === undefined ? undefined : this.lanes.get(fromLane);
  }

  private read(lane: Lane, head: LaneHead | undefined): void {
    lane.last = head;
    lane.searchFrom = head ? this.surroundings.now() + SEARCH_ROUND_MS - head.ageMs : 0;
    // An empty reply does not free the lane if a message may have entered it after the read.
    if (!head && (lane.wasFilled || [...this.moving.values()].includes(lane))) return;
    lane.front = head?.rank;
    if (!head) lane.back = '';
    this.assign(lane, head && (lane.group ?? head.group));
  }

  private assign(lane: Lane, group: string | undefined): void {
    const [first] = this.groups.get(lane.group ?? '') ?? [];
    if (first) this.lines.keyChanged(first.arrival.key);
    if (group !== lane.group) this.lines.issue({ kind: 'lane_used', lane: lane.name, group });
    lane.group = group;
  }

  /** Whether the lane must be searched, because the next task of a key waits for an earlier task that is in it. */
  private isSought(lane: Lane): boolean {
    if (this.surroundings.now() < lane.searchFrom) return false;
    if (this.entries.some(({ seeks }) => seeks === lane.name)) return true;
    const first = this.groups.get(lane.group ?? '')?.find(({ isCopy }) => !isCopy);
    return first?.waitsFor === 'key' && isBehind(first, lane) && this.lines.isNextOfKey(first);
  }

  private mayPull(lane: Lane): boolean {
    const { name, front = '', last, pulled } = lane;
    for (const hasWaited of pulled.values()) if (!hasWaited) return false;
    // RabbitMQ may requeue messages out of order, so a redelivered task could be waiting for one that is still unread.
    const group = last?.group ?? lane.group;
    if (last?.isRedelivered || group === undefined) return true;
    if (this.returning.has(group)) return false;
    const goesFirst = ({ arrival }: E) => arrival.fromLane === name || arrival.rank <= front;
    const ahead = this.groups.get(group)?.filter(goesFirst) ?? [];
    if (ahead.some(({ waitsFor }) => waitsFor !== 'key')) return false;
    return (ahead.length === 0 || this.isSought(lane)) && !this.holdsTooMany(lane);
  }

  /**
   * Limits the deliveries from lanes, to which RabbitMQ's prefetch does not apply. Redelivered messages do not count:
   * they are read without a pause, so they could use up the limit and stall the other lanes.
   */
  private holdsTooMany(lane: Lane): boolean {
    if (lane.pulled.size === 0) return false;
    const { capacity } = this.surroundings;
    const countIn = ({ pulled }: Lane) =>
      [...pulled.keys()].filter(({ arrival }) => !arrival.isRedelivered).length;
    let surplus = 0;
    for (const one of this.lanes.values()) surplus += Math.max(0, countIn(one) - 1);
    return this.counted.size > capacity || (countIn(lane) > 0 && surplus > capacity);
  }

  // Eviction

  /**
   * Returns the longest list that `leaving` gives for any group. In a tie, the group that began to wait first is chosen,
   * so that new groups get a place in the backlog.
   */
  private longest(leaving: (group: string) => E[]): E[] {
    let longest: E[] = [];
    for (const [group, entries] of this.groups) {
      const chosen = entries.length > longest.length ? leaving(group) : [];
      if (chosen.length > longest.length) longest = chosen;
    }
    return longest;
  }

  /** Returns the entries of a group that may move to the back of its lane. */
  private movable(group: string): E[] {
    const lane = this.laneOf(group);
    const entries = this.groups.get(group) ?? [];
    const isSearched = lane && entries.some(({ seeks }) => seeks === lane.name);
    const movable = entries.filter((entry) => {
      const { keyGroup, waitedIn, isRetry, rank } = entry.arrival;
      if (entry.step !== 'in_line' || !this.counted.has(entry)) return false;
      // The next task of a key stays, because all others wait for it.
      const isFollower = entry.waitsFor === 'key' && !this.lines.isNextOfKey(entry);
      if (group === keyGroup && !isFollower) return false;
      if (!lane || isSearched || isRetry) return true;
      // A tenant's task must not move behind a later one. Only the order of a key is restored by a search.
      if (group !== keyGroup && rank < lane.back) return false;
      return waitedIn !== group && isBehind(entry, lane);
    });
    // During a search, move only the latest task. The earlier tasks will run soon, and would need another search.
    return isSearched ? movable.slice(-1) : movable;
  }

  private moveGroup(group: string, lane: Lane): void {
    const entries = this.movable(group);
    this.assign(lane, group);
    for (const entry of entries) this.lines.evict(entry, { kind: 'spill', lane: lane.name });
  }

  private deferOne(): boolean {
    const now = this.surroundings.now();
    const last = this.longest((group) => {
      const entries = this.groups.get(group) ?? [];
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
    if (last?.group === undefined) return false;
    const delayMs = this.deferrals.defer(last.group, now, this.surroundings.random());
    this.lines.evict(last, { kind: 'requeue', delayMs });
    last.group = deferredFrom(last.group);
    return true;
  }
}
