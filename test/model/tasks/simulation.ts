import { randomUUID } from 'node:crypto';

import type { Cluster, Redis } from 'ioredis';

import { ValidationError } from '../../../src/base/core/errors';
import { consumerSchema } from '../../../src/base/domain/settings';
import type { FailedStep } from '../../../src/base/domain/failedSteps';
import type { DeliveryItem } from '../../../src/base/domain/host';
import type { RunEnd } from '../../../src/base/domain/outcome';
import { fingerprint } from '../../../src/base/domain/taskBody';
import { outputOf } from '../../support/engine/outputs';
import {
  type NodeOutcome,
  reportExecutionEnd,
  reportOutcome,
} from '../../../src/engine/tasks/outcomes/reportOutcome';
import { InPlaceWait } from '../../../src/engine/tasks/execution/inPlaceWait';
import { readToken } from '../../../src/base/redis/deliveryToken';
import type { TaskOutput } from '../../../src/base/domain/result';
import type { LiveToken } from '../../../src/base/domain/task';
import type { RedisClient } from '../../../src/base/redis/client';
import { Invariants, type Hash, isDetached } from './invariants';
import { CONTROLS } from '../shared/operator';
import { advanceClock, type RealRedis } from '../shared/redis';
import { QUEUE, SimulatedBroker, type BrokerBackup, type Message } from '../shared/simulatedBroker';
import { settled, SimulatedProcess } from '../shared/simulatedProcess';
import { publishers } from '../shared/simulatedPublishers';

export const LEASE_MS = 30_000;
/**
 * How long an execution may stay at a Wait node. Timeouts are rounded to fit RabbitMQ's delay queues, and this value
 * (2^15 × 100 ms) fits exactly.
 */
export const WAIT_LIMIT_MS = 3_276_800;
/** A duration longer than any of the consumer's in-process retry or poll intervals, in ms. */
export const PAUSE_MS = 2100;
/** If a task's retry message is lost, the task may run again after this grace period, in ms. */
export const GRACE_MS = 6 * 60_000;
const PROCESSES = 3;

export const SETTINGS = consumerSchema.parse({
  topology: { queue: QUEUE },
  leaseMs: LEASE_MS,
  maxCrashes: 2,
  retry: { baseMs: 1000, attempts: 3, snoozes: 2, maxSnoozeMs: 30 * 24 * 3_600_000 },
  waitLimitMs: WAIT_LIMIT_MS,
  // How long a delivery waits for another process's lease. This is enough for one more poll before the delivery is
  // requeued.
  holdMs: 2000,
  // The deduplication window must be longer than the time that any test case simulates.
  deduplicationMs: 90 * 24 * 3_600_000,
});

/** A task to publish. Tasks that differ only in `version` have the same key but different content. */
export interface SimulatedTask {
  readonly key: string;
  readonly version: number;
  readonly tenant?: string;
}

export interface SimulatedRun {
  readonly process: SimulatedProcess;
  readonly token: LiveToken;
  /** Ends the run. Set to `undefined` once the run has ended. */
  end: ((end: RunEnd) => void) | undefined;
  succeeded: boolean;
  /** Whether a node reported Task: Complete, or the executing process recorded the run's success. */
  completed: boolean;
  /** Whether the run is long past its Task Timeout, and therefore cannot extend its lease. */
  isOverdue?: boolean;
  inPlace?: InPlaceWait;
  readonly hasFailedStep?: boolean;
}

/**
 * Simulates several processes that run the real consumer code against a simulated RabbitMQ and a real Redis. Each
 * simulation has its own queue ID, and `Invariants` checks every Lua script call.
 */
