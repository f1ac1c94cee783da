import type { ProviderLimit } from '../../../../src/base/domain/reportedLimits';

const MINUTE_MS = 60_000;
/** Tolerance for rounding errors, in requests or tokens. */
const DUST = 1e-6;

/** Describes a limit that has too little capacity left for a request. */
export interface Shortage {
  readonly used: number;
  /** Time until enough capacity is free. Undefined if the request exceeds the total capacity. */
  readonly retryAfterMs?: number;
}

/** Tracks usage against one per-minute limit. Subclasses implement the different limiting algorithms. */
export abstract class Meter {
  /** @param now returns the current Unix time in ms */
  constructor(
    protected readonly now: () => number,
    protected limit: number,
  ) {}

  setLimit(limit: number): void {
    this.limit = limit;
  }

  /**
   * Records usage at the current time. A negative amount is a refund.
   *
   * @param evenly whether the amount accrued at a constant rate since the previous charge
   */
  abstract charge(amount: number, evenly?: boolean): void;

  /** Returns the maximum amount that can be available at once. */
  protected capacity(): number {
    return this.limit;
  }

  protected abstract used(): number;

  /** Returns the time in ms until `amount` of the used capacity is free again. */
  protected abstract freeIn(amount: number): number;

  /** Returns undefined if `amount` is available, and otherwise the current usage and the retry delay. */
  shortage(amount: number): Shortage | undefined {
    const used = this.used();
    const missing = used + amount - this.capacity();
    if (missing <= DUST) return undefined;
    const shortage = { used: Math.ceil(used - DUST) };
    if (amount > this.capacity()) return shortage;
    return { ...shortage, retryAfterMs: Math.max(1, this.freeIn(missing)) };
  }

  state(): Required<Omit<ProviderLimit, 'evenly'>> {
    const used = this.used();
    const remaining = Math.max(0, Math.floor(this.capacity() - used + DUST));
    return { limit: this.limit, remaining, resetMs: this.freeIn(used) };
  }
}

/**
 * A token bucket that starts full and refills continuously at `limit` per minute. If its capacity equals the limit, it
 * allows up to twice the limit within one minute.
 */
export class TokenBucket extends Meter {
  /** The bucket's current level. Negative if requests used more than was available. */
  private left = Infinity;
  private at = this.now();

  /** @param share the bucket's capacity as a fraction of the limit, in (0, 1] */
  constructor(
    now: () => number,
    limit: number,
    private readonly share = 1,
  ) {
    super(now, limit);
  }

  override setLimit(limit: number): void {
    this.refill();
    super.setLimit(limit);
  }

  charge(amount: number, evenly = false): void {
    if (!evenly) this.refill();
    this.left -= amount;
    if (evenly) this.refill();
  }

  protected override capacity(): number {
    return this.limit * this.share;
  }

  protected used(): number {
    this.refill();
    return this.capacity() - this.left;
  }

  protected freeIn(amount: number): number {
    return (amount / this.limit) * MINUTE_MS;
  }

  private refill(): void {
    const now = this.now();
    const filled = this.left + ((now - this.at) / MINUTE_MS) * this.limit;
    this.left = Math.min(this.capacity(), filled);
    this.at = now;
  }
}

/**
 * A fixed-window counter that resets every minute. With a shorter `periodMs`, each window gets a proportional share of
 * the limit.
 */
export class CalendarMinute extends Meter {
  private counted = 0;
  private period = -Infinity;

  constructor(
    now: () => number,
    limit: number,
    private readonly periodMs = MINUTE_MS,
  ) {
    super(now, limit);
  }

  charge(amount: number): void {
    this.counted = this.used() + amount;
  }

  protected override capacity(): number {
    return Math.ceil((this.limit * this.periodMs) / MINUTE_MS);
  }

  protected used(): number {
    const period = Math.floor(this.now() / this.periodMs);
    if (period !== this.period) this.counted = 0;
    this.period = period;
    return this.counted;
  }

  /** Returns the ms until the window resets, rounded up to whole seconds as Azure and Mistral report it. */
  protected freeIn(): number {
    const since = this.now() % this.periodMs;
    return Math.ceil((this.periodMs - since) / 1000) * 1000;
  }
}

/** A sliding-window log, which limits the exact usage of the last 60 s. */
export class SlidingMinute extends Meter {
  private readonly entries: { readonly at: number; readonly amount: number }[] = [];
  private sum = 0;

  charge(amount: number): void {
    this.entries.push({ at: this.now(), amount });
    this.sum += amount;
  }

  protected used(): number {
    const since = this.now() - MINUTE_MS;
    for (let [first] = this.entries; first && first.at <= since; [first] = this.entries) {
      this.sum -= first.amount;
      this.entries.shift();
    }
    return this.sum;
  }

  protected freeIn(amount: number): number {
    let left = amount;
    const last = this.entries.find((entry) => (left -= entry.amount) <= 0);
    return last === undefined ? 0 : last.at + MINUTE_MS - this.now();
  }
}
