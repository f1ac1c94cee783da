import { EventEmitter, once } from 'node:events';
import { Redis } from 'ioredis';

import { retryWhileUnavailable } from '../../../../src/base/core/retryWhileUnavailable';
import { redisSchema, type RedisSettings } from '../../../../src/base/domain/settings';
import { RedisClient } from '../../../../src/base/redis/client';
import { openClient, useLogin } from '../../../../src/base/redis/connection';
import { startRedisCluster } from '../../../support/servers/redisCluster';
import { startSentinelSet } from '../../../support/servers/redisSentinel';
import { expectNotified, GREET, outcomeOf } from '../../../support/network/redisTraffic';

/** A Redis deployment (Sentinel or Cluster) whose initial password is `old`. */
interface Servers {
  readonly settings: RedisSettings;
  /** Changes every password to `new`, and closes all client connections. */
  changePassword(): Promise<void>;
  stop(): Promise<void>;
}

/** Opens an admin connection with the old password. Redis keeps it authenticated when the password changes. */
const loggedIn = (port: number) =>
  new Redis(port, '127.0.0.1', { password: 'old', retryStrategy: () => null });

async function changeOn(servers: readonly Redis[]): Promise<void> {
  for (const one of servers) await one.config('SET', 'masterauth', 'new', 'requirepass', 'new');
  for (const one of servers) {
    await one.call('CLIENT', 'KILL', 'TYPE', 'normal', 'SKIPME', 'yes');
    await one.call('CLIENT', 'KILL', 'TYPE', 'pubsub', 'SKIPME', 'yes');
    one.disconnect();
  }
}

async function startWithSentinels(): Promise<Servers> {
  const passwords = { password: 'old', sentinelPassword: 'old' };
  const { name, sentinels, servers, stop } = await startSentinelSet(passwords);
  return {
    settings: redisSchema.parse({ kind: 'sentinel', sentinels, ...passwords }),
    async changePassword() {
      for (const { port } of sentinels) {
        const sentinel = loggedIn(port);
        await sentinel.call('SENTINEL', 'SET', name, 'auth-pass', 'new');
        await sentinel.call('ACL', 'SETUSER', 'default', 'resetpass', '>new');
        sentinel.disconnect();
      }
      await changeOn(servers.map(({ port }) => loggedIn(port)));
    },
    stop,
  };
}

async function startCluster(): Promise<Servers> {
  const { plain, nodes, stop } = await startRedisCluster();
  for (const node of plain) {
    await node.config('SET', 'requirepass', 'old');
    await node.auth('old');
  }
  return {
    settings: redisSchema.parse({ kind: 'cluster', nodes, password: 'old' }),
    changePassword: () => changeOn(plain),
    stop,
  };
}

// Password changes on a standalone server are tested in `consumer/redisFaults.test.ts`.
test.each([
  ['a primary with Sentinels', startWithSentinels],
  ['a Cluster', startCluster],
])(
  'after a password change on %s, the client reloads its credential at most once a second until it works',
  async (_what, start) => {
    const { settings, changePassword, stop } = await start();
    const reads = new EventEmitter();
    const readAt: number[] = [];
    let password = 'old';
    const reloadCredentials = () => {
      readAt.push(performance.now());
      reads.emit('read');
      const ofSentinels = settings.kind === 'sentinel' && { sentinelPassword: password };
      return Promise.resolve({ ...settings, password, ...ofSentinels } as RedisSettings);
    };
    const redis = await RedisClient.open(settings, 'fail_fast', reloadCredentials);
    const greet = () => redis.run(GREET, [redis.keys.claim('a')], ['hello', 'channel']);
    await expectNotified(redis, 'channel', greet);

    await changePassword();
    const { error } = await outcomeOf(greet());
    expect(error).toMatchObject({ code: 'authentication_failed' });
    while (readAt.length < 2) await once(reads, 'read');
    const [first = 0, second = 0] = readAt;
    expect(second - first).toBeGreaterThanOrEqual(1000);

    password = 'new';
    expect(await retryWhileUnavailable(greet, { refused: 'wait' })).toBe('hello');
    await expectNotified(redis, 'channel', greet);
    redis.close();
    await stop();
  },
);

test('a Cluster client uses its new login for the nodes that it discovers afterwards', async () => {
  const { settings, changePassword, stop } = await startCluster();
  const client = openClient(settings);
  try {
    await changePassword();
    useLogin(client, { ...settings, password: 'new' });
    await client.connect();
    expect(await client.set('key', 'value')).toBe('OK');
  } finally {
    client.disconnect();
    await stop();
  }
});
