import type { RedisClient } from '../../base/redis/client';
import { currentQueues, registeredQueues } from './queues';
import { readQueueState } from './queueState';

/** What Redis knows about the waiting tasks of a queue. */
export interface KnownBacklog {
  /** Number of lane queues (`<queue>.lane.<n>`) that may hold the queue's tasks. */
  readonly lanes: number;
  /**
   * Number of waiting tasks missing from RabbitMQ's ready count, because consumers hold them unacked or have deferred
   * them.
   */
  readonly heldBack: number;
}

export const NO_BACKLOG: KnownBacklog = { lanes: 0, heldBack: 0 };

/**
 * Reads a queue's backlog figures from Redis. Returns `NO_BACKLOG` if no trigger has registered the queue in this
 * Redis, or if the name is ambiguous.
 *
 * @param vhost the virtual host, or undefined to match any
 */
export async function readBacklog(
  redis: RedisClient,
  queue: string,
  vhost: string | undefined,
): Promise<KnownBacklog> {
  const [known, ...others] = currentQueues(await registeredQueues(redis)).filter(
    (one) => one.queue === queue && (vhost === undefined || one.vhost === vhost),
  );
  if (!known || others.length > 0) return NO_BACKLOG;
  const { heldBack } = await readQueueState(redis, known.queueId);
  return { lanes: known.lanes, heldBack };
}
