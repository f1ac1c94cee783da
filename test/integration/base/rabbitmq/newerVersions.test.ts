import { BrokerConnection } from '../../../../src/base/rabbitmq/connection';
import { ConsumerChannel } from '../../../../src/base/rabbitmq/consumerChannel';
import { withPublisher } from '../../../../src/base/rabbitmq/publisher';
import type { BrokerSettings } from '../../../../src/base/domain/settings';
import {
  startNewerRabbitMq,
  type NewerRabbitMq,
  type Refusal,
} from '../../../support/network/newerRabbitMq';
import { useServers } from '../../../support/engine/world';

/**
 * Errors of RabbitMQ 4.2.6 and 4.3 (see rabbit_amqqueue.erl and rabbit_channel.erl). The proxy that imitates these
 * versions returns `answer` for a frame that contains every string in `sent`.
 */
const REFUSALS: readonly { readonly sent: readonly string[]; readonly answer: Refusal }[] = [
  {
    sent: ['x-consumer-timeout', 'old'],
    answer: {
      code: 406,
      text: "PRECONDITION_FAILED - invalid arg 'x-consumer-timeout' for queue 'old' in vhost '/' of queue type rabbit_classic_queue",
    },
  },
  {
    sent: ['old.lane.0'],
    answer: {
      code: 403,
      text: "ACCESS_REFUSED - configure, write or read access to queue 'old.lane.0' in vhost '/' refused for user 'guest'",
    },
  },
];

const world = useServers();
let newer: NewerRabbitMq;
let broker: BrokerSettings;
beforeEach(async () => {
  await world.plain.declare('old', { 'x-queue-type': 'classic' });
  const port = world.broker.hosts[0]?.port ?? 0;
  const refuses = (payload: Buffer) =>
    REFUSALS.find(({ sent }) => sent.every((text) => payload.includes(text)))?.answer;
  newer = await startNewerRabbitMq(port, refuses);
  broker = { ...world.broker, hosts: [{ host: '127.0.0.1', port: newer.port }] };
});
afterEach(() => newer.stop());

test('a trigger can consume a classic queue, although RabbitMQ 4.3 rejects x-consumer-timeout on that queue type', async () => {
  const topology = { queue: 'old', mode: 'use_existing' as const };
  const running = await world.consume({ queue: 'old', topology }, undefined, { broker });
  expect(await running.event('ready')).toMatchObject({ broker: expect.stringMatching(/^4\.3/) });
  await world.plain.publish('old', { task_id: 'a', intent: 'x' });
  const [first] = await running.settled(1);
  expect(first?.result.kind).toBe('done');
});

test('a user can read the length of a queue without permissions for its lane queues (<queue>.lane.<n>)', async () => {
  await world.plain.publish('old', { task_id: 'a', intent: 'x' });
  expect(await withPublisher(broker, (publisher) => publisher.depth('old'))).toBe(1);
});

test.each([
  ['a task has taken too long', 0, /^consumer timeout: a task was not acknowledged/],
  ['the queue was moved', 60_000, /deleted or moved/],
])(
  'when RabbitMQ 4.3 cancels a consumer because %s, that reason is reported',
  async (_why, timeoutMs, told) => {
    await world.plain.declare('new', { 'x-queue-type': 'quorum' });
    const connection = await BrokerConnection.open(broker, 'consume', 'fail_fast');
    const model = await connection.whenUp();
    const reason = await new Promise<string>((resolve, reject) => {
      ConsumerChannel.start(model, {
        ...{ queue: 'new', prefetch: 1, consumerTimeoutMs: timeoutMs },
        onDelivery: () => setImmediate(() => newer.cancelConsumers()),
        onCanceled: resolve,
        onLost: reject,
      }).then(() => world.plain.publish('new', { task_id: 'a' }), reject);
    });
    expect(reason).toMatch(told);
    await connection.close();
  },
);
