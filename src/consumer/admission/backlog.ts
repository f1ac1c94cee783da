import type { Alarm } from '../../core/alarm';
import { HEADER } from '../../domain/names';
import type { Task } from '../../domain/task';
import { deferredFrom, waitingSince } from '../../messages/backlogGroup';
import type { Deferrals } from './deferrals';
import type { Requeue, Spill } from './gate';
import { RENEWAL } from './holdTimes';
import type { Ticket } from './ticket';
import { goesBefore, type Position, positionOf } from './waitQueues';

/** A spill lane that is lent to a group. */
export interface OpenLane {
  readonly queue: string;
  /** When the task was sent that was last taken from the lane, or else the first one in it, ms since 1970. */
  readonly front: number;
  /** A task is on its way into the lane. @returns to be called when it has arrived, or returned to the queue */
  expect(sentAt: number): () => void;
}

/** What the backlog needs of a session's spill lanes. */
export interface Lanes {
  find(group: string): OpenLane | undefined;
  /** Borrows a lane for a group. Resolves to undefined when there is none; never rejects. */
  open(group: string): Promise<OpenLane | undefined>;
}

/** Where a delivery may be sent to make room: to a spill lane, or through the delay queues, where it loses its turn. */
type Exit = 'lane' | 'delay';

/** The place of a delivery in the backlog. */
export interface Place {
  /** Set when the delivery has to make room. Its waiter is woken then. */
  readonly eviction: Requeue | Spill | undefined;
  /** `lease`: it may be a delivery of the key's current task. `stalled_key`: that task is not running here. */
  waitsFor: 'tenant' | 'key' | 'stalled_key' | 'lease';
  leave(): void;
}

interface Entry extends Place {
  eviction: Requeue | Spill | undefined;
  readonly ticket: Ticket;
  readonly group: string;
  readonly position: Position;
  /** False for the head of a lane, which has a place reserved for that lane and is never evicted. */
  readonly isCounted: boolean;
  readonly waiter: Alarm;
  /** It goes before the tasks in its group's lane, so it must not move there. */
  isAhead: boolean;
}

const PLACES_PER_SLOT = 4;
const MIN_CAPACITY = 32;
const MAX_CAPACITY = 400;
/** How long a lane is not read after a task of its group was renewed, ms: until that task is back. */
const RENEWAL_PAUSE_MS = 3 * RENEWAL.delayMs;

export const backlogCapacityFor = (prefetch: number): number =>
  Math.min(Math.max(PLACES_PER_SLOT * prefetch, MIN_CAPACITY), MAX_CAPACITY);

/**
 * The unacknowledged deliveries that wait for their tenant or key, without a slot. RabbitMQ delivers up to `capacity` more
 * than the prefetch for them. So more than `capacity` can only wait while a slot is idle, and then the backlog makes room:
 *
 * 1. The longest group moves to a spill lane, in order. Its later tasks follow it there until the lane is empty.
 * 2. Without a free lane, the latest task of the longest group is deferred through the delay queues and loses its turn.
 * 3. Updates of a key hold up the queue instead, because their order matters more than an idle slot. They are deferred only
 *    while the key is stalled: the retry or redelivery that it needs may be behind them in the queue.
 */
export class Backlog {
  /** Each in the order of sending. */
  private readonly groups = new Map<string, Entry[]>();
  /** By group: until when one of its tasks is away for a renewal, ms of the monotonic clock. */
  private readonly renewing = new Map<string, number>();
  /** By lane: deliveries that were read from it, and neither run nor are settled. Also those that were evicted. */
  private readonly pulled = new Map<string, number>();
  private readonly listeners = new Set<() => void>();
  private lanes: Lanes | undefined;
  private isMakingRoom = false;
  /** Resolves when the deliveries that were evicted last have been published, so that none overtakes them. */
  private evicted: Promise<void> = Promise.resolve();
  /** Deliveries that wait here, without the heads of lanes. */
  count = 0;
  /** Deliveries on their way into a lane. */
  moving = 0;

  constructor(
    readonly capacity: number,
    private readonly deferrals: Deferrals,
  ) {}

  /** When the longest-waiting task was sent, ms since 1970. Retries and replays were sent long before they began to wait. */
  get oldestSentAt(): number | undefined {
    const times = [...this.groups.values()].flat().flatMap(({ ticket: { task } }) => {
      const isFirstAttempt =
        task.replays === undefined && !(HEADER.attempt in task.delivery.headers);
      return isFirstAttempt ? task.firstSeen : [];
    });
    return times.length > 0 ? Math.min(...times) : undefined;
  }

