import { randomUUID } from 'node:crypto';

import { ValidationError } from '../../../src/base/core/errors';
import type { DeliveryItem } from '../../../src/base/domain/host';
import type { Outgoing } from '../../../src/base/domain/message';
import { HEADER } from '../../../src/base/domain/names';
import type { RunEnd } from '../../../src/base/domain/outcome';
import { consumerSchema } from '../../../src/base/domain/settings';
import type { LiveToken } from '../../../src/base/domain/task';
import { handOff } from '../../../src/engine/groups/handOff';
import type { CheckingPublisher } from '../../../src/base/rabbitmq/bulkPublishing';
import { cancelTask } from '../../../src';
import { reportOutcome, type NodeOutcome } from '../../../src/engine/tasks/outcomes/reportOutcome';
import { readToken } from '../../../src/base/redis/deliveryToken';
import { QUEUE_ID, QueueData } from '../shared/queueData';
import type { RealRedis } from '../shared/redis';
import { QUEUE, SimulatedBroker, type Message } from '../shared/simulatedBroker';
import { settled, type CallEnd } from '../shared/simulatedProcess';
import { publishers } from '../shared/simulatedPublishers';
import { BudgetRules } from './budgetRules';
import { CallbackRules } from './callbackRules';
import { LimitRules } from './limitRules';
import { received, RECEIVER_URL } from './receiver';
import { RowRules } from './rowRules';
import { nameIn, signed, SIGNING_KEY, TenantTask, type TaskPlan } from './tasks';
import { Trigger } from './trigger';

export const LEASE_MS = 30_000;
/**
 * The largest clock step, in ms. It is small enough for triggers to renew their leases and other reservations in Redis
 * before those expire.
 */
export const TICK_MS = 5000;
/**
 * How long an execution may stay at a Wait node. Timeouts are rounded to fit RabbitMQ's delay queues, and this value
 * (2^15 × 100 ms) fits exactly.
 */
const WAIT_LIMIT_MS = 3_276_800;
/**
 * Guards against a livelock: with the clock stopped, the triggers must become idle within this many rounds of calls and
 * deliveries.
 */
const MAX_WORK = 5000;

export interface Setup {
  readonly triggers: number;
  readonly prefetch: number;
  /** The maximum number of concurrent tasks per tenant. 0 means no limit. */
  readonly tenantAtOnce: number;
  readonly tenantPerMinute: number;
  readonly backlogCapacity: number;
  readonly spillLanes: number;
  readonly fairQueues: number;
  /**
   * With `burst`, RabbitMQ delivers as many messages as the prefetch allows before any pending call is executed. With
   * `trickle`, it delivers one message whenever no call is pending.
   */
  readonly pace: 'burst' | 'trickle';
}

export interface Execution {
  readonly trigger: Trigger;
  readonly task: TenantTask;
  readonly token: LiveToken;
  /** When the execution started, as Unix time in ms. */
  readonly startedAt: number;
  /**
   * `waiting` means paused at a Wait node. Unlike a running execution, a waiting execution survives a process crash.
   */
  state: 'running' | 'waiting' | 'over';
  hasReported?: boolean;
  /**
   * True if a node has recorded an outcome in Redis that does not complete the task, such as a failure. If the
   * execution succeeds afterwards, its success is ignored.
   */
  isOverruled?: boolean;
  /** The task's result, set once the execution has reported Complete or succeeded. */
  answer?: { readonly result: unknown };
  end(end: RunEnd): void;
}

/**
 * Simulates triggers with tenant limits. The real session and consumer code runs against a simulated RabbitMQ and a
 * real Redis. All of them share one simulated clock.
 *
 * A test calls the methods of this class to cause events, such as a crash. `LimitRules`, `BudgetRules`,
 * `RowRules` and `CallbackRules` check the results.
 */
export class TenantSimulation {
  readonly broker = new SimulatedBroker((message) => {
    const to = [...this.broker.lanes].find(([, ready]) => ready.includes(message))?.[0];
    const isDelayed = this.broker.delayed.some((one) => one.message === message);
    const [group] = (message.headers[HEADER.backlog] ?? []) as string[];
    if (group)
      this.note(
        `${nameIn(message)} moves to ${to ?? (isDelayed ? 'a delay queue' : 'the queue')} as ${group}`,
      );
    if (isDelayed) this.limits.requeued(message);
  });
  readonly triggers: Trigger[] = [];
  readonly tasks: TenantTask[] = [];
  readonly executions: Execution[] = [];
  readonly data: QueueData;
  readonly limits = new LimitRules(this);
  readonly budgets = new BudgetRules(this);
  readonly rows = new RowRules(this);
  readonly callbacks = new CallbackRules(this);
  /** True as long as no process, connection or server has failed and no message has been duplicated. */
  isCalm = true;
  hasLostData = false;
  /**
   * An event log that is printed when a test fails. It shows when messages were published or delivered, and when
   * executions started or ended.
   */
  readonly log: string[] = [];
  private readonly startedAt = Date.now();
  private readonly violations: string[] = [];

