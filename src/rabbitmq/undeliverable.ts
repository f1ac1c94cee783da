import type { GetMessage } from 'amqplib';

import { closeWithTimeout } from '../core/retryWhileUnavailable';
import { DELIVERY_EXCHANGE, HEADER, RETURN_EXCHANGE, UNDELIVERABLE } from '../domain/names';
import type { TopologySettings } from '../domain/settings';
import type { Model } from './connection';
import { wordOf } from './delayQueues';

/** Messages of other queues stay unacked during a search. Some hosted brokers close a connection above 1,000. */
const MAX_SKIPPED = 900;

/**
 * Publishes the retries, delayed tasks and dead letters of one queue again that reached `swarm.undeliverable` while a
 * queue or binding on their path was missing. A crash in between leaves two messages with one ID, of which one runs.
 *
 * @param prepare called before the first message is published, to restore its path
 * @returns how many messages were published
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
    // A message whose path is still broken comes back, and must not be taken again.
    const { messageCount } = await channel.checkQueue(UNDELIVERABLE);
    while (reclaimed + skipped < messageCount && skipped < MAX_SKIPPED) {
      const message = await channel.get(UNDELIVERABLE);
      if (!message) break;
      if (!belongsTo(message, topology)) {
        skipped += 1;
        continue;
      }
      if (reclaimed === 0) await prepare();
      const { fields, content, properties } = message;
      // CC would send further copies, and RabbitMQ refuses the user ID of another connection.
      const { CC: _copies, ...headers } = properties.headers ?? {};
      const options = { ...properties, headers, userId: undefined };
      channel.publish(fields.exchange, fields.routingKey, content, options);
      await channel.waitForConfirms();
      channel.ack(message);
      reclaimed += 1;
    }
    return reclaimed;
  } finally {
    await closeWithTimeout(channel.close());
  }
}

/** An alternate exchange keeps the exchange and routing key with which a message found no queue. */
function belongsTo(
  { fields: { exchange, routingKey }, properties }: GetMessage,
  { queue, deadExchange }: TopologySettings,
): boolean {
  if (exchange === RETURN_EXCHANGE) return routingKey.split('.').at(-1) === wordOf(queue);
  if (exchange === DELIVERY_EXCHANGE) return properties.headers?.[HEADER.queue] === queue;
  return exchange === deadExchange && routingKey === queue;
}
