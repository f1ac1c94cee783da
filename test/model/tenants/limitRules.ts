import { laneOf } from '../../../src/base/domain/names';
import { QUEUE, type Message } from '../shared/simulatedBroker';
import type { Execution, TenantSimulation } from './simulation';
import { nameIn, type TenantTask } from './tasks';
import type { Trigger } from './trigger';

const MINUTE_MS = 60_000;
/**
 * How often a trigger renews the tenant concurrency slots that it holds, in ms. If a renewal request is lost, the next
 * one comes this much later.
 */
const RENEWAL_MS = 10_000;
/**
 * A trigger that is delayed for this many ms may lose its tenant concurrency slots. A slot expires three renewal
 * intervals after its last renewal, and one interval may have passed before the delay begins.
 */
const MAX_LAG_MS = 2 * RENEWAL_MS;
/** How long a trigger holds a waiting delivery before requeuing it, in ms. */
const HOLD_MS = 4 * MINUTE_MS;
/**
 * Task Timeout lets every execution run for at least this many ms. After that, the execution may have timed out and
 * stopped counting toward its tenant's limit.
 */
const MIN_RUN_MS = 4 * MINUTE_MS;
/** `ConsumerChannel` keeps at most six consumers, and briefly one more to collect redeliveries. */
const MAX_CONSUMERS = 7;

const hasPriorityOf = (one: TenantTask, other: TenantTask) =>
  !one.plan.isUrgent === !other.plan.isUrgent;

/**
 * How long injected faults have delayed a trigger. `ms` is the running total. `whenTaken` records the total at the
 * moment each task was delivered.
 */
interface Lag {
  ms: number;
  lastLostAt: number;
  readonly whenTaken: Map<string, number>;
}

/**
 * Checks the invariants of tenant limits and backlogs:
 *
 * 1. No tenant exceeds its limits. An execution is not counted if its concurrency slot may have expired or been lost
 *    from Redis.
 * 2. A trigger holds a bounded number of messages and consumers. Without faults, it runs at most `prefetch` tasks.
 * 3. With one trigger and no faults, a tenant's tasks of equal priority start in order. A task may lose its place when
 *    it is requeued, or held by a budget.
 * 4. With one trigger, the tasks of a key with equal priority run in order, whatever their tenants are and whatever
 *    fails, unless Redis loses its data.
 * 5. Soon after a pause, a trigger holds only the deliveries of tasks that have already started.
 */
export class LimitRules {
  private readonly lags = new Map<Trigger, Lag>();
  /** For each execution, how long faults had already delayed its trigger when the task was delivered, in ms. */
  private readonly lagsBefore = new Map<Execution, number>();
  /** The executions that Redis has counted against a tenant's per-minute limit. */
  private starts: Execution[] = [];
  /** When each message was last delivered, by message ID, as Unix time in ms. */
  private readonly takenAt = new Map<string, number>();

  constructor(private readonly simulation: TenantSimulation) {}

  taken(trigger: Trigger, message: Message): void {
    const { ms, whenTaken } = this.lagOf(trigger);
    const name = nameIn(message);
    const isHeldTwice = trigger.unacked.filter((one) => nameIn(one) === name).length > 1;
    // Remember the trigger's total lag at the time of this delivery. A redelivery must not overwrite the value, because
    // the first delivery can still start an execution even after its channel is lost.
    if (!whenTaken.has(name) || !(isHeldTwice || message.redelivered)) whenTaken.set(name, ms);
    this.takenAt.set(message.messageId, Date.now());
  }

  /** Records that a delivered message entered the delay queues. Retries have a new message ID and are ignored. */
  requeued(message: Message): void {
    const takenAt = this.takenAt.get(message.messageId);
    if (takenAt === undefined) return;
    // A requeued task normally loses its place in the expected start order. The exception is a task that the trigger
    // held for the full `HOLD_MS`, provided that the queues are empty. Fair queues are read only while a slot is free.
    const { broker, setup, running } = this.simulation;
    const queues = [broker.ready, ...[...broker.lanes.values()].slice(0, setup.fairQueues)];
    const isRead = setup.fairQueues === 0 || running.length < setup.prefetch;
    const keepsTurn =
      isRead && Date.now() - takenAt >= HOLD_MS && queues.every(({ length }) => length === 0);
    if (!keepsTurn) this.simulation.named(nameIn(message)).wasDeferred = true;
  }