  constructor(
    private readonly real: RealRedis,
    readonly setup: Setup,
  ) {
    this.data = new QueueData(real);
    for (let index = 0; index < setup.triggers; index += 1) this.startTrigger(index);
  }

  /**
   * Registers the queue in Redis as a real consumer would, and lets the simulated triggers open their AMQP channels.
   */
  async start(): Promise<void> {
    const queues = this.data.redis.keys.queues();
    await this.real.plain.client.hset(queues, QUEUE_ID, JSON.stringify({ queue: QUEUE }));
    await this.work();
  }

  trigger(index: number): Trigger {
    return this.triggers[index % this.triggers.length] as Trigger;
  }

  get running(): Execution[] {
    return this.executions.filter(({ state }) => state === 'running');
  }

  executionsOf(task: TenantTask): Execution[] {
    return this.executions.filter((execution) => execution.task === task);
  }

  /** The messages that are ready in the queue or its lane queues (`<queue>.lane.<n>`), or unacked in a trigger. */
  get undelayed(): Message[] {
    const { ready, lanes } = this.broker;
    return [
      ...ready,
      ...[...lanes.values()].flat(),
      ...this.triggers.flatMap((one) => one.unacked),
    ];
  }

  named(name: string): TenantTask {
    const task = this.tasks.find((one) => one.name === name);
    if (!task) throw new Error(`nobody sent "${name}"`);
    return task;
  }

  note(text: string): void {
    this.log.push(`${Date.now() - this.startedAt} ms: ${text}`);
  }

  violate(rule: string): void {
    this.violations.push(rule);
  }

  /** Checks the invariants, and throws if any has been violated during the simulation. */
  async verify(): Promise<void> {
    this.limits.checkHolding();
    await this.rows.check();
    await this.callbacks.checkNew();
    if (this.violations.length > 0) throw new Error(this.violations.join('\n'));
  }

  send(plan: TaskPlan): TenantTask {
    const task = new TenantTask(`t${this.tasks.length}`, plan);
    this.tasks.push(task);
    this.publish(task);
    return task;
  }

  /** Publishes a task. Calling this again for the same task simulates a duplicate from another sender. */
  publish(task: TenantTask): void {
    this.broker.publish(task.outgoing());
    nextMillisecond();
  }

  /** Enqueues a second copy of a message, as happens after a lost publisher confirm. */
  duplicate(message: Message): void {
    this.isCalm = false;
    this.broker.ready.push({ ...message, redelivered: true });
  }

  /**
   * Executes one of a trigger's pending Redis or RabbitMQ calls.
   *
   * @param call an index into the pending calls. Calls on one connection cannot overtake each other. So if that
   *   connection has older pending calls, the oldest is executed instead.
   */
  async step(trigger: Trigger, call = 0, end: CallEnd = 'answered'): Promise<void> {
    const connections = trigger.calls.map(({ name }) => CONNECTIONS[name] ?? 'redis');
    const connection = connections[call % connections.length];
    if (connection === undefined) return;
    const isLost = end === 'lost_before' || end === 'lost_after';
    if (isLost && connection === 'consuming') return await this.loseChannel(trigger);
    if (isLost) this.fault(trigger, 'lost call');
    await trigger.step(connections.indexOf(connection), end);
    await this.verify();
  }

  /** Advances a trigger by up to `count` steps, each of which delivers a message or executes a pending call. */
  async steps(trigger: Trigger, count: number, call = 0): Promise<void> {
    await settled();
    for (let step = 0; step < count; step += 1) if (!(await this.advance(trigger, call))) return;
  }

  /** Delivers the pending Redis pub/sub notifications to every trigger, or drops them if `isHeard` is false. */
  async notify(isHeard = true): Promise<void> {
    const notifications = await this.real.notifications();
    if (notifications.length === 0) return;
    if (!isHeard) this.isCalm = false;
    for (const notification of isHeard ? notifications : []) {
      for (const trigger of this.triggers) trigger.notify(notification);
    }
    await settled();
  }

