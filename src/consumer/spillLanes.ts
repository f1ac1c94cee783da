import { sleep } from '../core/retryWhileUnavailable';
import { Sweeper } from '../core/sweeper';
import type { EmitEvent, LaneShortage } from '../domain/events';
import { laneOf } from '../domain/names';
import { rememberLanes } from '../queues/queues';
import { type LaneRequest, lendSpillLanes, type Loan } from '../queues/spillLanes';
import type { RedisClient, WaitForRedis } from '../redis/client';
import type { Lanes, OpenLane } from './admission/backlog';
import type { LaneAccess } from './setup/laneAccess';
import { SpillLane, type SpillLaneOptions } from './spillLane';

const RENEW_EVERY_MS = 5000;
const LOAN_MS = 3 * RENEW_EVERY_MS;
/** How long an empty lane stays with its group, ms: another process may be moving a task into it. */
const RELEASE_MS = 1000;
/** After no lane was free, none is requested for so long, ms. */
const SHORTAGE_PAUSE_MS = 500;
/** How long a lane that is missing or forbidden is not tried again, ms. */
const MISSING_PAUSE_MS = 10_000;
/** Time for the queue to redeliver what was ahead of the lanes in an earlier session, ms. */
const HEAD_START_MS = 100;

export interface SpillLanesOptions extends SpillLaneOptions {
  readonly redis: RedisClient;
  readonly queueId: string;
  readonly queue: string;
  readonly waitForRedis: WaitForRedis;
  readonly emit: EmitEvent;
  readonly access: LaneAccess;
  /** The number of the first spill lane. Those before it are the lanes of fair queues, priorities or conversations. */
  readonly first: number;
  /** How many may be lent. */
  readonly count: number;
  /** A lane cannot be read any more. The session must end. */
  onLost(error: unknown): void;
}

/**
 * The spill lanes of a session: queues in which the backlog of one tenant or key waits in order, out of the way of other
 * tasks. A lane is declared when it is first needed, and Redis lends it to one group at a time. Every process reads all
 * lanes that it knows of, whoever filled them.
 */
export class SpillLanes implements Lanes {
  private readonly lanes = new Map<number, SpillLane>();
  /** By lane: until when it counts as missing, ms of the monotonic clock. */
  private readonly missing = new Map<number, number>();
  private readonly released: Loan[] = [];
  private renewer: Sweeper | undefined;
  private nextRequestAt = 0;

  /** @param signal aborts when the session ends */
  constructor(
    private readonly options: SpillLanesOptions,
    private readonly signal: AbortSignal,
  ) {}

  /** To be called before the queue is consumed. @param existing numbers of the lanes that exist */
  async prepare(existing: readonly number[]): Promise<void> {
    for (const number of existing) await this.create(number).peek();
    this.options.backlog.attach(this, this.signal);
  }

  /** To be called when the queue is being consumed. */
  start(): void {
    const { signal } = this;
    if (signal.aborted) return;
    // While Redis is unavailable no task starts, so the loans can wait.
    const ignore = () => undefined;
    const renewer = (this.renewer = new Sweeper(RENEW_EVERY_MS, () => this.renew(), ignore));
    signal.addEventListener('abort', () => renewer.stop(), { once: true });
    if (this.lanes.size === 0) return;
    renewer.request();
    for (const lane of this.lanes.values()) this.read(lane, HEAD_START_MS);
  }

  find(group: string): OpenLane | undefined {
    for (const lane of this.lanes.values()) if (lane.group === group) return lane;
    return undefined;
  }

  async open(group: string): Promise<OpenLane | undefined> {
    const known = this.find(group);
    if (known || performance.now() < this.nextRequestAt) return known;
    try {
      return await this.borrow(group);
    } catch (error) {
      if (!this.signal.aborted) this.options.onLost(error);
      return undefined;
    }
  }

