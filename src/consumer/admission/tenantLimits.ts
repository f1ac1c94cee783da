import { ClosedError } from '../../core/retryWhileUnavailable';
import type { ConsumerSettings } from '../../domain/settings';
import type { Task } from '../../domain/task';
import { Batcher } from '../../redis/batcher';
import type { RedisClient, WaitForRedis } from '../../redis/client';
import { Renewer } from '../../redis/renewer';
import { luaScript } from '../../redis/script';
import { arrivalOf } from '../../tasks/leases';
import { type Lines, memoryOf, type Place, type Slot } from './waitQueues';

export interface TenantLimitsOptions {
  readonly settings: Pick<ConsumerSettings, 'leaseMs' | 'taskTimeoutMs'>;
  /** Tasks of a tenant that may run at once, and begin within a minute; 0: any number. */
  readonly atOnce: number;
  readonly perMinute: number;
  readonly redis: RedisClient;
  readonly queueId: string;
  /** Identifies this process. */
  readonly owner: string;
  readonly lines: Lines;
  readonly waitForRedis: WaitForRedis;
  readonly onUnavailable: (error: Error) => void;
  /** Instead of a minute, ms. */
  readonly windowMs?: number;
}

/** A task that has a place among those of its tenant, or asks for one. */
interface Entry {
  readonly tenant: string;
  readonly key: string;
  /** Id of its start. */
  readonly start: string;
  /** When it was sent, ms since 1970. */
  readonly sent: number;
}

interface Left extends Entry {
  readonly hasBegun: boolean;
}

/** The slot of a task whose tenant has limits. */
export interface TenantSlot extends Slot {
  /**
   * Takes the slot, and a place among the tasks of the tenant. Until there is one, the task waits without a slot.
   *
   * @param leftMs how long it may wait on; 0 or less when it may not
   * @returns false when it has waited for long enough, and has neither
   * @throws ClosedError when the signal aborts first
   */
  enter(leftMs: () => number): Promise<boolean>;
  /** Its execution begins. Without this call its start does not count. */
  begin(): void;
}

/** Tasks that wait for long leave together and come back. The next of a line stay meanwhile, to keep the order; ms. */
const NEXT = 50;
const NEXT_SPARE_MS = 30_000;
/** How long the note of a waiting task counts, ms: until it has come back from a delay queue. */
const NOTED_MS = 5 * 60_000;
/** What `tenantPerMinute` counts, ms. */
const MINUTE_MS = 60_000;

/**
 * Lets so many tasks of a tenant run at once, and begin in a minute. Redis counts them for all processes. Here the tasks
 * stand in the line of their tenant, and only the first of a line asks. Tasks without a tenant have no limit.
 */
export class TenantLimits {
  /** How many tasks of a line run here, or ask whether they may. */
  private readonly here = new Map<string, number>();
  private readonly renewer: Renewer<Entry>;
  private readonly asking = new Batcher<Entry, number>((all) => this.ask(all));
  private readonly noting = new Batcher<Entry, undefined>((all) => this.note(all));
  private readonly leaving = new Batcher<Left, undefined>((all) => this.leaveAll(all));

