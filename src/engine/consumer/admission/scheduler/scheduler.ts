/*
 * Decides which of a trigger's deliveries wait, why, and which goes next. `step` takes one input and returns the
 * commands that follow from it. It does no I/O and sets no timer: `driver.ts` executes the commands, and feeds the
 * answers back.
 *
 * A delivery acquires a concurrency slot, its permits and its task's lease, in this order. If it needs no permit, it
 * asks for the lease at once and takes its slot afterwards, so that a duplicate never waits for a slot.
 *
 * | state | the delivery | next |
 * |---|---|---|
 * | `asking` | has a permit or lease request in flight | any state |
 * | `in_line` | waits for a permit or for its key | `asking`, `needs_slot`, `leaving` |
 * | `needs_slot` | waits for a concurrency slot | any state |
 * | `watching_lease` | waits for another delivery of its task | `asking`, `needs_slot`, `in_line`, `leaving` |
 * | `leaving` | is being moved to an overflow queue, or requeued | `closed` |
 * | `admitted` | has the lease, or needs no execution | `needs_slot`; it arrives again if it loses the lease |
 * | `closed` | is settled, or back in RabbitMQ | |
 *
 * Invariants, which `scheduler.test.ts` checks for every interleaving of a few tasks:
 *
 * 1. No slot is taken beyond the limit, and no permit is held or requested beyond `atOnce`.
 * 2. A delivery that is `in_line` holds no slot. If it waits for its key, it holds no permit either.
 * 3. A delivery has at most one request in flight, and does not leave during it.
 * 4. A delivery claims its key only if no different task with that key and a lower rank is here. This holds wherever
 *    that task waits, and until it has left. From then on, Redis keeps its place (`lifecycle/setAside.ts`).
 * 5. No slot stays free while a delivery needs one, and every task starts in the end, even without notifications.
 * 6. Nothing remains of a closed delivery.
 *
 * `overflow.ts` decides which deliveries leave when too many wait.
 */
import { getOrInsert } from '../../../../base/core/maps';
import type { DeliveryWait } from '../../../../base/domain/waits';
import type { Requeue, Spill } from '../exits';
import { RENEWAL, REQUEUE } from '../holdTimes';
import type { Demand, Entry, Step } from './entry';
import { byArrival, byRank, insert, LEAD, Line } from './line';
import { Overflow } from './overflow';
import type { Command, Input, LeaseReply, Surroundings } from './protocol';

/** A key is stalled once its next task has waited this long for a task that is not in this process. */
const STALLED_MS = 1000;

/** The permits that one line competes for. */
interface Permits<E extends Entry> {
  readonly line: Line<E>;
  /** The entries that are taking a slot for a request, or have the request in flight. */
  readonly requesting: Set<E>;
  held: number;
}

const urgencyOf = ({ arrival }: Entry): number => (arrival.isUrgent ? LEAD.urgent : LEAD.normal);

/**
 * A redelivered task gets its permit first, because its execution may still be running on a worker after the trigger
 * crashed. Starting another task instead would exceed the limit.
 */
const precedenceOf = (entry: Entry): number =>
  entry.arrival.isRedelivered ? LEAD.redelivered : urgencyOf(entry);

const isWaiting = ({ step }: Entry): boolean =>
  step === 'in_line' || step === 'needs_slot' || step === 'watching_lease';

const hasLease = ({ step, slotIsFor }: Entry): boolean =>
  step === 'admitted' || (step === 'needs_slot' && slotIsFor === 'run');

const wantsKey = (entry: Entry): boolean => !entry.isCopy && !hasLease(entry);

export class Scheduler<E extends Entry> {
  slotsTaken = 0;
  /** Every entry that has not started, by key and sorted by rank. */
  private readonly keys = new Map<string, E[]>();
  private readonly permits = new Map<string, Permits<E>>();
  /** Slots go by arrival. By rank, the old tasks of an overflow queue would starve the task queue. */
  private readonly slotLine = new Line<E>(urgencyOf, byArrival);
  private readonly overflow: Overflow<E>;
  /** The keys and permit lines in which an entry may be able to move on. They are served before `step` returns. */
  private readonly changedKeys: string[] = [];
  private readonly changedLines: string[] = [];
  /** The entries that are dropped as soon as they have no request in flight. */
  private readonly canceled = new Set<E>();
  private commands: Command<E>[] = [];
  private arrivals = 0;

