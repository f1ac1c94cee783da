import type { BrokerSettings, ConsumerOptions, RedisSettings } from '../../../src/domain/settings';

/** ms since 1970, with fractions, comparable between processes. */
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
  /** Answered when so many tasks have ended; without a tenant, of all tenants. */
  | { readonly kind: 'ended'; readonly count: number; readonly tenant?: string | undefined };

export interface Report {
  /** When the task ended that was asked for, or when the trigger began to start. */
  readonly at: number;
  /** Heap after a garbage collection; only in the answer to `report`. */
  readonly heapMb: number;
  /** Tenants of which a task started before an earlier one. */
  readonly tenantsOutOfOrder: number;
  readonly mostAtOnce: number;
  /** Deliveries that were sent through the delay queues. */
  readonly deferred: number;
  readonly lanesExhausted: boolean;
  /** When the first tasks began. */
  readonly firstStarts: readonly number[];
}
