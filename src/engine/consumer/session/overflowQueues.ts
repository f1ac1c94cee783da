import type { EmitEvent, LaneShortage } from '../../../base/domain/events';
import { laneOf } from '../../../base/domain/names';
import type { RedisClient, WaitForRedis } from '../../../base/redis/client';
import { type LoanRequest, lendOverflowQueues, type Loan } from '../../queues/overflowQueues';
import { rememberLanes } from '../../queues/queues';
import type { OverflowLender } from '../admission/driver';
import type { TriggerJobs } from '../setup/jobTable';
import type { LaneAccess } from '../setup/laneAccess';
import { OverflowQueue, type OverflowQueueOptions } from './overflowQueue';

const RENEW_EVERY_MS = 5000;
const LOAN_MS = 3 * RENEW_EVERY_MS;
/**
 * How long an empty overflow queue stays assigned to its tenant or key, because another process may still be moving a
 * task into it.
 */
const RELEASE_MS = 1000;
/** How long to wait before trying again when all overflow queues are in use. */
const SHORTAGE_PAUSE_MS = 500;
/** How long to wait before retrying an overflow queue that is missing or inaccessible. */
const MISSING_PAUSE_MS = 10_000;

export interface OverflowQueuesOptions extends OverflowQueueOptions {
  readonly redis: RedisClient;
  readonly queueId: string;
  readonly queue: string;
  readonly waitForRedis: WaitForRedis;
  readonly emit: EmitEvent;
  readonly jobs: TriggerJobs;
  readonly access: LaneAccess;
  /**
   * Index of the first lane queue (`<queue>.lane.<n>`) that serves as an overflow queue. Lower indexes serve fair
   * queuing, priorities or conversations.
   */
  readonly first: number;
  /** Maximum number of overflow queues. */
  readonly count: number;
  /** Called when an overflow queue becomes unreadable. The handler must close the consumer's channels. */
  onLost(error: unknown): void;
}

/**
 * Manages a session's overflow queues, with one `OverflowQueue` for each. In an overflow queue, the tasks of one
 * tenant or key wait in order, without blocking other tasks. The queue is declared when it is first needed. Redis
 * lends it to one backlog at a time, and the loan expires unless it is renewed. Every process reads all overflow queues
 * that it knows of, regardless of which process filled them.
 */
export class OverflowQueues implements OverflowLender {
  private readonly readers = new Map<number, OverflowQueue>();
  /** For each overflow queue that was found missing, when to check for it again (`performance.now()`). */
  private readonly missing = new Map<number, number>();
  private readonly released: Loan[] = [];
  private caughtUp: Promise<void> | undefined;
  private nextRequestAt = 0;

  /** @param signal aborts when the consumer stops consuming or loses a RabbitMQ channel */
  constructor(
    private readonly options: OverflowQueuesOptions,
    private readonly signal: AbortSignal,
  ) {}

  /**
   * Finds out which tenant or key uses each existing overflow queue. Afterwards, the scheduler can move waiting tasks
   * into overflow queues. Call this before subscribing to the task queue.
   */
  async prepare(existing: readonly number[]): Promise<void> {
    if (!this.signal.aborted) this.options.driver.attach(this);
    for (const number of existing) await this.create(number).peek();
  }

  /** Starts reading the overflow queues once `caughtUp` resolves. */
  start(caughtUp: Promise<void>): void {
    const { signal } = this;
    if (signal.aborted) return;
    this.caughtUp = caughtUp;
    const job = {
      everyMs: RENEW_EVERY_MS,
      startsAtOnce: this.readers.size > 0,
      // No task starts while Redis is unavailable, so a failed renewal can wait.
      isQuiet: true,
      run: () => this.renew(),
    };
    this.options.jobs.add('overflowQueues', job, signal);
    for (const reader of this.readers.values()) this.read(reader);
  }

  named(queue: string): OverflowQueue | undefined {
    return [...this.readers.values()].find((reader) => reader.queue === queue);
  }

  async borrow(backlogKey: string): Promise<string | undefined> {
    if (performance.now() < this.nextRequestAt) return undefined;
    try {
      return await this.request(backlogKey);
    } catch (error) {
      if (!this.signal.aborted) this.options.onLost(error);
      return undefined;
    }
  }

