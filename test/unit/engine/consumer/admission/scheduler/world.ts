import assert from 'node:assert/strict';

import { Entry } from '../../../../../../src/engine/consumer/admission/scheduler/entry';
import type {
  Command,
  Input,
} from '../../../../../../src/engine/consumer/admission/scheduler/protocol';
import { Scheduler } from '../../../../../../src/engine/consumer/admission/scheduler/scheduler';

export interface Plan {
  /** The tasks in the order of sending, as `key` or `key@tenant`. `!` marks an urgent task, and `^` a parent. */
  readonly tasks: readonly string[];
  /** The task queue, as indexes of `tasks`. By default it has each task once. */
  readonly queue?: readonly number[];
  /** The tasks that are in the overflow queue at the start. */
  readonly overflowQueue?: readonly number[];
  readonly slots?: number;
  readonly capacity?: number;
  readonly tenantAtOnce?: number;
  readonly hasLane?: boolean;
  /** What may happen once, at any moment. */
  readonly fault?: 'refusal' | 'hold time' | 'poll' | 'lost lease' | 'cancellation';
}

interface Message {
  readonly task: number;
  readonly backlogKey?: string | undefined;
}

export type Move = readonly [name: string, make: () => void];

const LANE = 'lane';
const taskOf = ({ arrival }: Entry) => Number(arrival.rank);

/**
 * A scheduler with models of Redis and RabbitMQ. `moves` lists everything that can happen next, and each move checks
 * the scheduler's invariants. Notifications are always lost.
 */
export class World {
  readonly started: number[] = [];
  private readonly scheduler: Scheduler<Entry>;
  private readonly queue: Message[];
  private readonly overflowQueue: Message[];
  private readonly delayed: Message[] = [];
  private readonly entries = new Set<Entry>();
  private readonly running = new Set<Entry>();
  private readonly permits = new Map<Entry, string[]>();
  private readonly pending: Command<Entry>[] = [];
  /** Redis: the task that has each key, and where each task was set aside. */
  private readonly holders = new Map<string, number>();
  private readonly aside = new Map<number, string>();
  private readonly done = new Set<number>();
  private laneGroup: string | undefined;
  private isReaderAsleep = true;
  private fault: Plan['fault'];
  private canceled: Entry | undefined;
  private now = 0;
  /** The number of times that nothing could happen until time passed. */
  stalls = 0;

  constructor(private readonly plan: Plan) {
    const { tasks, overflowQueue = [], queue = [...tasks.keys()], slots = 2, capacity = 9 } = plan;
    this.fault = plan.fault;
    this.queue = queue.map((task) => ({ task }));
    this.overflowQueue = overflowQueue.map((task) => ({
      task,
      backlogKey: `key:${this.keyOf(task)}`,
    }));
    for (const task of overflowQueue) this.aside.set(task, LANE);
    this.scheduler = new Scheduler({
      capacity,
      maxDelayMs: 60_000,
      slots: () => slots,
      holdsLease: (key) => [...this.running].some(({ arrival }) => arrival.key === key),
      holdUntil: () => Infinity,
      now: () => this.now,
      random: () => 0,
    });
    if (overflowQueue.length > 0) this.wakeReader();
  }

  get isFinished(): boolean {
    return (
      this.entries.size + this.queue.length + this.overflowQueue.length + this.delayed.length === 0
    );
  }

  checkEnd(): void {
    assert.equal(this.done.size, this.plan.tasks.length, 'every task has run');
    assert.ok(this.scheduler.isEmpty, 'nothing remains of a closed delivery');
  }

  moves(): Move[] {
    const { slots = 2, capacity = 9 } = this.plan;
    const moves = this.pending.flatMap((command) => this.answers(command));
    const pushed = [...this.entries].filter(({ arrival }) => !arrival.fromOverflowQueue);
    if (this.queue.length > 0 && pushed.length < slots + capacity) {
      moves.push(['deliver', () => this.deliver(this.queue.shift() as Message)]);
    }
    for (const entry of this.running) moves.push([`end ${taskOf(entry)}`, () => this.end(entry)]);
    return moves.length > 0 ? [...moves, ...this.faults()] : [['wait', () => this.wait()]];
  }

