import { delayQueueTopology } from '../../src/base/rabbitmq/delayQueues';
import {
  DEAD_EXCHANGE,
  DELIVERY_EXCHANGE,
  RETURN_EXCHANGE,
  returnQueueOf,
  UNDELIVERABLE,
} from '../../src/base/domain/names';
import { connectPlainRedis } from '../../test/support/clients/plainRedis';
import { connectBroker, type DemoBroker } from './broker';
import type { Closing } from './closing';
import type { Names } from './names';
import type { Servers } from './servers';
import type { DemoSettings } from './settings';

/**
 * Connects to RabbitMQ and Redis. If these are the user's own servers, also arranges for the demo's data to be deleted
 * from them at shutdown.
 */
export async function connectCleaning(
  { rabbitmq, redis }: Servers,
  places: DemoSettings['servers'],
  names: Names,
  closing: Closing,
): Promise<DemoBroker> {
  const broker = await connectBroker(rabbitmq.url);
  closing.add(() => broker.close());
  if (places.rabbitmq.kind === 'url') {
    const inUse =
      (await broker.exchangeExists(DELIVERY_EXCHANGE)) ||
      (await broker.exchangeExists(DEAD_EXCHANGE));
    closing.add(async () => {
      for (const queue of [...Object.values(names.queues), names.unlimited]) {
        await broker.deleteQueue(queue);
        await broker.deleteQueue(`${queue}.dead`);
        await broker.deleteQueue(returnQueueOf(queue));
      }
      if (!inUse) await deleteShared(broker);
    });
  }
  if (places.redis.kind === 'url') {
    const keys = await connectPlainRedis(redis.url, names.keyPrefix);
    closing.add(() => keys.close());
  }
  return broker;
}

/**
 * Deletes the exchanges and queues that all task queues share, unless another client has bound a queue to them since
 * the demo started.
 */
async function deleteShared(broker: DemoBroker): Promise<void> {
  if (!(await broker.deleteUnusedExchange(DEAD_EXCHANGE))) return;
  if (!(await broker.deleteUnusedExchange(DELIVERY_EXCHANGE))) return;
  if (!(await broker.deleteUnusedExchange(RETURN_EXCHANGE))) return;
  for (const made of [...delayQueueTopology(), ...delayQueueTopology(undefined, 'urgent')]) {
    if (made.kind === 'queue') await broker.deleteQueue(made.name);
    if (made.kind === 'exchange') await broker.deleteExchange(made.name);
  }
  await broker.deleteIdleQueue(UNDELIVERABLE);
  await broker.deleteUnusedExchange(UNDELIVERABLE);
}
