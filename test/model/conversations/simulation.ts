import { randomUUID } from 'node:crypto';

import { ValidationError } from '../../../src/base/core/errors';
import type { DeliveryItem } from '../../../src/base/domain/host';
import { HEADER } from '../../../src/base/domain/names';
import type { RunEnd } from '../../../src/base/domain/outcome';
import { consumerSchema, conversationSchema } from '../../../src/base/domain/settings';
import type { LiveToken } from '../../../src/base/domain/task';
import { beginExecutionScript } from '../../../src/engine/tasks/execution/runningExecution';
import { cancelTask } from '../../../src';
import { reportOutcome, type NodeOutcome } from '../../../src/engine/tasks/outcomes/reportOutcome';
import { cancelQueried } from '../../../src';
import { readToken } from '../../../src/base/redis/deliveryToken';
import { advanceClock, type RealRedis } from '../shared/redis';
import { QUEUE, SimulatedBroker, type Message } from '../shared/simulatedBroker';
import { settled, SimulatedProcess, type CallEnd } from '../shared/simulatedProcess';
import { publishers } from '../shared/simulatedPublishers';
import { Guarantees } from './guarantees';
import {
  ChatMessage,
  CONVERSATIONS,
  namesIn,
  type Conversation,
  type ConversationName,
  type Kind,
} from './messages';
import { QUEUE_ID, QueueData, type Snapshot } from '../shared/queueData';

export const LEASE_MS = 30_000;
export const DEBOUNCE_MS = 3000;
/**
 * How long an execution may stay at a Wait node, in ms. This is the longest timeout in the simulation. A shorter
 * timeout could unblock a stalled chat and so hide a bug. The exact value matches the delay of one of the delay queues.
 */
export const WAIT_LIMIT_MS = 3_276_800;
const TASK_TIMEOUT_MS = 5 * 60_000;
/**
 * When the simulation skips ahead in time, timers run for at most this many ms. For the remaining time only the clock
 * moves. Without this limit, interval timers would fire thousands of times.
 */
const MAX_TIMER_MS = TASK_TIMEOUT_MS + 1000;
/**
 * Guards against a livelock: with the clock stopped, the triggers must become idle within this many rounds of calls and
 * deliveries.
 */
const MAX_WORK = 3000;

export interface Setup {
  readonly triggers: number;
  readonly ifRunning: 'answer_next' | 'start_again';
  readonly maxMessages: number;
  /** The Parallel Tasks per Tenant setting. 0 means no limit. */
  readonly tenantAtOnce: number;
}

export interface Execution {
  readonly process: SimulatedProcess;
  readonly token: LiveToken;
  readonly item: DeliveryItem;
  /** When the execution started, as Unix time in ms. */
  readonly startedAt: number;
  /**
   * `waiting` means paused at a Wait node. Unlike a running execution, a waiting execution survives a process crash.
   */
  state: 'running' | 'waiting' | 'over';
  endAfterWait?: RunEnd;
  end(end: RunEnd): void;
}

/**
 * Simulates triggers with conversations enabled, using the real consumer code, a simulated RabbitMQ and a real Redis on
 * one simulated clock. Its methods are the events that a test can cause, and `Guarantees` checks their effects.
 */
export class ChatSimulation {
  readonly broker = new SimulatedBroker((message) => this.guarantees.published(message));
  readonly processes: SimulatedProcess[] = [];
  readonly messages: ChatMessage[] = [];
  readonly executions: Execution[] = [];
  readonly data: QueueData;
  readonly guarantees: Guarantees;
  /** Whether Redis was emptied or rolled back to a snapshot. */
  hasLostData = false;
  private saved: Snapshot | undefined;

  constructor(
    private readonly real: RealRedis,
    readonly setup: Setup,
  ) {
    this.data = new QueueData(real);
    this.guarantees = new Guarantees(this);
    for (let index = 0; index < setup.triggers; index += 1) this.startProcess(index);
  }

  process(index: number): SimulatedProcess {
    return this.processes[index % this.processes.length] as SimulatedProcess;
  }

  executionsThat(state: Execution['state']): Execution[] {
    return this.executions.filter((execution) => execution.state === state);
  }

  /** All ready, delayed and unacked messages. Dead letters are excluded. */
  get inBroker(): Message[] {
    const { broker, processes } = this;
    const delayed = broker.delayed.map(({ message }) => message);
    return [...broker.ready, ...delayed, ...processes.flatMap(({ unacked }) => unacked)];
  }

  /** @param deadlineMs the message's deadline, relative to the current time */
  send(
    conversation: ConversationName = 'ann',
    kind: Kind = 'own key',
    deadlineMs?: number,
  ): ChatMessage {
    const deadline = deadlineMs === undefined ? undefined : Date.now() + deadlineMs;
    const message = new ChatMessage(this.messages.length + 1, conversation, kind, deadline);
    this.messages.push(message);
    this.publish(message);
    return message;
  }