  private faults(): Move[] {
    const once = (make: () => void): Move => [
      String(this.fault),
      () => ((this.fault = undefined), make()),
    ];
    const tick = () => this.step({ kind: 'tick' });
    if (this.fault === 'poll') return [once(() => ((this.now += 2000), tick()))];
    if (this.fault === 'hold time') {
      const unleased = this.scheduler.waiting.filter(
        ({ step, slotIsFor }) => step !== 'needs_slot' || slotIsFor !== 'run',
      );
      return unleased.map((entry) => once(() => ((entry.until = 0), tick())));
    }
    if (this.fault === 'cancellation') {
      return this.scheduler.unleased.map((entry) =>
        once(() => {
          this.canceled = entry;
          this.done.add(taskOf(entry));
          this.step({ kind: 'canceled', entry });
        }),
      );
    }
    if (this.fault !== 'lost lease') return [];
    return [...this.running].map((entry) =>
      once(() => {
        this.running.delete(entry);
        this.release(entry);
        this.step({ kind: 'arrived', entry });
      }),
    );
  }

  /** Time passes: delayed messages return, and a task that another process has taken over ends. */
  private wait(): void {
    this.stalls += 1;
    this.now += 3000;
    this.queue.push(...this.delayed.splice(0));
    for (const task of this.holders.values()) if (this.started.includes(task)) this.finish(task);
    this.step({ kind: 'tick' });
  }

  private answers(command: Command<Entry>): Move[] {
    const name = `${command.kind} ${'entry' in command ? taskOf(command.entry) : ''}`;
    const move = (suffix: string, make: () => void): Move => [
      name + suffix,
      () => (this.pending.splice(this.pending.indexOf(command), 1), make()),
    ];
    const moves = [move('', () => this.answer(command))];
    if (command.kind !== 'ask_permit' || this.fault !== 'refusal') return moves;
    const refuse = () => {
      this.fault = undefined;
      this.step({ kind: 'permit_refused', entry: command.entry, rests: false });
    };
    return [...moves, move(' refused', refuse)];
  }

  private answer(command: Command<Entry>): void {
    if (command.kind === 'pull') return this.pull();
    if (command.kind === 'borrow_overflow') {
      const isFree = this.plan.hasLane !== false && this.laneGroup === undefined;
      return this.step({
        kind: 'overflow_lent',
        backlogKey: command.backlogKey,
        overflowQueue: isFree ? LANE : undefined,
      });
    }
    assert.ok('entry' in command);
    const { entry } = command;
    if (command.kind === 'ask_lease') return this.lease(entry, command.isBehind);
    if (command.kind === 'ask_permit') {
      this.permits.set(entry, [...(this.permits.get(entry) ?? []), command.demand.line]);
      return this.step({ kind: 'permit_granted', entry });
    }
    const task = taskOf(entry);
    if (command.kind === 'drop') {
      this.aside.delete(task);
      return this.close(entry);
    }
    if (!entry.isCopy) this.aside.set(task, command.kind === 'spill' ? LANE : '');
    (command.kind === 'spill' ? this.overflowQueue : this.delayed).push({
      task,
      backlogKey: entry.backlogKey,
    });
    this.close(entry);
  }

  private lease(entry: Entry, isBehind: boolean): void {
    const [task, { key }] = [taskOf(entry), entry.arrival];
    const earlier = [...this.aside.keys()].filter((one) => one < task && this.keyOf(one) === key);
    const earlierIn = isBehind ? undefined : this.aside.get(Math.min(...earlier));
    const holder = this.holders.get(key);
    const isDone = this.done.has(task);
    if (!isDone && holder !== task && (isBehind || holder !== undefined || earlier.length > 0)) {
      return this.step({ kind: 'lease_reply', entry, reply: 'key', earlierIn });
    }
    this.aside.delete(task);
    if (!isDone) this.holders.set(key, task);
    const reply = holder === task ? 'lease' : 'acquired';
    this.step({ kind: 'lease_reply', entry, reply: isDone ? 'decided' : reply });
  }

  private pull(): void {
    const message = this.overflowQueue.shift();
    const head = message && {
      backlogKey: message.backlogKey,
      rank: String(message.task),
      isRedelivered: false,
      ageMs: 0,
    };
    this.isReaderAsleep = true;
    this.step({ kind: 'overflow_read', overflowQueue: LANE, head });
    if (!message) return;
    this.deliver(message, LANE);
    this.wakeReader();
  }

  private wakeReader(): void {
    if (!this.isReaderAsleep) return;
    this.isReaderAsleep = false;
    this.step({ kind: 'overflow_ready', overflowQueue: LANE });
  }

  private keyOf(task: number): string {
    return this.plan.tasks[task]?.[0] ?? '';
  }

