import { laneOf } from '../../../../../src/domain/names';
import { QUEUE, type Message } from '../simulatedBroker';
import type { Execution, TenantSimulation } from './simulation';
import { nameIn, type TenantTask } from './tasks';
import type { Trigger } from './trigger';

const MINUTE_MS = 60_000;
/** Permits are renewed at this interval, so a lost call delays a renewal by so much, ms. */
const RENEWAL_MS = 10_000;
/** A permit lasts for three intervals. It may expire when its process is late by two, ms. */
const MAX_LAG_MS = 2 * RENEWAL_MS;
/** After this time a waiting delivery is requeued, ms. */
const HOLD_MS = 4 * MINUTE_MS;
/** Task Timeout leaves an execution at least this time. Afterwards it may have lost its permit, ms. */
const MIN_RUN_MS = 4 * MINUTE_MS;
const MAX_CONSUMERS = 4;

/** By how much faults have delayed a trigger in all, and what that was when it got its tasks. */
interface Lag {
  ms: number;
  lastLostAt: number;
  readonly whenTaken: Map<string, number>;
}

/**
 * What must hold for tenants and backlogs:
 *
 * 1. No tenant exceeds its limits. Executions do not count if their permit may have expired or was lost with Redis.
 * 2. A trigger holds a bounded number of messages and consumers, and without a fault runs no more than its prefetch.
 * 3. With one trigger and no fault, a tenant's tasks of one priority start in order, unless they were deferred. A task
 *    that shares its key keeps its order only among the tasks of that key.
 * 4. Soon after a pause, its channels hold only the deliveries of tasks that have started.
 */
export class LimitRules {
  private readonly lags = new Map<Trigger, Lag>();
  /** The lag of its trigger when each execution's task was delivered. */
  private readonly lagsBefore = new Map<Execution, number>();
  /** Executions that Redis has counted as starts. */
  private starts: Execution[] = [];
  /** By message ID, ms since 1970. */
  private readonly takenAt = new Map<string, number>();

  constructor(private readonly simulation: TenantSimulation) {}

  taken(trigger: Trigger, message: Message): void {
    const { ms, whenTaken } = this.lagOf(trigger);
    const name = nameIn(message);
    const isHeldTwice = trigger.unacked.filter((one) => nameIn(one) === name).length > 1;
    // After a lost channel the earlier delivery may still start.
    if (!whenTaken.has(name) || !(isHeldTwice || message.redelivered)) whenTaken.set(name, ms);
    this.takenAt.set(message.messageId, Date.now());
  }

  /** A message has entered the delay queues. A retry has a new ID, and so was never taken. */
  requeued(message: Message): void {
    const takenAt = this.takenAt.get(message.messageId);
    if (takenAt === undefined) return;
    // At the end of its hold time a task keeps its turn, unless it returns behind tasks that RabbitMQ has yet to deliver.
    const { broker, setup } = this.simulation;
    const queues = [broker.ready, ...[...broker.lanes.values()].slice(0, setup.fairQueues)];
    const keepsTurn = Date.now() - takenAt >= HOLD_MS && queues.every(({ length }) => length === 0);
    if (!keepsTurn) this.simulation.named(nameIn(message)).wasDeferred = true;
  }

  /** Calls that are lost at the same time delay the same renewal. */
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
    // An execution gives up its slot when another delivery settles its task.
    const here = inTime.filter((one) => one.trigger === trigger);
    if (isCalm) this.atMost(setup.prefetch, 'run in one trigger', here);
    if (isCalm && setup.triggers === 1) this.checkOrder(task);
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
    const spillLaneNames = Array.from({ length: spillLanes }, (_, at) =>
      laneOf(QUEUE, fairQueues + at),
    );
    for (const { channels, calls, pausedAt } of triggers) {
      if (channels.some(({ consumers }) => consumers.size > MAX_CONSUMERS)) {
        this.simulation.violate(`a channel has more than ${MAX_CONSUMERS} consumers`);
      }
      // An ack that is on its way has already made room in the trigger.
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
        // With Fair Queues the queue's messages are only being moved to the lanes.
        .filter(({ queue }) => fairQueues === 0 || queue !== QUEUE)
        // What failed processes have returned to a lane is read at once, because it may be out of order.
        .filter(({ queue, message }) => queue === QUEUE || !message.redelivered);
      const spilled = held.filter(({ queue }) => spillLaneNames.includes(queue));
      // Updates, and further copies of a task that is held already.
      const names = held.map(({ message }) => nameIn(message));
      const updates = spilled.filter(({ message }) => {
        const name = nameIn(message);
        const isCopy = names.indexOf(name) !== names.lastIndexOf(name);
        return isCopy || !this.simulation.named(name).hasOwnKey;
      });
      // Canceled consumers add a quarter.
      this.holdsAtMost(
        Math.floor((prefetch + backlogCapacity) * 1.25),
        held.filter((one) => !spilled.includes(one)),
      );
      // The tasks that run, one that waits for each lane, and those that wait for their keys.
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

  private checkOrder(task: TenantTask): void {
    const { tasks } = this.simulation;
    const { tenant, sharedKey, isUrgent = false } = task.plan;
    if (task.wasDeferred || this.simulation.executionsOf(task).length > 1) return;
    // Tasks without a tenant have an order only within a key.
    if (tenant === undefined && sharedKey === undefined) return;
    const overtaken = tasks
      .slice(0, tasks.indexOf(task))
      .filter(({ plan }) => plan.tenant === tenant && (plan.isUrgent ?? false) === isUrgent)
      .filter(({ plan }) => plan.sharedKey === sharedKey)
      .filter((one) => !one.wasDeferred && !one.isCanceled)
      .filter((one) => this.simulation.executionsOf(one).length === 0);
    if (overtaken.length === 0) return;
    const names = overtaken.map(({ name }) => name).join(', ');
    this.simulation.violate(`${task.name} started before ${names}`);
  }

  private hasPermit(execution: Execution): boolean {
    return this.lagOf(execution.trigger).ms - (this.lagsBefore.get(execution) ?? 0) < MAX_LAG_MS;
  }

  /** @param limit 0: none */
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