export class Simulation {
  readonly broker = new SimulatedBroker();
  readonly processes: SimulatedProcess[] = [];
  readonly runs: SimulatedRun[] = [];
  readonly published: SimulatedTask[] = [];
  /** Keys of tasks for which an outcome was reported, or that were cancelled. */
  readonly reported = new Set<string>();
  readonly invariants: Invariants;
  readonly queueId = `model-${randomUUID()}`;
  /** Dead letters that were deleted after their replay. */
  readonly replayed: Message[] = [];
  /** The IDs of the dead letters of which the host was told. */
  readonly announced = new Set<string>();
  /** Whether Redis has lost all its data at any point in this simulation. */
  wasEmptied = false;
  /** Whether Redis has lost any writes to a task's record. */
  hasLostRecords = false;
  wasPaused = false;
  /** The Redis client for calls from outside the simulated processes. These calls execute immediately. */
  readonly redis: RedisClient;
  private saved: { readonly broker: BrokerBackup; readonly published: number } | undefined;
  private isRestored = false;

  constructor(
    private readonly real: RealRedis,
    private readonly settings = SETTINGS,
  ) {
    this.invariants = new Invariants(real);
    this.redis = this.invariants.checkedClient();
    for (let index = 0; index < PROCESSES; index += 1) this.startProcess(index);
  }

  private get client(): Redis | Cluster {
    return this.real.plain.client;
  }

  get hasBackup(): boolean {
    return this.saved !== undefined;
  }

  process(index: number): SimulatedProcess {
    return this.processes[index % this.processes.length] as SimulatedProcess;
  }

  /**
   * Returns a run, counting backwards: 0 is the latest run, 1 is the previous run, and so on. The index wraps around.
   */
  run(back = 0, runs = this.runs): SimulatedRun {
    return runs[runs.length - 1 - (back % runs.length)] as SimulatedRun;
  }

  get liveRuns(): SimulatedRun[] {
    return this.runs.filter(({ end, process }) => end !== undefined && process.isAlive);
  }

  publish(task: SimulatedTask, messageId: string): void {
    this.published.push(task);
    this.broker.dispatch(bodyOf(task), messageId);
  }

  /**
   * Delivers a ready message to a process.
   *
   * @param steps how many pending Redis or RabbitMQ calls the process executes afterwards
   */
  async take(process: number, steps: number, message = 0): Promise<void> {
    this.process(process).take(message % this.broker.ready.length);
    await settled();
    await this.process(process).steps(steps);
  }

  /**
   * Ends a run.
   *
   * @param steps how many pending Redis or RabbitMQ calls the run's process executes afterwards
   */
  async end(end: RunEnd, steps: number, run = this.run()): Promise<void> {
    if (run.inPlace) await this.endInPlace(run, end);
    else this.endRun(run, end);
    await settled();
    await run.process.steps(steps);
  }

  endRun(run: SimulatedRun, end: RunEnd): void {
    run.end?.(end);
    run.end = undefined;
    run.succeeded = end.kind === 'succeeded';
  }

  /** Starts an in-place wait, in which the task is marked as waiting while its execution stays in memory. */
  async waitInPlace(run: SimulatedRun): Promise<void> {
    // Use a practically infinite lease, because the simulation sends no heartbeats for the wait.
    const options = { execution: randomUUID(), leaseMs: 2 ** 31, onBegin: () => undefined };
    run.inPlace ??= new InPlaceWait((operation) => operation(this.redis), [run.token], options);
    await run.inPlace.begin();
  }

  /**
   * Ends a run whose execution stayed in memory while it waited. In that case the execution, not the trigger, records
   * the end in Redis.
   */
  async endInPlace(run: SimulatedRun, end: RunEnd): Promise<void> {
    run.inPlace?.stop();
    await run.inPlace?.recordEnd(this.redis, end);
    this.endRun(run, end);
  }

  /** Simulates a workflow node that reports an outcome, such as Task: Complete. */
  async report(run: SimulatedRun, outcome: NodeOutcome): Promise<void> {
    this.reported.add(run.token.key);
    const { not_done: notDone } = await this.hashOf(run.token.key);
    // Ask the record, because Redis forgets a final outcome when it loses the record.
    const isInterrupted = notDone?.includes(`!${run.token.fence}`) === true;
    run.completed ||= outcome.kind === 'complete' && !isInterrupted;
    const reported =
      outcome.kind === 'complete' ? { ...outcome, failedSteps: stepsOf(run) } : outcome;
    const reply = await reportOutcome(this.redis, run.token, reported).catch(ifRefused);
    if (isInterrupted && reply?.recorded) throw new Error('a final outcome was replaced');
  }

