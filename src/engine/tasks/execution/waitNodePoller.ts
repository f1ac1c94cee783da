import { MAX_DELAY_MS } from '../../../base/domain/settings';
import { recordUnmetered } from '../../../llm/spending/unmetered';
import { backoffByAge } from '../../../base/core/backoff';
import type { Job } from '../../../base/core/jobs';
import type { RunHost, SavedEnd } from '../../../base/domain/host';
import { currentTime } from '../../../base/core/time';
import { type RedisClient, withClient } from '../../../base/redis/client';
import { scheduleCheckScript, takeDueScript } from '../../../base/redis/dueSet';
import { readTask } from '../../../base/redis/taskRecord';
import { reportEndAfterWait } from './inPlaceWait';
import { tokenOf } from '../../../base/redis/deliveryToken';

interface WaitingTasksOptions {
  readonly redis: RedisClient;
  readonly queueId: string;
  readonly host: RunHost;
  /** Interval between polls, in ms. */
  readonly everyMs: number;
  /** Maximum time that a task may stay at a Wait node, in ms. */
  readonly waitLimitMs: number;
  /** Called when n8n has no record of how a task's execution ended. */
  endUnknown(key: string, execution: string | undefined): void;
  /** Called when reading an execution from n8n's database fails. */
  unreadable(execution: string, error: unknown): void;
}

/** Maximum number of tasks per poll. A check can make n8n load a whole execution from its database. */
const MAX = 100;
/** An execution often finishes soon after it resumes, so it is checked this many ms after it is due to resume. */
const RESUMED_MS = 3000;
/** TTL of the set of waiting tasks, in ms. No task waits longer than `MAX_DELAY_MS`. */
const TTL_MS = 2 * MAX_DELAY_MS;
const BACKOFF = { share: 0.2, minMs: 5000, maxMs: 3_600_000 };

const WAIT_FIELDS = [
  'state',
  'fence',
  'fingerprint',
  'execution',
  'retryAt',
  'batchSize',
  'inPlace',
  'unmeteredAfterWait',
] as const;

const VANISHED: SavedEnd = {
  kind: 'failed',
  error: {
    name: 'Error',
    message: 'its n8n process stopped responding while the execution waited in place',
  },
};

/**
 * Detects when waiting executions end.
 *
 * Once an execution has paused at a Wait node, n8n does not tell the trigger when it ends. This class therefore polls
 * n8n's database. The poll interval grows over time, so even thousands of long waits cause little load.
 *
 * Some executions stay in memory while they wait. They report their own end, so only their heartbeat is checked.
 */
export class WaitNodePoller implements Job {
  readonly everyMs: number;
  /** The expiry of each heartbeat that was already overdue at the previous check, by task key. */
  private readonly overdue = new Map<string, number>();

  constructor(private readonly options: WaitingTasksOptions) {
    this.everyMs = options.everyMs;
  }

  /**
   * Starts polling for a waiting task.
   *
   * @param untilMs when the execution resumes (Unix time in ms); undefined if it waits for a user or a webhook
   */
  async add(key: string, untilMs: number | undefined): Promise<void> {
    await this.checkIn(key, nextCheck(0, untilMs));
  }

  /** Stops polling for a task. */
  async remove(key: string): Promise<void> {
    const { redis, queueId } = this.options;
    this.overdue.delete(key);
    await redis.ask((client) => client.zrem(redis.keys.waits(queueId), key));
  }

  /** Checks the tasks that are due. Unlike a `DueSet`, it takes one batch per poll, to limit the load on n8n. */
  async run(): Promise<void> {
    const { redis, queueId, everyMs } = this.options;
    const set = redis.keys.waits(queueId);
    const args = { max: MAX, leaseMs: 6 * everyMs, skipped: [] };
    const [, due] = await takeDueScript.run(redis, { set }, args);
    for (const key of due) await this.check(key);
  }