  /**
   * Records that an injected fault has delayed a trigger. A lost network call counts as a delay of `RENEWAL_MS`,
   * because the trigger may miss one renewal of its concurrency slots. Calls that are lost at the same instant count
   * only once.
   */
  delayed(trigger: Trigger, delay: number | 'lost call'): void {
    const lag = this.lagOf(trigger);
    if (delay !== 'lost call') lag.ms += delay;
    else if (lag.lastLostAt !== Date.now()) lag.ms += RENEWAL_MS;
    if (delay === 'lost call') lag.lastLostAt = Date.now();
  }

  dataLost(): void {
    this.starts = [];
    for (const trigger of this.simulation.triggers) this.delayed(trigger, MAX_LAG_MS);
  }

  started(execution: Execution): void {
    const { trigger, task } = execution;
    const { setup, running, isCalm } = this.simulation;
    this.lagsBefore.set(execution, this.lagOf(trigger).whenTaken.get(task.name) ?? 0);
    const inTime = running.filter(({ startedAt }) => Date.now() - startedAt < MIN_RUN_MS);
    // Check the Prefetch limit only if no fault was injected. After a fault, a duplicate delivery can settle a task and
    // free its slot while the task's execution is still running.
    const here = inTime.filter((one) => one.trigger === trigger);
    if (isCalm) this.atMost(setup.prefetch, 'run in one trigger', here);
    if (isCalm && setup.triggers === 1 && task.hasOwnKey) this.checkTenantOrder(task);
    if (setup.triggers === 1 && !this.simulation.hasLostData) this.checkKeyOrder(task);
    const { tenant } = task.plan;
    if (tenant === undefined || !this.hasPermit(execution)) return;
    const isOwn = (one: Execution) => one.task.plan.tenant === tenant;
    this.starts.push(execution);
    this.atMost(
      setup.tenantAtOnce,
      `of ${tenant} run at once`,
      inTime.filter((one) => isOwn(one) && this.hasPermit(one)),
    );
    this.atMost(
      setup.tenantPerMinute,
      `of ${tenant} started within a minute`,
      this.starts.filter((one) => isOwn(one) && Date.now() - one.startedAt < MINUTE_MS),
    );
  }

  checkHolding(): void {
    const { setup, triggers, broker } = this.simulation;
    const { prefetch, backlogCapacity, spillLanes, fairQueues } = setup;
    if (broker.lanes.size > fairQueues + spillLanes) {
      this.simulation.violate(`${broker.lanes.size} lanes were declared`);
    }
    const overflowQueueNames = Array.from({ length: spillLanes }, (_, at) =>
      laneOf(QUEUE, fairQueues + at),
    );
    for (const { channels, calls, pausedAt } of triggers) {
      if (channels.some(({ consumers }) => consumers.size > MAX_CONSUMERS)) {
        this.simulation.violate(`a channel has more than ${MAX_CONSUMERS} consumers`);
      }
      // Skip the check while an ack is in flight: the trigger has released the message, but the broker still counts it.
      if (calls.some(({ name }) => name === 'ack')) continue;
      for (const [{ unacked }, at] of pausedAt) {
        if (!this.simulation.isCalm || Date.now() - at < MINUTE_MS / 2) continue;
        const started = this.simulation.executions.map(({ task }) => task.name);
        const all = [...unacked.values()];
        this.holdsAtMost(
          0,
          all.filter(({ message }) => !started.includes(nameIn(message))),
        );
      }
      const held = channels
        .filter((channel) => !pausedAt.has(channel))
        .flatMap(({ unacked }) => [...unacked.values()])
        // With Fair Queues, ignore messages from the main queue. The trigger holds them only while it forwards them to
        // a fair queue.
        .filter(({ queue }) => fairQueues === 0 || queue !== QUEUE)
        // Ignore redelivered messages. They can arrive out of order, so the trigger deliberately fetches them all.
        .filter(({ message }) => !message.redelivered);
      const spilled = held.filter(({ queue }) => overflowQueueNames.includes(queue));
      // Find the overflow queue messages that may be waiting for another task with the same idempotency key. Such a
      // message uses a shared key, was sent again, or duplicates a task that the trigger already holds.
      const names = held.map(({ message }) => nameIn(message));
      const updates = spilled.filter(({ message }) => {
        const name = nameIn(message);
        const isCopy = names.indexOf(name) !== names.lastIndexOf(name);
        const { hasOwnKey, recipients } = this.simulation.named(name);
        // After a budget hold, an overflow queue is read on while its tasks wait for their tenants.
        const mayBeHeld = this.simulation.budgets.spent.size > 0;
        return mayBeHeld || isCopy || !hasOwnKey || recipients.length > 1;
      });
      // Allow 25 % extra for messages still held by cancelled AMQP consumers, and the one new message by which the
      // trigger learns that it has all returned messages.
      this.holdsAtMost(
        Math.floor((prefetch + backlogCapacity) * 1.25) + 1,
        held.filter((one) => !spilled.includes(one)),
      );
      // A trigger may hold these messages from the overflow queues: its running tasks, one waiting task per queue, and
      // tasks that are blocked by another task with the same key.
      this.holdsAtMost(
        prefetch + spillLanes + Math.min(updates.length, backlogCapacity + spillLanes),
        spilled,
      );
    }
  }