  /** Lets the triggers take turns working until all are idle. Does not advance the clock or end any execution. */
  async work(triggers: readonly Trigger[] = this.triggers): Promise<void> {
    await settled();
    for (let turn = 0; turn < MAX_WORK; turn += 1) {
      let isBusy = false;
      for (const trigger of triggers) if (await this.advance(trigger)) isBusy = true;
      if (isBusy) continue;
      await this.notify();
      if (triggers.every(({ calls }) => calls.length === 0)) return;
    }
    throw new Error('the triggers never become idle');
  }

  /**
   * Advances the clock by `ms` while the triggers keep working.
   *
   * @param frozen a trigger that executes no calls during this time
   */
  async elapse(ms: number, frozen?: Trigger): Promise<void> {
    const triggers = this.triggers.filter((trigger) => trigger !== frozen);
    if (frozen) this.fault(frozen, ms);
    await this.work(triggers);
    for (let left = ms; left > 0;) left -= await this.tick(left, triggers);
  }

  /**
   * Advances the clock by one tick, or until the next delayed message is due.
   *
   * First the triggers finish any polls that are due. Only then are delayed messages released. Without this order,
   * every delayed message would arrive in the middle of a poll, which is rare in reality.
   *
   * @returns the simulated time that passed, in ms
   */
  async tick(maxMs = TICK_MS, triggers = this.triggers): Promise<number> {
    const ms = Math.min(maxMs, TICK_MS, this.broker.nextDue() ?? Infinity);
    await this.fireTimers(ms);
    await this.work(triggers);
    this.broker.pass(ms);
    await this.work(triggers);
    return ms;
  }

  /** Advances the clock and fires timers. Any Redis or RabbitMQ calls that the timers make are left pending. */
  async pass(maxMs: number): Promise<void> {
    const ms = Math.min(maxMs, this.broker.nextDue() ?? Infinity);
    await this.fireTimers(ms);
    this.broker.pass(ms);
  }

  private async fireTimers(ms: number): Promise<void> {
    jest.advanceTimersByTime(ms);
    for (const key of await this.data.age(ms)) {
      if (!MAY_STAY.includes(key)) this.violate(`the key "${key}" never expires`);
    }
    await settled();
  }

  /** Ends an execution, or suspends it at a Wait node. */
  async end(execution: Execution, end: RunEnd): Promise<void> {
    nextMillisecond();
    this.note(`${execution.task.name} ${end.kind}`);
    execution.state = end.kind === 'waiting' ? 'waiting' : 'over';
    const counts = !execution.isOverruled || this.hasLostData;
    if (end.kind === 'succeeded' && counts) execution.answer ??= { result: undefined };
    execution.end(end);
    await settled();
  }

  /** Reports an outcome as a node would. A running execution continues, whereas an execution at a Wait node ends. */
  async report(execution: Execution, outcome: NodeOutcome): Promise<void> {
    nextMillisecond();
    this.note(`${execution.task.name} reports ${outcome.kind}`);
    execution.hasReported = true;
    if (outcome.kind === 'complete') execution.answer ??= { result: outcome.result };
    if (execution.state === 'waiting') execution.state = 'over';
    const reported = await reportOutcome(this.data.redis, execution.token, outcome).catch(
      ifRefused,
    );
    execution.isOverruled = outcome.kind !== 'complete' && reported?.recorded === true;
    await this.callbacks.checkNew();
  }

  /** Simulates Hand Off: sends a successor task with the same tenant and queue, then reports Complete. */
  async handOff(execution: Execution): Promise<void> {
    const { task, token } = execution;
    const name = `t${this.tasks.length}`;
    const { tenant } = task.plan;
    const sent: Outgoing[] = [];
    const publisher = { publish: async (message: Outgoing) => void sent.push(message) };
    const handedOff = await handOff({
      task: token,
      request: { to: { kind: 'queue', queue: QUEUE }, intent: 'model', tenant, data: { name } },
      ...{ unknown: {}, parent: undefined, hops: [], here: { queue: QUEUE, intent: 'model' } },
      publisher: publisher as CheckingPublisher,
      withRedis: (operation) => operation(this.data.redis),
    }).catch(ifRefused);
    if (!handedOff) return;
    task.successor = new TenantTask(name, { tenant }, handedOff.key);
    this.tasks.push(task.successor);
    for (const message of sent) this.broker.publish(signed(message));
    await this.report(execution, { kind: 'complete' });
  }

  async cancel(task: TenantTask): Promise<void> {
    nextMillisecond();
    const { state } = await cancelTask(this.data.redis, { queueId: QUEUE_ID, key: task.key });
    task.isCanceled ||= state === 'canceled';
    await this.callbacks.checkNew();
  }

