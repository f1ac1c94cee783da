import type { Job, JobContext } from '../core/jobs';
import { withAbortAfter } from '../core/timers';
import type { RedisClient } from './client';
import { luaScript } from './script';
import { lua } from './scriptTypes';

/** Returned by a handler to leave a member to other processes. This process then skips it for `declineMs`. */
export interface Declined {
  readonly declineMs: number;
}

export interface DueSetOptions extends Pick<Job, 'startsAtOnce' | 'isQuiet'> {
  readonly redis: RedisClient;
  /** Key of the sorted set, scored by due time (Unix time in ms). */
  readonly set: string;
  /** Pub/Sub channel that announces members that are due immediately. */
  readonly channel: string;
  /** Minimum TTL of the set after a member is rescheduled, in ms. */
  readonly ttlMs: number;
  /** How long a due member is reserved for the process that takes it, in ms. The poll interval is a third of this. */
  readonly leaseMs: number;
  /**
   * Handles a due member. `signal` aborts when the member's lease expires and it can be taken again. The handler must
   * then return, so that it does not block other members.
   *
   * @returns the time in ms until the member is due again, `Declined` to leave it to other processes, or undefined to
   *   remove it
   */
  handle(member: string, signal: AbortSignal): Promise<number | Declined | undefined>;
}

type Due = [nextMs: string, members: string[], gone: string[]];

/** Maximum number of due members leased per Lua script call. */
const MAX = 100;

/**
 * A job that handles the due members of a sorted set, which several processes share. Taking a member moves its score
 * `leaseMs` into the future, so another process picks it up if this one crashes. Each is handled at least once.
 */
export class DueSet implements Job {
  readonly everyMs: number;
  readonly startsAtOnce: boolean;
  readonly isQuiet: boolean;
  /** The members that this process has declined, each skipped until the stored time (`performance.now()`). */
  private readonly declined = new Map<string, number>();

  constructor(private readonly options: DueSetOptions) {
    this.everyMs = options.leaseMs / 3;
    this.startsAtOnce = options.startsAtOnce ?? false;
    this.isQuiet = options.isQuiet ?? false;
  }

  subscribe({ request }: JobContext): () => void {
    return this.options.redis.listen(this.options.channel, request);
  }

  /** @returns ms until the next member is due */
  async run({ signal, report }: JobContext): Promise<number> {
    let nextMs = Infinity;
    for (;;) {
      const [next, found] = await this.takeDue();
      const waits = await Promise.all(
        found.map((member) =>
          this.handleOne(member, signal).catch((error: unknown) => {
            report(error);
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
  private async handleOne(member: string, stopping: AbortSignal): Promise<number> {
    const { redis, set, channel, leaseMs, ttlMs, handle } = this.options;
    const waitMs = await withAbortAfter(leaseMs, stopping, (limit) => handle(member, limit));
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
