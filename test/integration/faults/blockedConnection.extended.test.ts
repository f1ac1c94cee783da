import { randomUUID } from 'node:crypto';

import { BrokerConnection } from '../../../src/base/rabbitmq/connection';
import { closeIdlePublishers, ConfirmingPublisher } from '../../../src/base/rabbitmq/publisher';
import type { AgentSwarmError } from '../../../src/base/core/errors';
import type { Outgoing } from '../../../src/base/domain/message';
import { brokerSchema, type BrokerSettings } from '../../../src/base/domain/settings';
import { dispatch } from '../../../src/engine/dispatch/dispatch';
import { integrationServers, integrationRedis } from '../../support/servers/integrationServers';
import { connectPlainBroker, type PlainBroker } from '../../support/clients/plainRabbitmq';
import { connectPlainRedisAt } from '../../support/clients/plainRedis';
import { startRabbitMq, type RabbitMq } from '../../support/servers/rabbitMq';
import { NO_RETRY, startConsumer, TestHost } from '../../support/engine/world';

/** A dedicated RabbitMQ server, because these tests trigger its memory alarm. */
let rabbit: RabbitMq;
let plain: PlainBroker;
let broker: BrokerSettings;
beforeAll(async () => {
  rabbit = await startRabbitMq();
});
afterAll(async () => {
  await closeIdlePublishers();
  await rabbit?.stop();
});
beforeEach(async () => {
  const url = await rabbit.newVhost();
  const vhost = decodeURIComponent(new URL(url).pathname.slice(1));
  broker = brokerSchema.parse({ hosts: [{ host: '127.0.0.1', port: rabbit.port }], vhost });
  plain = await connectPlainBroker(url, rabbit.node);
});
afterEach(async () => {
  await memory('1GB');
  await plain.close();
});

const memory = (limit: string) => rabbit.ctl('set_vm_memory_high_watermark', 'absolute', limit);

const to = (queue: string): Outgoing => ({
  exchange: '',
  routingKey: queue,
  body: Buffer.from('{}'),
  messageId: randomUUID(),
  properties: {},
  headers: {},
});

async function open(waitMs?: number) {
  const connection = await BrokerConnection.open(broker, 'publish', 'fail_fast');
  const publisher = new ConfirmingPublisher(connection, waitMs);
  const close = async () => {
    await publisher.close();
    await connection.close();
  };
  return { connection, publisher, close };
}

test('with an onBlocked callback, publish() waits for a memory alarm to clear instead of timing out', async () => {
  await plain.declare('work');
  const WAIT_MS = 3000;
  const { publisher, close } = await open(WAIT_MS);
  await publisher.publish(to('work'));
  await memory('1');
  const told: string[] = [];
  const retryWhileUnavailable = { onBlocked: (error: AgentSwarmError) => told.push(error.message) };
  // These two messages are written to the socket, but not confirmed during the alarm. Later messages are held back,
  // because the connection is then known to be blocked.
  const first = publisher.publish(to('work'), retryWhileUnavailable);
  const hasty = publisher.publish(to('work'));
  await expect(hasty).rejects.toMatchObject({
    code: 'unconfirmed',
    message: expect.stringContaining('publishing is blocked (low on memory)') as string,
  });
  const later = [1, 2, 3].map(() => publisher.publish(to('work'), retryWhileUnavailable));
  await expect(publisher.publish(to('work'))).rejects.toMatchObject({
    code: 'blocked',
    message: 'RabbitMQ is blocking publishers: low on memory.',
    hint: expect.stringContaining('was not sent') as string,
  });
  expect(told).toHaveLength(4);
  await memory('1GB');
  await Promise.all([first, ...later]);
  // Six messages: one from before the alarm, the four that waited, and `hasty`, which was written but timed out
  // unconfirmed.
  await plain.waitForDepth('work', 6);
  await close();
});

test('during a memory alarm, a dispatch fails in bounded time instead of waiting for a timeout per item', async () => {
  await plain.declare('work');
  const WAIT_MS = 3000;
  const { publisher, close } = await open(WAIT_MS);
  await publisher.publish(to('work'));
  await memory('1');
  const publish = jest.spyOn(publisher, 'publish');
  const results = await dispatch({
    count: 20,
    request: (index) => ({
      to: { kind: 'queue', queue: 'work' },
      taskId: `t${index}`,
      intent: 'x',
    }),
    publisher,
    settings: { window: 1 },
  });
  expect(publish.mock.calls.length).toBeLessThan(5);
  const codes = results.map((result) =>
    result.ok ? 'sent' : (result.error as AgentSwarmError).code,
  );
  expect(codes).toEqual(['unconfirmed', ...Array.from({ length: 19 }, () => 'blocked')]);
  await memory('1GB');
  await close();
});

test('during a memory alarm, tasks keep running, and a dead letter is published exactly once after the alarm clears', async () => {
  const keys = await connectPlainRedisAt(integrationServers().redis);
  const redis = integrationRedis(keys.prefix);
  const host = new TestHost(([item]) =>
    item?.task_id === 'b'
      ? { kind: 'failed', error: { name: 'Error', message: 'no' } }
      : { kind: 'succeeded' },
  );
  const consume = () => startConsumer({ broker, redis }, { queue: 'work', ...NO_RETRY }, host);
  const declaring = await consume();
  await declaring.close();
  for (const id of ['b', 'a', 'c']) {
    await plain.publish('work', { task_id: id, intent: 'x' }, { messageId: id });
  }
  await memory('1');
  const running = await consume();
  await running.event('unavailable', ({ error }) => error.includes('is blocking publishers'));
  await running.event('settled', ({ messageId }) => messageId === 'a');
  await running.event('settled', ({ messageId }) => messageId === 'c');
  expect((await plain.depth('work.dead')).ready).toBe(0);
  await plain.waitForUnacked('work', 1);
  await memory('1GB');
  await running.event('settled', ({ messageId }) => messageId === 'b');
  await running.close();
  expect(await plain.drain('work.dead')).toHaveLength(1);
  await plain.waitForDepth('work', 0);
  expect(host.runs).toHaveLength(3);
  await keys.close();
});
