import type { ProviderLimit } from '../../../src/domain/reportedLimits';

const MINUTE_MS = 60_000;
/** Tolerance for rounding errors, in requests or tokens. */
const DUST = 1e-6;

/** Why an amount is not available. */
export interface Shortage {
  readonly used: number;
  /** Time until it is available; undefined when it will never be. */
  readonly retryAfterMs?: number;
}

/** Counts the usage of one limit for each minute. */
export abstract class Meter {
  /** @param now ms since the epoch */
  constructor(
    protected readonly now: () => number,
    protected limit: number,
  ) {}

  setLimit(limit: number): void {
    this.limit = limit;
  }

  /**
   * Counts an amount from now on. A negative one is given back.
   *
   * @param evenly the amount was used evenly since the last charge
   */
  abstract charge(amount: number, evenly?: boolean): void;

  /** What is available when nothing is used. */
  protected capacity(): number {
    return this.limit;
  }

  protected abstract used(): number;

  /** ms until this part of what is used is available again. */
  protected abstract freeIn(amount: number): number;

  /** Undefined when the amount is available. */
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
 * A bucket that is refilled evenly with the limit each minute. It is full at first. One that holds the whole limit
 * allows up to twice the limit within a minute.
 */
export class TokenBucket extends Meter {
  /** Below 0 when calls used more than was available. */
  private left = Infinity;
  private at = this.now();

  /** @param share of the limit in a full bucket, above 0 to 1 */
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

/** A counter that is set to 0 each minute, or more often: then each part of a minute has its part of the limit. */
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

  /** Azure and Mistral say it in whole seconds. */
  protected freeIn(): number {
    const since = this.now() % this.periodMs;
    return Math.ceil((this.periodMs - since) / 1000) * 1000;
  }
}

/** An exact log of the last 60 s: no new amount is available while they hold the limit. */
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
