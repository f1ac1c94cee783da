import type { ConsumerSettings } from '../domain/settings';
import type { ConsumerChannel } from '../rabbitmq/consumerChannel';
import type { Backlog } from './admission/backlog';

/** Each change registers or cancels a consumer, so the read-ahead grows to this multiple of what waits: five steps at most. */
const GROWTH = 4;
/** The read-ahead grows once this fraction of it is in use, so that deliveries continue during the resize. */
const GROW_AT = 0.75;
/** It shrinks when its peak use since the last review is below this fraction. */
const SHRINK_AT = 0.125;
/** How often it may shrink, ms. */
const REVIEW_EVERY_MS = 2000;
/**
 * Limit on unacknowledged deliveries, as a multiple of the largest prefetch. A resize needs the margin, because a canceled
 * consumer keeps its deliveries until they are settled.
 */
const MAX_OVERSHOOT = 1.25;

type Channel = Pick<ConsumerChannel, 'resize' | 'capacity' | 'isSaturated' | 'afterDelivery'>;

export interface ReadAheadOptions {
  readonly settings: Pick<ConsumerSettings, 'prefetch' | 'topology'>;
  readonly backlog: Backlog;
  /** Deliveries that are always read ahead. */
  readonly headroom: number;
}

/**
 * Deliveries in the backlog are unacknowledged but use no slot. So while some wait, the prefetch of the channel exceeds the
 * number of slots, by the backlog's capacity at most.
 */
export class ReadAhead {
  private extra = 0;
  /** The most that waited or were being moved since the last review. */
  private peak = 0;
  private reviewedAt = performance.now();
  private last: Promise<void> = Promise.resolve();
  /**
   * Whether the prefetch grows by replacing the consumer instead of adding a second consumer. A queue that the trigger does
   * not declare may have `x-single-active-consumer`, and a second consumer would then receive nothing.
   */
  private readonly growsByReplacing: boolean;
  private pendingResizes = 0;

  /** @param slots the channel has this prefetch now, plus the headroom */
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
    const used = backlog.count + backlog.moving;
    this.peak = Math.max(this.peak, used);
    this.growIfShort();
    // During a resize `channel.capacity` lacks the consumer that is being registered. The periodic check below would take
    // that for a shortage and resize again, which can double the number of unacknowledged deliveries.
    if (this.pendingResizes > 0) return;
    const now = performance.now();
    if (now - this.reviewedAt < REVIEW_EVERY_MS) return;
    const { peak } = this;
    this.peak = used;
    this.reviewedAt = now;
    const needed = this.slots + headroom + Math.min(this.extra, used + 1);
    if (peak < this.extra * SHRINK_AT) this.set(peak, false);
    // The limit on unacknowledged deliveries had left no room for the whole prefetch.
    else if (this.channel.capacity < needed) this.set(Math.max(used, this.extra / GROWTH), true);
  }

  private growIfShort(): void {
    const { backlog } = this.options;
    const used = backlog.count + backlog.moving;
    if (used <= this.extra * GROW_AT || this.extra >= backlog.capacity) return;
    // Wait until the consumer is saturated before replacing it. Otherwise messages may be in flight when it is canceled, and
    // their redelivery would reorder the backlog.
    if (this.growsByReplacing && (this.pendingResizes > 0 || !this.channel.isSaturated)) return;
    this.set(used, true);
  }

  private set(used: number, grows: boolean): void {
    this.extra = Math.min(Math.ceil(used * GROWTH), this.options.backlog.capacity);
    // If the channel has ended, the next session starts anew.
    this.apply(grows && this.growsByReplacing).catch(() => undefined);
  }

  private async apply(replaces: boolean): Promise<void> {
    const { settings, backlog, headroom } = this.options;
    const maxUnacked =
      Math.floor((settings.prefetch + backlog.capacity) * MAX_OVERSHOOT) + headroom;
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