  private holdsAtMost(bound: number, held: readonly { queue: string; message: Message }[]): void {
    if (held.length <= bound) return;
    const names = held.map(({ queue, message }) => `${nameIn(message)} of ${queue}`).join(', ');
    this.simulation.violate(`a trigger holds more than ${bound} messages: ${names}`);
  }

  private checkTenantOrder(task: TenantTask): void {
    const { tenant } = task.plan;
    if (tenant === undefined || task.wasDeferred) return;
    if (['', tenant].some((scope) => this.simulation.budgets.spent.has(scope))) return;
    this.checkOrder(task, (one) => one.hasOwnKey && one.plan.tenant === tenant && !one.wasDeferred);
  }

  private checkKeyOrder(task: TenantTask): void {
    const { tasks, broker } = this.simulation;
    // A task that crashes too often is dead-lettered without a start. Its replay is a new send.
    const isUpdate = (one: TenantTask) =>
      one.key === task.key &&
      !one.wasReplayed &&
      !broker.deadLetters.some((dead) => nameIn(dead) === one.name);
    if (!isUpdate(task)) return;
    this.checkOrder(task, isUpdate);
    const later = tasks
      .slice(tasks.indexOf(task) + 1)
      .find(
        (one) =>
          isUpdate(one) && hasPriorityOf(one, task) && this.simulation.executionsOf(one).length > 0,
      );
    if (later) this.simulation.violate(`${task.name} ran after ${later.name}`);
  }

  private checkOrder(task: TenantTask, isPeer: (one: TenantTask) => boolean): void {
    const { tasks } = this.simulation;
    if (this.simulation.executionsOf(task).length > 1) return;
    const overtaken = tasks
      .slice(0, tasks.indexOf(task))
      .filter((one) => isPeer(one) && hasPriorityOf(one, task) && !one.isCanceled)
      .filter((one) => this.simulation.executionsOf(one).length === 0);
    if (overtaken.length === 0) return;
    const names = overtaken.map(({ name }) => name).join(', ');
    this.simulation.violate(`${task.name} started before ${names}`);
  }

  private hasPermit(execution: Execution): boolean {
    return this.lagOf(execution.trigger).ms - (this.lagsBefore.get(execution) ?? 0) < MAX_LAG_MS;
  }

  /** Records a violation if there are more than `limit` executions. A limit of 0 means unlimited. */
  private atMost(limit: number, what: string, executions: readonly Execution[]): void {
    if (limit === 0 || executions.length <= limit) return;
    const names = executions.map(({ task }) => task.name).join(', ');
    this.simulation.violate(`more than ${limit} tasks ${what}: ${names}`);
  }

  private lagOf(trigger: Trigger): Lag {
    const lag = this.lags.get(trigger) ?? { ms: 0, lastLostAt: 0, whenTaken: new Map() };
    this.lags.set(trigger, lag);
    return lag;
  }
}
