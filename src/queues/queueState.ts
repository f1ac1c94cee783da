import type { RedisClient } from '../redis/client';
import { luaScript } from '../redis/script';

/** Where the tasks of a queue are that RabbitMQ does not show, as its consumers report every second. */
export interface QueueState {
  /** Tasks that an execution works on, also while it stands at a Wait node. */
  readonly running: number;
  /** Those of them at a Wait node. Absent when there are none. */
  readonly suspended?: number | undefined;
  /** When the task was sent that has waited longest for its tenant or key, ms since 1970. */
  readonly backlogSince?: number | undefined;
  /** Tasks that have not begun: consumers hold them, or they return later. */
  readonly heldBack: number;
  /** Tasks whose next attempt is due later. */
  readonly retrying: number;
  /** The executions since the last one that succeeded; undefined when that was the last. */
  readonly failing: QueueFailures | undefined;
  /** Names of the rate limits that models used in its executions in the last month. */
  readonly rateLimits: readonly string[];
}

export interface QueueFailures {
  readonly count: number;
  readonly since: Date;
  /** Of the last one. */
  readonly error: string;
}

export async function readQueueState(redis: RedisClient, queueId: string): Promise<QueueState> {
  const { keys } = redis;
  const all = [...keys.now(queueId), keys.waits(queueId), keys.queueRateLimits(queueId)];
  const reply = await redis.run(readQueueScript, all, []);
  const [rateLimits, ...state] = reply as [string[], ...string[]];
  const [running, heldBack, retrying, suspended, oldest, failures, since, error = ''] = state;
  const count = Number(failures);
  return {
    running: Number(running),
    ...(suspended !== '0' && { suspended: Number(suspended) }),
    ...(oldest !== '' && { backlogSince: Number(oldest) }),
    heldBack: Number(heldBack),
    retrying: Number(retrying),
    failing: count > 0 ? { count, since: new Date(Number(since)), error } : undefined,
    rateLimits,
  };
}

const readQueueScript = luaScript(__dirname, 'readQueue');