  /**
   * Simulates the n8n process that writes a run's success and output to Redis. At this point, the trigger does not yet
   * know that the run has ended.
   */
  async recordOutput(run: SimulatedRun, json: string | undefined): Promise<void> {
    const { token } = run;
    run.completed = true;
    const output: TaskOutput =
      json === undefined ? { kind: isDetached(token.fence) ? 'deferred' : 'none' } : outputOf(json);
    const outputs = new Map([[token.key, output]]);
    const failedSteps = new Map([[token.key, stepsOf(run, 2)]]);
    await reportExecutionEnd(this.redis, token, { kind: 'succeeded', outputs, failedSteps });
  }

  async control(action: keyof typeof CONTROLS): Promise<void> {
    this.wasPaused ||= action === 'pause';
    await CONTROLS[action](this.redis, this.queueId);
  }

  /** Takes a backup of RabbitMQ, including the consumers' unacked messages. */
  backUp(): void {
    const unacked = this.processes.flatMap((process) => process.unacked);
    this.saved = { broker: this.broker.backup(unacked), published: this.published.length };
  }

  /** Restores RabbitMQ from the backup, and returns the tasks that were lost because they were published after it. */
  restoreBroker(): SimulatedTask[] {
    const { saved } = this;
    if (!saved) return [];
    this.isRestored = true;
    for (const process of this.processes) process.loseChannel();
    const lost = this.published.slice(saved.published);
    // The backup has no messages for tasks that were published after it, so their dead letters could never be
    // recreated. Set those dead letters aside, and put them back after the restore.
    const deadLetters = [...this.broker.deadLetters, ...this.replayed.splice(0)].filter((one) =>
      lost.some((task) => isOf(one, task)),
    );
    this.broker.restore(saved.broker);
    this.broker.deadLetters.push(...deadLetters);
    return lost;
  }

  /** Delivers the pending Redis pub/sub notifications to every process, or drops them if `isHeard` is false. */
  async notify(isHeard: boolean): Promise<void> {
    for (const notification of await this.real.notifications()) {
      for (const process of isHeard ? this.processes : []) process.notify(notification);
    }
  }

  /** Kills a process and starts a replacement. */
  crash(index: number): void {
    this.process(index).crash();
    this.startProcess(index % PROCESSES);
  }

  /** Advances the clocks of the processes, Redis and the broker. No timer fires, so no lease is renewed. */
  pass(ms: number): void {
    advanceClock(ms);
    this.broker.pass(ms);
  }

  async hashOf(key: string): Promise<Hash> {
    return await this.client.hgetall(this.real.client.keys.task(this.queueId, key));
  }

  /** Overwrites a task's record with an earlier state, as after a failover that lost the latest writes. */
  async restore(key: string, hash: Hash): Promise<void> {
    const name = this.real.client.keys.task(this.queueId, key);
    this.hasLostRecords = true;
    await this.client.del(name);
    if (Object.keys(hash).length > 0) await this.client.hset(name, hash);
  }

  /** Simulates a Redis data loss by deleting all task state. */
  async emptyRedis(): Promise<void> {
    this.wasEmptied = this.hasLostRecords = true;
    await this.deleteKeys();
    this.invariants.endedMessages.clear();
  }

  async forgetPastMessages(key: string): Promise<void> {
    await this.client.hdel(this.real.client.keys.task(this.queueId, key), 'past');
  }

  async pendingOutcomes(): Promise<number> {
    return await this.client.scard(this.real.client.keys.pendingOutcomes(this.queueId));
  }

  async remove(): Promise<void> {
    for (const process of this.processes) process.crash();
    publishers.clear();
    await this.deleteKeys();
    jest.clearAllTimers();
  }

  /** @throws when an invariant was broken */
  verify(): void {
    const { violations } = this.invariants;
    if (violations.length > 0) throw new Error(violations.join('\n'));
  }

