import { ClosedError } from '../../core/retryWhileUnavailable';
import type { ConsumerSettings } from '../../domain/settings';
import type { Task } from '../../domain/task';
import { Batcher } from '../../redis/batcher';
import type { RedisClient, WaitForRedis } from '../../redis/client';
import { Renewer } from '../../redis/renewer';
import { luaScript } from '../../redis/script';
import { arrivalOf } from '../../tasks/leases';
import { type WaitQueues, memoryOf, type Waiter, type Slot } from './waitQueues';

export interface TenantLimitsOptions {
  readonly settings: Pick<ConsumerSettings, 'leaseMs' | 'taskTimeoutMs'>;
  /** Tasks of a tenant that may run at once, and begin within a minute; 0: any number. */
  readonly atOnce: number;
  readonly perMinute: number;
  readonly redis: RedisClient;
  readonly queueId: string;
  /** Identifies this process. */
  readonly owner: string;
  readonly waitQueues: WaitQueues;
  readonly waitForRedis: WaitForRedis;
  readonly onUnavailable: (error: Error) => void;
  /** Instead of a minute, ms. */
  readonly windowMs?: number;
}

/** A permit of a tenant that a task holds or requests. */
interface Permit {
  readonly tenant: string;
  readonly key: string;
  /** Id of its start. */
  readonly start: string;
  /** When it was sent, ms since 1970. */
  readonly sent: number;
}

interface ReleasedPermit extends Permit {
  readonly hasStarted: boolean;
}

/** The slot of a task whose tenant has limits. */
export interface TenantSlot extends Slot {
  /**
   * Takes the slot and a permit of the tenant. Until a permit is free, the task waits without a slot.
   *
   * @param leftMs how long it may wait on; 0 or less when it may not
   * @returns false when it has waited for long enough, and has neither
   * @throws ClosedError when the signal aborts first
   */
  enter(leftMs: () => number): Promise<boolean>;
  /** Its execution begins. Without this call its start does not count. */
  begin(): void;
}

/** Waiters are requeued when their hold time ends. A tenant's first 50 may stay 30 s longer, to keep the order. */
const HEAD_LENGTH = 50;
const HEAD_GRACE_MS = 30_000;
/** How long Redis shows a task as waiting for its tenant, ms: until it has returned from a delay queue. */
const WAIT_RECORD_TTL_MS = 5 * 60_000;
/** What `tenantPerMinute` counts, ms. */
const MINUTE_MS = 60_000;

/**
 * Limits how many tasks of a tenant run at once and start per minute. The permits are in Redis, shared by all processes.
 * Each tenant has a wait queue in this process, and only its head requests a permit.
 * Tasks without a tenant have no limit.
 */
export class TenantLimits {
  /** Permits that this process holds or is requesting, by wait queue. */
  private readonly localPermits = new Map<string, number>();
  private readonly renewer: Renewer<Permit>;
  private readonly acquisitions = new Batcher<Permit, number>((all) => this.acquireAll(all));
  private readonly waitRecords = new Batcher<Permit, undefined>((all) => this.recordWaits(all));
  private readonly releases = new Batcher<ReleasedPermit, undefined>((all) => this.releaseAll(all));

  constructor(private readonly options: TenantLimitsOptions) {
    const renew = async (some: readonly Permit[]) => {
      await this.acquireAll(some, true);
    };
    this.renewer = new Renewer(options.settings.leaseMs / 3, renew, options.onUnavailable);
  }

  stop(): void {
    this.renewer.stop();
  }

  /** @returns the slot itself when the task has no tenant */
  slotOf(task: Task, slot: Slot, signal: AbortSignal): Slot | TenantSlot {
    const { tenant } = task.reference;
    if (!tenant) return slot;
    const start = `${this.options.owner}:${arrivalOf(task)}`;
    const permit = { tenant, key: task.key, start, sent: Math.round(task.firstSeen) };
    const bytes = memoryOf(task.delivery);
    let stopRenewing: (() => void) | undefined;
    let hasStarted = false;
    return {
      take: (until) => slot.take(until),
      enter: async (leftMs) => {
        if (stopRenewing) return true;
        if (!(await this.enter(permit, slot, leftMs, { bytes, signal }))) return false;
        stopRenewing = this.renewer.hold(start, permit);
        return true;
      },
      begin: () => {
        hasStarted = true;
        // The end of an earlier task with this key may have released the permit.
        void this.acquireAll([permit], true).catch(() => undefined);
      },
      free: () => {
        slot.free();
        if (!stopRenewing) return;
        stopRenewing();
        stopRenewing = undefined;
        // If the release does not reach Redis, the permit expires.
        this.releases.call({ ...permit, hasStarted }).catch(() => undefined);
        const waitKey = this.waitKeyOf(permit);
        this.count(waitKey, -1);
        this.options.waitQueues.wake(waitKey);
      },
    };
  }

