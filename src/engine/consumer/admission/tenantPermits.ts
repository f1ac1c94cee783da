import type { Job } from '../../../base/core/jobs';
import { DAY_MS, MINUTE_MS } from '../../../base/core/time';
import type { ConsumerSettings } from '../../../base/domain/settings';
import type { Task } from '../../../base/domain/task';
import { tenantBacklogOf } from '../../../base/messages/backlogKey';
import { timeOfRank } from '../../../base/messages/rank';
import { Batcher } from '../../../base/redis/batcher';
import type { RedisClient, WaitForRedis } from '../../../base/redis/client';
import { renewalJob, Renewals } from '../../../base/redis/renewer';
import { luaScript } from '../../../base/redis/script';
import { lua } from '../../../base/redis/scriptTypes';
import { ownerOf } from '../../tasks/cancel/rule';
import type { Limit, PermitReply, PermitRequest } from './limit';
import type { Demand } from './scheduler/entry';
import type { Permit, Ticket } from './ticket';
import type { IdWriter } from '../../tasks/lifecycle/idWriter';

export interface TenantPermitsOptions {
  readonly settings: Pick<ConsumerSettings, 'leaseMs' | 'tenantAtOnce' | 'tenantPerMinute'>;
  readonly redis: RedisClient;
  readonly queueId: string;
  /** Identifies this process. */
  readonly owner: string;
  readonly ids: IdWriter;
  readonly waitForRedis: WaitForRedis;
  /** The time window of `tenantPerMinute`. Defaults to one minute. */
  readonly windowMs?: number | undefined;
}

/** A permit of a tenant's semaphore, which a task is requesting or already holds. */
interface Holding {
  readonly task: Task;
  readonly holder: string;
  /**
   * The task's progress: `pending` before it starts, `now` once it has started, and `recorded` once its start time is
   * stored in Redis.
   */
  start: 'pending' | 'now' | 'recorded';
}

type Operation = Pick<Holding, 'task' | 'holder'> &
  (
    | { readonly name: 'acquire'; readonly rank: number }
    | { readonly name: 'renew' | 'release'; readonly start: Holding['start'] }
    /** Sets the marker that shows status lookups that the task is waiting for a permit. */
    | { readonly name: 'wait'; readonly owner: string }
  );

/** The distance between priority classes in Redis. It exceeds any timestamp, so a higher class always sorts first. */
const LEAD_MS = 2 ** 43;
/**
 * TTL of the "waiting for tenant" status marker. It is long because nothing renews the marker while the task waits in
 * an overflow queue in RabbitMQ.
 */
const WAIT_RECORD_TTL_MS = DAY_MS;

/**
 * Limits how many tasks of a tenant run concurrently and start per minute, with semaphores in Redis that all processes
 * share. A permit belongs to one delivery, and expires unless it is renewed.
 *
 * Operations are sent to Redis in order, through a single `Batcher`. A permit is therefore released before the next
 * waiting task asks for it.
 */
export class TenantPermits implements Limit {
  private readonly renewals: Renewals<Holding>;
  private readonly batcher = new Batcher<Operation, number>((all) => this.apply(all));
  private holders = 0;

  constructor(private readonly options: TenantPermitsOptions) {
    const renew = async (some: readonly Holding[]) => {
      await Promise.all(some.map((holding) => this.renew(holding)));
    };
    this.renewals = new Renewals(renew);
  }

  job(): Job {
    return renewalJob(this.renewals, this.options.settings.leaseMs / 3);
  }

  /** The line is named after the Redis key of the tenant's semaphore, as are the notifications that wake it. */
  demandOf(task: Task): Demand | undefined {
    const { tenant } = task.reference;
    if (!tenant) return undefined;
    const { redis, queueId, settings } = this.options;
    return {
      wait: 'tenant',
      line: redis.keys.tenant(queueId, tenant).permits,
      backlogKey: tenantBacklogOf(task),
      atOnce: settings.tenantAtOnce || Infinity,
      takesSlot: true,
    };
  }