  constructor(private readonly options: TenantLimitsOptions) {
    const renew = async (some: readonly Entry[]) => {
      await this.ask(some, true);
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
    const entry = { tenant, key: task.key, start, sent: Math.round(task.firstSeen) };
    const bytes = memoryOf(task.delivery);
    let stopRenewing: (() => void) | undefined;
    let hasBegun = false;
    return {
      take: (until) => slot.take(until),
      enter: async (leftMs) => {
        if (stopRenewing) return true;
        if (!(await this.enter(entry, slot, leftMs, { bytes, signal }))) return false;
        stopRenewing = this.renewer.hold(start, entry);
        return true;
      },
      begin: () => {
        hasBegun = true;
        // The end of an earlier task with this key may have freed the place.
        void this.ask([entry], true).catch(() => undefined);
      },
      free: () => {
        slot.free();
        if (!stopRenewing) return;
        stopRenewing();
        stopRenewing = undefined;
        // If Redis does not learn of it, the place expires.
        this.leaving.call({ ...entry, hasBegun }).catch(() => undefined);
        const line = this.lineOf(entry);
        this.count(line, -1);
        this.options.lines.call(line);
      },
    };
  }

  private async enter(
    entry: Entry,
    slot: Slot,
    leftMs: () => number,
    { bytes, signal }: { readonly bytes: number; readonly signal: AbortSignal },
  ): Promise<boolean> {
    const { lines, atOnce } = this.options;
    const line = this.lineOf(entry);
    const most = atOnce || Infinity;
    let place: Place | undefined;
    let notBefore = 0;
    try {
      for (;;) {
        const now = performance.now();
        const isNext = !lines.isBehind(line, entry.sent, place) && now >= notBefore;
        if (isNext && (this.here.get(line) ?? 0) < most) {
          const waitMs = await this.tryToEnter(entry, slot, signal);
          if (waitMs === 0) return true;
          notBefore = waitMs > 0 ? performance.now() + waitMs : 0;
        }
        const spareMs = place && lines.isAmongFirst(NEXT, line, place) ? NEXT_SPARE_MS : 0;
        if (leftMs() + spareMs <= 0 || (!place && lines.isFull)) return false;
        if (!place) {
          place = lines.join(line, { key: '', rank: entry.sent, bytes, hasSlot: false });
          // Only for those who look it up.
          this.noting.call(entry).catch(() => undefined);
        }
        place.until = performance.now() + leftMs();
        await place.called(notBefore > now ? notBefore : 0);
        if (signal.aborted) throw new ClosedError('closed');
      }
    } finally {
      if (place) lines.leave(line, place);
    }
  }

  /** @returns 0 when it has a slot and a place; ms until there is a place, or -1 when that is unknown */
  private async tryToEnter(entry: Entry, slot: Slot, signal: AbortSignal): Promise<number> {
    const line = this.lineOf(entry);
    this.count(line, 1);
    let waitMs = -1;
    try {
      // First the slot: whoever has a place begins at once, so the starts of a minute are those of the executions.
      const { taskTimeoutMs } = this.options.settings;
      if (!(await slot.take(performance.now() + taskTimeoutMs / 2))) return waitMs;
      waitMs = await this.options.waitForRedis(() => this.asking.call(entry), signal);
      return waitMs;
    } finally {
      if (waitMs !== 0) {
        slot.free();
        this.count(line, -1);
      }
    }
  }

  private lineOf({ tenant }: Entry): string {
    const { redis, queueId } = this.options;
    return redis.keys.tenant(queueId, tenant)[0];
  }

  private count(line: string, change: number): void {
    const count = (this.here.get(line) ?? 0) + change;
    if (count > 0) this.here.set(line, count);
    else this.here.delete(line);
  }

  private async ask(all: readonly Entry[], isRenewal = false): Promise<number[]> {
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
    const answers = await redis.run(acquireTenantPermitsScript, keys, [
      atOnce,
      perMinute,
      windowMs,
      settings.leaseMs,
      owner,
      redis.keys.changedTasks(queueId),
      ...all.flatMap(({ key, start, sent }) => [key, start, isRenewal ? '' : sent]),
    ]);
    return (answers as string[]).map(Number);
  }

  private async note(all: readonly Entry[]): Promise<undefined[]> {
    const { redis, queueId } = this.options;
    const keys = all.map(({ key }) => redis.keys.tenantWait(queueId, key));
    await redis.run(recordTenantWaitsScript, keys, [NOTED_MS]);
    return [];
  }

  private async leaveAll(all: readonly Left[]): Promise<undefined[]> {
    const { redis, queueId, atOnce } = this.options;
    const keys = all.flatMap(({ tenant, key }) => {
      const [running, starts] = redis.keys.tenant(queueId, tenant);
      return [running, starts, redis.keys.task(queueId, key)];
    });
    await redis.run(releaseTenantPermitsScript, keys, [
      atOnce,
      redis.keys.changedTasks(queueId),
      ...all.flatMap(({ key, start, hasBegun }) => [key, hasBegun ? '' : start]),
    ]);
    return [];
  }
}

export const acquireTenantPermitsScript = luaScript(__dirname, 'acquireTenantPermits');

const recordTenantWaitsScript = luaScript(__dirname, 'recordTenantWaits', { each: true });

export const releaseTenantPermitsScript = luaScript(__dirname, 'releaseTenantPermits');