  private async enter(
    permit: Permit,
    slot: Slot,
    leftMs: () => number,
    { bytes, signal }: { readonly bytes: number; readonly signal: AbortSignal },
  ): Promise<boolean> {
    const { waitQueues, atOnce } = this.options;
    const waitKey = this.waitKeyOf(permit);
    const limit = atOnce || Infinity;
    let waiter: Waiter | undefined;
    let notBefore = 0;
    try {
      for (;;) {
        const now = performance.now();
        const isNext = !waitQueues.isBehind(waitKey, permit.sent, waiter) && now >= notBefore;
        if (isNext && (this.localPermits.get(waitKey) ?? 0) < limit) {
          const waitMs = await this.tryToEnter(permit, slot, signal);
          if (waitMs === 0) return true;
          notBefore = waitMs > 0 ? performance.now() + waitMs : 0;
        }
        const spareMs =
          waiter && waitQueues.isAmongFirst(HEAD_LENGTH, waitKey, waiter) ? HEAD_GRACE_MS : 0;
        if (leftMs() + spareMs <= 0 || (!waiter && waitQueues.isFull)) return false;
        if (!waiter) {
          waiter = waitQueues.join(waitKey, { key: '', rank: permit.sent, bytes, hasSlot: false });
          // Only for lookups, which show what the task waits for.
          this.waitRecords.call(permit).catch(() => undefined);
        }
        waiter.until = performance.now() + leftMs();
        await waiter.woken(notBefore > now ? notBefore : 0);
        if (signal.aborted) throw new ClosedError('closed');
      }
    } finally {
      if (waiter) waitQueues.leave(waitKey, waiter);
    }
  }

  /** @returns 0 when the task has a slot and a permit; else ms until a permit is free, or -1 when that is unknown */
  private async tryToEnter(permit: Permit, slot: Slot, signal: AbortSignal): Promise<number> {
    const waitKey = this.waitKeyOf(permit);
    this.count(waitKey, 1);
    let waitMs = -1;
    try {
      // Take the slot first. Otherwise a task could wait after getting its permit, and starts would be counted too early.
      const { taskTimeoutMs } = this.options.settings;
      if (!(await slot.take(performance.now() + taskTimeoutMs / 2))) return waitMs;
      waitMs = await this.options.waitForRedis(() => this.acquisitions.call(permit), signal);
      return waitMs;
    } finally {
      if (waitMs !== 0) {
        slot.free();
        this.count(waitKey, -1);
      }
    }
  }

  private waitKeyOf({ tenant }: Permit): string {
    const { redis, queueId } = this.options;
    return redis.keys.tenant(queueId, tenant)[0];
  }

  private count(waitKey: string, change: number): void {
    const count = (this.localPermits.get(waitKey) ?? 0) + change;
    if (count > 0) this.localPermits.set(waitKey, count);
    else this.localPermits.delete(waitKey);
  }

  private async acquireAll(all: readonly Permit[], isRenewal = false): Promise<number[]> {
    const {
      redis,
      queueId,
      settings,
      atOnce,
      perMinute,
      owner,
      windowMs = MINUTE_MS,
    } = this.options;
    const keys = all.flatMap(({ tenant }) => redis.keys.tenant(queueId, tenant));
    const replies = await redis.run(acquireTenantPermitsScript, keys, [
      atOnce,
      perMinute,
      windowMs,
      settings.leaseMs,
      owner,
      redis.keys.changedTasks(queueId),
      ...all.flatMap(({ key, start, sent }) => [key, start, isRenewal ? '' : sent]),
    ]);
    return (replies as string[]).map(Number);
  }

  private async recordWaits(all: readonly Permit[]): Promise<undefined[]> {
    const { redis, queueId } = this.options;
    const keys = all.map(({ key }) => redis.keys.tenantWait(queueId, key));
    await redis.run(recordTenantWaitsScript, keys, [WAIT_RECORD_TTL_MS]);
    return [];
  }

  private async releaseAll(all: readonly ReleasedPermit[]): Promise<undefined[]> {
    const { redis, queueId, atOnce } = this.options;
    const keys = all.flatMap(({ tenant, key }) => {
      const [running, starts] = redis.keys.tenant(queueId, tenant);
      return [running, starts, redis.keys.task(queueId, key)];
    });
    await redis.run(releaseTenantPermitsScript, keys, [
      atOnce,
      redis.keys.changedTasks(queueId),
      ...all.flatMap(({ key, start, hasStarted }) => [key, hasStarted ? '' : start]),
    ]);
    return [];
  }
}

export const acquireTenantPermitsScript = luaScript(__dirname, 'acquireTenantPermits');

const recordTenantWaitsScript = luaScript(__dirname, 'recordTenantWaits', { each: true });

export const releaseTenantPermitsScript = luaScript(__dirname, 'releaseTenantPermits');
