import { isAgentSwarmError } from '../../base/core/errors';
import type { CheckingPublisher } from '../../base/rabbitmq/bulkPublishing';
import type { WithRedis } from '../../base/redis/client';
import { NO_BACKLOG, readBacklog } from '../queues/backlog';

/**
 * Counts a queue's waiting tasks, as the sum of:
 * - the ready messages in the RabbitMQ queue and its lane queues (`<queue>.lane.<n>`)
 * - the tasks that triggers have received but not started: unacked, deferred, or waiting in a conversation
 *
 * The second figure comes from Redis and may lag by a second. It is left out if Redis is unavailable, because
 * dispatching must work without Redis.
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