  /** Uses the lanes of a session until the signal aborts. */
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

  /** To be called regularly. */
  poll(): void {
    const now = performance.now();
    for (const [group, until] of this.renewing) if (until <= now) this.renewing.delete(group);
    this.deferrals.prune(now);
    this.changed();
  }

  /** The lane that a new delivery belongs in, because earlier tasks of its group wait there. */
  laneAhead(ticket: Ticket, group: string): OpenLane | undefined {
    const lane = this.lanes?.find(group);
    return lane && !hasHadTurn(ticket, group, lane) ? lane : undefined;
  }

  /** Whether earlier tasks of its group may have moved to a lane while this one stayed in the trigger. */
  isBehindLane({ task, turn }: Ticket, group: string): boolean {
    const lane = this.lanes?.find(group);
    if (!lane || turn?.lane === lane.queue || isRetry(task)) return false;
    return lane.front < waitingSince(task);
  }

  /** Sends a new delivery after the earlier tasks of its group. */
  async follow(ticket: Ticket, group: string, lane: OpenLane): Promise<Spill> {
    const spill = this.spill(ticket, group, lane);
    await this.evicted;
    return spill;
  }

  /** @param waiter is woken when the delivery is evicted */
  add(ticket: Ticket, group: string, waiter: Alarm): Place {
    const { task, turn } = ticket;
    if (ticket.waitedIn === deferredFrom(group)) this.deferrals.returned(group);
    const entry: Entry = {
      ticket,
      group,
      waiter,
      position: positionOf(waitingSince(task), task),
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

  /** For a delivery whose hold time has ended. It returns here, ahead of the tasks in its group's lane. */
  renew({ group }: Ticket): Requeue {
    if (group !== undefined) this.renewing.set(group, performance.now() + RENEWAL_PAUSE_MS);
    return RENEWAL;
  }

  /** Counts a delivery from a lane. @returns to be called when it runs or is settled; safe to call more than once */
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

  /** Whether the next task of a lane would have to wait behind an earlier one of its group, or would find no place. */
  holdsUp({ queue, front }: OpenLane, group: string): boolean {
    const isOwn = ({ ticket }: Entry) => ticket.turn?.lane === queue;
    const isEarlier = (entry: Entry) => isOwn(entry) || entry.position.rank <= front;
    if (this.renewing.has(group) || this.groups.get(group)?.some(isEarlier)) return true;
    // No prefetch limits a lane, and an evicted delivery stays unacknowledged until RabbitMQ has confirmed its copy.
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
    // The caller of `add` has yet to complete its place.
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
    // The first update of a key stays: Redis keeps its turn, so an update that came out of the lane before it would wait forever.
    if (first && first.waitsFor !== 'tenant') first.isAhead = true;
    // So does a task that is asking for a permit or a lease: it would arrive in the lane after the others.
    for (const entry of entries) entry.isAhead ||= !entry.waiter.isAsleep;
    for (const entry of leavingBy('lane', entries))
      this.evict(entry, this.spill(entry.ticket, group, lane));
    this.evicted = new Promise((resolve) => setImmediate(resolve));
  }

  /** @returns false when no task may be deferred */
  private deferOne(): boolean {
    const last = this.longest('delay').at(-1);
    if (!last) return false;
    last.ticket.group = deferredFrom(last.group);
    this.evict(last, { kind: 'requeue', delayMs: this.deferrals.defer(last.group) });
    return true;
  }

  /** The entries that may take an exit, of the group with most of them. Of equal groups the oldest, so that a new one can grow. */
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
    const arrived = lane.expect(waitingSince(ticket.task));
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

/** The entries of a group that may take an exit. */
function leavingBy(exit: Exit, entries: readonly Entry[]): Entry[] {
  const counted = entries.filter(({ isCounted }) => isCounted);
  // In the lane of its key, the key's current task would wait behind the updates that wait for it.
  if (exit === 'lane') return counted.filter((one) => !one.isAhead && one.waitsFor !== 'lease');
  const isStalled = entries.some(({ waitsFor }) => waitsFor === 'stalled_key');
  return counted.filter(({ waitsFor }) => isStalled || waitsFor !== 'key');
}

const isRetry = ({ delivery }: Task): boolean => HEADER.attempt in delivery.headers;

/** Whether a task was ahead of those in a lane: it has waited in their group, is a retry, or was unacknowledged before. */
function hasHadTurn({ task, waitedIn }: Ticket, group: string, { front }: OpenLane): boolean {
  if (waitedIn === group || isRetry(task)) return true;
  return task.delivery.redelivered && waitingSince(task) <= front;
}
