import { DAY_MS } from '../../core/time';
import type { ConsumerSettings } from '../../domain/settings';
import type { Task } from '../../domain/task';
import { Batcher } from '../../redis/batcher';
import type { RedisClient, WaitForRedis } from '../../redis/client';
import { Renewer } from '../../redis/renewer';
import { luaScript } from '../../redis/script';
import type { Permit } from './ticket';
import type { IdWriter } from '../../tasks/ids/idWriter';

export interface TenantPermitsOptions {
  readonly settings: Pick<ConsumerSettings, 'leaseMs' | 'tenantAtOnce' | 'tenantPerMinute'>;
  readonly redis: RedisClient;
  readonly queueId: string;
  /** Identifies this process. */
  readonly owner: string;
  readonly ids: IdWriter;
  readonly waitForRedis: WaitForRedis;
  readonly onUnavailable: (error: Error) => void;
  /** The window of `tenantPerMinute`, ms; a minute by default. */
  readonly windowMs?: number | undefined;
}

export type AcquirePermitResult =
  | { readonly kind: 'granted'; readonly permit: Permit }
  /** `waitMs` is 0 when it is unknown: a notification or the next poll tells. */
  | { readonly kind: 'refused'; readonly waitMs: number };

/** A permit that is requested or held. */
interface Holding {
  readonly task: Task;
  readonly holder: string;
  /** `now`: the task has started, and Redis has not confirmed that yet. */
  start: 'pending' | 'now' | 'recorded';
}

interface Operation {
  readonly name: 'acquire' | 'renew' | 'release' | 'wait';
  readonly task: Task;
  readonly holder: string;
  readonly detail: string | number;
}

const MINUTE_MS = 60_000;
/** How long a lookup shows that a task waits for its tenant, ms. In a spill lane nothing renews the record. */
const WAIT_RECORD_TTL_MS = DAY_MS;

/**
 * The limits of tenants as semaphores in Redis, shared by all processes. A permit belongs to one delivery, and expires
 * unless it is renewed. All operations share one batch, so that Redis sees a release before the request of the task that waited for it.
 */
export class TenantPermits {
  private readonly renewer: Renewer<Holding>;
  private readonly batcher = new Batcher<Operation, number>((all) => this.apply(all));
  private holders = 0;

  constructor(private readonly options: TenantPermitsOptions) {
    const renew = async (some: readonly Holding[]) => {
      await Promise.all(some.map((holding) => this.renew(holding)));
    };
    this.renewer = new Renewer(options.settings.leaseMs / 3, renew, options.onUnavailable);
  }

  stop(): void {
    this.renewer.stop();
  }

  /** The name under which Redis announces that a tenant's permit may be free. */
  nameOf({ reference }: Task): string {
    const { redis, queueId } = this.options;
    return redis.keys.tenant(queueId, reference.tenant ?? '')[0];
  }

  /**
   * @param rank the lowest goes first among the processes that wait
   * @param on `released` is called when a granted permit is given back, `counted` when its start has a time
   * @throws ClosedError when the signal aborts first
   */
  async acquire(
    task: Task,
    rank: number,
    signal: AbortSignal,
    on: { released(): void; counted(): void },
  ): Promise<AcquirePermitResult> {
    const { owner, waitForRedis } = this.options;
    const holder = `${owner}:${(this.holders += 1)}`;
    const holding: Holding = { task, holder, start: 'pending' };
    const request = () => this.batcher.call({ name: 'acquire', task, holder, detail: rank });
    const waitMs = await waitForRedis(request, signal).catch((error: unknown) => {
      // The response to a grant may have been lost.
      this.send('release', holding, 'pending');
      throw error;
    });
    if (waitMs !== 0) return { kind: 'refused', waitMs: Math.max(0, waitMs) };
    return { kind: 'granted', permit: this.hold(holding, on) };
  }

  /** Only for lookups, which show what a task waits for. */
  recordWait(task: Task): void {
    this.send('wait', { task, holder: '' }, WAIT_RECORD_TTL_MS);
    this.options.ids.add([task]).catch(() => undefined);
  }

  private hold(holding: Holding, on: { released(): void; counted(): void }): Permit {
    const stopRenewing = this.renewer.hold(holding.holder, holding);
    let execution: Promise<void> | undefined;
    const release = () => {
      stopRenewing();
      // If the release does not reach Redis, the permit expires.
      this.send('release', holding, holding.start);
      on.released();
    };
    return {
      started: ({ over }) => {
        execution = over;
        void over.then(() => (execution = undefined));
        holding.start = 'now';
        if (!this.options.settings.tenantPerMinute) return;
        // After a failure the next renewal records the start.
        this.renew(holding).then(on.counted, () => undefined);
      },
      end: () => (execution ? void execution.then(release) : release()),
    };
  }

  private async renew(holding: Holding): Promise<void> {
    const { task, holder, start } = holding;
    await this.batcher.call({ name: 'renew', task, holder, detail: start });
    if (start === 'now') holding.start = 'recorded';
  }

  private send(
    name: Operation['name'],
    { task, holder }: Pick<Holding, 'task' | 'holder'>,
    detail: Operation['detail'],
  ): void {
    this.batcher.call({ name, task, holder, detail }).catch(() => undefined);
  }

  private async apply(all: readonly Operation[]): Promise<number[]> {
    const { redis, queueId, settings, owner, windowMs = MINUTE_MS } = this.options;
    const keys = all.flatMap(({ task }) => [
      ...redis.keys.tenant(queueId, task.reference.tenant ?? ''),
      redis.keys.tenantWait(queueId, task.key),
    ]);
    const replies = await redis.run(tenantPermitsScript, keys, [
      settings.tenantAtOnce ?? 0,
      settings.tenantPerMinute ?? 0,
      windowMs,
      settings.leaseMs,
      owner,
      redis.keys.changedTasks(queueId),
      ...all.flatMap(({ name, holder, detail }) => [name, holder, detail]),
    ]);
    return (replies as string[]).map(Number);
  }
}

export const tenantPermitsScript = luaScript(__dirname, 'tenantPermits');
