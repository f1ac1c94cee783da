import { randomDelay } from '../../../../base/rabbitmq/delayQueues';

const MIN_DELAY_MS = 800;
const MAX_DELAY_MS = 15 * 60_000;
/**
 * The more delayed tasks a tenant or key has, the longer its requeue delays may be. The maximum delay is between 20 ms
 * and 10 s per delayed task. The 20 ms bound keeps a tenant or key below 100 redeliveries per second.
 */
const MIN_SPACING_MS = 20;
const MAX_SPACING_MS = 10_000;
/**
 * How fast the maximum requeue delay of a tenant or key grows over time. For example, 60 s after the first requeue, the
 * maximum is 15 s, provided that this is within the bounds above.
 */
const BACKOFF = 1 / 4;

interface Deferred {
  count: number;
  /** When a task of this tenant or key was first requeued with a delay (`performance.now()`). */
  readonly since: number;
  lastReturn: number;
}

/**
 * Chooses requeue delays for tasks that must wait when the in-process backlog is full and no overflow queue is free.
 *
 * There is no way to know how fast a tenant's or key's tasks will finish, so the delays use backoff with jitter. Fast
 * tasks finish before the delays grow, and slow tasks do not keep the delay queues busy.
 */
export class Deferrals {
  private readonly backlogs = new Map<string, Deferred>();

  /** @param maxDelayMs the longest delay whose delay queues are known to exist */
  constructor(private readonly maxDelayMs: number) {}

  /** Counts one more delayed task for a tenant or key (`backlogKey`), and returns the task's requeue delay in ms. */
  defer(backlogKey: string, now = performance.now(), random = Math.random()): number {
    const deferred = this.backlogs.get(backlogKey) ?? { count: 0, since: now, lastReturn: now };
    this.backlogs.set(backlogKey, deferred);
    const count = (deferred.count += 1);
    const backoffMs = Math.min(BACKOFF * (now - deferred.since), count * MAX_SPACING_MS);
    const wantedMs = Math.max(count * MIN_SPACING_MS, backoffMs, 2 * MIN_DELAY_MS);
    const longestMs = Math.min(wantedMs, MAX_DELAY_MS, this.maxDelayMs);
    const delayMs = randomDelay(MIN_DELAY_MS, longestMs, random);
    deferred.lastReturn = Math.max(deferred.lastReturn, now + delayMs);
    return delayMs;
  }

  returned(backlogKey: string): void {
    const deferred = this.backlogs.get(backlogKey);
    if (deferred && deferred.count > 0) deferred.count -= 1;
  }

  /**
   * Forgets each tenant or key whose requeue delays have all elapsed. Its `count` may never reach 0, because requeued
   * tasks can be delivered to another process.
   */
  prune(now = performance.now()): void {
    for (const [backlogKey, { lastReturn }] of this.backlogs) {
      if (now > lastReturn + MIN_DELAY_MS) this.backlogs.delete(backlogKey);
    }
  }
}
