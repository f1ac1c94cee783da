import { isAgentSwarmError } from '../core/errors';
import { NO_BACKLOG, readBacklog } from '../queues/backlog';
import type { CheckingPublisher } from '../rabbitmq/bulkPublishing';
import type { WithRedis } from '../redis/client';

/**
 * Counts the waiting tasks of a queue: those in the queue and its lanes, and those that triggers hold, have deferred or
 * keep in mailboxes. Only Redis knows the second kind, up to a second late. Without Redis they are left out, because
 * sending does not need it.
 *
 * @throws RejectedError `not_found` when the queue does not exist
 */
export async function countWaitingTasks(
  publisher: CheckingPublisher,
  withRedis: WithRedis | undefined,
  queue: string,
): Promise<number> {
  const reading = withRedis?.((redis) => readBacklog(redis, queue, publisher.vhost));
  const known = await reading?.catch((error: unknown) => {
    if (!isAgentSwarmError(error)) throw error;
  });
  const { lanes, heldBack } = known ?? NO_BACKLOG;
  return heldBack + (await (publisher.depthWithLanes?.(queue, lanes) ?? publisher.depth(queue)));
}
