import { ClosedError } from '../../../../src/base/core/errors';
import { redisSchema } from '../../../../src/base/domain/settings';
import { RedisClient } from '../../../../src/base/redis/client';
import { startFaultProxy, type FaultProxy } from '../../../support/network/faultProxy';
import { startRedis, type RedisServer } from '../../../support/servers/redis';
import {
  expectNotified,
  GREET,
  startTaskFlow,
  outcomeOf,
} from '../../../support/network/redisTraffic';
import { useServers } from '../../../support/engine/world';
import { eventually } from '../../../support/time/until';

const world = useServers({ per: 'file' });
let redisServer: RedisServer;
let proxy: FaultProxy;

beforeAll(async () => {
  redisServer = await startRedis();
  proxy = await startFaultProxy({ port: redisServer.port });
});
afterAll(async () => {
  await proxy?.stop();
  await redisServer?.stop();
});

const direct = () =>
  redisSchema.parse({ kind: 'standalone', host: redisServer.host, port: redisServer.port });
const proxied = () => redisSchema.parse({ kind: 'standalone', host: proxy.host, port: proxy.port });

test('no task is lost or runs twice when Redis restarts, with or without its data', async () => {
  const flow = await startTaskFlow(world, direct());
  await flow.publish(50);
  await flow.ended(10);
  const restarted = redisServer.restart({ keepData: true });
  await flow.publish(50);
  await restarted;
  await flow.ended(100);
  const emptied = redisServer.restart({ keepData: false });
  await flow.publish(50);
  await emptied;
  await flow.ended(150);
  await flow.expectEachDoneOnce();
  await flow.close();
});

test('no task is lost or runs twice when the Redis connections are cut repeatedly', async () => {
  const flow = await startTaskFlow(world, proxied());
  for (let part = 1; part <= 5; part += 1) {
    await flow.publish(40);
    await flow.ended(40 * part - 20);
    proxy.cut();
  }
  await flow.expectEachDoneOnce();
  await flow.close();
});

describe('the Redis client', () => {
  let redis: RedisClient;
  beforeEach(async () => {
    redis = await RedisClient.open(proxied(), 'fail_fast');
  });
  afterEach(() => redis.close());

  test('retries a command if the connection is lost before the reply arrives', async () => {
    const calls = Array.from({ length: 50 }, (_, index) =>
      redis.run(GREET, [redis.keys.claim(`k${index}`)], ['hello', '-']),
    );
    setImmediate(() => proxy.cut());
    expect(await Promise.all(calls)).toEqual(calls.map(() => 'hello'));
  });

  test('fails instead of waiting while Redis is down, and recovers after it is back', async () => {
    await proxy.close();
    proxy.cut();
    for (let attempt = 0; attempt < 2; attempt += 1) {
      const { error } = await outcomeOf(redis.ask((client) => client.ping()));
      expect(error).toMatchObject({ name: 'UnavailableError', code: 'unreachable' });
    }
    await proxy.open();
    await eventually(async () => expect(await redis.ask((client) => client.ping())).toBe('PONG'));
  });

  test('rejects its pending commands if close() is called during an outage', async () => {
    await proxy.close();
    proxy.cut();
    const waiting = outcomeOf(redis.ask((client) => client.ping()));
    setImmediate(() => redis.close());
    const { error } = await waiting;
    expect(error).toBeInstanceOf(ClosedError);
    await proxy.open();
  });

  test('resubscribes to its channels and reloads its scripts after a Redis restart', async () => {
    const greet = () => redis.run(GREET, [redis.keys.claim('a')], ['hello', 'channel']);
    const early: string[] = [];
    redis.listen('channel', (message) => early.push(message));
    await expectNotified(redis, 'channel', greet);
    await redisServer.restart({ keepData: false });
    early.length = 0;
    await expectNotified(redis, 'channel', greet);
    expect(early).toContain('hello');
    await redis.ask((client) => client.script('FLUSH'));
    expect(await greet()).toBe('hello');
  });

  test('can pass more arguments to a script than a JavaScript function call accepts', async () => {
    const args = Array.from({ length: 300_000 }, (_, index) => index);
    const script = { name: 'swarmHowMany', lua: `return #ARGV` };
    expect(await redis.run(script, ['key'], args)).toBe(300_000);
  });
});

test('commands and subscriptions both recover from a half-open Redis connection', async () => {
  const listener = await RedisClient.open(proxied(), 'fail_fast');
  const other = await RedisClient.open(direct(), 'fail_fast');
  const publish = () => other.run(GREET, [other.keys.claim('a')], ['hello', 'channel']);
  await expectNotified(listener, 'channel', publish);
  const flow = await startTaskFlow(world, proxied());
  await flow.publish(5);
  await flow.ended(5);
  proxy.halfOpen();
  const began = performance.now();
  // Let new connections through again. The existing connections stay half-open.
  await proxy.open();
  await flow.publish(5);
  await flow.ended(10);
  expect(performance.now() - began).toBeGreaterThan(9000);
  await expectNotified(listener, 'channel', publish);
  await flow.expectEachDoneOnce();
  await flow.close();
  listener.close();
  other.close();
});
