import { randomUUID } from 'node:crypto';
import { once } from 'node:events';

import type { BrokerSettings } from '../../../src/domain/settings';
import type { Outgoing } from '../../../src/domain/message';
import { BrokerConnection } from '../../../src/rabbitmq/connection';
import { withPublisher } from '../../../src/rabbitmq/publisher';
import { integrationCtl } from '../../support/integrationServers';
import { publishTasks, runsOf, steadyHost } from '../../support/manyTasks';
import { worldForEachTest } from '../../support/world';

jest.setTimeout(60_000);

const world = worldForEachTest();

/** A user whose password changes in RabbitMQ and, later, in the credential of n8n. */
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

test('a trigger reads a changed password again while tasks run, and each task runs once', async () => {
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

test('a trigger that n8n starts with an old password reads it again until it is right', async () => {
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

test('Dispatch reads a changed password again, and an error says that it is wrong', async () => {
  const old = settings();
  await changePassword();
  password = 'new';
  await expect(publish(old)).rejects.toMatchObject({ code: 'authentication_failed' });
  await publish(old, reloadCredentials);
  expect(reads).toBe(1);
  // A message that is sent before the client has seen the connection close is reported as unconfirmed.
  await withPublisher(old, ({ connection }) =>
    Promise.all([once(connection, 'down'), changePassword('newer')]),
  );
  password = 'newer';
  await publish(old, reloadCredentials);
  // All publishers with this credential share the new connection.
  await publish(old);
  await world.plain.waitForDepth('queue', 3);
});
