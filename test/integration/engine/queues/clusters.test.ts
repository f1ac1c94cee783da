import { randomUUID } from 'node:crypto';

import * as fc from 'fast-check';

import { redisSchema } from '../../../../src/base/domain/settings';
import { RedisClient } from '../../../../src/base/redis/client';
import { clusterOf, knownClusters, rememberCluster } from '../../../../src/engine/queues/clusters';
import { rememberLanes } from '../../../../src/engine/queues/queues';
import { integrationServers } from '../../../support/servers/integrationServers';
import { modelRuns } from '../../../support/jest/seed';

const at = (...names: string[]) => names.map((host) => ({ host, port: 5672 }));

async function withStores<T>(
  act: (one: RedisClient, other: RedisClient) => Promise<T>,
): Promise<T> {
  const settings = redisSchema.parse({ ...integrationServers().redis, prefix: randomUUID() });
  const [one, other] = await Promise.all([
    RedisClient.open(settings, 'fail_fast'),
    RedisClient.open(settings, 'fail_fast'),
  ]);
  try {
    return await act(one, other);
  } finally {
    one.close();
    other.close();
  }
}

it('an explicitly configured RabbitMQ cluster name is used unchanged', async () => {
  await withStores(async (redis) => {
    expect(await rememberCluster(redis, 'rabbit@one', at('a', 'b'))).toBe('rabbit@one');
    expect(await rememberCluster(redis, 'production', at('a', 'b'))).toBe('production');
    expect(await rememberCluster(redis, 'staging', at('a', 'b'))).toBe('staging');
  });
});

it('an unnamed cluster is recognised by its host list in any order, or by a node that was seen before', async () => {
  await withStores(async (redis) => {
    expect(await rememberCluster(redis, 'rabbit@one', at('a', 'b'))).toBe('rabbit@one');
    expect(await rememberCluster(redis, 'rabbit@two', at('b', 'a'))).toBe('rabbit@one');
    expect(await rememberCluster(redis, 'rabbit@two', at('balancer'))).toBe('rabbit@one');
    expect(await rememberCluster(redis, 'rabbit@three', at('balancer'))).toBe('rabbit@one');
    expect(await rememberCluster(redis, 'rabbit@far', at('elsewhere'))).toBe('rabbit@far');
    const known = await knownClusters(redis);
    expect(clusterOf('rabbit@four', at('b', 'a'), known)).toBe('rabbit@one');
    expect(clusterOf('rabbit@three', at('unseen'), known)).toBe('rabbit@one');
    expect(clusterOf('rabbit@five', at('unseen'), known)).toBe('rabbit@five');
  });
});

it('processes with the same hosts always get the same cluster name, even when they start concurrently', async () => {
  const node = fc.integer({ min: 1, max: 3 }).map((id) => `rabbit@${id}`);
  const hosts = fc.constantFrom(at('a', 'b', 'c'), at('c', 'b', 'a'), at('balancer'), at('d'));
  const names = (list: readonly { host: string }[]) => [...list.map(({ host }) => host)].sort();
  await fc.assert(
    fc.property(fc.array(fc.tuple(node, hosts), { minLength: 2, maxLength: 8 }), (asked) =>
      withStores(async (one, other) => {
        const ask = () =>
          Promise.all(
            asked.map(([told, by], at) => rememberCluster(at % 2 === 0 ? one : other, told, by)),
          );
        const given = await ask();
        const first = new Map<string, string>();
        asked.forEach(([, by], at) => {
          const key = names(by).join();
          const before = first.get(key) ?? given[at] ?? '';
          expect(given[at]).toBe(before);
          first.set(key, before);
        });
        expect(await ask()).toEqual(given);
      }),
    ),
    { numRuns: modelRuns(160) },
  );
});

it('the highest number of lane queues (<queue>.lane.<n>) is kept when triggers start concurrently', async () => {
  await withStores(async (one, other) => {
    await Promise.all(
      [8, 4, 6, 2].map((lanes, at) => rememberLanes(at < 2 ? one : other, 'q', lanes)),
    );
    expect(await rememberLanes(one, 'q', 0)).toBe(8);
  });
});