  async acquire({ task, arrival, signal }: Ticket, on: PermitRequest): Promise<PermitReply> {
    const rank = timeOfRank(arrival.rank) - on.lead * LEAD_MS;
    const { owner, waitForRedis } = this.options;
    const holder = `${owner}:${(this.holders += 1)}`;
    const holding: Holding = { task, holder, start: 'pending' };
    const request = () => this.batcher.call({ name: 'acquire', task, holder, rank });
    const waitMs = await waitForRedis(request, signal).catch((error: unknown) => {
      // Release the permit, in case Redis granted it and the reply was lost.
      this.send({ name: 'release', ...holding });
      throw error;
    });
    if (waitMs !== 0) return { kind: 'refused', waitMs: Math.max(0, waitMs) };
    return { kind: 'granted', permit: this.hold(holding, on) };
  }

  /** Records that the task is waiting for its tenant's limit. Only lookups use this. */
  recordWait(task: Task): void {
    this.send({ name: 'wait', task, holder: '', owner: JSON.stringify(ownerOf(task)) });
    this.options.ids.add([task]).catch(() => undefined);
  }

  private hold(holding: Holding, on: PermitRequest): Permit {
    const stopRenewing = this.renewals.hold(holding.holder, holding);
    let execution: Promise<void> | undefined;
    const release = () => {
      stopRenewing();
      // If the release does not reach Redis, the permit expires.
      this.send({ name: 'release', ...holding });
      on.ended();
    };
    return {
      started: ({ over }) => {
        execution = over;
        void over.then(() => (execution = undefined));
        holding.start = 'now';
        if (!this.options.settings.tenantPerMinute) return;
        // Record the start time in Redis. If this fails, the next periodic renewal records it.
        this.renew(holding).then(on.changed, () => undefined);
      },
      end: () => (execution ? void execution.then(release) : release()),
    };
  }

  private async renew(holding: Holding): Promise<void> {
    const { task, holder, start } = holding;
    await this.batcher.call({ name: 'renew', task, holder, start });
    if (start === 'now') holding.start = 'recorded';
  }

  private send(operation: Operation): void {
    this.batcher.call(operation).catch(() => undefined);
  }

  private async apply(operations: readonly Operation[]): Promise<number[]> {
    const { redis, queueId, settings, owner, windowMs = MINUTE_MS } = this.options;
    const keys = operations.map(({ task }) => ({
      ...redis.keys.tenant(queueId, task.reference.tenant ?? ''),
      marker: redis.keys.tenantWait(queueId, task.key),
    }));
    const args = {
      atOnce: settings.tenantAtOnce ?? 0,
      perWindow: settings.tenantPerMinute ?? 0,
      windowMs,
      leaseMs: settings.leaseMs,
      markerTtlMs: WAIT_RECORD_TTL_MS,
      process: owner,
      channel: redis.keys.changedTasks(queueId),
      operations,
    };
    return (await tenantPermitsScript.run(redis, { operations: keys }, args)).map(Number);
  }
}

export const tenantPermitsScript = luaScript(__dirname, 'tenantPermits', {
  keys: {
    operations: lua.list({ permits: lua.key, starts: lua.key, waiting: lua.key, marker: lua.key }),
  },
  args: {
    atOnce: lua.number,
    perWindow: lua.number,
    windowMs: lua.number,
    leaseMs: lua.number,
    markerTtlMs: lua.numeral,
    process: lua.text,
    channel: lua.text,
    operations: lua.list({
      name: lua.choice<Operation['name']>(),
      holder: lua.text,
      owner: lua.optional(lua.text),
      rank: lua.optional(lua.numeral),
      start: lua.optional(lua.choice<Holding['start']>()),
    }),
  },
  reply: lua.reply<string[]>(),
});
