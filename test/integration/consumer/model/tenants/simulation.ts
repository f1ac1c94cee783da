import { randomUUID } from 'node:crypto';

import { ValidationError } from '../../../../../src/core/errors';
import type { DeliveryItem } from '../../../../../src/domain/host';
import type { Outgoing } from '../../../../../src/domain/message';
import { HEADER } from '../../../../../src/domain/names';
import type { RunEnd } from '../../../../../src/domain/outcome';
import { consumerSchema } from '../../../../../src/domain/settings';
import type { LiveToken } from '../../../../../src/domain/task';
import { handOff } from '../../../../../src/groups/handOff';
import type { CheckingPublisher } from '../../../../../src/rabbitmq/bulkPublishing';
import {
  cancelTask,
  reportOutcome,
  type NodeOutcome,
} from '../../../../../src/tasks/reportOutcome';
import { readToken } from '../../../../../src/tasks/token';
import { QUEUE_ID, QueueData } from '../queueData';
import type { RealRedis } from '../redis';
import { QUEUE, SimulatedBroker, type Message } from '../simulatedBroker';
import { settled, type CallEnd } from '../simulatedProcess';
import { publishers } from '../simulatedPublishers';
import { CallbackRules } from './callbackRules';
import { LimitRules } from './limitRules';
import { received, RECEIVER_URL } from './receiver';
import { nameIn, signed, SIGNING_KEY, TenantTask, type TaskPlan } from './tasks';
import { Trigger } from './trigger';

export const LEASE_MS = 30_000;
/** Time passes in steps of this length at most, so that leases, permits and loans are renewed in time, ms. */
export const TICK_MS = 5000;
/** A single delay queue has this delay. */
const WAIT_LIMIT_MS = 3_276_800;
/** Calls and deliveries after which the triggers must have come to rest, if no time passes. */
const MAX_WORK = 5000;

export interface Setup {
  readonly triggers: number;
  readonly prefetch: number;
  /** 0: no limit. */
  readonly tenantAtOnce: number;
  readonly tenantPerMinute: number;
  readonly backlogCapacity: number;
  readonly spillLanes: number;
  readonly fairQueues: number;
  /** `burst`: RabbitMQ delivers all that it may before any call is answered. `trickle`: one message at a time. */
  readonly pace: 'burst' | 'trickle';
}

export interface Execution {
  readonly trigger: Trigger;
  readonly task: TenantTask;
  readonly token: LiveToken;
  /** ms since 1970 */
  readonly startedAt: number;
  /** An execution at a Wait node survives its process. */
  state: 'running' | 'waiting' | 'over';
  hasReported?: boolean;
  /** Redis has recorded an outcome other than Complete, so that its own success does not count. */
  isOverruled?: boolean;
  /** What it has achieved, by Complete or by its success. */
  answer?: { readonly result: unknown };
  end(end: RunEnd): void;
}

