import type { ConsumerSettings } from '../../../base/domain/settings';
import type { ConsumerChannel } from '../../../base/rabbitmq/consumerChannel';
import type { Backlog } from '../admission/driver';

/**
 * The extra prefetch grows to this multiple of the number of waiting deliveries. Each resize registers or cancels a
 * RabbitMQ consumer, so the factor is large enough to reach the maximum prefetch in five resizes.
 */
const GROWTH = 4;
/** The extra prefetch grows once this fraction of it is in use, so that deliveries continue during the resize. */
const GROW_AT = 0.75;
/** The extra prefetch shrinks if its utilisation has stayed below this fraction since the last periodic check. */
const SHRINK_AT = 0.125;
/** Interval between checks of whether the extra prefetch should shrink. */
const REVIEW_EVERY_MS = 2000;
/**
 * Limit on unacknowledged deliveries, as a multiple of the largest prefetch. It is above 1 because old and new RabbitMQ
 * consumers overlap during a resize: a cancelled consumer keeps its deliveries until they are settled.
 */
const MAX_OVERSHOOT = 1.25;

/** The most deliveries that a trigger with this prefetch and backlog capacity takes from the task queue. */
export const maxUnackedFor = (prefetch: number, capacity: number): number =>
  Math.floor((prefetch + capacity) * MAX_OVERSHOOT);

type Channel = Pick<ConsumerChannel, 'resize' | 'capacity' | 'isSaturated' | 'afterDelivery'>;

export interface ReadAheadOptions {
  readonly settings: Pick<ConsumerSettings, 'prefetch' | 'topology'>;
  readonly backlog: Backlog;
  /** A fixed amount of extra prefetch, which applies even when the backlog is empty. */
  readonly headroom: number;
}

/**
 * Raises the channel's prefetch above the number of concurrency slots, by at most the backlog's capacity. Deliveries
 * that wait in the backlog count toward the prefetch but use no slot, so without this read-ahead, slots would sit idle.
 */
export class ReadAhead {
  private extra = 0;
  /** Peak number of deliveries that were waiting or moving to an overflow queue, since the last periodic check. */
  private peak = 0;
  private reviewedAt = performance.now();
  /** Each resize waits for the previous one before it computes the prefetch, so that outdated sizes are skipped. */
  private last: Promise<void> = Promise.resolve();
  /**
   * Whether the prefetch grows by replacing the consumer instead of adding a second consumer. A queue that the trigger does
   * not declare may have `x-single-active-consumer`, and a second consumer would then receive nothing.
   */
  private readonly growsByReplacing: boolean;
  private pendingResizes = 0;

  /**
   * @param slots the number of concurrency slots; the channel's prefetch must currently be `slots + options.headroom`
   */
  constructor(
    private readonly channel: Channel,
    private slots: number,
    private readonly options: ReadAheadOptions,
    signal: AbortSignal,
  ) {
    this.growsByReplacing = options.settings.topology.mode !== 'declare';
    options.backlog.onChange(() => this.follow(), signal);
    if (this.growsByReplacing) channel.afterDelivery(() => this.growIfShort());
  }

  /** @param slots how many tasks may run; 0 cancels all consumers */
  async resize(slots: number): Promise<void> {
    this.slots = slots;
    await this.apply(false);
  }

  private follow(): void {
    const { backlog, headroom } = this.options;
    const used = backlog.size;
    this.peak = Math.max(this.peak, used);
    this.growIfShort();
    // Skip the periodic check during a resize, when `channel.capacity` is temporarily too low. The check would start
    // another resize, which can double the number of unacknowledged deliveries.
    if (this.pendingResizes > 0) return;
    const now = performance.now();
    if (now - this.reviewedAt < REVIEW_EVERY_MS) return;
    const { peak } = this;
    this.peak = used;
    this.reviewedAt = now;
    const needed = this.slots + headroom + Math.min(this.extra, used + 1);
    if (peak < this.extra * SHRINK_AT) this.set(peak, false);
    // An earlier resize may have stopped short at the limit on unacknowledged deliveries. If so, try to grow again.
    else if (this.channel.capacity < needed) this.set(Math.max(used, this.extra / GROWTH), true);
  }

  private growIfShort(): void {
    const { backlog } = this.options;
    const used = backlog.size;
    if (used <= this.extra * GROW_AT || this.extra >= backlog.capacity) return;
    // Growing the prefetch may require replacing the RabbitMQ consumer. Do that only once its prefetch is full, so that
    // no messages are in transit. Messages in transit to a cancelled consumer are redelivered out of order.
    if (this.growsByReplacing && (this.pendingResizes > 0 || !this.channel.isSaturated)) return;
    this.set(used, true);
  }

  private set(used: number, grows: boolean): void {
    this.extra = Math.min(Math.ceil(used * GROWTH), this.options.backlog.capacity);
    // Ignore errors: they mean that the channel has closed, and the next channel gets a new `ReadAhead`.
    this.apply(grows && this.growsByReplacing).catch(() => undefined);
  }

  private async apply(replaces: boolean): Promise<void> {
    const { settings, backlog, headroom } = this.options;
    const maxUnacked = maxUnackedFor(settings.prefetch, backlog.capacity) + headroom;
    this.last = this.last.then(async () => {
      if (replaces) await this.channel.resize(0);
      const prefetch = this.slots === 0 ? 0 : this.slots + headroom + this.extra;
      await this.channel.resize(prefetch, maxUnacked);
    });
    this.pendingResizes += 1;
    await this.last.finally(() => (this.pendingResizes -= 1));
    if (this.growsByReplacing) this.growIfShort();
  }
}
