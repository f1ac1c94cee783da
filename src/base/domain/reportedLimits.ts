/** The quantities that a provider can limit. `total` is prompt and response tokens combined. */
export type LimitedAmount = 'requests' | 'input' | 'output' | 'total';

/** The state of one provider limit at the moment the provider received the request. */
export interface ProviderLimit {
  /** The limit per minute. */
  readonly limit: number;
  readonly remaining: number;
  /** Time from the request's arrival until the limit is fully replenished, in ms. */
  readonly resetMs?: number;
  /** Whether the limit is enforced per second, at 1/60 of its value, so that bursts are not possible. */
  readonly evenly?: boolean;
}

/** The rate limits that a provider reports in its response headers. */
export interface ProviderLimits {
  /**
   * `continuous`: a token bucket that holds one minute's allowance. `minute`: a fixed window that resets every minute.
   */
  readonly refill: 'continuous' | 'minute';
  /**
   * How the provider counts output tokens against its limits.
   *
   * - `refunded`: the maximum output is counted up front, and the unused part is refunded at the end
   * - `kept`: the maximum output is counted up front, and nothing is refunded
   * - `produced`: tokens are counted as they are generated
   */
  readonly counts: 'refunded' | 'kept' | 'produced';
  readonly limits: Readonly<Partial<Record<LimitedAmount, ProviderLimit>>>;
}
