import { MAX_DELAY_MS } from '../domain/settings';
import { recordUnmetered } from '../costs/unmetered';
import { Sweeper } from '../core/sweeper';
import type { RunHost, SavedEnd } from '../domain/host';
import { currentTime } from '../core/time';
import type { RedisClient } from '../redis/client';
import { scheduleCheckScript, takeDueScript } from '../redis/dueSet';
import { readTask } from '../redis/taskRecord';
import { reportEndAfterWait } from './inPlaceWait';
import { tokenOf } from './token';

interface WaitingTasksOptions {
  readonly redis: RedisClient;
  readonly queueId: string;
  readonly host: RunHost;
  /** Time between two sweeps, ms. */
  readonly everyMs: number;
  /** Longest that a task may wait, ms. */
  readonly waitLimitMs: number;
  /** n8n will not report how the execution of this task ended. */
  endUnknown(key: string, execution: string | undefined): void;
  /** n8n could not read its record of an execution now. */
  unreadable(execution: string, error: unknown): void;
  onUnavailable(error: unknown): void;
}

/** Tasks of one sweep. For each that is checked, n8n loads the whole execution from its database. */
const MAX = 100;
/** How long after its execution resumes a task is checked first, ms: what follows the Wait node may be short. */
const RESUMED_MS = 3000;
/** Life of the set of waiting tasks, ms: no task waits longer than the maximum delay. */
const TTL_MS = 2 * MAX_DELAY_MS;
const MIN_BACKOFF_MS = 5000;
const MAX_BACKOFF_MS = 3_600_000;
/** A task that has waited for a time is checked again after this part of it. */
const BACKOFF_FACTOR = 0.2;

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
 * Finds out how executions ended after a Wait node. n8n reports that end to no trigger, but its record of the execution
 * has it. The longer a task waits, the less often it is checked, so that thousands of tasks that wait for days cost
 * little. An execution that waits in place reports its own end, so only its heartbeat is checked.
 */
export class WaitingTasks extends Sweeper {
  /** By task key, the overdue heartbeat that the last check found. */
  private readonly overdue = new Map<string, number>();

  constructor(private readonly options: WaitingTasksOptions) {
    super(options.everyMs, () => this.checkDue(), options.onUnavailable);
  }

  /** @param untilMs when the execution resumes, ms since 1970; undefined when a person or a webhook decides */
  async add(key: string, untilMs: number | undefined): Promise<void> {
    await this.checkIn(key, nextCheck(0, untilMs));
  }

  /** Its end is known. */
  async remove(key: string): Promise<void> {
    const { redis, queueId } = this.options;
    this.overdue.delete(key);
    await redis.ask((client) => client.zrem(redis.keys.waits(queueId), key));
  }

  private async checkDue(): Promise<void> {
    const { redis, queueId, everyMs } = this.options;
    const waits = redis.keys.waits(queueId);
    const [, due] = (await redis.run(takeDueScript, [waits], [MAX, 6 * everyMs])) as [
      string,
      string[],
    ];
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
    // A task is added before its wait is recorded. If it were removed in between, nobody would ask for its end.
    if (state === 'running') return await this.checkIn(key, MIN_BACKOFF_MS);
    if (state === 'waiting' && fence !== undefined && fingerprint) {
      const heartbeat = inPlace?.fence === fence ? inPlace.until : undefined;
      const aliveMs = heartbeat === undefined ? 0 : this.aliveFor(key, heartbeat);
      if (aliveMs > 0) return await this.checkIn(key, aliveMs);
      const saved: SavedEnd | undefined = execution
        ? await host.endOf?.(execution).catch((error: unknown): SavedEnd => {
            unreadable(execution, error);
            // n8n's database may be unavailable, so it is checked again, ever less often.
            return { kind: 'waiting' };
          })
        : undefined;
      // After a crash the record looks like that of a running execution. That of a suspended one has a date.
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
      // Before the end, from which the callback and the result of a group are built.
      const unmetered = end?.readUnmetered
        ? await end.readUnmetered(key)
        : expected?.fence === fence && expected;
      if (unmetered) await recordUnmetered((operation) => operation(redis), [token], unmetered);
      if (!end) endUnknown(key, execution);
      else {
        const { readUnmetered: _read, ...reported } = end;
        await reportEndAfterWait(redis, token, reported, batchSize);
      }
    }
    await this.remove(key);
  }

  /** Installations that start from copies of one database consume the same queues, and their execution IDs collide. */
  private async isForeign(execution: string, key: string): Promise<boolean> {
    return (await this.options.host.isForeign?.(execution, key).catch(() => true)) ?? false;
  }

  /**
   * An overdue heartbeat gets one more lease: after a Redis outage this check may come before the next heartbeat.
   *
   * @returns ms until the next check; 0 when the heartbeat has stopped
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
    await redis.run(scheduleCheckScript, [redis.keys.waits(queueId)], [key, ms, 0, TTL_MS, '']);
  }
}

/** When to check a task again, ms from now. @param waitedMs how long it has waited */
function nextCheck(waitedMs: number, untilMs: number | undefined): number {
  const soon = Math.min(Math.max(waitedMs * BACKOFF_FACTOR, MIN_BACKOFF_MS), MAX_BACKOFF_MS);
  const resumes = untilMs === undefined ? Infinity : untilMs + RESUMED_MS - Date.now();
  // A person may resume it earlier.
  return Math.round(resumes > 0 ? Math.min(soon, resumes) : soon);
}