/**
 * Triggers with tenant limits: real sessions and consumer code, a simulated RabbitMQ, and a real Redis. All share one
 * simulated clock. The methods are what can happen; `LimitRules` and `CallbackRules` watch it.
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
  readonly callbacks = new CallbackRules(this);
  /** No process, connection or server has failed, and no message was duplicated. */
  isCalm = true;
  hasLostData = false;
  /** Deliveries, publications, starts and ends, for the report of a failure. */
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

  /** Registers the queue as a consumer does, and lets the sessions open. */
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

  /** Messages in the queue, in lanes and in triggers. */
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

  /** @throws when a rule was broken */
  async verify(): Promise<void> {
    this.limits.checkHolding();
    await this.callbacks.checkNew();
    if (this.violations.length > 0) throw new Error(this.violations.join('\n'));
  }

  send(plan: TaskPlan): TenantTask {
    const task = new TenantTask(`t${this.tasks.length}`, plan);
    this.tasks.push(task);
    this.publish(task);
    return task;
  }

  /** Publishes a task, or publishes it again as another sender does. */
  publish(task: TenantTask): void {
    this.broker.publish(task.outgoing());
    nextMillisecond();
  }

  /** RabbitMQ has a message twice, as after a lost confirm. */
  duplicate(message: Message): void {
    this.isCalm = false;
    this.broker.ready.push({ ...message, redelivered: true });
  }

  /**
   * Lets a pending call of a trigger happen. Calls on one connection keep their order, so `call` only selects between
   * Redis, publishing and consuming.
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

  /** The next calls of a trigger happen, and it gets the messages that it may. */
  async steps(trigger: Trigger, count: number, call = 0): Promise<void> {
    await settled();
    for (let step = 0; step < count; step += 1) if (!(await this.advance(trigger, call))) return;
  }

  /** Sends the notifications of Redis to every trigger, or loses them. */
  async notify(isHeard = true): Promise<void> {
    const notifications = await this.real.notifications();
    if (notifications.length === 0) return;
    if (!isHeard) this.isCalm = false;
    for (const notification of isHeard ? notifications : []) {
      for (const trigger of this.triggers) trigger.notify(notification);
    }
    await settled();
  }

  /** The triggers take turns until they have nothing left to do. No time passes, and no execution ends. */
  async work(triggers: readonly Trigger[] = this.triggers): Promise<void> {
    await settled();
    for (let turn = 0; turn < MAX_WORK; turn += 1) {
      let isBusy = false;
      for (const trigger of triggers) if (await this.advance(trigger)) isBusy = true;
      if (isBusy) continue;
      await this.notify();
      if (triggers.every(({ calls }) => calls.length === 0)) return;
    }
    throw new Error('the triggers never come to rest');
  }

  /** Time passes while the triggers work. @param frozen makes no call meanwhile */
  async elapse(ms: number, frozen?: Trigger): Promise<void> {
    const triggers = this.triggers.filter((trigger) => trigger !== frozen);
    if (frozen) this.fault(frozen, ms);
    await this.work(triggers);
    for (let left = ms; left > 0;) left -= await this.tick(left, triggers);
  }

  /**
   * Time passes until the next delayed message is due, or for one tick. The triggers first do what their timers ask for:
   * if delayed messages always arrived during a poll, they would meet a state that lasts for one round trip in reality.
   *
   * @returns how long it took, ms
   */
  async tick(maxMs = TICK_MS, triggers = this.triggers): Promise<number> {
    const ms = Math.min(maxMs, TICK_MS, this.broker.nextDue() ?? Infinity);
    await this.fireTimers(ms);
    await this.work(triggers);
    this.broker.pass(ms);
    await this.work(triggers);
    return ms;
  }

  /** Timers fire, and their calls are pending afterwards. */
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

  /** A node reports an outcome. A running execution continues, and one at a Wait node is over. */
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

  /** A node hands the task off to a new task of the same tenant and queue, and reports Complete. */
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
    this.callbacks.replayed(this.named(nameIn(deadLetter)), deadLetter.headers[HEADER.callbacks]);
    this.broker.publish(signed(this.broker.takeForReplay(deadLetter)));
  }

  /** Kills a process with its executions, and starts another one. */
  async crash(trigger: Trigger): Promise<void> {
    this.isCalm = false;
    trigger.crash();
    for (const execution of this.running) {
      if (execution.trigger === trigger) execution.state = 'over';
    }
    this.startTrigger(this.triggers.indexOf(trigger));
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

  /** One delivery or call of a trigger. @returns false if it has nothing to do */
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
        retry: { baseMs: 1000, attempts: 3, snoozes: 2 },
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
    });
  }
}

/** Keys without a time to live. Pending outcomes are removed when they are settled. */
const MAY_STAY = ['counts', 'pending-outcomes', 'paused'];

const CONNECTIONS: Readonly<Record<string, 'publishing' | 'consuming'>> = {
  publish: 'publishing',
  get: 'consuming',
  ack: 'consuming',
  declare: 'consuming',
};

/** Tasks are told apart by their time of sending, and the ends of a task by theirs. */
function nextMillisecond(): void {
  jest.advanceTimersByTime(1);
}

function ifRefused(error: unknown): undefined {
  if (!(error instanceof ValidationError)) throw error;
}
