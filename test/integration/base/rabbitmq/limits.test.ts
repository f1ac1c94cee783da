import { once } from 'node:events';

import { formatError } from '../../../../src/base/core/errors';
import type { BrokerSettings } from '../../../../src/base/domain/settings';
import { checkBroker } from '../../../../src/base/rabbitmq/check';
import { BrokerConnection, openChannel } from '../../../../src/base/rabbitmq/connection';
import { integrationCtl } from '../../../support/servers/integrationServers';
import { useServers } from '../../../support/engine/world';

const world = useServers();
let broker: BrokerSettings;
beforeEach(async () => {
  broker = { ...world.broker, username: `limited-${world.broker.vhost}`, password: 'pw' };
  await integrationCtl('add_user', broker.username, 'pw');
});
afterEach(() => integrationCtl('delete_user', broker.username));

async function limit(limits: object): Promise<void> {
  await integrationCtl('set_permissions', '-p', broker.vhost, broker.username, '.*', '.*', '.*');
  const json = JSON.stringify(JSON.stringify(limits));
  const set = `set_user_limits(<<"${broker.username}">>, ${json}, <<"test">>)`;
  await integrationCtl('eval', `ok = rabbit_auth_backend_internal:${set}.`);
}

const refusalOf = (settings: BrokerSettings) => checkBroker(settings).catch(formatError);

test('the connection check distinguishes a missing virtual host from missing permissions', async () => {
  expect(await refusalOf({ ...broker, vhost: 'nowhere' })).toMatch(
    /^The virtual host "nowhere" does not exist(?!.*permission)/,
  );
  expect(await refusalOf(broker)).toMatch(/^(?!.*exist).*has no permissions in it/);
});

test('reaching the connection limit is reported as a temporary error that mentions the limit', async () => {
  await limit({ 'max-connections': 0 });
  await expect(checkBroker(broker)).rejects.toMatchObject({
    name: 'UnavailableError',
    message: expect.stringMatching(/connection limit has been reached: .*connection limit \(0\)/),
  });
});

test('when the channel limit closes a connection, the error gives that limit as the reason', async () => {
  await limit({ 'max-channels': 0 });
  const connection = await BrokerConnection.open(broker, 'consume', 'fail_fast');
  const down = once(connection, 'down');
  openChannel(await connection.whenUp()).catch(() => undefined);
  const [cause] = (await down) as [Error];
  await connection.close();
  expect(formatError(cause)).toMatch(/at a channel limit.*max-channels/);
  expect(await refusalOf(broker)).toMatch(/at a channel limit/);
});
