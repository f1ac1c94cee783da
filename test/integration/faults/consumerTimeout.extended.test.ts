import { closeIdlePublishers } from '../../../src/base/rabbitmq/publisher';
import { brokerSchema } from '../../../src/base/domain/settings';
import { integrationServers, integrationRedis } from '../../support/servers/integrationServers';
import { connectPlainBroker } from '../../support/clients/plainRabbitmq';
import { connectPlainRedisAt } from '../../support/clients/plainRedis';
import { startRabbitMq, type RabbitMq } from '../../support/servers/rabbitMq';
import { startConsumer, TestHost } from '../../support/engine/world';

const TIMEOUT_MS = 1500;

// RabbitMQ 4.3 uses the timeout that the consumer requests, which is normally minutes long, so shorten it with a mock.
// Older versions use `consumer_timeout` from the server configuration.
jest.mock('../../../src/engine/consumer/setup/registeredSettings', () => ({
  ...jest.requireActual<object>('../../../src/engine/consumer/setup/registeredSettings'),
  consumerTimeout: () => 1500,
}));

let rabbit: RabbitMq;
beforeAll(async () => {
  rabbit = await startRabbitMq({
    config: `consumer_timeout = ${TIMEOUT_MS}`,
    // Channels check for timed-out deliveries once per tick, which is one minute by default. Keep the tick longer than
    // a stall of this process: RabbitMQ 4.2 repeats an unanswered `channel.close` on each tick, and amqplib closes the
    // whole connection when it receives the repetition.
    settings: { channel_tick_interval: 3000 },
  });
});
afterAll(async () => {
  await closeIdlePublishers();
  await rabbit?.stop();
});

test("a task that exceeds RabbitMQ's consumer timeout keeps running, does not run twice, and does not block other tasks", async () => {
  const keys = await connectPlainRedisAt(integrationServers().redis);
  const host: TestHost = new TestHost(([item]) =>
    item?.task_id === 'long' ? undefined : { kind: 'succeeded' },
  );
  const servers = {
    broker: brokerSchema.parse({ hosts: [{ host: '127.0.0.1', port: rabbit.port }] }),
    redis: integrationRedis(keys.prefix),
  };
  const running = await startConsumer(servers, { queue: 'work' }, host);
  const neighbour = await startConsumer(servers, { queue: 'neighbour' }, new TestHost());
  const plain = await connectPlainBroker(rabbit.url, rabbit.node);
  const send = (id: string) =>
    plain.publish('work', { task_id: id, intent: 'x' }, { messageId: id });
  const { epoch } = await running.event('ready');
  await send('long');
  await host.started(1);
  await running.event('unavailable', ({ error }) => /timed out|timeout/.test(error));
  await running.event('ready', (again) => again.epoch > epoch);
  await running.event('waiting_for_lease', ({ key }) => key === 'long');
  // The redelivered message also stays unacked while it waits for the task's lease, so RabbitMQ closes the channel a
  // second time.
  await running.event('ready', (again) => again.epoch > epoch + 1);
  await send('short');
  await running.event('settled', ({ messageId }) => messageId === 'short');
  host.runs[0]?.end({ kind: 'succeeded' });
  await running.event('settled', ({ result }) => result.kind === 'done');
  await running.event('settled', ({ result }) => result.kind === 'dropped');
  expect(host.runs).toHaveLength(2);
  // The neighbouring consumer shares the connection, and must not have been disturbed.
  expect(neighbour.happened.map(({ name }) => name)).toEqual(['ready']);
  await neighbour.close();
  await running.close();
  await plain.waitForDepth('work', 0);
  await plain.close();
  await keys.close();
});