  replay(deadLetter: Message): void {
    this.named(nameIn(deadLetter)).wasReplayed = true;
    this.callbacks.replayed(this.named(nameIn(deadLetter)), deadLetter.headers[HEADER.callbacks]);
    this.broker.publish(signed(this.broker.takeForReplay(deadLetter)));
  }

  /** Kills a trigger's process along with its running executions, and starts a replacement. */
  async crash(trigger: Trigger): Promise<void> {
    this.isCalm = false;
    trigger.crash();
    for (const execution of this.running) {
      if (execution.trigger === trigger) execution.state = 'over';
    }
    const index = this.triggers.indexOf(trigger);
    this.startTrigger(index);
    if (this.budgets.spent.size > 0)
      this.trigger(index)
        .ctx.holdGate.start()
        .catch(() => undefined);
    await settled();
  }

  async loseChannel(trigger: Trigger): Promise<void> {
    this.isCalm = false;
    trigger.loseChannel();
    await settled();
  }

  async emptyRedis(): Promise<void> {
    this.isCalm = false;
    this.hasLostData = true;
    this.limits.dataLost();
    await this.data.empty();
  }

  async remove(): Promise<void> {
    for (const trigger of this.triggers) trigger.crash();
    await settled();
    publishers.clear();
    received.length = 0;
    jest.clearAllTimers();
    await this.data.empty();
    await this.real.notifications();
  }

  private fault(trigger: Trigger, delay: number | 'lost call'): void {
    this.isCalm = false;
    this.limits.delayed(trigger, delay);
  }

  /** Delivers one message to the trigger or executes one of its pending calls. Returns false if the trigger is idle. */
  private async advance(trigger: Trigger, call = 0): Promise<boolean> {
    const hasCall = trigger.calls.length > 0;
    if ((this.setup.pace === 'burst' || !hasCall) && trigger.deliver()) {
      await settled();
      return true;
    }
    if (hasCall) await this.step(trigger, call);
    return hasCall;
  }

  private startTrigger(index: number): void {
    const { prefetch, tenantAtOnce, tenantPerMinute, spillLanes, fairQueues } = this.setup;
    const trigger: Trigger = new Trigger({
      name: randomUUID(),
      broker: this.broker,
      redis: this.data.redis,
      queueId: QUEUE_ID,
      settings: consumerSchema.parse({
        topology: { queue: QUEUE },
        leaseMs: LEASE_MS,
        waitLimitMs: WAIT_LIMIT_MS,
        maxCrashes: 3,
        retry: { baseMs: 1000, attempts: 3, snoozes: 2, atDailyQuota: 'hold' },
        ...{ prefetch, tenantAtOnce, tenantPerMinute, lanes: fairQueues },
      }),
      backlogCapacity: this.setup.backlogCapacity,
      spillLanes,
      callbacks: { addresses: [RECEIVER_URL], secret: Buffer.alloc(0) },
      signingKey: SIGNING_KEY,
      host: { start: ([item]) => this.startExecution(trigger, item as DeliveryItem) },
      ended: (result) => {
        if (result instanceof Error) this.violate(`an unexpected error: ${String(result.stack)}`);
      },
      onTaken: (message) => {
        this.note(`trigger ${index} gets ${nameIn(message)} (${message.messageId.slice(0, 8)})`);
        this.limits.taken(trigger, message);
      },
    });
    this.triggers[index] = trigger;
  }

  private startExecution(trigger: Trigger, item: DeliveryItem): Promise<RunEnd> {
    return new Promise((end) => {
      if (!trigger.isAlive) return;
      const token = readToken(item.swarm.delivery) as LiveToken;
      const task = this.named((item.data as { name: string }).name);
      const startedAt = Date.now();
      const execution: Execution = { trigger, task, token, startedAt, state: 'running', end };
      this.executions.push(execution);
      this.note(`trigger ${this.triggers.indexOf(trigger)} starts ${task.name}`);
      this.limits.started(execution);
      this.budgets.started(execution);
    });
  }
}

/** The Redis keys that are allowed to have no TTL. Entries in `pending-outcomes` are deleted once they are applied. */
const MAY_STAY = ['counts', 'pending-outcomes', 'paused'];

const CONNECTIONS: Readonly<Record<string, 'publishing' | 'consuming'>> = {
  publish: 'publishing',
  get: 'consuming',
  ack: 'consuming',
  declare: 'consuming',
};

/**
 * Advances the clock by 1 ms. Publishing or ending a task needs a unique timestamp, because these events are told apart
 * by their time.
 */
function nextMillisecond(): void {
  jest.advanceTimersByTime(1);
}

function ifRefused(error: unknown): undefined {
  if (!(error instanceof ValidationError)) throw error;
}
