import { ClosedError, messageOf } from '../../../base/core/errors';
import { currentTime } from '../../../base/core/time';
import { sleep } from '../../../base/core/timers';
import type { ConsumerSettings } from '../../../base/domain/settings';
import type { DeliveryItem, RunHost } from '../../../base/domain/host';
import type { EmitEvent } from '../../../base/domain/events';
import type { Loaded } from '../../../base/domain/task';
import { clientOf } from '../../../base/messages/conversation';
import { itemOf, tenantOfTask } from '../../../base/messages/decode';
import type { RunEnd, RunResult, TaskOutcome } from '../../../base/domain/outcome';
import { tokenOf, writeToken } from '../../../base/redis/deliveryToken';
import type { Signer } from '../../../base/redis/signingKeys';
import { grantsOf } from '../../../base/messages/grants';
import type { TaskLeases } from '../../tasks/lifecycle/leases';
import type { LeasedTask } from '../settlement/settle';
import { runTimeLeft } from '../admission/holdTimes';

/**
 * Tracks one task while an n8n execution processes it, possibly in a batch with other tasks.
 *
 * `result` resolves with whichever comes first: an outcome that a node reports, the end of the execution, or the task
 * timeout. `over` may resolve later, when the execution itself has ended or timed out and its concurrency slot is free.
 */
export class Run {
  readonly result: Promise<RunResult>;
  readonly over: Promise<void>;
  /** Resolves if the execution succeeds, even after the task timeout. */
  readonly succeeded: Promise<void>;
  /** The task's timeout or deadline, whichever comes first, as Unix time in ms. */
  readonly dueAt: number;
  private decide!: (result: RunResult) => void;
  private fail!: (error: Error) => void;
  private finish!: () => void;
  private succeed!: () => void;
  private readonly limit: NodeJS.Timeout;
  /** Whether an execution has been started for this task. */
  begun = false;
  /** True until `result` resolves or rejects. */
  unsettled = true;
  /**
   * Called when Redis shows that the execution failed or its process died, which n8n may never report in queue mode.
   */
  executionFailed: (why: string) => void = () => undefined;

  /** @param limitMs the remainder of the task timeout, which started when the message was delivered */
  constructor(
    readonly item: DeliveryItem,
    limitMs: number,
    taskTimeoutMs: number,
    deadline = Infinity,
  ) {
    this.dueAt = Math.min(currentTime() + limitMs, deadline);
    this.result = new Promise((resolve, reject) => {
      this.decide = resolve;
      this.fail = reject;
    });
    this.over = new Promise((resolve) => (this.finish = resolve));
    this.succeeded = new Promise((resolve) => (this.succeed = resolve));
    this.limit = setTimeout(
      () => this.resolveWith({ kind: 'run_timeout', afterMs: taskTimeoutMs }, true),
      Math.max(0, limitMs),
    );
  }

  /** Resolves `result`, unless it is already resolved. If `over` is true, also frees the concurrency slot. */
  resolveWith(result: RunResult, over = false): void {
    this.unsettled = false;
    this.decide(result);
    if (over) this.release();
  }

  /** Records that the execution has ended or is suspended at a Wait node. Either way, its concurrency slot is freed. */
  end(end: RunEnd): void {
    if (end.kind === 'succeeded') this.succeed();
    this.resolveWith({ kind: 'ended', end }, true);
  }

  /** Rejects `result` so that the delivery is requeued. Used if the consumer closes or pauses before the run starts. */
  abandon(): void {
    this.unsettled = false;
    this.fail(new ClosedError('the consumer closed before the execution started'));
    this.release();
  }

  /** Resolves `over`, which frees the concurrency slot. Called when the execution has ended or will never start. */
  release(): void {
    clearTimeout(this.limit);
    this.finish();
  }
}

/**
 * The share of its remaining time that a task of a failed batch may spend on the service's Retry-After. A longer wait is
 * skipped, because it may be meant for another task. If the rerun is refused too, the task is snoozed without a slot.
 */
const MAX_WAIT_SHARE = 1 / 4;

/**
 * Starts one execution for a batch of tasks. If it fails, each task without an outcome is rerun in its own execution,
 * under the same lease. n8n processes all items of a node together, so one bad item fails the whole batch: with 10 % bad
 * items, 93 % of batches of 25 would fail.
 */
