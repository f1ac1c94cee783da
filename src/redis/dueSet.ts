import type { RedisClient } from './client';
import { NotifiedSweeper } from './notifiedSweeper';
import { luaScript } from './script';

/** The member is for another process. It stays due, and this process skips it for `declineMs`. */
export interface Declined {
  readonly declineMs: number;
}

export interface DueSetOptions {
  readonly redis: RedisClient;
  /** Key of a sorted set: what is to be done, by the time at which it is due (ms since 1970). */
  readonly set: string;
  /** Channel on which something is announced that is due at once. */
  readonly channel: string;
  /** How long the set is kept without a change, ms. */
  readonly ttlMs: number;
  /**
   * How long something is reserved for the process that takes it, ms. What is due is looked for at least three times
   * within it.
   */
  readonly leaseMs: number;
  /**
   * Does what is due. The signal aborts when the lease expires: then it is taken again. Until then it must not block the
   * others.
   *
   * @returns ms until it is due again; undefined when it is done
   */
  handle(member: string, signal: AbortSignal): Promise<number | Declined | undefined>;
  onUnavailable(error: unknown): void;
}

type Due = [nextMs: string, members: string[], gone: string[]];

/** Members taken at once. */
const MAX = 100;

/** Handles the due members of a sorted set that several processes share. */
export class DueSet extends NotifiedSweeper {
  /** Until when each declined member is skipped, by `performance.now()`. */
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
    const skipped = declined.size > 0 ? [JSON.stringify([...declined.keys()])] : [];
    const due = (await redis.run(takeDueScript, [set], [MAX, leaseMs, ...skipped])) as Due;
    const [, , gone] = due;
    for (const member of gone) declined.delete(member);
    return due;
  }

  /** @returns ms until it is due again */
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
      await redis.run(scheduleCheckScript, [set], [member, 0, 0, ttlMs, channel]);
      return Infinity;
    }
    await redis.run(scheduleCheckScript, [set], [member, waitMs, 0, ttlMs, '']);
    return waitMs + 1;
  }
}

/** Sets when a member of such a set is due next. */
export const scheduleCheckScript = luaScript(__dirname, 'scheduleCheck');

/** Takes the members that are due. */
export const takeDueScript = luaScript(__dirname, 'takeDue');
