import type { Job } from '../../../base/core/jobs';
import type { Bottleneck } from '../../../base/domain/bottleneck';
import type { RateLimitState } from '../../../base/domain/rateLimits';
import type { ConsumerChannel } from '../../../base/rabbitmq/consumerChannel';
import type { RateLimits } from '../../../llm/rateLimiter/rateLimits';
import { type PrefetchCeiling, START } from './prefetchCeiling';

/** Interval between prefetch adjustments. */
const EVERY_MS = 2000;
/** How long the names of a workflow's rate limits are cached. */
const NAMES_AGE_MS = 30_000;
/**
 * Thresholds for the share of LLM requests that wait: the prefetch grows below `FEW_WAIT`, shrinks above `MANY_WAIT`.
 */
const FEW_WAIT = 0.1;
const MANY_WAIT = 0.25;
/** How long a rate limit is reported as the bottleneck after requests have last waited for it. */
const THROTTLED_MS = 15_000;
const GROWTH = 1.5;
const SHRINKAGE = 0.8;

export interface Load {
  readonly prefetch: number;
  /** Bounds on the prefetch: `min` is the batch size, and `max` is Parallel Tasks or the automatic ceiling. */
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
 * waiting, so that the rate limit is fully used. While more tasks run than the prefetch allows, the last reduction has
 * not taken effect yet, so there is no further one.
 */
export function nextPrefetch(load: Load): number {
  const { prefetch, min, max, inFlight, calls, waiting } = load;
  const portion = waiting / Math.max(1, calls + waiting);
  const within = (size: number) => Math.max(min, Math.min(max, size));
  if (portion > MANY_WAIT && inFlight <= prefetch) return within(Math.floor(prefetch * SHRINKAGE));
  if (portion < FEW_WAIT && inFlight >= prefetch) return within(Math.ceil(prefetch * GROWTH));
  return within(prefetch);
}

/** How long successful executions are remembered. Matches the window in which a rate limit counts requests. */
const MINUTE_MS = 60_000;

type State = RateLimitState<unknown> & { readonly name: string };

export interface AutoPrefetchOptions {
  readonly rateLimits: Pick<RateLimits, 'state' | 'ofQueue' | 'ofWorkflow' | 'waitedFor'>;
  /** Name of the trigger's rate limit. If undefined, the prefetch adapts to rate limits used inside the workflow. */
  readonly rateLimit: string | undefined;
  readonly queueId: string;
  readonly workflowId: string;
  readonly min: number;
  readonly max: number;
  /** Set if Parallel Tasks is automatic. It then takes the place of `max`. */
  readonly automatic?:
    | {
        readonly ceiling: PrefetchCeiling;
        /** Runs the job at once. */
        requestJob(): void;
      }
    | undefined;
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

/** Adjusts the prefetch of a consumer to its rate limits, its ceiling and outages. It is kept across reconnects. */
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
  /** The last rate limit for which more than a few requests have waited, and when (`performance.now()`). */
  private throttled: { readonly name: string; readonly at: number } | undefined;
  /**
   * An idle trigger does not poll the host, whose workflow may change meanwhile. So its first task runs alone, until the
   * ceiling has been read again.
   */
  private activity: 'idle' | 'waking' | 'busy' = 'idle';

  constructor(private readonly options: AutoPrefetchOptions) {
    const { rateLimit, max } = options;
    this.known = { by: 'trigger', names: rateLimit === undefined ? [] : [rateLimit] };
    this.target = max;
  }

  /** Chooses the initial prefetch. Call before consuming starts. */
  async prepare(): Promise<void> {
    const { min, automatic } = this.options;
    if (this.isPrepared) return;
    this.isPrepared = true;
    // Ignore Redis errors: no task runs while Redis is unavailable, and the rate limit names are read again later.
    await this.readNames().catch(() => undefined);
    await automatic?.ceiling.readBounds();
    if (automatic || this.known.names.length > 0)
      this.target = Math.min(this.ceiling.prefetch, Math.max(min, START));
  }

  get prefetch(): number {
    return this.options.isOutage() ? 1 : this.target;
  }

  /** How many tasks may run at a time. */
  get slots(): number {
    const { automatic, min } = this.options;
    return automatic && this.activity !== 'busy' ? Math.min(min, this.prefetch) : this.prefetch;
  }

