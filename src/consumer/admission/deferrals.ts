import { randomDelay } from '../../rabbitmq/delayQueues';

const MIN_DELAY_MS = 800;
const MAX_DELAY_MS = 15 * 60_000;
/** The longest delay per deferred task, ms. The lower bound keeps a group below 100 returns a second. */
const MIN_SPACING_MS = 20;
const MAX_SPACING_MS = 10_000;
/** The longest delay is this part of the time for which the group has been deferred. */
const BACKOFF = 1 / 4;

interface Deferred {
  count: number;
  /** ms of the monotonic clock. */
  readonly since: number;
  lastReturn: number;
}

/**
 * Chooses the delays of tasks that fit neither into the backlog nor into a spill lane. How fast a group advances is
 * unknown, so the delays are random and back off: a group of quick tasks is done before they grow, and a slow one does not
 * keep the delay queues busy.
 */
export class Deferrals {
  private readonly groups = new Map<string, Deferred>();

  /** @param maxDelayMs the longest delay whose delay queues are known to exist */
  constructor(private readonly maxDelayMs: number) {}

  /** @returns the delay of another task of a group, ms */
  defer(group: string, now = performance.now(), random = Math.random()): number {
    const deferred = this.groups.get(group) ?? { count: 0, since: now, lastReturn: now };
    this.groups.set(group, deferred);
    const count = (deferred.count += 1);
    const backoffMs = Math.min(BACKOFF * (now - deferred.since), count * MAX_SPACING_MS);
    const wantedMs = Math.max(count * MIN_SPACING_MS, backoffMs, 2 * MIN_DELAY_MS);
    const longestMs = Math.min(wantedMs, MAX_DELAY_MS, this.maxDelayMs);
    const delayMs = randomDelay(MIN_DELAY_MS, longestMs, random);
    deferred.lastReturn = Math.max(deferred.lastReturn, now + delayMs);
    return delayMs;
  }

  returned(group: string): void {
    const deferred = this.groups.get(group);
    if (deferred && deferred.count > 0) deferred.count -= 1;
  }

  /** Forgets the groups whose tasks are all back, here or in another process. */
  prune(now = performance.now()): void {
    for (const [group, { lastReturn }] of this.groups) {
      if (now > lastReturn + MIN_DELAY_MS) this.groups.delete(group);
    }
  }
}
