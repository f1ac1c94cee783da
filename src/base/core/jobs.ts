import { setMaxListeners } from 'node:events';

import { ClosedError, isAgentSwarmError } from './errors';
import { Sweeper } from './sweeper';
import { closeWithTimeout } from './timers';

/** What a job can ask of its owner. */
export interface JobContext {
  /** Aborts when the job is stopped. */
  readonly signal: AbortSignal;
  /** Runs the job now, or once more after its current run. */
  request(): void;
  /** Reports an error after which the job continues. */
  report(error: unknown): void;
  /** Lets work continue after the run that began it, so that it delays no later run. Reports a rejection. */
  detach(work: Promise<unknown>): void;
}

/** Background work that runs periodically and on request, never concurrently with itself. It owns no timer. */
export interface Job {
  /** The longest pause between two runs, in ms. Without it, the job runs only on request. */
  readonly everyMs?: number | undefined;
  /** Whether the first run starts as soon as the job is added. */
  readonly startsAtOnce?: boolean;
  /** Whether a server's errors go unreported, because the next run makes up for a failed run. Bugs are still reported. */
  readonly isQuiet?: boolean;
  /** @returns optionally, a shorter pause until the next run, in ms */
  run(context: JobContext): Promise<number> | Promise<void>;
  /** Subscribes to the job's notifications, and returns a function that unsubscribes. */
  subscribe?(context: JobContext): () => void;
  /**
   * For a job that writes a buffer: whether the buffer holds anything. Such a job writes the rest when it is stopped,
   * and runs on request afterwards, so that a late change is not lost.
   */
  hasUnwritten?(): boolean;
  /** Called when the job is stopped, for example to remove a heartbeat. */
  finish?(): Promise<unknown>;
}

export interface JobsOptions<Name extends string> {
  /** Receives the errors of the jobs, except for `ClosedError`. */
  onError(error: unknown, job: Name): void;
  /** Jobs that run only on request, so that a simulation can decide when they run. */
  readonly manual?: readonly Name[] | undefined;
}

/** The owner of a set of background jobs: it holds their timers and subscriptions, and stops them. */
export class Jobs<Name extends string> {
  private readonly all = new Map<Name, OwnedJob>();

  constructor(private readonly options: JobsOptions<Name>) {}

  /** The jobs that are running or have unwritten changes. */
  get busy(): Name[] {
    return [...this.all].flatMap(([name, job]) => (job.isBusy ? [name] : []));
  }

  /**
   * Starts a job. An earlier job of the same name must have been stopped.
   *
   * @param until stops the job when it aborts
   */
  add(name: Name, job: Job, until?: AbortSignal): void {
    if (until?.aborted) return;
    const { onError, manual } = this.options;
    const everyMs = manual?.includes(name) ? undefined : job.everyMs;
    const owned = new OwnedJob(job, everyMs, (error) => onError(error, name));
    this.all.set(name, owned);
    until?.addEventListener('abort', () => void owned.stop(), { once: true });
    if (job.startsAtOnce) owned.request(0);
  }

  /** Starts each job that is defined. */
  addAll(jobs: Partial<Record<Name, Job>>): void {
    for (const name of Object.keys(jobs) as Name[]) {
      const job = jobs[name];
      if (job) this.add(name, job);
    }
  }

  /** Runs a job within `delayMs`. Does nothing if the job has not been added, or has been stopped. */
  request(name: Name, delayMs = 0): void {
    this.all.get(name)?.request(delayMs);
  }

  /**
   * Stops jobs at once, and then waits a limited time for their last writes. Idempotent, and never rejects.
   *
   * @param names by default, all jobs
   */
  async stop(names: Iterable<Name> = this.all.keys()): Promise<void> {
    await Promise.all([...names].flatMap((name) => this.all.get(name)?.stop() ?? []));
  }
}

class OwnedJob {
  private readonly stopping = new AbortController();
  private readonly sweeper: Sweeper;
  private readonly unsubscribe: (() => void) | undefined;
  private detached = 0;
  private stopped: Promise<void> | undefined;

  constructor(
    private readonly job: Job,
    everyMs: number | undefined,
    onError: (error: unknown) => void,
  ) {
    const { signal } = this.stopping;
    // Each piece of detached work may add an abort listener, so disable Node's listener leak warning.
    setMaxListeners(0, signal);
    const report = (error: unknown) => {
      // A channel that closes stops its session's jobs, and then fails their calls with amqplib's own errors.
      const isExpected = job.isQuiet && (isAgentSwarmError(error) || signal.aborted);
      if (!isExpected && !(error instanceof ClosedError)) onError(error);
    };
    const context: JobContext = {
      signal,
      report,
      request: () => this.request(0),
      detach: (work) => {
        this.detached += 1;
        void work.catch(report).finally(() => (this.detached -= 1));
      },
    };
    const run = async () => {
      // Skip a run that was requested during the previous run, if the job has been stopped since.
      const pauseMs = this.acceptsRequests ? await job.run(context) : undefined;
      return everyMs === undefined ? Infinity : (pauseMs ?? everyMs);
    };
    this.sweeper = new Sweeper(everyMs ?? Infinity, run, report);
    this.unsubscribe = job.subscribe?.(context);
  }

  get isBusy(): boolean {
    return this.sweeper.isSweeping || this.detached > 0 || this.job.hasUnwritten?.() === true;
  }

  request(delayMs: number): void {
    if (!this.acceptsRequests) return;
    if (delayMs > 0) this.sweeper.requestIn(delayMs);
    else this.sweeper.request();
  }

  async stop(): Promise<void> {
    await (this.stopped ??= this.shutDown());
  }

  private get acceptsRequests(): boolean {
    return !this.stopping.signal.aborted || this.job.hasUnwritten !== undefined;
  }

  private async shutDown(): Promise<void> {
    const { job, sweeper } = this;
    this.stopping.abort();
    this.unsubscribe?.();
    sweeper.stop();
    if (job.hasUnwritten && this.isBusy) await closeWithTimeout(this.writeRest());
    if (job.finish) await closeWithTimeout(job.finish());
  }

  /**
   * Writes the buffer, and then what arrived or failed during that write. A delayed request would come too late, because
   * the owner closes its connection as soon as the job has stopped.
   */
  private async writeRest(): Promise<void> {
    await this.sweeper.runOnce();
    if (this.job.hasUnwritten?.()) await this.sweeper.runOnce();
  }
}
