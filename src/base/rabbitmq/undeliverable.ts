import type { Channel, GetMessage } from 'amqplib';

import { closeWithTimeout } from '../core/timers';
import { DELIVERY_EXCHANGE, HEADER, RETURN_EXCHANGE, UNDELIVERABLE } from '../domain/names';
import type { TopologySettings } from '../domain/settings';
import type { Model } from './connection';
import { wordOf } from './delayQueues';

/**
 * A scan of `swarm.undeliverable` stops after skipping this many messages that belong to other queues. Skipped messages
 * stay unacked during the scan, and some hosted brokers close a connection with more than 1,000 unacked messages.
 */
const MAX_SKIPPED = 900;

/**
 * Republishes a queue's messages from `swarm.undeliverable`. Retries, delayed tasks and dead letters end up there when
 * a queue or binding on their route is missing.
 *
 * A crash between publish and ack leaves two messages with the same ID. Only one of them runs.
 *
 * @param prepare called before the first publish, to restore the route
 * @returns the number of republished messages
 */
export async function reclaimUndeliverable(
  model: Model,
  topology: TopologySettings,
  prepare: () => Promise<void>,
): Promise<number> {
  const channel = await model.createConfirmChannel();
  channel.on('error', () => undefined);
  let [reclaimed, skipped] = [0, 0];
  try {
    // Bound the loop by the initial depth, because a message whose route is still broken comes straight back.
    const { messageCount } = await channel.checkQueue(UNDELIVERABLE);
    while (reclaimed + skipped < messageCount && skipped < MAX_SKIPPED) {
      const message = await channel.get(UNDELIVERABLE);
      if (!message) break;
      if (!belongsTo(message, topology)) {
        skipped += 1;
        continue;
      }
      if (reclaimed === 0) await prepare();
      if (!republish(channel, message)) {
        skipped += 1;
        continue;
      }
      await channel.waitForConfirms();
      channel.ack(message);
      reclaimed += 1;
    }
    return reclaimed;
  } finally {
    await closeWithTimeout(channel.close());
  }
}

/** Returns false if amqplib cannot encode the message: RabbitMQ accepts headers of twice the size that amqplib writes. */
function republish(channel: Channel, { fields, content, properties }: GetMessage): boolean {
  // Drop the CC header, which would route extra copies, and `userId`, which RabbitMQ rejects from a different user.
  const { CC: _copies, ...headers } = properties.headers ?? {};
  const options = { ...properties, headers, userId: undefined };
  try {
    channel.publish(fields.exchange, fields.routingKey, content, options);
    return true;
  } catch (error) {
    if ((error as Error).name !== 'RangeError') throw error;
    return false;
  }
}

/** Whether an undeliverable message belongs to `queue`, judging by its original exchange and routing key. */
function belongsTo(
  { fields: { exchange, routingKey }, properties }: GetMessage,
  { queue, deadExchange }: TopologySettings,
): boolean {
  if (exchange === RETURN_EXCHANGE) return routingKey.split('.').at(-1) === wordOf(queue);
  if (exchange === DELIVERY_EXCHANGE) return properties.headers?.[HEADER.queue] === queue;
  return exchange === deadExchange && routingKey === queue;
}
