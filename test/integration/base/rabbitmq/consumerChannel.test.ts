import { EventEmitter, once } from 'node:events';

import { BrokerConnection } from '../../../../src/base/rabbitmq/connection';
import { ConsumerChannel } from '../../../../src/base/rabbitmq/consumerChannel';
import type { Delivery } from '../../../../src/base/domain/message';
import { startFaultProxy } from '../../../support/network/faultProxy';
import { useServers } from '../../../support/engine/world';

const world = useServers();
let connection: BrokerConnection;
beforeEach(() => world.plain.declare('work'));
afterEach(() => connection.close());

/** Starts a consumer channel and collects its deliveries in order. */
async function take(prefetch = 10) {
  const came = new EventEmitter();
  const deliveries: Delivery[] = [];
  const consumerChannel = await ConsumerChannel.start(connection.live as never, {
    queue: 'work',
    prefetch,
    consumerTimeoutMs: undefined,
    onDelivery: (delivery) => {
      deliveries.push(delivery);
      came.emit('delivery');
    },
    onCanceled: () => undefined,
    onLost: (error) => came.emit('lost', error),
  });
  const delivered = async (count: number) => {
    while (deliveries.length < count) await once(came, 'delivery');
    return deliveries;
  };
  return { consumerChannel, delivered, lost: () => once(came, 'lost') };
}

test('an ack with a tag from a previous channel neither acks a message on the current channel nor closes it', async () => {
  connection = await BrokerConnection.open(world.broker, 'consume', 'fail_fast');
  const older = await take();
  for (let index = 0; index < 3; index += 1) await world.plain.publish('work', { index });
  const old = await older.delivered(3);
  await older.consumerChannel.close();
  const newer = await take(1);
  const [first] = await newer.delivered(1);
  // Delivery tags restart at 1 on each channel. If these stale tags were sent, tag 1 would ack the new delivery, and
  // the unknown tags would close the channel.
  for (const { tag } of old) {
    older.consumerChannel.ack(tag);
    newer.consumerChannel.ack(tag);
  }
  expect(await world.plain.unacked('work')).toBe(1);
  newer.consumerChannel.ack(first?.tag as never);
  const [, second] = await newer.delivered(2);
  expect(second?.redelivered).toBe(true);
  newer.consumerChannel.ack(second?.tag as never);
  await newer.delivered(3);
});

test('acking on a closing connection does not throw, and the message is redelivered', async () => {
  const proxy = await startFaultProxy({ port: world.broker.hosts[0]?.port as number });
  const hosts = [{ host: proxy.host, port: proxy.port }];
  connection = await BrokerConnection.open({ ...world.broker, hosts }, 'consume', 'fail_fast');
  const { consumerChannel, delivered, lost } = await take();
  await world.plain.publish('work', {});
  const [delivery] = await delivered(1);
  const gone = lost();
  const up = once(connection, 'up');
  const ending = connection.live?.close();
  expect(() => consumerChannel.ack(delivery?.tag as never)).not.toThrow();
  await ending;
  await gone;
  await up;
  const again = await take();
  expect((await again.delivered(1))[0]?.redelivered).toBe(true);
  await proxy.stop();
});

test('the prefetch can be changed while messages are unacked', async () => {
  connection = await BrokerConnection.open(world.broker, 'consume', 'fail_fast');
  const { consumerChannel, delivered } = await take(4);
  for (let index = 0; index < 30; index += 1) await world.plain.publish('work', { index });
  await delivered(4);
  await consumerChannel.resize(6);
  await delivered(6);
  expect(await world.plain.unacked('work')).toBe(6);
  await consumerChannel.resize(4);
  expect(await world.plain.unacked('work')).toBe(6);
  await consumerChannel.resize(3);
  const unacked = await delivered(9);
  for (const { tag } of unacked) consumerChannel.ack(tag);
  await delivered(12);
  // Poll, because a quorum queue commits acks per consumer, and the acks of the consumers that `resize` cancelled may
  // still be pending.
  await world.plain.waitForUnacked('work', 3);
  expect(unacked).toHaveLength(12);
  await consumerChannel.cancel();
  for (const { tag } of unacked.slice(9)) consumerChannel.ack(tag);
  await world.plain.waitForDepth('work', 18);
  await world.plain.waitForUnacked('work', 0);
  await world.plain.waitForConsumers('work', 0);
  expect((await world.plain.depth('work')).ready).toBe(18);
});

test('raising the prefetch in many steps leaves only six AMQP consumers, and respects the cap on unacked messages', async () => {
  connection = await BrokerConnection.open(world.broker, 'consume', 'fail_fast');
  const { consumerChannel, delivered } = await take(2);
  await Promise.all(Array.from({ length: 300 }, (_, n) => world.plain.publish('work', { n })));
  for (let prefetch = 3; prefetch <= 100; prefetch = Math.ceil(prefetch * 1.2)) {
    await consumerChannel.resize(prefetch, 110);
    await delivered(consumerChannel.capacity);
    expect(consumerChannel.capacity).toBeGreaterThanOrEqual(prefetch);
  }
  expect(await world.plain.unacked('work')).toBe(110);
  // Ack everything first, because the queue still lists a cancelled consumer while it has unacked deliveries.
  for (const { tag } of await delivered(110)) consumerChannel.ack(tag);
  await world.plain.waitForConsumers('work', 6);
});
