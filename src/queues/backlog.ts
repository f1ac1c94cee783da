import type { RedisClient } from '../redis/client';
import { currentQueues, registeredQueues } from './queues';
import { readQueueState } from './queueState';

/** What Redis knows about the waiting tasks of a queue. */
export interface KnownBacklog {
  /** How many lanes may have tasks. */
  readonly lanes: number;
  /** Waiting tasks that are ready neither in the queue nor in a lane: see `QueueState`. */
  readonly heldBack: number;
}

export const NO_BACKLOG: KnownBacklog = { lanes: 0, heldBack: 0 };

/**
 * Finds nothing when no trigger has consumed the queue with this Redis, or when several queues have its name.
 *
 * @param vhost undefined: any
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
