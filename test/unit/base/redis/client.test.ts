import type { Cluster, Redis } from 'ioredis';

import { ClosedError, UnavailableError } from '../../../../src/base/core/errors';
import { redisSchema } from '../../../../src/base/domain/settings';
import { RedisClient } from '../../../../src/base/redis/client';
import { ConnectionState, openClient } from '../../../../src/base/redis/connection';
import { freePort } from '../../../support/process/freePort';

afterEach(() => jest.useRealTimers());

test('a call on a closed client fails at once, without a timer that would keep the process alive', async () => {
  const address = { kind: 'standalone', host: '127.0.0.1', port: await freePort() };
  const redis = await RedisClient.open(redisSchema.parse(address), 'retry_forever');
  redis.close();
  jest.useFakeTimers();
  const call = redis.ask((client) => client.ping());
  expect(jest.getTimerCount()).toBe(0);
  await expect(call).rejects.toThrow(ClosedError);
});

test.each([
  ['after 2 s', 2000, UnavailableError],
  ['at once if the client is closed', 0, ClosedError],
])('a call without a connection fails %s', async (_when, ms, type) => {
  const address = { kind: 'standalone', host: '127.0.0.1', port: await freePort() };
  jest.useFakeTimers();
  jest
    .spyOn(ConnectionState.prototype, 'firstAttempt')
    .mockReturnValueOnce(new Promise(() => undefined));
  const redis = await RedisClient.open(redisSchema.parse(address), 'retry_forever');
  let failure: unknown;
  redis.ask((client) => client.ping()).catch((error: unknown) => (failure = error));
  if (ms === 0) redis.close();
  await jest.advanceTimersByTimeAsync(ms);
  expect(failure).toBeInstanceOf(type);
  redis.close();
});

test('a client reconnects at least once a second, and waits 10 s for a reply and 3 s for a lookup', async () => {
  const at = [{ host: '127.0.0.1', port: await freePort() }];
  const single = (openClient(redisSchema.parse({ kind: 'sentinel', sentinels: at })) as Redis)
    .options;
  const cluster = (openClient(redisSchema.parse({ kind: 'cluster', nodes: at })) as Cluster)
    .options;
  expect([
    single.retryStrategy?.(100),
    single.sentinelRetryStrategy?.(100),
    cluster.clusterRetryStrategy?.(100),
  ]).toEqual([1000, 1000, 1000]);
  expect(single).toMatchObject({
    commandTimeout: 10_000,
    sentinelCommandTimeout: 3000,
    maxRetriesPerRequest: 0,
  });
  expect(cluster).toMatchObject({
    slotsRefreshTimeout: 3000,
    redisOptions: { commandTimeout: 10_000 },
  });
});
