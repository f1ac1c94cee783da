import { currentTime, isoTime } from '../../base/core/time';
import { parseBody } from '../../base/messages/body';
import type { Delivery } from '../../base/domain/message';
import { deadQueueOf, HEADER } from '../../base/domain/names';
import { withoutOwnHeaders } from '../../base/messages/signature';
import { isObject } from '../../base/core/json';
import type { RedisClient } from '../../base/redis/client';
import { queuesBehind } from '../queues/queues';
import { withoutGrants } from '../../base/messages/grants';

/**
 * Strips the privileges (payload access and group membership) from a dead letter that was moved by hand instead of
 * replayed. Otherwise anyone with access to RabbitMQ could gain them by copying a message. The result depends on the
 * queue that delivers the message:
 *
 * - The task's original queue: the privileges are saved in a header, so that a later replay can restore them.
 * - The task's dead-letter queue: the message is unchanged.
 * - Any other queue: this package's headers are removed.
 *
 * @throws UnavailableError while Redis is unavailable
 */
export async function movedAsTask(
  delivery: Delivery,
  redis: RedisClient,
  { queue, vhost }: { readonly queue: string; readonly vhost: string },
): Promise<Delivery> {
  const { headers } = delivery;
  if (headers[HEADER.failure] === undefined) return delivery;
  const failure = parseBody(String(headers[HEADER.failure]));
  const from = isObject(failure) && typeof failure.queue === 'string' ? failure.queue : '';
  if (from === queue) {
    // Like a replay, the move is a new send, which earlier cancellations do not cover.
    const moved = { [HEADER.replayedAt]: isoTime(currentTime()) };
    return { ...delivery, headers: { ...withoutGrants(headers), ...moved } };
  }
  const isForThem =
    deadQueueOf(from) === queue || (await queuesBehind(redis, queue, vhost)).includes(from);
  return isForThem ? delivery : withoutOwnHeaders(delivery);
}
