import type { Bottleneck } from '../../base/domain/bottleneck';
import type { RedisClient } from '../../base/redis/client';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';
import { NOW_KEYS } from '../../base/redis/scriptKeys';

/** A queue's live state, including the tasks that RabbitMQ's queue depth omits. Consumers report it every second. */
export interface QueueState {
  /** Number of tasks with an active execution, including executions that are suspended at a Wait node. */
  readonly running: number;
  /** How many of the `running` tasks are suspended at a Wait node. Absent if there are none. */
  readonly suspended?: number | undefined;
  /**
   * When the oldest blocked task was sent, as Unix time in ms. A task is blocked by its tenant's limit, or by an
   * earlier task with the same idempotency key.
   */
  readonly backlogSince?: number | undefined;
  /** Number of unstarted tasks that consumers hold unacked or have deferred through the delay queues. */
  readonly heldBack: number;
  /** Number of tasks that are waiting for a retry. */
  readonly retrying: number;
  /** The current streak of failed executions. Undefined if the latest execution succeeded. */
  readonly failing: QueueFailures | undefined;
  /** What keeps the trigger from running more tasks at once. Absent if none runs, or if their number is growing. */
  readonly bottleneck?: Bottleneck | undefined;
  /** Names of the rate limits that this queue's LLM requests have used in the last month. */
  readonly rateLimits: readonly string[];
}

export interface QueueFailures {
  readonly count: number;
  readonly since: Date;
  /** The error of the most recent failed execution. */
  readonly error: string;
}

export async function readQueueState(redis: RedisClient, queueId: string): Promise<QueueState> {
  const { keys } = redis;
  const [rateLimits, running, heldBack, retrying, suspended, oldest, ...rest] =
    await readQueueScript.run(
      redis,
      {
        ...keys.now(queueId),
        waits: keys.waits(queueId),
        rateLimits: keys.queueRateLimits(queueId),
      },
      {},
    );
  const [failures, since, error, bottleneck] = rest;
  const count = Number(failures);
  return {
    running: Number(running),
    ...(suspended !== '0' && { suspended: Number(suspended) }),
    ...(oldest !== '' && { backlogSince: Number(oldest) }),
    heldBack: Number(heldBack),
    retrying: Number(retrying),
    failing: count > 0 ? { count, since: new Date(Number(since)), error } : undefined,
    ...(bottleneck !== '' && { bottleneck: JSON.parse(bottleneck) as Bottleneck }),
    rateLimits,
  };
}

type Reply = [
  rateLimits: string[],
  running: string,
  heldBack: string,
  retrying: string,
  suspended: string,
  oldestSentAt: string,
  failures: string,
  failingSince: string,
  error: string,
  bottleneck: string,
];

const readQueueScript = luaScript(__dirname, 'readQueue', {
  keys: { ...NOW_KEYS, waits: lua.key, rateLimits: lua.key },
  reply: lua.reply<Reply>(),
});
