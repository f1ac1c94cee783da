import { messageOf } from '../core/errors';
import { ClosedError } from '../core/retryWhileUnavailable';
import type { ConsumerSettings } from '../domain/settings';
import type { DeliveryItem, RunHost } from '../domain/host';
import type { EmitEvent } from '../domain/events';
import type { Loaded } from '../domain/task';
import { clientOf } from '../messages/conversation';
import { itemOf, tenantOfTask } from '../messages/decode';
import type { RunEnd, RunResult, TaskOutcome } from '../domain/outcome';
import { writeToken } from '../tasks/token';
import type { Signer } from '../redis/signingKeys';
import { grantsOf } from '../messages/grants';
import type { TaskLeases } from '../tasks/leases';
import type { LeasedTask } from './settlement/settle';
import { runTimeLeft } from './admission/holdTimes';

/**
 * One delivery's part in an execution. `result` is whatever comes first: an outcome that a node reports, the end of the
 * execution, or the task timeout. `over` resolves later, when the execution itself has ended or timed out and its slot
 * is free.
 */
export class Run {
  readonly result: Promise<RunResult>;
  readonly over: Promise<void>;
  /** The execution succeeded, perhaps after the timeout. */
  readonly succeeded: Promise<void>;
  private decide!: (result: RunResult) => void;
  private fail!: (error: Error) => void;
  private finish!: () => void;
  private succeed!: () => void;
  private readonly limit: NodeJS.Timeout;
  /** An execution was started. */
  begun = false;
  /** There is no result yet. */
  unsettled = true;
  /** Called when Redis shows that the execution has failed or its process vanished. In queue mode n8n may never tell. */
  executionFailed: (why: string) => void = () => undefined;

  /** @param limitMs what is left of the task timeout, which counts from the delivery */
  constructor(
    readonly item: DeliveryItem,
    limitMs: number,
    taskTimeoutMs: number,
  ) {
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

  /** The first result counts. @param over the slot is free, too */
  resolveWith(result: RunResult, over = false): void {
    this.unsettled = false;
    this.decide(result);
    if (over) this.release();
  }

  /** The execution ended, or waits at a Wait node, where it uses no slot. */
  end(end: RunEnd): void {
    if (end.kind === 'succeeded') this.succeed();
    this.resolveWith({ kind: 'ended', end }, true);
  }

  /** The consumer closed or is paused, and no execution will be started: the delivery returns to its queue. */
  abandon(): void {
    this.unsettled = false;
    this.fail(new ClosedError('the consumer closed before the execution started'));
    this.release();
  }

  /** The slot is free: the execution is over, or will not begin. */
  release(): void {
    clearTimeout(this.limit);
    this.finish();
  }
}

/**
 * Starts one execution for the given deliveries. When the execution of a batch fails, deliveries without an outcome run
 * again at once, each in an execution of its own, with the same leases: n8n processes all items of a node together, so
 * one bad item fails them all (with 10 % bad items 93 % of the batches of 25 would fail).
 */
export async function startRuns(
  host: RunHost,
  runs: readonly Run[],
  isClosed: () => boolean,
): Promise<void> {
  const failed = new Promise<RunEnd>((resolve) => {
    for (const run of runs) {
      run.executionFailed = (message) =>
        resolve({ kind: 'failed', error: { name: 'Error', message } });
    }
  });
  const end = await Promise.race([startOne(host, runs), failed]);
  if (end.kind !== 'failed' || runs.length === 1) {
    for (const run of runs) run.end(end);
    return;
  }
  const again = async (run: Run): Promise<void> => {
    if (!run.unsettled) run.end(end);
    else if (isClosed()) run.abandon();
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

/** Collects deliveries for one execution: `size` of them, or fewer when `waitMs` have passed since the first. */
export class RunBatcher {
  private waiting: Run[] = [];
  private timer: NodeJS.Timeout | undefined;
  private closed = false;
  private isPaused = false;

  constructor(
    private readonly size: number,
    private readonly waitMs: number,
    private readonly start: (runs: readonly Run[]) => void,
  ) {}

  /** @param alone at once, in an execution of its own */
  add(run: Run, alone = false): void {
    if (this.isClosed) return run.abandon();
    if (alone) return this.start([run]);
    this.waiting.push(run);
    if (this.waiting.length >= this.size) this.flush();
    else this.timer ??= setTimeout(() => this.flush(), this.waitMs);
  }

  get isClosed(): boolean {
    return this.closed || this.isPaused;
  }

  /** Every execution starts here, so none can start during a pause. */
  setPaused(isPaused: boolean): void {
    this.isPaused = isPaused;
    if (isPaused) for (const run of this.take()) run.abandon();
  }

  close(): void {
    this.closed = true;
    for (const run of this.take()) run.abandon();
  }

  private flush(): void {
    // An outcome or the timeout may have come for a delivery that waited here: it needs no execution.
    const all = this.take();
    const ready = all.filter((run) => run.unsettled);
    for (const run of all) if (!run.unsettled) run.release();
    if (ready.length > 0) this.start(ready);
  }

  private take(): Run[] {
    clearTimeout(this.timer);
    this.timer = undefined;
    const all = this.waiting;
    this.waiting = [];
    return all;
  }
}

/** What the executions of a consumer's tasks need. */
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
 * A delivery token that is signed when it is read. All tasks share one getter: a getter per task costs an eighth of the
 * consumer's CPU time (measured).
 */
function lazyDelivery(sign: () => string): { readonly delivery: string } {
  const holder = Object.defineProperty({}, SIGN, { value: sign });
  return Object.defineProperty(holder, 'delivery', DELIVERY) as { readonly delivery: string };
}

/** The execution of a leased task, and the renewal of its lease. */
export class LeasedRun {
  private run: Run | undefined;
  /** Reported before the execution began, as while the task waited for its rate limit. */
  private earlyOutcome: TaskOutcome | undefined;
  /** Safe to call more than once. */
  readonly stopRenewing: () => void;

  constructor(
    private readonly leased: LeasedTask,
    private readonly ctx: RunContext,
  ) {
    const { task, lease } = leased;
    this.stopRenewing = ctx.taskLeases.keep(task, lease, {
      onOutcome: (outcome) => {
        if (!this.run) this.earlyOutcome ??= outcome;
        // n8n may report the end of an execution to its trigger late, or never.
        else if (outcome.kind === 'ended') this.run.end(outcome.end);
        else this.run.resolveWith(outcome);
      },
      idle: (why) => this.run?.executionFailed(why),
      lost: () => ctx.emit('lease_lost', lease),
    });
  }

  /** The task does not run now. @param delayMs until its message is back */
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
      const { fingerprint, round } = task;
      const client = clientOf(task);
      const details = [round, rights, isLast, client, tenantOfTask(task)] as const;
      const token = writeToken(ctx.queueId, lease, fingerprint, ...details);
      return ctx.signer.signText(token);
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
