import type { BrokerSettings, RedisSettings } from '../../src/base/domain/settings';

export const QUEUE = 'chats';

/** The settings of a trigger process. */
export interface ChatTrigger {
  readonly servers: { readonly broker: BrokerSettings; readonly redis: RedisSettings };
  readonly prefetch: number;
  readonly quietMs: number;
  readonly runMs: number;
}

/** A finished simulated agent run, which answered messages of one chat. Its timestamps come from `now()`. */
export interface ChatRun {
  readonly chat: number;
  /** The index of each message within its chat. */
  readonly messages: readonly number[];
  readonly startedAt: number;
  readonly endedAt: number;
}

/** Returns the time in ms on the system's monotonic clock, which all processes share. */
export const now = (): number => Number(process.hrtime.bigint()) / 1e6;
