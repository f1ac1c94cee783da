import type { Job } from '../../../base/core/jobs';
import type { RateLimitState } from '../../../base/domain/rateLimits';
import type { ConsumerChannel } from '../../../base/rabbitmq/consumerChannel';
import type { RateLimits } from '../../../llm/rateLimiter/rateLimits';

/** Interval between prefetch adjustments. */
const EVERY_MS = 2000;
/** How long the names of a workflow's rate limits are cached. */
const NAMES_AGE_MS = 30_000;
/** Initial prefetch when a rate limit applies. It is low so that a full queue does not swamp a small rate limit. */
const START = 10;
/**
 * Thresholds for the share of LLM requests that wait: the prefetch grows below `FEW_WAIT`, shrinks above `MANY_WAIT`.
 */
const FEW_WAIT = 0.1;
const MANY_WAIT = 0.25;
const GROWTH = 1.5;
const SHRINKAGE = 0.8;

export interface Load {
  readonly prefetch: number;
  /** Bounds on the prefetch: `min` is the batch size, and `max` is the trigger's Prefetch setting. */
  readonly min: number;
  readonly max: number;
  /** Number of deliveries that hold a concurrency slot. */
  readonly inFlight: number;
  /** Numbers of LLM requests in flight (`calls`) and waiting (`waiting`), across all users of the rate limit. */
  readonly calls: number;
  readonly waiting: number;
}

/**
 * Returns the next prefetch. By Little's law a consumer needs rate x duration deliveries in flight; any more would only
 * wait for the rate limit. Neither rate nor duration has to be measured: if many LLM requests are waiting, the prefetch
 * is too high, and if few are waiting while all slots are busy, it may be too low. The aim is to keep some requests
 * waiting, so that the rate limit is fully used.
 */
export function nextPrefetch(load: Load): number {
  const { prefetch, min, max, inFlight, calls, waiting } = load;
  const portion = waiting / Math.max(1, calls + waiting);
  if (portion > MANY_WAIT) return Math.max(min, Math.floor(prefetch * SHRINKAGE));
  if (portion < FEW_WAIT && inFlight >= prefetch)
    return Math.min(max, Math.ceil(prefetch * GROWTH));
  return prefetch;
}

/** How long successful executions are remembered. Matches the window in which a rate limit counts requests. */
const MINUTE_MS = 60_000;

type State = RateLimitState<unknown>;

export interface AutoPrefetchOptions {
  readonly rateLimits: Pick<RateLimits, 'state' | 'ofQueue' | 'ofWorkflow' | 'waitedFor'>;
  /** Name of the trigger's rate limit. If undefined, the prefetch adapts to rate limits used inside the workflow. */
  readonly rateLimit: string | undefined;
  readonly queueId: string;
  readonly workflowId: string;
  readonly min: number;
  readonly max: number;
  /** Whether the circuit breaker is open. The prefetch is then 1, so that the other tasks stay in RabbitMQ. */
  isOutage(): boolean;
  /** Called when the target prefetch changes. */
  changed(prefetch: number): void;
}

/** The concurrency slots, whose number is the prefetch. */
interface Slots {
  readonly slotsTaken: number;
  tick(): void;
}

/** Adjusts the prefetch of a consumer to its rate limits, and to outages. The value is kept across reconnects. */
export class AutoPrefetch {
  /** The target prefetch. An outage temporarily overrides it with 1. */
  private target: number;
  /** The names of the rate limits that may throttle this consumer, and where the names came from. */
  private known: {
    readonly by: 'trigger' | 'queue' | 'workflow';
    readonly names: readonly string[];
  };
  private namesReadAt = -Infinity;
  private isPrepared = false;
  /** Start times (`performance.now()`) of the successful executions that started in the last minute. */
  private successes: number[] = [];

  constructor(private readonly options: AutoPrefetchOptions) {
    const { rateLimit, max } = options;
    this.known = { by: 'trigger', names: rateLimit === undefined ? [] : [rateLimit] };
    this.target = max;
  }

  /** Chooses the initial prefetch. Call before consuming starts. */
  async prepare(): Promise<void> {
    const { min, max } = this.options;
    if (this.isPrepared) return;
    this.isPrepared = true;
    // Ignore Redis errors: no task runs while Redis is unavailable, and the rate limit names are read again later.
    await this.readNames().catch(() => undefined);
    if (this.known.names.length > 0) this.target = Math.min(max, Math.max(min, START));
  }

  get prefetch(): number {
    return this.options.isOutage() ? 1 : this.target;
  }

  /** Records a successful execution that started at `startedAt` (`performance.now()`). */
  succeeded(startedAt: number): void {
    this.successes.push(startedAt);
  }

  /**
   * Returns the job that adjusts the prefetch of one session's channel.
   *
   * @param prefetch the channel's current prefetch
   */
  job(channel: Pick<ConsumerChannel, 'resize'>, prefetch: number, slots: Slots): Job {
    let current = prefetch;
    return {
      everyMs: EVERY_MS,
      // A resize fails only if the channel has closed. The next session opens its channel with the new prefetch.
      isQuiet: true,
      run: async ({ signal }) => {
        const target = await this.nextTarget(slots);
        // After the prefetch has been lowered, more tasks may still be running than it allows. Count these extra tasks
        // toward the target when raising the prefetch again.
        const others = Math.max(0, slots.slotsTaken - current);
        const next = this.options.isOutage()
          ? 1
          : Math.max(target - others, Math.min(current, target));
        if (next === current || signal.aborted) return;
        // Update the concurrency limit before the prefetch, so that any extra deliveries can start at once.
        if (target !== this.target) {
          this.target = target;
          slots.tick();
          this.options.changed(target);
        }
        // `resize` raises the prefetch by adding a RabbitMQ consumer. On a queue with `x-single-active-consumer`, a
        // second consumer receives nothing. So when raising the prefetch from 1, as after an outage, cancel the
        // existing consumer first.
        if (current === 1) await channel.resize(0);
        await channel.resize(next);
        current = next;
      },
    };
  }

  /**
   * Returns the next target prefetch. It is unchanged while Redis is unavailable or a rate limit admits no requests.
   */
  private async nextTarget(slots: Slots): Promise<number> {
    const { min, max } = this.options;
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
        inFlight: slots.slotsTaken,
        calls,
        waiting,
      });
    } catch {
      return this.target;
    }
  }

  /**
   * Returns the states of the rate limits that this consumer's executions actually wait for. Other known limits are
   * ignored: the workflow may have switched API keys, or may be using a fallback model.
   *
   * A model node that cannot find its task, as after a batch was merged into one item, records its limit under the
   * workflow only, and reports no waits. Such a limit counts as in use if, in the last minute, it served at least one
   * request per successful execution.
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

/** Whether a rate limit admits requests. If it does not, all requests wait, however low the prefetch is. */
function isOpen({ paused, blockedMs, warmUpMs }: State): boolean {
  return !paused && blockedMs === 0 && warmUpMs === 0;
}
