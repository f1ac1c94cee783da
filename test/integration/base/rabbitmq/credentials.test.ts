import { randomUUID } from 'node:crypto';
import { once } from 'node:events';

import type { BrokerSettings } from '../../../../src/base/domain/settings';
import type { Outgoing } from '../../../../src/base/domain/message';
import { BrokerConnection } from '../../../../src/base/rabbitmq/connection';
import { withPublisher } from '../../../../src/base/rabbitmq/publisher';
import { integrationCtl } from '../../../support/servers/integrationServers';
import { publishTasks, runsOf, steadyHost } from '../../../support/engine/manyTasks';
import { useServers } from '../../../support/engine/world';

const world = useServers();

/**
 * The login stored in the simulated n8n credential. The tests change the password in RabbitMQ first, and here later.
 */
let username: string;
let password: string;
let reads: number;
const settings = (): BrokerSettings => ({ ...world.broker, username, password });
const reloadCredentials = () => {
  reads += 1;
  return Promise.resolve(settings());
};
beforeEach(async () => {
  [username, password, reads] = [`user-${randomUUID()}`, 'old', 0];
  await integrationCtl('add_user', username, password);
  await integrationCtl('set_permissions', '-p', world.broker.vhost, username, '.*', '.*', '.*');
  await world.plain.declare('queue');
});
afterEach(() => integrationCtl('delete_user', username));

async function changePassword(to = 'new') {
  await integrationCtl('change_password', username, to);
  await integrationCtl('close_all_user_connections', username, 'changed');
}

const publish = (at: BrokerSettings, ...reload: [] | [typeof reloadCredentials]) =>
  withPublisher(at, (publisher) => publisher.publish(message()), ...reload);
const message = (): Outgoing => ({
  ...{ exchange: '', routingKey: 'queue', body: Buffer.from('{}'), messageId: randomUUID() },
  ...{ properties: {}, headers: {} },
});

test('a running trigger reloads its credential after a password change, and each task runs exactly once', async () => {
  const host = steadyHost();
  const running = await world.consume({ prefetch: 20 }, host, {
    broker: settings(),
    reloadCredentials: { broker: reloadCredentials, redis: () => Promise.resolve(world.redis) },
  });
  await publishTasks(world.plain, 'work', 200);
  await host.started(40);
  await changePassword();
  await running.event('unavailable', ({ error }) => error.includes('rejected the login'));
  password = 'new';
  expect(new Set(Object.values(await runsOf(running, 200)))).toEqual(new Set([1]));
  await running.close();
});

test('a connection opened with an outdated password keeps reloading the credential until the login succeeds', async () => {
  const old = settings();
  await changePassword();
  const connection = await BrokerConnection.open(
    old,
    'consume',
    'retry_forever',
    reloadCredentials,
  );
  await once(connection, 'down');
  const up = once(connection, 'up');
  password = 'new';
  await up;
  await connection.close();
});

test('a publisher with an outdated password fails to authenticate, unless it can reload its credential', async () => {
  const old = settings();
  await changePassword();
  password = 'new';
  await expect(publish(old)).rejects.toMatchObject({ code: 'authentication_failed' });
  await publish(old, reloadCredentials);
  expect(reads).toBe(1);
  // Wait until the client notices the closed connection. A message published before that would fail as unconfirmed.
  await withPublisher(old, ({ connection }) =>
    Promise.all([once(connection, 'down'), changePassword('newer')]),
  );
  password = 'newer';
  await publish(old, reloadCredentials);
  // The old settings work without a reload, because all publishers with this credential share the new connection.
  await publish(old);
  await world.plain.waitForDepth('queue', 3);
});
