import type {
  BrokerSettings,
  ConsumerOptions,
  RedisSettings,
} from '../../src/base/domain/settings';

/** Returns Unix time in fractional ms, which is comparable between processes. */
export const now = (): number => performance.timeOrigin + performance.now();

export interface TriggerSetup {
  readonly broker: BrokerSettings;
  readonly redis: RedisSettings;
  readonly settings: ConsumerOptions;
  /** Duration of each run, ms. */
  readonly runMs: number;
}

export type Question =
  | { readonly kind: 'start' }
  | { readonly kind: 'close' }
  | { readonly kind: 'report' }
  /** Replies once `count` tasks of `tenant` have finished. Without `tenant`, the tasks of all tenants count. */
  | { readonly kind: 'ended'; readonly count: number; readonly tenant?: string | undefined };

export interface Report {
  /**
   * A `now()` timestamp. In the reply to an `ended` request, it is when the last awaited task finished. In the reply to
   * `start`, it is when the trigger began starting up.
   */
  readonly at: number;
  /** Heap usage in MB. Meaningful only in the reply to `report`, which forces a garbage collection first. */
  readonly heapMb: number;
  /** Number of tenants whose tasks did not start in publishing order. */
  readonly tenantsOutOfOrder: number;
  readonly mostAtOnce: number;
  /** Number of deliveries that were requeued through the delay queues. */
  readonly deferred: number;
  readonly lanesExhausted: boolean;
  /** The start times of the first 100 tasks. */
  readonly firstStarts: readonly number[];
}
