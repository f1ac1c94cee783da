import type { RedisClient } from './client';
import { NotifiedSweeper } from './notifiedSweeper';
import { luaScript } from './script';
import { lua } from './scriptTypes';

/** Returned by a handler to leave a job to other processes. This process then skips the job for `declineMs`. */
export interface Declined {
  readonly declineMs: number;
}

export interface DueSetOptions {
  readonly redis: RedisClient;
  /** Key of the sorted set of jobs, scored by due time (Unix time in ms). */
  readonly set: string;
  /** Pub/Sub channel that announces jobs that are due immediately. */
  readonly channel: string;
  /** Minimum TTL of the set after a member is rescheduled, in ms. */
  readonly ttlMs: number;
  /** How long a due job is reserved for the process that takes it, in ms. The poll interval is a third of this. */
  readonly leaseMs: number;
  /**
   * Handles a due job, which is a member of the sorted set. `signal` aborts when the job's lease expires and the job
   * can be taken again. The handler must then return, so that it does not block other jobs.
   *
   * @returns the time in ms until the job is due again, `Declined` to leave the job to other processes, or undefined to
   *   remove it
   */
  handle(member: string, signal: AbortSignal): Promise<number | Declined | undefined>;
  onUnavailable(error: unknown): void;
}

type Due = [nextMs: string, members: string[], gone: string[]];

/** Maximum number of due jobs leased per Lua script call. */
const MAX = 100;

/**
 * A job scheduler on a sorted set that several processes share. Taking a due member moves its score `leaseMs` into the
 * future, so another process picks it up if this one crashes. Each member is therefore handled at least once.
 */
export class DueSet extends NotifiedSweeper {
  /**
   * The jobs that this process has declined. Each job is skipped until the stored time, a `performance.now()` value.
   */
  private readonly declined = new Map<string, number>();

  constructor(private readonly options: DueSetOptions) {
    super(options.leaseMs / 3, () => this.handleDue(), options);
  }

  /** @returns ms until the next member is due */
  private async handleDue(): Promise<number> {
    let nextMs = Infinity;
    for (;;) {
      const [next, found] = await this.takeDue();
      const waits = await Promise.all(
        found.map((member) =>
          this.handleOne(member).catch((error: unknown) => {
            this.reportError(error);
            return Infinity;
          }),
        ),
      );
      nextMs = Math.min(nextMs, next === '' ? Infinity : Number(next) + 1, ...waits);
      if (found.length < MAX) break;
    }
    for (const until of this.declined.values()) {
      nextMs = Math.min(nextMs, Math.max(0, until - performance.now()) + 1);
    }
    return nextMs;
  }

  private async takeDue(): Promise<Due> {
    const { redis, set, leaseMs } = this.options;
    const { declined } = this;
    for (const [member, until] of declined) if (until <= performance.now()) declined.delete(member);
    const skipped = [...declined.keys()];
    const due = await takeDueScript.run(redis, { set }, { max: MAX, leaseMs, skipped });
    const [, , gone] = due;
    for (const member of gone) declined.delete(member);
    return due;
  }

  /** @returns the time until the member is due again, in ms */
  private async handleOne(member: string): Promise<number> {
    const { redis, set, channel, leaseMs, ttlMs, handle } = this.options;
    const limit = AbortSignal.any([this.stopping.signal, AbortSignal.timeout(leaseMs)]);
    const waitMs = await handle(member, limit);
    if (waitMs === undefined) {
      await redis.ask((client) => client.zrem(set, member));
      return Infinity;
    }
    if (typeof waitMs === 'object') {
      this.declined.set(member, performance.now() + waitMs.declineMs);
      await scheduleCheckScript.run(redis, { set }, { member, delayMs: 0, ttlMs, channel });
      return Infinity;
    }
    await scheduleCheckScript.run(redis, { set }, { member, delayMs: waitMs, ttlMs });
    return waitMs + 1;
  }
}

/** Sets the next due time of a `DueSet` member. */
export const scheduleCheckScript = luaScript(__dirname, 'scheduleCheck', {
  keys: { set: lua.key },
  args: {
    member: lua.text,
    delayMs: lua.number,
    keepsDueTime: lua.optional(lua.flag),
    ttlMs: lua.number,
    channel: lua.optional(lua.text),
  },
});

/** Leases the due members of a `DueSet`. */
export const takeDueScript = luaScript(__dirname, 'takeDue', {
  keys: { set: lua.key },
  args: { max: lua.number, leaseMs: lua.number, skipped: lua.list(lua.text) },
  reply: lua.reply<Due>(),
});
