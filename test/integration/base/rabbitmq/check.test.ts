import { randomUUID } from 'node:crypto';

import { brokerSchema, type BrokerSettings } from '../../../../src/base/domain/settings';
import { checkBroker } from '../../../../src/base/rabbitmq/check';
import { freePort } from '../../../support/process/freePort';
import { integrationCtl, integrationServers } from '../../../support/servers/integrationServers';

const HOST = '127.0.0.1';

type Given = Partial<Record<keyof BrokerSettings, unknown>>;

const at = (...ports: number[]) => ({ hosts: ports.map((port) => ({ host: HOST, port })) });
const shared = () => at(integrationServers().broker.port);

const check = (given: Given) =>
  checkBroker(brokerSchema.parse({ connectTimeoutMs: 1000, ...given }));

/** Asserts that the connection check fails with `code`, and that the error's message plus hint matches `text`. */
async function expectError(given: Given, code: string, text: RegExp) {
  const error: unknown = await check(given).catch((cause: unknown) => cause);
  const { message, hint } = error as { message: string; hint: string };
  expect({ ...(error as object), text: `${message} ${hint}` }).toMatchObject({
    code,
    text: expect.stringMatching(text) as string,
  });
}

test('the RabbitMQ connection check returns the server version and cluster name for valid settings', async () => {
  const version = expect.stringMatching(/^\d+\.\d+\.\d+/) as string;
  expect(await check(shared())).toMatchObject({ version, cluster: expect.stringMatching(/./) });
});

test('the name of a virtual host may contain slashes, percent signs and spaces', async () => {
  const vhost = `a/b%2F c ${randomUUID()}`;
  await integrationCtl('add_vhost', vhost);
  await integrationCtl('set_permissions', '-p', vhost, 'guest', '.*', '.*', '.*');
  await expect(check({ ...shared(), vhost })).resolves.toMatchObject({});
  await integrationCtl('delete_vhost', vhost);
});

test.each<[string, Given, string, RegExp]>([
  [
    'a wrong password',
    { password: 'wrong' },
    'authentication_failed',
    /rejected the login of user "guest".*Check Username and Password.*from localhost/,
  ],
  [
    'an unknown user',
    { username: 'nobody' },
    'authentication_failed',
    /rejected the login of user "nobody"(?!.*from localhost)/,
  ],
  [
    'a missing virtual host',
    { vhost: 'not-there' },
    'vhost_not_found',
    /does not exist.*rabbitmqctl add_vhost not-there /,
  ],
  [
    'a host name that cannot be resolved',
    { hosts: [{ host: 'no-such-host.invalid', port: 5672 }] },
    'unreachable',
    /no-such-host\.invalid:5672.*the name must resolve on the machine that runs n8n/,
  ],
])('the connection check reports %s with an actionable error', async (_what, given, code, text) => {
  await expectError({ ...shared(), ...given }, code, text);
});

test('the connection check needs only one reachable host, and reports a rejected login regardless of host order', async () => {
  const closed = await freePort();
  const { port } = integrationServers().broker;
  const refused =
    /Cannot connect to RabbitMQ at 127\.0\.0\.1:\d+ \(ECONNREFUSED\).*Inside a container, localhost is the container itself/;
  await expectError(at(closed), 'unreachable', refused);
  await expect(check(at(closed, port))).resolves.toMatchObject({});
  for (const hosts of [at(closed, port), at(port, closed)]) {
    await expectError({ ...hosts, password: 'wrong' }, 'authentication_failed', /rejected/);
  }
});
