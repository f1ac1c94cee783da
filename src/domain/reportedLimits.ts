/** What can be limited. `total`: tokens of prompt and answer together. */
export type LimitedAmount = 'requests' | 'input' | 'output' | 'total';

/** One limit of a provider, as it was when the request arrived there. */
export interface ProviderLimit {
  /** For each minute. */
  readonly limit: number;
  readonly remaining: number;
  /** ms from the arrival of the request until the limit is completely available again. */
  readonly resetMs?: number;
  /** True: each second grants a sixtieth, so that nothing can be sent at once. */
  readonly evenly?: boolean;
}

/** What a provider says about its limits in an answer. */
export interface ProviderLimits {
  /** `continuous`: a bucket that holds the limit of one minute. `minute`: everything is available again each minute. */
  readonly refill: 'continuous' | 'minute';
  /**
   * When the tokens of an answer count.
   *
   * - `refunded`: the maximum length when the request arrives; what was not used comes back at the end
   * - `kept`: the maximum length when the request arrives, whatever is used of it
   * - `produced`: each token when it is produced
   */
  readonly counts: 'refunded' | 'kept' | 'produced';
  readonly limits: Readonly<Partial<Record<LimitedAmount, ProviderLimit>>>;
}