  /** Publishes a message. Calling this again for the same message simulates a retried webhook. */
  publish(message: ChatMessage): void {
    this.broker.publish(message.outgoing());
    tick();
  }

  /** Enqueues a second copy of a message, as happens after a lost publisher confirm. */
  duplicate(message: Message): void {
    this.broker.ready.push({ ...message, redelivered: true });
  }

  /** Removes a conversation task from the queue, as if an operator had purged it. */
  purge(run: Message): void {
    this.broker.ready.splice(this.broker.ready.indexOf(run), 1);
    this.guarantees.purged(run);
  }

  async take(process: SimulatedProcess, index = 0): Promise<void> {
    const message = this.broker.ready[index] as Message;
    for (const one of this.named(namesIn(message))) {
      one.takenAt = Math.min(one.takenAt, this.data.nowUs);
      if (message.redelivered && message.messageId === '') one.wasRedelivered = true;
    }
    process.take(index);
    await settled();
  }

  /** Executes one of the process's pending Redis or RabbitMQ calls, then verifies the guarantees. */
  async step(process: SimulatedProcess, call = 0, end: CallEnd = 'answered'): Promise<void> {
    const before = process.unacked;
    await process.step(call, end);
    const after = [...process.unacked, ...this.broker.ready];
    for (const one of this.named(before.filter((one) => !after.includes(one)).flatMap(namesIn))) {
      one.storedAt = Math.min(one.storedAt, this.data.nowUs);
    }
    await this.guarantees.verify();
  }

  async steps(process: SimulatedProcess, count: number): Promise<void> {
    await settled();
    for (let step = 0; step < count && process.calls.length > 0; step += 1)
      await this.step(process);
  }

  /** Delivers the pending Redis pub/sub notifications to every process, or drops them if `isHeard` is false. */
  async notify(isHeard = true): Promise<void> {
    const notifications = await this.real.notifications();
    if (!isHeard || notifications.length === 0) return;
    for (const notification of notifications) {
      for (const process of this.processes) process.notify(notification);
    }
    await settled();
  }

  /** Steps the triggers in turn until all are idle, without advancing the clock or ending any execution. */
  async work(processes: readonly SimulatedProcess[] = this.processes): Promise<void> {
    await settled();
    for (let turn = 0; turn < MAX_WORK; turn += 1) {
      const calling = processes.filter(({ calls }) => calls.length > 0);
      for (const process of calling) await this.step(process);
      if (calling.length > 0) continue;
      const consuming = processes.filter(({ ctx }) => !ctx.controls.isPaused);
      if (this.broker.ready.length > 0 && consuming.length > 0) {
        await this.take(consuming[turn % consuming.length] as SimulatedProcess);
        continue;
      }
      await this.notify();
      if (processes.every(({ calls }) => calls.length === 0)) return;
    }
    throw new Error('the triggers never become idle');
  }

  /**
   * Advances the clock and fires timers, without executing pending Redis or RabbitMQ calls. Leases therefore expire as
   * if all processes were frozen.
   */
  async pass(ms: number): Promise<void> {
    const timerMs = Math.min(ms, MAX_TIMER_MS);
    advanceClock(ms - timerMs);
    jest.advanceTimersByTime(timerMs);
    this.broker.pass(ms);
    this.guarantees.neverExpire(await this.data.age(ms));
    await settled();
  }

  /** Runs the simulation past the debounce interval, so that the triggers turn the pending chat messages into tasks. */
  async debounce(): Promise<void> {
    await this.work();
    await this.pass(DEBOUNCE_MS + 100);
    await this.work();
  }

  /**
   * Ends an execution, or pauses it at a Wait node. As in n8n, the trigger is not notified when an execution ends after
   * a Wait node, and has to poll.
   */
  async end(execution: Execution, end: RunEnd): Promise<void> {
    tick();
    const isFirst = execution.state === 'running';
    if (isFirst && end.kind === 'waiting') await this.recordId(execution);
    execution.state = end.kind === 'waiting' ? 'waiting' : 'over';
    if (end.kind === 'succeeded') this.guarantees.answered(execution);
    if (isFirst) execution.end(end);
    else execution.endAfterWait = end;
    await settled();
  }

  /** Reports an outcome as a node would, while the execution keeps running. */
  async report(execution: Execution, outcome: NodeOutcome): Promise<void> {
    tick();
    if (outcome.kind === 'complete') this.guarantees.answered(execution);
    await reportOutcome(this.data.redis, execution.token, outcome).catch(ifRefused);
  }

