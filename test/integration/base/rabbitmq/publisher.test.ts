import { randomUUID } from 'node:crypto';
import { once } from 'node:events';

import { BrokerConnection } from '../../../../src/base/rabbitmq/connection';
import { ConfirmingPublisher } from '../../../../src/base/rabbitmq/publisher';
import type { Outgoing } from '../../../../src/base/domain/message';
import type { BrokerSettings } from '../../../../src/base/domain/settings';
import { startFaultProxy } from '../../../support/network/faultProxy';
import { integrationCtl } from '../../../support/servers/integrationServers';
import { useServers } from '../../../support/engine/world';

const world = useServers();
let close: () => Promise<void>;
beforeEach(async () => {
  await world.plain.declare('work');
  close = async () => undefined;
});
afterEach(() => close());

async function open(settings: BrokerSettings = world.broker, waitMs?: number) {
  const connection = await BrokerConnection.open(settings, 'publish', 'fail_fast');
  const publisher = new ConfirmingPublisher(connection, waitMs);
  close = async () => {
    await publisher.close();
    await connection.close();
  };
  return { connection, publisher };
}

const to = (exchange: string, routingKey: string): Outgoing => ({
  exchange,
  routingKey,
  body: Buffer.from('{}'),
  messageId: randomUUID(),
  properties: {},
  headers: {},
});

/** Sets up an exchange that rejects publishing, and returns any login that the publisher must use. */
type Prepare = () => Promise<Partial<BrokerSettings>>;

test.each<[string, Prepare, object]>([
  [
    'that does not exist',
    () => Promise.resolve({}),
    { code: 'not_found', message: expect.stringContaining('exchange "closed" does not exist') },
  ],
  [
    'that is internal',
    async () => {
      await world.plain.channel.assertExchange('closed', 'topic', { internal: true });
      return {};
    },
    {
      code: 'permission_denied',
      message: expect.stringContaining('only other exchanges may send to it'),
    },
  ],
  [
    'without the permission to write',
    async () => {
      await world.plain.channel.assertExchange('closed', 'topic');
      const username = `user-${randomUUID()}`;
      await integrationCtl('add_user', username, 'pw');
      const permissions = ['', '^amq.default$', '.*'];
      const { vhost } = world.broker;
      await integrationCtl('set_permissions', '-p', vhost, username, ...permissions);
      return { username, password: 'pw' };
    },
    { code: 'permission_denied', hint: expect.stringContaining('Grant') },
  ],
])(
  'publishing to an exchange %s fails without affecting 200 concurrent messages',
  async (_what, prepare, error) => {
    const { publisher } = await open({ ...world.broker, ...(await prepare()) });
    const others = (count: number) =>
      Array.from({ length: count }, () => publisher.publish(to('', 'work')));
    const before = others(100);
    const refused = expect(publisher.publish(to('closed', 'a'))).rejects.toMatchObject(error);
    await Promise.all([...before, ...others(100), refused]);
    await world.plain.waitForDepth('work', 200);
  },
);

test('after an exchange is deleted, the first publish fails as unconfirmed, and the next fails as not found', async () => {
  await world.plain.channel.assertExchange('brief', 'topic');
  await world.plain.channel.bindQueue('work', 'brief', '#');
  const { publisher } = await open();
  await publisher.publish(to('brief', 'a'));
  await world.plain.channel.deleteExchange('brief');
  await expect(publisher.publish(to('brief', 'a'))).rejects.toMatchObject({ code: 'unconfirmed' });
  await expect(publisher.publish(to('brief', 'a'))).rejects.toMatchObject({ code: 'not_found' });
});

test('publishing to 80 exchanges works, although the publisher keeps fewer channels open', async () => {
  const { publisher } = await open();
  const names = Array.from({ length: 80 }, (_, index) => `many.${index}`);
  for (const name of names) {
    await world.plain.channel.assertExchange(name, 'fanout');
    await world.plain.channel.bindQueue('work', name, '');
    await publisher.publish(to(name, ''));
  }
  await Promise.all(names.map((name) => publisher.publish(to(name, ''))));
  await world.plain.waitForDepth('work', 160);
});

test('publishing times out while RabbitMQ is unresponsive, and works again after a reconnect', async () => {
  const proxy = await startFaultProxy({ port: world.broker.hosts[0]?.port as number });
  const hosts = [{ host: proxy.host, port: proxy.port }];
  const { connection, publisher } = await open(
    { ...world.broker, hosts, heartbeatSeconds: 0 },
    3000,
  );
  await publisher.publish(to('', 'work'));
  proxy.halfOpen();
  const answers = await Promise.allSettled([
    publisher.publish(to('', 'work')),
    publisher.publish(to('swarm.other', 'work')),
    publisher.checkExchange('swarm.other'),
  ]);
  expect(answers).toMatchObject(
    ['unconfirmed', 'timeout', 'timeout'].map((code) => ({ reason: { code } })),
  );
  const up = once(connection, 'up');
  await proxy.open();
  proxy.cut();
  await up;
  await publisher.publish(to('', 'work'));
  await proxy.stop();
});