  constructor(private readonly surroundings: Surroundings<E>) {
    this.overflow = new Overflow(surroundings, {
      issue: (command) => this.commands.push(command),
      evict: (entry, exit) => this.leave(entry, exit),
      isNextOfKey: (entry) => this.isNextOfKey(entry),
      isAwaited: (entry) =>
        this.isNextOfKey(entry) && this.keys.get(entry.arrival.key)?.at(-1) !== entry,
      keyChanged: (key) => this.changedKeys.push(key),
    });
  }

  /** The entries that have no lease yet. */
  get unleased(): E[] {
    return [...this.keys.values()].flat().filter(wantsKey);
  }

  /** The entries that wait, and have no request in flight. */
  get waiting(): E[] {
    return [...this.keys.values()].flat().filter(isWaiting);
  }

  /** The entries that wait without a concurrency slot. */
  get backlog(): E[] {
    return this.overflow.entries;
  }

  get isEmpty(): boolean {
    return this.keys.size + this.permits.size + this.slotsTaken + this.overflow.size === 0;
  }

  has(key: string): boolean {
    return this.keys.has(key);
  }

  /** Whether no earlier task with the entry's key waits in this process. */
  isNextOfKey(entry: E): boolean {
    return this.nextOf(entry.arrival.key) === entry;
  }

  step(input: Input<E>): Command<E>[] {
    this.commands = [];
    this.apply(input);
    for (const entry of this.canceled) this.drop(entry);
    do this.serve();
    while (this.overflow.makeRoom());
    this.overflow.finishStep(input.kind === 'tick');
    return this.commands;
  }

  private apply(input: Input<E>): void {
    switch (input.kind) {
      case 'arrived':
        return this.arrive(input.entry);
      case 'permit_granted':
        return this.grant(input.entry);
      case 'permit_refused':
        input.entry.isResting = input.rests;
        return this.waitForPermit(input.entry);
      case 'rested':
        input.entry.isResting = false;
        return input.entry.demand && this.wakeLine(input.entry.demand.line);
      case 'permit_ended':
        this.permitsOf(input.line).held -= 1;
        return this.wakeLine(input.line);
      case 'permits_changed':
        return this.wakeLine(input.line);
      case 'lease_reply':
        input.entry.seeks = input.earlierIn;
        return this.takeLeaseReply(input.entry, input.reply);
      case 'canceled':
        return void this.canceled.add(input.entry);
      case 'wants_slot':
        return this.takeSlot(input.entry, 'run');
      case 'started':
        return this.forget(input.entry);
      case 'closed':
        return this.close(input.entry);
      case 'key_changed':
        return this.wakeKey(input.key);
      case 'tick':
        return this.tick();
      default:
        return this.overflow.apply(input);
    }
  }

  /** Moves entries on until none can move. */
  private serve(): void {
    const { slotLine, changedLines, changedKeys } = this;
    for (;;) {
      const { first } = slotLine;
      if (first && this.slotsTaken < this.surroundings.slots()) {
        slotLine.leave(first);
        this.useSlot(first);
      } else if (changedLines.length > 0) this.serveLine(changedLines.pop() as string);
      else if (changedKeys.length > 0) this.serveKey(changedKeys.pop() as string);
      else return;
    }
  }

  private tick(): void {
    const now = this.surroundings.now();
    const overdue = this.waiting.filter(({ until }) => until <= now);
    for (const entry of overdue.sort(byRank)) this.expire(entry);
    for (const line of this.permits.keys()) this.wakeLine(line);
    // Do not poll a key that this process holds. After a data loss, Redis would grant a second lease on it.
    for (const key of this.keys.keys()) if (!this.runsHere(key)) this.wakeKey(key);
  }

  // The path of an entry