  private async check(key: string): Promise<void> {
    const { redis, queueId, host, waitLimitMs, endUnknown, unreadable } = this.options;
    const {
      state,
      fence,
      fingerprint,
      execution,
      retryAt = 0,
      batchSize,
      inPlace,
      unmeteredAfterWait: expected,
    } = await readTask(redis, { queueId, key }, ...WAIT_FIELDS);
    // Polling starts just before a task changes from `running` to `waiting`, so the task may still be `running` here.
    // Keep polling it, or the end of its execution would be missed.
    if (state === 'running') return await this.checkIn(key, BACKOFF.minMs);
    if (state === 'waiting' && fence !== undefined && fingerprint) {
      const heartbeat = inPlace?.fence === fence ? inPlace.until : undefined;
      const aliveMs = heartbeat === undefined ? 0 : this.aliveFor(key, heartbeat);
      if (aliveMs > 0) return await this.checkIn(key, aliveMs);
      const saved: SavedEnd | undefined = execution
        ? await host.endOf?.(execution).catch((error: unknown): SavedEnd => {
            unreadable(execution, error);
            // n8n's database may be unavailable. Treat the execution as still waiting, so that it is polled again with
            // backoff.
            return { kind: 'waiting' };
          })
        : undefined;
      // In n8n's database, a crashed execution looks like a running execution: it has no end and no resume time. Treat
      // such an execution as crashed if its heartbeat has stopped.
      const isUnfinished = !saved || (saved.kind === 'waiting' && saved.untilMs === undefined);
      const end = heartbeat !== undefined && isUnfinished ? VANISHED : saved;
      const waitedMs = currentTime() - (retryAt - waitLimitMs);
      if (end && end.kind !== 'waiting' && execution && (await this.isForeign(execution, key))) {
        return await this.checkIn(key, nextCheck(waitedMs, undefined));
      }
      if (end?.kind === 'waiting') {
        await this.checkIn(key, nextCheck(waitedMs, end.untilMs));
        return;
      }
      const token = tokenOf(queueId, { key, fence }, fingerprint);
      // First record the nodes whose cost could not be measured, then report the end of the execution. In the opposite
      // order, those nodes would be missing from the task's callback and from its group's result.
      const unmetered = end?.readUnmetered
        ? await end.readUnmetered(key)
        : expected?.fence === fence && expected;
      if (unmetered) await recordUnmetered(withClient(redis), [token], unmetered);
      if (!end) endUnknown(key, execution);
      else {
        const { readUnmetered: _read, ...reported } = end;
        await reportEndAfterWait(redis, token, reported, batchSize);
      }
    }
    await this.remove(key);
  }

  /**
   * Returns whether the execution with this ID is unrelated to the task. That happens when installations cloned from
   * one database consume the same queue, because their execution IDs collide.
   */
  private async isForeign(execution: string, key: string): Promise<boolean> {
    return (await this.options.host.isForeign?.(execution, key).catch(() => true)) ?? false;
  }

  /**
   * Checks an execution's heartbeat. An overdue heartbeat gets a grace period of one lease duration, because after a
   * Redis outage this check may run before the next heartbeat arrives.
   *
   * @returns the time until the next check in ms, or 0 if the heartbeat has stopped
   */
  private aliveFor(key: string, heartbeatUntil: number): number {
    const leftMs = heartbeatUntil - currentTime();
    if (leftMs > 0) {
      this.overdue.delete(key);
      return Math.ceil(leftMs);
    }
    if (this.overdue.get(key) === heartbeatUntil) return 0;
    this.overdue.set(key, heartbeatUntil);
    return Math.ceil(3 * this.options.everyMs);
  }

  private async checkIn(key: string, ms: number): Promise<void> {
    const { redis, queueId } = this.options;
    const set = redis.keys.waits(queueId);
    await scheduleCheckScript.run(redis, { set }, { member: key, delayMs: ms, ttlMs: TTL_MS });
  }
}

/** Returns the delay until a task's next check, in ms. @param waitedMs how long the task has waited so far */
function nextCheck(waitedMs: number, untilMs: number | undefined): number {
  const soon = backoffByAge(waitedMs, BACKOFF);
  const resumes = untilMs === undefined ? Infinity : untilMs + RESUMED_MS - Date.now();
  // Keep polling before the scheduled resume time, because a user may resume the execution earlier.
  return Math.round(resumes > 0 ? Math.min(soon, resumes) : soon);
}
