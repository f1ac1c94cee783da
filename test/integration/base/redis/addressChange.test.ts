import { redisSchema, type RedisSettings } from '../../../../src/base/domain/settings';
import { RedisClient } from '../../../../src/base/redis/client';
import { startFaultProxy, type FaultProxy } from '../../../support/network/faultProxy';
import { connectPlainRedis, type PlainRedis } from '../../../support/clients/plainRedis';
import { startRedis, type RedisServer } from '../../../support/servers/redis';
import { expectNotified, GREET, outcomeOf } from '../../../support/network/redisTraffic';

/** Two Redis servers behind a proxy that can switch between them, like a DNS name during a failover. */
let one: RedisServer;
let two: RedisServer;
let target: { port: number };
let address: FaultProxy;
let settings: RedisSettings;
let plain: PlainRedis[];

beforeAll(async () => {
  one = await startRedis({ args: ['--repl-diskless-sync-delay', '0'] });
  // The second server has only database 0.
  two = await startRedis({ args: ['--databases', '1'] });
  target = { port: one.port };
  address = await startFaultProxy(target);
  const { host, port } = address;
  settings = redisSchema.parse({ kind: 'standalone', host, port });
  plain = await Promise.all([connectPlainRedis(one.url), connectPlainRedis(two.url)]);
});
afterEach(() => {
  target.port = one.port;
  address.cut();
});
afterAll(async () => {
  await Promise.all((plain ?? []).map((redis) => redis.close()));
  await address?.stop();
  await one?.stop();
  await two?.stop();
});

test('after a write fails on a demoted primary, the client reconnects to the new primary at that address', async () => {
  const redis = await RedisClient.open(settings, 'fail_fast');
  const greet = () => redis.run(GREET, [redis.keys.claim('a')], ['hello', 'channel']);
  await expectNotified(redis, 'channel', greet);
  await plain[0]?.client.replicaof('127.0.0.1', two.port);
  // Only new connections go to the new primary. The existing connection to the old primary stays open.
  target.port = two.port;
  const { error } = await outcomeOf(greet());
  expect(error).toMatchObject({
    name: 'UnavailableError',
    message: expect.stringMatching(/is a replica/),
  });
  expect(await greet()).toBe('hello');
  expect(await plain[1]?.client.get(redis.keys.claim('a'))).toBe('hello');
  redis.close();
  await plain[0]?.client.replicaof('NO', 'ONE');
});

test('the client writes nothing after reconnecting to a server that lacks the configured database', async () => {
  const redis = await RedisClient.open({ ...settings, database: 3 } as RedisSettings, 'fail_fast');
  target.port = two.port;
  address.cut();
  const { error } = await outcomeOf(redis.run(GREET, [redis.keys.claim('b')], ['hello', '-']));
  expect(error).toMatchObject({
    code: 'not_found',
    message: expect.stringMatching(/has no database 3/),
  });
  expect(await plain[1]?.client.exists(redis.keys.claim('b'))).toBe(0);
  target.port = one.port;
  address.cut();
  expect(await redis.run(GREET, [redis.keys.claim('b')], ['hello', '-'])).toBe('hello');
  redis.close();
});
