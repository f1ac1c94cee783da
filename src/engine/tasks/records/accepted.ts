import { currentTime, DAY_MS } from '../../../base/core/time';
import type { Delivery } from '../../../base/domain/message';
import { HEADER } from '../../../base/domain/names';
import type { RedisClient } from '../../../base/redis/client';
import { parseQueueId } from '../../../base/redis/keys';

/*
 * A task has no record while it is in RabbitMQ, nor after it has expired. To tell the two apart, the HTTP API marks each
 * task before it publishes it, and the trigger removes the mark when it settles the message. Neither write is awaited:
 * only the status URL depends on them, and tasks are also accepted while Redis is unavailable.
 */

/** Ends the mark of a message that no trigger settles, as in a purged queue. It exceeds the longest delay. */
const TTL_MS = 14 * DAY_MS;

/** The mark holds the time of sending, as Unix time in ms. Release 1.2.0 stored 1. */
export function markAccepted(redis: RedisClient, queue: string, key: string, vhost: string): void {
  const mark = redis.keys.accepted(queue, key, vhost);
  redis.ask((client) => client.set(mark, currentTime(), 'PX', TTL_MS)).catch(() => undefined);
}

export function unmarkAccepted(redis: RedisClient, queueId: string, { headers }: Delivery): void {
  const { [HEADER.client]: clients, [HEADER.idempotencyKey]: key } = headers;
  if (!Array.isArray(clients) || clients.length === 0 || typeof key !== 'string') return;
  const { vhost, queue } = parseQueueId(queueId);
  redis.ask((client) => client.del(redis.keys.accepted(queue, key, vhost))).catch(() => undefined);
}