  private async request(backlogKey: string): Promise<string | undefined> {
    const { redis, queueId, waitForRedis, access, emit } = this.options;
    const request = this.requestFor(backlogKey);
    const lend = () => lendOverflowQueues(redis, queueId, this.loans(), request);
    const { backlogs } = await waitForRedis(lend, this.signal);
    const isLendable = (lane: number) =>
      lane >= request.first && lane < request.first + request.count;
    const [number] =
      [...backlogs].find(([lane, owner]) => owner === backlogKey && isLendable(lane)) ?? [];
    if (number === undefined) {
      this.nextRequestAt = performance.now() + SHORTAGE_PAUSE_MS;
      emit('lanes_exhausted', { reason: request.shortage });
      return undefined;
    }
    if (!(await access.create(number))) {
      this.missing.set(number, performance.now() + MISSING_PAUSE_MS);
      this.released.push({ lane: number, backlogKey, ms: 0 });
      return await this.request(backlogKey);
    }
    // The new overflow queue may raise the number of lane queues (`<queue>.lane.<n>`). Record that number in Redis, so
    // that monitoring includes the new queue, and triggers with other settings can find and drain it.
    await waitForRedis(() => rememberLanes(redis, queueId, number + 1), this.signal);
    const { queue } = this.readerAt(number);
    emit('backlog_spilled', { group: backlogKey, lane: queue });
    return queue;
  }

  /**
   * Builds the Redis request for a free overflow queue. These queues are numbered, and the request covers only the
   * numbers before the first missing queue. Publishers stop at that gap when they count waiting tasks, so they would
   * overlook tasks in later queues.
   */
  private requestFor(backlogKey: string): LoanRequest {
    const { first, count: wanted, mayRun } = this.options;
    let count = 0;
    while (mayRun && count < wanted && !this.isMissing(first + count)) count += 1;
    const unusable: LaneShortage = mayRun ? 'not_declared' : 'consumer_timeout';
    return {
      backlogKey,
      first,
      count,
      ms: LOAN_MS,
      shortage: count < wanted ? unusable : 'all_in_use',
    };
  }

  private isMissing(lane: number): boolean {
    return performance.now() < (this.missing.get(lane) ?? 0);
  }

  private loans(): Loan[] {
    const open = [...this.readers].flatMap(([lane, { backlogKey }]) =>
      backlogKey === undefined ? [] : { lane, backlogKey, ms: LOAN_MS },
    );
    return [...this.released.splice(0), ...open];
  }

  /**
   * Renews this process's overflow queue assignments in Redis, and starts reading queues that other processes added.
   */
  private async renew(): Promise<void> {
    const { redis, queueId, first, access, driver } = this.options;
    const loans = this.loans();
    const { backlogs } = await lendOverflowQueues(redis, queueId, loans);
    // Record the number of lane queues (`<queue>.lane.<n>`) again, in case Redis has lost its data.
    const highest = Math.max(...loans.map(({ lane }) => lane));
    if (loans.length > 0) await rememberLanes(redis, queueId, highest + 1);
    for (const [number, owner] of backlogs) {
      const reader = this.readers.get(number);
      const loan = loans.findLast((one) => one.lane === number);
      // If Redis has reassigned this overflow queue to another tenant or key, update the local owner. Tasks that the
      // previous owner left in the queue are still read.
      if (reader?.backlogKey !== undefined && reader.backlogKey === loan?.backlogKey && owner) {
        driver.step({
          kind: 'overflow_reassigned',
          overflowQueue: reader.queue,
          backlogKey: owner,
        });
      }
      if (reader || number < first || this.isMissing(number)) continue;
      if (await access.exists(number)) this.readerAt(number);
      // The overflow queue does not exist. Mark it as missing only if it is unassigned: if Redis has assigned it to a
      // tenant or key, another process may be about to declare it.
      else if (!owner) this.missing.set(number, performance.now() + MISSING_PAUSE_MS);
    }
  }

  /** Returns the reader for an existing overflow queue, creating and starting the reader if necessary. */
  private readerAt(number: number): OverflowQueue {
    const known = this.readers.get(number);
    if (known) return known;
    const reader = this.create(number);
    this.read(reader);
    return reader;
  }

  private read(reader: OverflowQueue): void {
    const { signal } = this;
    this.caughtUp
      ?.then(() => reader.read())
      .catch((error: unknown) => signal.aborted || this.options.onLost(error));
  }

  private create(number: number): OverflowQueue {
    const queue = laneOf(this.options.queue, number);
    const reader = new OverflowQueue(queue, this.options, this.signal, (backlogKey) => {
      if (backlogKey !== undefined && reader.backlogKey === undefined) {
        this.released.push({ lane: number, backlogKey, ms: RELEASE_MS });
      }
      this.options.jobs.request('overflowQueues');
    });
    this.readers.set(number, reader);
    return reader;
  }
}