  private arrive(entry: E): void {
    const { key, keyBacklog, waitedIn } = entry.arrival;
    entry.number ||= ++this.arrivals;
    entry.granted = 0;
    entry.step = 'asking';
    // A task that has waited for its key stays in that backlog, or it could move between two overflow queues forever.
    if (waitedIn === keyBacklog && !entry.demand?.hasOwnBacklog) entry.backlogKey = keyBacklog;
    const others = this.keys.get(key);
    if (!others) this.keys.set(key, [entry]);
    else if (!others.includes(entry)) insert(others, entry, byRank);
    if (others) this.changedKeys.push(key);
    this.overflow.arrived(entry);
    this.advance(entry);
  }

  /** Takes the entry to its next request, or to the line in which it waits for that request. */
  private advance(entry: E): void {
    for (let { demand } = entry; demand; entry.granted += 1, { demand } = entry) {
      if (entry.backlogKey === undefined) {
        const overflowQueue = this.overflow.queueAhead(entry, demand.backlogKey);
        if (overflowQueue !== undefined || entry.arrival.waitedIn === demand.backlogKey)
          entry.backlogKey = demand.backlogKey;
        if (overflowQueue !== undefined) {
          this.commands.push({ kind: 'report_wait', entry, demand });
          return this.leave(entry, { kind: 'spill', overflowQueue });
        }
      }
      if (demand.isLifted?.() && !this.permits.get(demand.line)?.line.first) continue;
      if (this.mayRequest(entry, demand)) return this.request(entry, demand);
      return this.waitForPermit(entry);
    }
    if (entry.arrival.takesSlot) this.takeSlot(entry, 'lease');
    else this.askLease(entry);
  }

  /** Lets the entry wait in the backlog, unless it has already been held for too long. */
  private wait(entry: E, step: Step, wait: DeliveryWait): void {
    this.freeSlot(entry);
    this.overflow.add(entry);
    entry.waitsFor = wait;
    this.hold(entry, step, wait);
  }

  private hold(entry: E, step: Step, wait: DeliveryWait): void {
    entry.step = step;
    entry.until = this.surroundings.holdUntil(wait, entry);
    if (entry.until <= this.surroundings.now()) this.expire(entry);
  }

  private expire(entry: E): void {
    const keepsPlace = entry.step === 'in_line' || entry.demand !== undefined;
    if (keepsPlace) this.overflow.awaitReturn(entry);
    this.leave(entry, keepsPlace ? RENEWAL : REQUEUE);
  }

  private leave(entry: E, exit: Requeue | Spill): void {
    this.stopWaiting(entry, 'leaving');
    if (exit.kind === 'spill') this.overflow.moves(entry, exit.overflowQueue);
    this.commands.push({ ...exit, entry });
  }

  private drop(entry: E): void {
    if (entry.step === 'asking') return;
    this.canceled.delete(entry);
    if (!isWaiting(entry) || !wantsKey(entry)) return;
    this.commands.push({ kind: 'drop', entry, isBehind: !this.isNextOfKey(entry) });
    this.close(entry);
  }

  private close(entry: E): void {
    const wasAdmitted = entry.step === 'admitted';
    this.stopWaiting(entry, 'closed');
    this.forget(entry);
    if (wasAdmitted && !this.runsHere(entry.arrival.key)) this.wakeKey(entry.arrival.key);
  }

  private stopWaiting(entry: E, step: Step): void {
    if (entry.step === 'needs_slot') this.slotLine.leave(entry);
    entry.step = step;
    this.leaveLine(entry);
    this.freeSlot(entry);
    this.overflow.remove(entry);
  }

  private forget(entry: E): void {
    const { key } = entry.arrival;
    const entries = this.keys.get(key);
    this.overflow.forget(entry);
    if (!entries?.includes(entry)) return;
    // Empty the list before it is dropped. V8's discarded hash tables would otherwise keep the delivery alive.
    entries.splice(entries.indexOf(entry), 1);
    if (entries.length === 0) this.keys.delete(key);
    else this.changedKeys.push(key);
  }

  // Slots

  private hasFreeSlot(): boolean {
    return !this.slotLine.first && this.slotsTaken < this.surroundings.slots();
  }

