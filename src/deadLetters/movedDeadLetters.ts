import { parseBody } from '../messages/body';
import type { Delivery } from '../domain/message';
import { deadQueueOf, HEADER } from '../domain/names';
import { withoutOwnHeaders } from '../messages/signature';
import { isObject } from '../core/json';
import type { RedisClient } from '../redis/client';
import { queuesBehind } from '../queues/queues';
import { withoutGrants } from '../messages/grants';

/**
 * Makes a dead letter that came without a replay a plain task. Whoever may use RabbitMQ can move or copy it, and must not
 * make its payloads, its group and the grants of its agent work again. In its own queue a header keeps them for a replay,
 * in case the task fails once more. A trigger whose queue is for the dead letters of another one gets them as they are.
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
  if (from === queue) return { ...delivery, headers: withoutGrants(headers) };
  const isForThem =
    deadQueueOf(from) === queue || (await queuesBehind(redis, queue, vhost)).includes(from);
  return isForThem ? delivery : withoutOwnHeaders(delivery);
}
