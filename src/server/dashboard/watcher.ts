import { UnavailableError } from '../../core/errors';
import { sleep } from '../../core/retryWhileUnavailable';
import type { Observation } from './observation';
import { type Problem, ProblemFinder } from './problems';

export interface Status extends Observation {
  /** The most urgent first. */
  readonly problems: readonly Problem[];
}

/** A status is reused for this long, or for `REUSE_FACTOR` times as long as it took to read, up to the maximum. */
const REUSE_MS = 2000;
const REUSE_FACTOR = 10;
const MAX_REUSE_MS = 15_000;
/** Beyond this age the sidebar briefly waits for a new status, and beyond the maximum it shows none. */
const STALE_MS = 5000;
const MAX_AGE_MS = 60_000;
const SIDEBAR_WAIT_MS = 100;

/** Reads the status of all queues and rate limits on demand, once for everybody who has the dashboard open. */
export class Watcher {
  private readonly finder = new ProblemFinder();
  /** Times are ms of the monotonic clock. */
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

  /** @throws UnavailableError when one of the servers did not answer, so that a screen does not look empty instead */
  async statusOf(...servers: readonly ('redis' | 'rabbitmq')[]): Promise<Status> {
    const status = await this.status();
    for (const source of servers.map((server) => status.snapshot.sources[server])) {
      if (!source.ok)
        throw new UnavailableError(
          'unreachable',
          source.error,
          'Reload the page when the server is back.',
        );
    }
    return status;
  }

  /** For the sidebar, which must not delay a screen: the last status, while the next one is read in the background. */
  async recent(): Promise<Status | undefined> {
    const next = this.status().catch(() => undefined);
    const age = () => performance.now() - (this.last?.at ?? -Infinity);
    if (age() > STALE_MS) await Promise.race([next, sleep(SIDEBAR_WAIT_MS)]);
    return age() < MAX_AGE_MS ? this.last?.status : undefined;
  }

  /** After an action. A read that is in flight may have missed it, so it is not reused either. */
  invalidate(): void {
    this.current = undefined;
  }

  private async read(): Promise<Status> {
    const observation = await this.observe(this.last?.status);
    const status = { ...observation, problems: this.finder.find(observation) };
    this.last = { status, at: performance.now() };
    return status;
  }
}