  /** Returns whether a task succeeded, was cancelled, or has a dead letter. */
  hasEnded(task: SimulatedTask): boolean {
    const name = this.real.client.keys.task(this.queueId, task.key);
    const digits = fingerprint(bodyOf(task)).slice(0, 16);
    const runs = this.runs.filter(
      ({ token }) => token.key === task.key && token.fingerprint === digits,
    );
    return (
      (runs.some(({ succeeded, completed }) => succeeded || completed) &&
        this.invariants.done.has(`${name} ${digits}`)) ||
      this.invariants.canceled.has(name) ||
      // Tolerate a known limitation. A dead letter lost in a RabbitMQ restore is normally recreated from its task's
      // Redis record, which is impossible once another task has reused the key.
      (this.isRestored && this.invariants.replacedDeadLetters.has(`${name} ${digits}`)) ||
      this.hasDeadLetter(task)
    );
  }

  /**
   * Returns whether RabbitMQ has been restored and holds a dead letter for this key. A restored dead letter can be
   * replayed a second time.
   */
  hasRestoredDeadLetter(key: string): boolean {
    return (
      this.isRestored && this.published.some((task) => task.key === key && this.hasDeadLetter(task))
    );
  }

  private hasDeadLetter(task: SimulatedTask): boolean {
    return this.broker.deadLetters.some((one) => isOf(one, task));
  }

  private async deleteKeys(): Promise<void> {
    const { keys } = this.real.client;
    const markers = [...this.invariants.delayedMessages.keys()].map((id) =>
      keys.endedMessage(this.queueId, id),
    );
    const ofQueue = [keys.pendingOutcomes, keys.paused, keys.retries, keys.releasedRetries];
    await this.client.unlink(
      ...this.taskKeys().flatMap((key) => [key, key.replace(':task:', ':dead-marks:')]),
      ...markers,
      ...ofQueue.map((key) => key(this.queueId)),
    );
  }

  protected taskKeys(): string[] {
    const keys = this.published.map(({ key }) => this.real.client.keys.task(this.queueId, key));
    return [...new Set(keys)];
  }

  private startProcess(index: number): void {
    const process: SimulatedProcess = new SimulatedProcess({
      name: randomUUID(),
      broker: this.broker,
      redis: this.redis,
      queueId: this.queueId,
      settings: this.settings,
      host: {
        reportsOutputs: true,
        start: (items) => this.startRun(process, items),
        deadLettered: async ({ task }) => void this.announced.add(task.dead_letter_id),
      },
      ended: (result) => {
        if (result instanceof Error) {
          this.invariants.violations.push(`an unexpected error: ${String(result.stack)}`);
        }
      },
    });
    this.processes[index] = process;
  }

  protected startRun(process: SimulatedProcess, items: readonly DeliveryItem[]): Promise<RunEnd> {
    const token = readToken(items[0]?.swarm.delivery) as LiveToken;
    if (this.runs.some((run) => run.token.key === token.key && run.token.fence === token.fence)) {
      this.invariants.violations.push(`two runs of ${token.key} have the same fence`);
    }
    return new Promise((resolve) => {
      const hasFailedStep = this.runs.length % 2 === 0;
      this.runs.push({
        process,
        token,
        end: resolve,
        succeeded: false,
        completed: false,
        hasFailedStep,
      });
    });
  }
}

/**
 * Ignores a `ValidationError` and rethrows any other error. Once a run has lost its lease, all its calls except Task:
 * Complete fail with a `ValidationError`.
 */
export function ifRefused(error: unknown): void {
  if (!(error instanceof ValidationError)) throw error;
}

/** Gives every other run a failed step, whose `http_status` is the run's fencing token. */
function stepsOf({ token, hasFailedStep }: SimulatedRun, count = 1): FailedStep[] {
  return hasFailedStep
    ? [{ kind: 'tool', node: 'Tool', message: '', http_status: token.fence, count }]
    : [];
}

export function bodyOf({ key, version, tenant }: SimulatedTask) {
  return { task_id: key, intent: 'model', ref: `version:${version}`, tenant };
}

export function isOf({ body }: Message, task: SimulatedTask): boolean {
  const { task_id, intent, ref, tenant } = JSON.parse(body.toString()) as ReturnType<typeof bodyOf>;
  return JSON.stringify({ task_id, intent, ref, tenant }) === JSON.stringify(bodyOf(task));
}