  private deliver({ task, backlogKey }: Message, fromOverflowQueue?: string): void {
    const { tasks, tenantAtOnce: atOnce = 1 } = this.plan;
    const [text = '', key] = [tasks[task], this.keyOf(task)];
    const tenant = /@\w/.exec(text)?.[0];
    const parent = {
      wait: 'n8n_slot',
      line: '^',
      backlogKey: '^',
      atOnce: Infinity,
      takesSlot: false,
    } as const;
    const entry = new Entry({
      key,
      keyBacklog: `key:${key}`,
      fingerprint: String(task),
      rank: String(task),
      demands: [
        ...(text.includes('^') ? [parent] : []),
        ...(tenant
          ? [{ wait: 'tenant', line: tenant, backlogKey: tenant, atOnce, takesSlot: true } as const]
          : []),
      ],
      takesSlot: false,
      isUrgent: text.includes('!'),
      isRetry: false,
      isRedelivered: false,
      waitedIn: backlogKey,
      fromOverflowQueue,
    });
    this.entries.add(entry);
    this.step({ kind: 'arrived', entry });
  }

  private admit(entry: Entry): void {
    const task = taskOf(entry);
    if (this.done.has(task)) return this.close(entry);
    if (!entry.hasSlot) return this.step({ kind: 'wants_slot', entry });
    for (let earlier = 0; earlier < task; earlier += 1) {
      assert.ok(
        this.keyOf(earlier) !== this.keyOf(task) || this.done.has(earlier),
        'a key runs in order',
      );
    }
    assert.equal(
      this.permits.get(entry)?.length ?? 0,
      entry.arrival.demands.length,
      'a task runs with its permits',
    );
    this.started.push(task);
    this.running.add(entry);
    this.step({ kind: 'started', entry });
  }

  private end(entry: Entry): void {
    this.running.delete(entry);
    this.finish(taskOf(entry));
    this.close(entry);
  }

  private finish(task: number): void {
    this.done.add(task);
    this.holders.delete(this.keyOf(task));
  }

  private close(entry: Entry): void {
    this.entries.delete(entry);
    this.step({ kind: 'closed', entry });
    this.release(entry);
  }

  private release(entry: Entry): void {
    const lines = this.permits.get(entry) ?? [];
    this.permits.delete(entry);
    for (const line of lines) this.step({ kind: 'permit_ended', line });
  }

  private step(input: Input<Entry>): void {
    for (const command of this.scheduler.step(input)) {
      if (command.kind === 'ask_lease' && !command.isBehind && command.entry.waitsFor === 'key')
        assert.ok(
          this.scheduler.isNextOfKey(command.entry),
          'a displaced task withdraws its claim',
        );
      if (command.kind === 'admit') this.admit(command.entry);
      else if (command.kind === 'release_permits') this.release(command.entry);
      else if (command.kind === 'overflow_filled') this.wakeReader();
      else if (command.kind === 'overflow_used') this.laneGroup = command.backlogKey;
      else if (command.kind !== 'report_wait' && command.kind !== 'set_read_ahead')
        this.pending.push(command);
    }
  }

  check(): void {
    const { slots = 2, tenantAtOnce = 1 } = this.plan;
    const entries = [...this.entries];
    const taken = entries.filter(({ hasSlot }) => hasSlot).length;
    assert.ok(
      taken <= slots && taken === this.scheduler.slotsTaken,
      'slots stay within their limit',
    );
    assert.ok(
      taken === slots || entries.every(({ step }) => step !== 'needs_slot'),
      'no slot stays free',
    );
    assert.ok(
      !this.scheduler.waiting.some((one) => one === this.canceled),
      'a canceled task does not wait',
    );
    const held = [...this.permits.values()].flat().filter((line) => line !== '^');
    for (const line of held) {
      assert.ok(
        held.filter((one) => one === line).length <= tenantAtOnce,
        'permits stay within their limit',
      );
    }
    for (const entry of entries) {
      const { step, hasSlot, waitsFor } = entry;
      const requests = this.pending.filter((one) => 'entry' in one && one.entry === entry);
      assert.equal(
        requests.length,
        Number(step === 'asking' || step === 'leaving' || step === 'closed'),
        'one request at a time',
      );
      const holds = hasSlot || (waitsFor === 'key' && this.permits.has(entry));
      assert.ok(step !== 'in_line' || !holds, 'a task in line holds nothing');
    }
  }
}
