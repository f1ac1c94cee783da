import { UnavailableError } from '../../base/core/errors';
import { sleep } from '../../base/core/timers';
import { type Problem, ProblemFinder } from '../../operations/monitoring/problems/finder';
import type { Observation } from './observation';

export interface Status extends Observation {
  /** The current problems, most urgent first. */
  readonly problems: readonly Problem[];
}

/**
 * A status is cached for `REUSE_FACTOR` times as long as it took to read, clamped between `REUSE_MS` and
 * `MAX_REUSE_MS`.
 */
const REUSE_MS = 2000;
const REUSE_FACTOR = 10;
const MAX_REUSE_MS = 15_000;
/**
 * If the cached status is older than `STALE_MS`, the sidebar waits briefly for a fresh status. A status older than
 * `MAX_AGE_MS` is not shown.
 */
const STALE_MS = 5000;
const MAX_AGE_MS = 60_000;
const SIDEBAR_WAIT_MS = 100;

/**
 * Reads the status of all queues and rate limits on demand, and caches it so that all dashboard users share one read.
 */
export class Watcher {
  private readonly finder = new ProblemFinder();
  /** The cached or in-flight read. `reuseUntil` and `last.at` are monotonic times in ms. */
  private current: { readonly status: Promise<Status>; reuseUntil: number } | undefined;
  private last: { readonly status: Status; readonly at: number } | undefined;

  constructor(
    private readonly observe: (previous: Observation | undefined) => Promise<Observation>,
  ) {}

  status(): Promise<Status> {
    const startedAt = performance.now();
    if (this.current && startedAt < this.current.reuseUntil) return this.current.status;
    const status = this.read().finally(() => {
      const now = performance.now();
      current.reuseUntil =
        now + Math.min(MAX_REUSE_MS, Math.max(REUSE_MS, REUSE_FACTOR * (now - startedAt)));
    });
    const current = { status, reuseUntil: Infinity };
    this.current = current;
    return status;
  }

  /**
   * Returns the current status, provided that all of `servers` are available.
   *
   * @throws UnavailableError if a server is unavailable, so that the screen shows an error instead of an empty list
   */
  async requireStatus(...servers: readonly ('redis' | 'rabbitmq')[]): Promise<Status> {
    const status = await this.status();
    for (const source of servers.map((server) => status.snapshot.sources[server])) {
      if (source?.ok === false)
        throw new UnavailableError(
          'unreachable',
          source.error,
          'Reload the page when the server is back.',
        );
    }
    return status;
  }

  /**
   * Returns the last known status while refreshing it in the background, so that the sidebar does not delay a screen.
   */
  async recent(): Promise<Status | undefined> {
    const next = this.status().catch(() => undefined);
    const age = () => performance.now() - (this.last?.at ?? -Infinity);
    if (age() > STALE_MS) await Promise.race([next, sleep(SIDEBAR_WAIT_MS)]);
    return age() < MAX_AGE_MS ? this.last?.status : undefined;
  }

  /** Drops the cached status after an action. An in-flight read is dropped too, because it may predate the action. */
  invalidate(): void {
    this.current = undefined;
  }

  private async read(): Promise<Status> {
    const observation = await this.observe(this.last?.status);
    const problems = this.finder.find(observation.snapshot, observation.deadLetters);
    const status = { ...observation, problems };
    this.last = { status, at: performance.now() };
    return status;
  }
}