export async function startRuns(
  host: RunHost,
  runs: readonly Run[],
  batcher: RunBatcher,
): Promise<void> {
  const end = await new Promise<RunEnd>((resolve, reject) => {
    // Do not inline `fail`. V8 allocates a function literal that is assigned to a property in the old generation, where
    // it would keep the runs and their tasks alive until the next full garbage collection (measured).
    const fail = (message: string) =>
      resolve({ kind: 'failed', error: { name: 'Error', message } });
    for (const run of runs) run.executionFailed = fail;
    startOne(host, runs).then(resolve, reject);
  });
  if (end.kind !== 'failed' || runs.length === 1) {
    for (const run of runs) run.end(end);
    return;
  }
  const { retryAfterMs } = end.error;
  const again = async (run: Run): Promise<void> => {
    if (retryAfterMs && retryAfterMs <= MAX_WAIT_SHARE * (run.dueAt - currentTime())) {
      await batcher.delay(run, retryAfterMs);
    }
    if (!run.unsettled) run.end(end);
    else if (batcher.isClosed) run.abandon();
    else run.end(await startOne(host, [run]));
  };
  await Promise.all(runs.map(again));
}

async function startOne(host: RunHost, runs: readonly Run[]): Promise<RunEnd> {
  for (const run of runs) run.begun = true;
  try {
    return await host.start(runs.map(({ item }) => item));
  } catch (error) {
    return {
      kind: 'failed',
      error: { name: error instanceof Error ? error.name : 'Error', message: messageOf(error) },
    };
  }
}

export type BatchSettings = Pick<
  ConsumerSettings,
  'batchSize' | 'batchWaitMs' | 'batchesPerTenant' | 'tenantAtOnce'
>;

/** Identifies the tasks that may share an execution: those with the same key. */
export const batchKeyOf = ({ tenant }: DeliveryItem, settings: BatchSettings): string =>
  settings.batchesPerTenant ? (tenant ?? '') : '';

/**
 * Batches tasks into executions. A batch starts when it is full, or `batchWaitMs` after its first task arrived.
 *
 * With `batchesPerTenant`, each tenant has its own open batch. A waiting task holds a concurrency slot, so the partial
 * batches of many tenants could take every slot, and no task could arrive to fill them. All open batches therefore
 * start once they hold half of the slots. Starting only the oldest would run one small batch at a time.
 */
export class RunBatcher {
  /** The open batches by `batchKeyOf`, oldest first. */
  private readonly open = new Map<string, { runs: Run[]; timer: NodeJS.Timeout }>();
  /** The number of tasks in all open batches. */
  private waiting = 0;
  /** Ends the waits of `delay`. */
  private readonly delays = new Set<AbortController>();
  private closed = false;
  private isPaused = false;

  /** @param slots returns how many tasks may run at a time */
  constructor(
    private readonly settings: BatchSettings,
    private readonly slots: () => number,
    private readonly start: (runs: readonly Run[], batcher: RunBatcher) => void,
  ) {}

  /** Adds a task to its open batch. If `alone` is true, starts the task immediately in its own execution instead. */
  add(run: Run, alone = false): void {
    if (this.isClosed) return run.abandon();
    const { batchSize, batchWaitMs, tenantAtOnce } = this.settings;
    if (alone || batchSize === 1) return this.start([run], this);
    const key = batchKeyOf(run.item, this.settings);
    const batch = this.open.get(key) ?? {
      runs: [],
      timer: setTimeout(() => this.flush(key), batchWaitMs),
    };
    this.open.set(key, batch);
    batch.runs.push(run);
    this.waiting += 1;
    // A tenant's batch cannot grow beyond the tenant's concurrency limit, so it must not wait for more tasks.
    const size = key !== '' && tenantAtOnce ? Math.min(batchSize, tenantAtOnce) : batchSize;
    if (batch.runs.length >= size) this.flush(key);
    if (this.waiting >= Math.max(batchSize, this.slots() / 2)) {
      for (const each of this.open.keys()) this.flush(each);
    }
  }

  /** Waits for `ms`, or until the task has a result, or the batcher pauses or closes. */
  async delay(run: Run, ms: number): Promise<void> {
    if (this.isClosed) return;
    const delay = new AbortController();
    this.delays.add(delay);
    await Promise.race([sleep(ms, delay.signal), run.result]);
    delay.abort();
    this.delays.delete(delay);
  }

  get isClosed(): boolean {
    return this.closed || this.isPaused;
  }

  /**
   * Pauses or resumes the batcher. Every execution starts through the batcher, so no execution starts during a pause.
   */
  setPaused(isPaused: boolean): void {
    this.isPaused = isPaused;
    if (isPaused) this.abandonAll();
  }