  private takeSlot(entry: E, purpose: Entry['slotIsFor']): void {
    entry.slotIsFor = purpose;
    if (entry.hasSlot || this.hasFreeSlot()) return this.useSlot(entry);
    this.slotLine.join(entry);
    this.hold(entry, 'needs_slot', 'slot');
  }

  private useSlot(entry: E): void {
    if (!entry.hasSlot) this.slotsTaken += 1;
    entry.hasSlot = true;
    switch (entry.slotIsFor) {
      case 'permit':
        return this.askPermit(entry);
      case 'lease':
        return this.askLease(entry);
      case 'watch':
        this.overflow.forget(entry);
        this.changedKeys.push(entry.arrival.key);
        return this.hold(entry, 'watching_lease', entry.waitsFor ?? 'lease');
      case 'run':
        return this.admit(entry);
    }
  }

  private freeSlot(entry: E): void {
    if (entry.hasSlot) this.slotsTaken -= 1;
    entry.hasSlot = false;
  }

  // Permits

  private permitsOf(line: string): Permits<E> {
    return getOrInsert(this.permits, line, () => ({
      line: new Line<E>(precedenceOf, byRank),
      requesting: new Set<E>(),
      held: 0,
    }));
  }

  private mayRequest(entry: E, demand: Demand): boolean {
    const { line, requesting, held } = this.permitsOf(demand.line);
    return line.isNext(entry) && held + requesting.size < demand.atOnce;
  }

  /** An entry that takes a slot joins the line only when it is refused, so new tasks can ask in one batch. */
  private request(entry: E, demand: Demand): void {
    const { line, requesting } = this.permitsOf(demand.line);
    requesting.add(entry);
    if (demand.takesSlot) return this.takeSlot(entry, 'permit');
    line.join(entry);
    this.askPermit(entry);
  }

  private askPermit(entry: E): void {
    const demand = entry.demand as Demand;
    const { line } = this.permitsOf(demand.line);
    if (!line.isNext(entry)) return this.waitForPermit(entry);
    entry.step = 'asking';
    entry.isDue = false;
    this.commands.push({ kind: 'ask_permit', entry, demand, lead: line.leadOf(entry) });
  }

  private grant(entry: E): void {
    const demand = entry.demand as Demand;
    this.permitsOf(demand.line).held += 1;
    this.leaveLine(entry);
    entry.granted += 1;
    if (!entry.demand) entry.backlogKey ??= demand.backlogKey;
    if (entry.backlogKey !== entry.arrival.keyBacklog) this.overflow.remove(entry);
    if (demand.hasOwnBacklog && entry.backlogKey === demand.backlogKey)
      entry.backlogKey = undefined;
    this.advance(entry);
  }

  private waitForPermit(entry: E): void {
    const demand = entry.demand as Demand;
    const { line, requesting } = this.permitsOf(demand.line);
    requesting.delete(entry);
    if (entry.waitsFor !== demand.wait) {
      this.commands.push({ kind: 'report_wait', entry, demand });
      // Notifications reach only the line, so the entry may have missed one.
      entry.isDue = true;
    }
    line.join(entry);
    this.changedLines.push(demand.line);
    entry.backlogKey ??= demand.backlogKey;
    this.wait(entry, 'in_line', demand.wait);
  }

  private leaveLine(entry: E): void {
    const { demand } = entry;
    const permits = demand && this.permits.get(demand.line);
    if (!permits) return;
    permits.requesting.delete(entry);
    permits.line.leave(entry);
    this.wakeLine(demand.line);
  }

  private wakeLine(name: string): void {
    const first = this.permits.get(name)?.line.first;
    if (first) first.isDue = true;
    this.changedLines.push(name);
  }

  private serveLine(name: string): void {
    const { line, requesting, held } = this.permitsOf(name);
    const { first } = line;
    if (!first && held + requesting.size === 0) this.permits.delete(name);
    if (first?.step !== 'in_line' || !first.isDue || first.isResting) return;
    const demand = first.demand as Demand;
    if (this.mayRequest(first, demand)) this.request(first, demand);
  }

  // Keys and leases