  private async borrow(group: string): Promise<OpenLane | undefined> {
    const { redis, queueId, waitForRedis, access, emit } = this.options;
    const request = this.requestFor(group);
    const lend = () => lendSpillLanes(redis, queueId, this.loans(), request);
    const { groups } = await waitForRedis(lend, this.signal);
    const isLendable = (lane: number) =>
      lane >= request.first && lane < request.first + request.count;
    const [number] = [...groups].find(([lane, owner]) => owner === group && isLendable(lane)) ?? [];
    if (number === undefined) {
      this.nextRequestAt = performance.now() + SHORTAGE_PAUSE_MS;
      emit('lanes_exhausted', { reason: request.shortage });
      return undefined;
    }
    if (!(await access.create(number))) {
      this.missing.set(number, performance.now() + MISSING_PAUSE_MS);
      this.released.push({ lane: number, group, ms: 0 });
      return await this.borrow(group);
    }
    // Monitors count the lane from now on, and an earlier version would empty it.
    await waitForRedis(() => rememberLanes(redis, queueId, number + 1), this.signal);
    const lane = this.laneNumbered(number);
    lane.group = group;
    emit('backlog_spilled', { group, lane: lane.queue });
    return lane;
  }

  /** Lanes are used without gaps, because publishers count them up to the first missing one. */
  private requestFor(group: string): LaneRequest {
    const { first, count: wanted, mayRun } = this.options;
    let count = 0;
    while (mayRun && count < wanted && !this.isMissing(first + count)) count += 1;
    const unusable: LaneShortage = mayRun ? 'not_declared' : 'consumer_timeout';
    return { group, first, count, ms: LOAN_MS, shortage: count < wanted ? unusable : 'all_in_use' };
  }

  private isMissing(lane: number): boolean {
    return performance.now() < (this.missing.get(lane) ?? 0);
  }

  private loans(): Loan[] {
    const open = [...this.lanes].flatMap(([lane, { group }]) =>
      group === undefined ? [] : { lane, group, ms: LOAN_MS },
    );
    return [...this.released.splice(0), ...open];
  }

  /** Renews the loans of open lanes, and starts reading the lanes that other processes have begun to use. */
  private async renew(): Promise<void> {
    const { redis, queueId, first, access } = this.options;
    const loans = this.loans();
    const { groups } = await lendSpillLanes(redis, queueId, loans);
    // In case Redis has lost its data.
    const highest = Math.max(...loans.map(({ lane }) => lane));
    if (loans.length > 0) await rememberLanes(redis, queueId, highest + 1);
    for (const [number, owner] of groups) {
      const lane = this.lanes.get(number);
      const loan = loans.findLast((one) => one.lane === number);
      // Another group has borrowed the lane meanwhile. The earlier group's tasks in it are still read.
      if (lane?.group !== undefined && lane.group === loan?.group && owner) lane.group = owner;
      if (lane || number < first || this.isMissing(number)) continue;
      if (await access.exists(number)) this.laneNumbered(number);
      // The process that has borrowed it may be about to declare it.
      else if (!owner) this.missing.set(number, performance.now() + MISSING_PAUSE_MS);
    }
  }

  /** @param number of a lane that exists. It is read from now on */
  private laneNumbered(number: number): SpillLane {
    const known = this.lanes.get(number);
    if (known) return known;
    const lane = this.create(number);
    if (this.renewer) this.read(lane, 0);
    return lane;
  }

  private read(lane: SpillLane, afterMs: number): void {
    const { signal } = this;
    sleep(afterMs, signal)
      .then(() => lane.read(signal))
      .catch((error: unknown) => signal.aborted || this.options.onLost(error));
  }

  private create(number: number): SpillLane {
    const lane = new SpillLane(laneOf(this.options.queue, number), this.options, (group) => {
      if (lane.group === undefined) this.released.push({ lane: number, group, ms: RELEASE_MS });
      this.renewer?.request();
    });
    this.lanes.set(number, lane);
    return lane;
  }
}