  close(): void {
    this.closed = true;
    this.abandonAll();
  }

  private abandonAll(): void {
    for (const delay of this.delays) delay.abort();
    for (const key of this.open.keys()) for (const run of this.take(key)) run.abandon();
  }

  private flush(key: string): void {
    // Skip tasks that received an outcome or timed out while waiting for the batch: they need no execution.
    const all = this.take(key);
    const ready = all.filter((run) => run.unsettled);
    for (const run of all) if (!run.unsettled) run.release();
    if (ready.length > 0) this.start(ready, this);
  }

  private take(key: string): Run[] {
    const { runs = [], timer } = this.open.get(key) ?? {};
    clearTimeout(timer);
    this.open.delete(key);
    this.waiting -= runs.length;
    return runs;
  }
}

/** The dependencies for running a consumer's tasks. */
export interface RunContext {
  readonly settings: ConsumerSettings;
  readonly queueId: string;
  readonly signer: Signer;
  readonly taskLeases: TaskLeases;
  readonly runBatcher: RunBatcher;
  readonly emit: EmitEvent;
}

const SIGN = Symbol('sign');
const DELIVERY: PropertyDescriptor = {
  enumerable: true,
  configurable: true,
  get(this: { [SIGN](): string }) {
    return this[SIGN]();
  },
};

/**
 * Returns an object whose `delivery` token is only signed when it is read. All tasks share one getter function, because
 * a getter per task costs an eighth of the consumer's CPU time (measured).
 */
function lazyDelivery(sign: () => string): { readonly delivery: string } {
  const holder = Object.defineProperty({}, SIGN, { value: sign });
  return Object.defineProperty(holder, 'delivery', DELIVERY) as { readonly delivery: string };
}

/** Runs a leased task, and renews its lease from construction until `stopRenewing` is called. */
export class LeasedRun {
  private run: Run | undefined;
  /** An outcome reported before the execution started, for example while the task waited for its rate limit. */
  private earlyOutcome: TaskOutcome | undefined;
  /** Stops renewing the task's lease. Idempotent. */
  readonly stopRenewing: () => void;

  constructor(
    private readonly leased: LeasedTask,
    private readonly ctx: RunContext,
  ) {
    const { task, lease } = leased;
    this.stopRenewing = ctx.taskLeases.keep(task, lease, {
      onOutcome: (outcome) => {
        if (!this.run) this.earlyOutcome ??= outcome;
        // Also accept the execution's end from Redis, because n8n may report it to the trigger late or not at all.
        else if (outcome.kind === 'ended') this.run.end(outcome.end);
        else this.run.resolveWith(outcome);
      },
      idle: (why) => this.run?.executionFailed(why),
      hasBegun: () => this.run?.begun === true,
      lost: () => ctx.emit('lease_lost', lease),
    });
  }

  /** Releases the lease without running the task. `delayMs` is the time until its message is delivered again. */
  async release(delayMs: number): Promise<void> {
    this.stopRenewing();
    await this.ctx.taskLeases.release(this.leased.lease, delayMs);
  }

  start(loaded: Loaded): Run {
    const { ctx } = this;
    const { task, lease, attemptInfo } = this.leased;
    const { taskTimeoutMs, retry, topology } = ctx.settings;
    const maxAttempts = retry.ifRunFails === 'retry' ? retry.attempts : 1;
    const isLast = attemptInfo.attempt >= maxAttempts;
    const sign = () => {
      const rights = grantsOf(task.delivery.headers)?.concat(loaded.opens ?? []);
      const token = tokenOf(ctx.queueId, lease, task.fingerprint, {
        round: task.round,
        rights,
        isLast,
        client: clientOf(task),
        tenant: tenantOfTask(task),
        files: loaded.files?.claims,
      });
      return ctx.signer.signText(writeToken(token));
    };
    const swarm = Object.assign(lazyDelivery(sign), {
      queue: topology.queue,
      attempt: attemptInfo.attempt,
      last_attempt: isLast,
    });
    const run = new Run(
      itemOf(loaded, swarm, task.delivery),
      runTimeLeft(task, ctx.settings),
      taskTimeoutMs,
      task.deadline,
    );
    this.run = run;
    if (this.earlyOutcome) {
      run.resolveWith(this.earlyOutcome, true);
    } else {
      ctx.runBatcher.add(run, lease.alone);
    }
    return run;
  }
}
