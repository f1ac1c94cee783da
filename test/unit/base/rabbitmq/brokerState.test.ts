import { EventEmitter } from 'node:events';

import { brokerSchema } from '../../../../src/base/domain/settings';
import { readQueues } from '../../../../src/base/rabbitmq/brokerState';
import type { BrokerConnection } from '../../../../src/base/rabbitmq/connection';

test('320 queues are read in fewer than 20 round trips, so that a slow network does not stall a scrape', async () => {
  let roundTrips = 0;
  let roundTrip: Promise<void> | undefined;
  // All requests of one turn of the event loop share a round trip.
  const checkQueue = async () => {
    await (roundTrip ??= new Promise((resolve) => {
      setImmediate(() => {
        roundTrips += 1;
        roundTrip = undefined;
        resolve();
      });
    }));
    return { messageCount: 0, consumerCount: 1 };
  };
  const createChannel = async () =>
    Object.assign(new EventEmitter(), { checkQueue, close: async () => undefined });
  const settings = brokerSchema.parse({ hosts: [{ host: 'none', port: 1 }] });
  const connection = { live: { createChannel }, identity: {}, settings };
  const names = Array.from({ length: 320 }, (_, at) => `queue-${at}`);
  const { queues } = await readQueues(connection as unknown as BrokerConnection, names);
  expect(queues.size).toBe(320);
  expect(roundTrips).toBeLessThan(20);
});