  /** What keeps the prefetch from growing. Undefined while it grows, and in an outage. */
  get bottleneck(): Bottleneck | undefined {
    const { ceiling, target, throttled } = this;
    if (this.options.isOutage()) return undefined;
    // Requests wait for a rate limit only now and then, as the prefetch rises and falls. Keep reporting the limit for a
    // while after the last wait, so that the dashboard's bottleneck does not flicker.
    if (throttled && performance.now() - throttled.at < THROTTLED_MS)
      return { kind: 'rate_limit', name: throttled.name, prefetch: target };
    return target >= ceiling.prefetch ? ceiling : undefined;
  }

  private get ceiling(): Bottleneck {
    const { automatic, max } = this.options;
    return automatic?.ceiling.current ?? { kind: 'setting', prefetch: max };
  }

  /** Call it when a delivery arrives. */
  wake(): void {
    if (this.activity !== 'idle') return;
    this.activity = 'waking';
    this.options.automatic?.requestJob();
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
        await this.readCeiling(slots);
        const target = Math.min(await this.nextTarget(slots), this.ceiling.prefetch);
        // After the prefetch has been lowered, more tasks may still be running than it allows. Count these extra tasks
        // toward the target when raising the prefetch again.
        const others = Math.max(0, slots.slotsTaken - current);
        const next = this.options.isOutage()
          ? 1
          : Math.max(target - others, Math.min(current, target));
        if ((next === current && target === this.target) || signal.aborted) return;
        // Set the concurrency limit before resizing, so that extra deliveries start at once. Set it even if the channel
        // keeps its prefetch: otherwise a lowered limit could not rise again until one of the running tasks ends.
        this.setTarget(target);
        slots.tick();
        if (next === current) return;
        // `resize` raises the prefetch by adding a RabbitMQ consumer. On a queue with `x-single-active-consumer`, a
        // second consumer receives nothing. So when raising the prefetch from 1, as after an outage, cancel the
        // existing consumer first.
        if (current === 1) await channel.resize(0);
        await channel.resize(next);
        current = next;
      },
    };
  }

  private async readCeiling(slots: Slots): Promise<void> {
    const { ceiling } = this.options.automatic ?? {};
    if (!ceiling) return;
    const inFlight = slots.slotsTaken;
    ceiling.expire({ inFlight });
    if (inFlight === 0 && this.activity !== 'waking') return void (this.activity = 'idle');
    await ceiling.readBounds();
    await ceiling.readSignals({ prefetch: this.target, inFlight }).catch(() => undefined);
    if (ceiling.rateLimits.some((name) => !this.known.names.includes(name)))
      this.namesReadAt = -Infinity;
    // A lower ceiling applies before any waiting task starts.
    this.setTarget(Math.min(this.target, this.ceiling.prefetch));
    this.activity = 'busy';
    slots.tick();
  }

  private setTarget(target: number): void {
    if (target === this.target) return;
    this.target = target;
    this.options.changed(target);
  }

  /**
   * Returns the next target prefetch. It is unchanged while Redis is unavailable or a rate limit admits no requests.
   */
  private async nextTarget(slots: Slots): Promise<number> {
    const { min } = this.options;
    const max = this.ceiling.prefetch;
    const minuteAgo = performance.now() - MINUTE_MS;
    this.successes = this.successes.filter((startedAt) => startedAt > minuteAgo);
    if (this.options.isOutage()) return this.target;
    try {
      await this.readNames();
      if (this.known.names.length === 0) return max;
      const found = await this.waitedFor();
      const closed = found.find((state) => !isOpen(state));
      const calls = found.reduce((sum, state) => sum + state.calls, 0);
      const waiting = found.reduce((sum, state) => sum + state.waiting, 0);
      const [busiest] = found.toSorted((one, other) => other.waiting - one.waiting);
      const cause = closed ?? (waiting > FEW_WAIT * (calls + waiting) ? busiest : undefined);
      if (cause) this.throttled = { name: cause.name, at: performance.now() };
      if (closed) return this.target;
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
    const { rateLimits, queueId, automatic } = this.options;
    const { by, names } = this.known;
    const used = by === 'queue' ? names : (automatic?.ceiling.rateLimits ?? []);
    const waited = used.length > 0 ? await rateLimits.waitedFor(queueId, used) : [];
    const relevant = by === 'queue' ? waited : [...new Set([...names, ...waited])];
    const read = async (name: string) => {
      const state = await rateLimits.state(name);
      return state ? { ...state, name } : [];
    };
    const found = (await Promise.all(relevant.map(read))).flat();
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
