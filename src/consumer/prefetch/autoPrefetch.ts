import type { RateLimitState } from '../../domain/rateLimits';
import { sleep } from '../../core/retryWhileUnavailable';
import type { ConsumerChannel } from '../../rabbitmq/consumerChannel';
import type { RateLimits } from '../../rateLimiter/rateLimits';

/** Time between two adjustments, ms. */
const EVERY_MS = 2000;
/** How long the names of a workflow's rate limits are reused, ms. */
const NAMES_AGE_MS = 30_000;
/** First prefetch: 50,000 tasks must not begin at once with a rate limit for ten. */
const START = 10;
/** Portion of the calls that wait: below the first the prefetch grows, above the second it shrinks. */
const FEW_WAIT = 0.1;
const MANY_WAIT = 0.25;
const GROWTH = 1.5;
const SHRINKAGE = 0.8;

export interface Load {
  readonly prefetch: number;
  /** Bounds of the prefetch: the batch size, and the trigger's Prefetch. */
  readonly min: number;
  readonly max: number;
  /** Deliveries in flight. */
  readonly inFlight: number;
  /** Running and waiting calls of everything that uses the rate limit. */
  readonly calls: number;
  readonly waiting: number;
}

/**
 * The next prefetch. By Little's law a consumer needs rate x duration deliveries in flight; more would only wait for the
 * rate limit. Neither needs to be measured: when many calls wait, too many deliveries are in flight; when few wait and
 * all slots are used, there may be too few. Some calls always wait, so that the rate limit is fully used.
 */
export function nextPrefetch(load: Load): number {
  const { prefetch, min, max, inFlight, calls, waiting } = load;
  const portion = waiting / Math.max(1, calls + waiting);
  if (portion > MANY_WAIT) return Math.max(min, Math.floor(prefetch * SHRINKAGE));
  if (portion < FEW_WAIT && inFlight >= prefetch)
    return Math.min(max, Math.ceil(prefetch * GROWTH));
  return prefetch;
}

/** How long a success is remembered, ms: as long as a rate limit counts requests. */
const MINUTE_MS = 60_000;

type State = RateLimitState<unknown>;

export interface AutoPrefetchOptions {
  readonly rateLimits: Pick<RateLimits, 'state' | 'ofQueue' | 'ofWorkflow' | 'waitedFor'>;
  /** The rate limit of the trigger. Without one the prefetch follows those that its executions wait for. */
  readonly rateLimit: string | undefined;
  readonly queueId: string;
  readonly workflowId: string;
  readonly min: number;
  readonly max: number;
  inFlight(): number;
  /** Whether single tasks are tried, so that the others wait in the queue. */
  isOutage(): boolean;
  /** The prefetch follows the rate limit. */
  changed(prefetch: number): void;
}

/** Adjusts the prefetch of a consumer to its rate limits, and to outages. The value is kept across reconnects. */
export class AutoPrefetch {
  /** Without an outage. */
  private target: number;
  /** Rate limits that may limit the consumer, and how it knows them. */
  private known: {
    readonly by: 'trigger' | 'queue' | 'workflow';
    readonly names: readonly string[];
  };
  private namesReadAt = -Infinity;
  private isPrepared = false;
  /** When the executions began that succeeded, in the last minute. */
  private successes: number[] = [];

  constructor(private readonly options: AutoPrefetchOptions) {
    const { rateLimit, max } = options;
    this.known = { by: 'trigger', names: rateLimit === undefined ? [] : [rateLimit] };
    this.target = max;
  }

  /** Chooses the first prefetch. To be called before the first task is taken. */
  async prepare(): Promise<void> {
    const { min, max } = this.options;
    if (this.isPrepared) return;
    this.isPrepared = true;
    // Without Redis no task runs, so the names can be read later.
    await this.readNames().catch(() => undefined);
    if (this.known.names.length > 0) this.target = Math.min(max, Math.max(min, START));
  }

  get prefetch(): number {
    return this.options.isOutage() ? 1 : this.target;
  }

  /** An execution has succeeded. @param startedAt ms of the monotonic clock */
  succeeded(startedAt: number): void {
    this.successes.push(startedAt);
  }

  /**
   * Runs until the signal aborts.
   *
   * @param prefetch of the channel now
   */
  async adjust(
    consumerChannel: Pick<ConsumerChannel, 'resize'>,
    prefetch: number,
    signal: AbortSignal,
  ): Promise<void> {
    for (let current = prefetch; ;) {
      await sleep(EVERY_MS, signal);
      if (signal.aborted) return;
      const target = await this.nextTarget();
      // After a decrease deliveries of earlier consumers may still run.
      const others = Math.max(0, this.options.inFlight() - current);
      const next = this.options.isOutage()
        ? 1
        : Math.max(target - others, Math.min(current, target));
      if (next === current || signal.aborted) continue;
      // Raise the slot limit before the prefetch, so that the extra deliveries find free slots.
      const isNew = target !== this.target;
      this.target = target;
      if (isNew) this.options.changed(target);
      try {
        // With a single active consumer the one for single tries would stay the only one that gets messages.
        if (current === 1) await consumerChannel.resize(0);
        await consumerChannel.resize(next);
      } catch {
        // The channel has ended. The next one gets the prefetch.
        continue;
      }
      current = next;
    }
  }

  /** While Redis is unavailable or a rate limit is closed, the prefetch stays. */
  private async nextTarget(): Promise<number> {
    const { min, max, inFlight } = this.options;
    const minuteAgo = performance.now() - MINUTE_MS;
    this.successes = this.successes.filter((startedAt) => startedAt > minuteAgo);
    if (this.options.isOutage()) return this.target;
    try {
      await this.readNames();
      if (this.known.names.length === 0) return max;
      const found = await this.waitedFor();
      if (!found.every(isOpen)) return this.target;
      const calls = found.reduce((sum, state) => sum + state.calls, 0);
      const waiting = found.reduce((sum, state) => sum + state.waiting, 0);
      return nextPrefetch({
        prefetch: this.target,
        min,
        max,
        inFlight: inFlight(),
        calls,
        waiting,
      });
    } catch {
      return this.target;
    }
  }

  /**
   * The rate limits that executions of this consumer wait for, and no others: the workflow may have used another key
   * before, or call another model when one is closed.
   *
   * Workers of version 1.0 do not tell what their executions wait for. Each of these makes a call that the rate limit
   * grants, so it is none that grants fewer calls than executions succeed.
   */
  private async waitedFor(): Promise<State[]> {
    const { rateLimits, queueId } = this.options;
    const { by, names } = this.known;
    const relevant = by === 'queue' ? await rateLimits.waitedFor(queueId, names) : names;
    const states = await Promise.all(relevant.map((name) => rateLimits.state(name)));
    const found = states.filter((state) => state !== undefined);
    if (by !== 'workflow') return found;
    return found.filter(({ minute }) => minute.requests >= this.successes.length);
  }

  private async readNames(): Promise<void> {
    const { rateLimit, queueId, workflowId, rateLimits } = this.options;
    if (rateLimit !== undefined || performance.now() - this.namesReadAt < NAMES_AGE_MS) return;
    const names = await rateLimits.ofQueue(queueId);
    this.known =
      names.length > 0
        ? { by: 'queue', names }
        : { by: 'workflow', names: await rateLimits.ofWorkflow(workflowId) };
    this.namesReadAt = performance.now();
  }
}

/** While a rate limit is closed all calls wait, which says nothing about the prefetch. */
function isOpen({ paused, blockedMs, warmUpMs }: State): boolean {
  return !paused && blockedMs === 0 && warmUpMs === 0;
}