  async cancel(message: ChatMessage): Promise<void> {
    const { state } = await cancelTask(this.data.redis, { queueId: QUEUE_ID, key: message.key });
    if (state === 'canceled') await this.guarantees.canceledMessage(message);
  }

  /**
   * Cancels a conversation by its chat ID.
   *
   * @param isScoped whether to pass the tenant and API client too. Without them, the chat ID may be rejected as
   *   ambiguous.
   */
  async cancelChat(conversation: ConversationName, isScoped: boolean): Promise<void> {
    const { chat, tenant, client = '' }: Conversation = CONVERSATIONS[conversation];
    const scope = { tenant, client };
    const name = { queueId: QUEUE_ID, key: chat, ...(isScoped && { scope }) };
    const canceled = await cancelQueried(this.data.redis, name, false).catch(ifRefused);
    if (canceled) this.guarantees.canceledChat(conversation, isScoped);
  }

  replay(deadLetter: Message): void {
    this.guarantees.replayed(String(deadLetter.headers[HEADER.idempotencyKey]));
    this.broker.publish(this.broker.takeForReplay(deadLetter));
  }

  /** Kills a process along with its running executions, and starts a replacement. */
  crash(process: SimulatedProcess): void {
    if (!process.isAlive) return;
    process.crash();
    void process.ctx.jobs.stop();
    for (const execution of this.executionsThat('running')) {
      if (execution.process === process) execution.state = 'over';
    }
    this.startProcess(this.processes.indexOf(process));
  }

  async emptyRedis(): Promise<void> {
    this.hasLostData = true;
    await this.data.empty();
  }

  async snapshotRedis(): Promise<void> {
    this.saved = await this.data.snapshot();
  }

  /** Rolls Redis back to the last snapshot, as after a failover to a lagging replica. */
  async rewindRedis(): Promise<void> {
    if (!this.saved) return;
    this.hasLostData = true;
    await this.data.restore(this.saved);
  }

  async remove(): Promise<void> {
    for (const process of this.processes) process.crash();
    publishers.clear();
    jest.clearAllTimers();
    await this.data.empty();
    await this.notify(false);
  }

  named(names: readonly string[]): ChatMessage[] {
    return names.map((name) => {
      const message = this.messages.find((one) => one.name === name);
      if (!message) throw new Error(`nobody sent "${name}"`);
      return message;
    });
  }

  /**
   * Stores the execution ID in the task record. Real executions do this when they start; the simulation does it only at
   * a Wait node, where the trigger needs the ID for polling.
   */
  private async recordId(execution: Execution): Promise<void> {
    const { redis } = this.data;
    const { token } = execution;
    await beginExecutionScript.run(
      redis,
      { tasks: [redis.keys.task(QUEUE_ID, token.key)] },
      { leaseMs: LEASE_MS, execution: String(this.executions.indexOf(execution)), tokens: [token] },
    );
  }

  private startProcess(index: number): void {
    const { ifRunning, maxMessages, tenantAtOnce } = this.setup;
    const process: SimulatedProcess = new SimulatedProcess({
      name: randomUUID(),
      broker: this.broker,
      redis: this.data.redis,
      queueId: QUEUE_ID,
      settings: consumerSchema.parse({
        topology: { queue: QUEUE },
        leaseMs: LEASE_MS,
        taskTimeoutMs: TASK_TIMEOUT_MS,
        waitLimitMs: WAIT_LIMIT_MS,
        maxCrashes: 3,
        retry: { baseMs: 1000, attempts: 3, snoozes: 2 },
        tenantAtOnce,
      }),
      conversation: conversationSchema.parse({
        from: 'data.chat',
        quietMs: DEBOUNCE_MS,
        ifRunning,
        maxMessages,
      }),
      manualJobs: ['joins'],
      host: {
        start: ([item]) => this.startExecution(process, item as DeliveryItem),
        endOf: async (id) => this.executions[Number(id)]?.endAfterWait ?? { kind: 'waiting' },
      },
      ended: (result) => {
        if (result instanceof Error)
          this.guarantees.violate(`an unexpected error: ${String(result.stack)}`);
      },
    });
    this.processes[index] = process;
  }

  private startExecution(process: SimulatedProcess, item: DeliveryItem): Promise<RunEnd> {
    return new Promise((end) => {
      const token = readToken(item.swarm.delivery) as LiveToken;
      const execution: Execution = {
        process,
        token,
        item,
        startedAt: Date.now(),
        state: 'running',
        end,
      };
      this.executions.push(execution);
      this.guarantees.started(execution);
    });
  }
}

/** Advances the clock by 1 ms, because messages and run results are distinguished by their timestamps. */
function tick(): void {
  jest.advanceTimersByTime(1);
}

function ifRefused(error: unknown): undefined {
  if (!(error instanceof ValidationError)) throw error;
}