  private nextOf(key: string): E | undefined {
    return this.keys.get(key)?.find(wantsKey);
  }

  private runsHere(key: string): boolean {
    return this.surroundings.holdsLease(key) || this.keys.get(key)?.some(hasLease) === true;
  }

  private askLease(entry: E): void {
    entry.step = 'asking';
    entry.isDue = false;
    entry.claimsKey = this.mayClaimKey(entry);
    this.commands.push({ kind: 'ask_lease', entry, isBehind: !entry.claimsKey });
  }

  /** Duplicates that arrive together all claim the key, so that Redis drops them in one call. */
  private mayClaimKey(entry: E): boolean {
    for (const other of this.keys.get(entry.arrival.key) ?? []) {
      if (other === entry) break;
      const isSame = other.arrival.fingerprint === entry.arrival.fingerprint;
      const areNew = !other.waitsFor && entry.waitsFor !== 'key';
      if (wantsKey(other) && !(isSame && other.claimsKey && areNew)) return false;
    }
    return this.overflow.keyQueueAhead(entry) === undefined;
  }

  private takeLeaseReply(entry: E, reply: LeaseReply): void {
    const { key, keyBacklog, waitedIn } = entry.arrival;
    entry.isCopy = reply === 'lease' || reply === 'execution';
    this.changedKeys.push(key);
    if (reply === 'acquired' || reply === 'decided') {
      this.overflow.remove(entry);
      if (reply === 'acquired' && this.hasFreeSlot()) return this.takeSlot(entry, 'run');
      return this.admit(entry);
    }
    // The task runs in another process, perhaps for a trigger that has crashed, so it must count toward the limits.
    if (entry.isCopy && !this.runsHere(key)) {
      this.overflow.remove(entry);
      entry.waitsFor = reply;
      return this.takeSlot(entry, 'watch');
    }
    if (entry.granted > 0) this.commands.push({ kind: 'release_permits', entry });
    const isNew = reply === 'key' && entry.backlogKey !== keyBacklog && waitedIn !== keyBacklog;
    const overflowQueue = isNew ? this.overflow.keyQueueAhead(entry) : undefined;
    if (entry.backlogKey !== keyBacklog) this.overflow.remove(entry);
    entry.backlogKey = keyBacklog;
    // A request from behind says nothing about the key, so ask again on reaching the front.
    if (reply === 'key' && !entry.claimsKey) entry.isDue = true;
    if (entry.seeks !== undefined) entry.claimsKey = false;
    if (overflowQueue !== undefined) this.leave(entry, { kind: 'spill', overflowQueue });
    else this.wait(entry, entry.isCopy ? 'watching_lease' : 'in_line', reply);
  }

  private admit(entry: E): void {
    entry.step = 'admitted';
    entry.waitsFor = undefined;
    this.commands.push({ kind: 'admit', entry });
  }

  private wakeKey(key: string): void {
    const entries = this.keys.get(key);
    if (!entries) return;
    for (const entry of entries) if (!entry.demand) entry.isDue = true;
    this.changedKeys.push(key);
  }

  private serveKey(key: string): void {
    const next = this.nextOf(key);
    for (const entry of this.keys.get(key) ?? []) {
      if (entry.step === 'watching_lease' && entry.isDue) this.askAgain(entry);
      if (entry !== next && entry.seeks !== undefined) {
        // The task that it sought may have arrived.
        entry.seeks = undefined;
        entry.isDue = true;
      }
      if (entry.step !== 'in_line' || entry.waitsFor !== 'key') continue;
      const isIdle = entry === next && !this.runsHere(key);
      entry.stallsAt = isIdle
        ? Math.min(entry.stallsAt, this.surroundings.now() + STALLED_MS)
        : Infinity;
      const isNext = entry === next && this.overflow.keyQueueAhead(entry) === undefined;
      // An entry that has been displaced withdraws its claim, or Redis would keep the key for it.
      if (isNext ? entry.isDue : entry.claimsKey) this.askAgain(entry);
    }
  }

  private askAgain(entry: E): void {
    if (entry.hasSlot) return this.askLease(entry);
    entry.granted = 0;
    this.advance(entry);
  }
}
