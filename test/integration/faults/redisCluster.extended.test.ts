import { retryWhileUnavailable } from '../../../src/base/core/retryWhileUnavailable';
import { redisSchema, type RedisSettings } from '../../../src/base/domain/settings';
import { loadPayload, storePayload } from '../../../src/engine/payloads/payloads';
import { SlotMigratingError } from '../../../src/base/redis/errors';
import { RedisClient } from '../../../src/base/redis/client';
import { startRedisCluster, type RedisCluster } from '../../support/servers/redisCluster';
import {
  expectNotified,
  GREET,
  startTaskFlow,
  outcomeOf,
} from '../../support/network/redisTraffic';
import { useServers } from '../../support/engine/world';

const world = useServers({ per: 'file' });
let cluster: RedisCluster;
let settings: RedisSettings;
let redis: RedisClient;

beforeAll(async () => {
  cluster = await startRedisCluster();
  settings = redisSchema.parse({ kind: 'cluster', nodes: cluster.nodes });
  redis = await RedisClient.open(settings, 'fail_fast');
});
afterAll(async () => {
  redis?.close();
  await cluster?.stop();
});

/**
 * A script normally waits if a slot migration has split its keys across nodes. `each: true` makes this script fail
 * immediately instead.
 */
const EACH = { ...GREET, name: 'testEach', each: true };

const keys = (tag: string, ...names: string[]) => names.map((name) => `test:{${tag}}:${name}`);

/** Returns the index of a node that does not own the hash slot of `key`. */
const another = async (key: string) => ((await cluster.ownerOf(key)) + 1) % 3;

test('no task is lost or runs twice while the hash slot of its queue migrates to another node', async () => {
  const flow = await startTaskFlow(world, settings);
  await flow.publish(100);
  await flow.ended(50);
  const target = await another(flow.key);
  const move = await cluster.move(flow.key, target);
  // During the migration, new tasks are stored on the target node while earlier tasks are still on the source node.
  await flow.publish(100);
  await flow.ended(200);
  expect(await move.finish()).toBeGreaterThan(0);
  await flow.publish(100);
  await flow.ended(300);
  expect(await cluster.ownerOf(flow.key)).toBe(target);
  await flow.expectEachDoneOnce();
  await flow.close();
});

test('pub/sub notifications arrive from every node of the Cluster', async () => {
  const speakers = ['a', 'b', 'c', 'd', 'e', 'f'].flatMap((tag) => keys(tag, 'x'));
  const owners = new Set(await Promise.all(speakers.map((key) => cluster.ownerOf(key))));
  expect(owners.size).toBe(3);
  for (const key of speakers) {
    await expectNotified(redis, key, () => redis.run(GREET, [key], ['hello', key]));
  }
});

describe('during a hash slot migration', () => {
  test('a script with keys on two nodes waits for the migration to end, unless it sets "each: true"', async () => {
    const [there = '', fresh = ''] = keys('torn', 'there', 'fresh');
    await redis.run(GREET, [there], ['hello', '-']);
    const move = await cluster.move(there, await another(there));
    await redis.run(GREET, [fresh], ['hello', '-']);
    const both = outcomeOf(redis.run(GREET, [there, fresh], ['bye', '-']));
    const each = await outcomeOf(redis.run(EACH, [there, fresh], ['bye', '-']));
    expect(each.error).toBeInstanceOf(SlotMigratingError);
    await move.finish();
    expect(await both).toMatchObject({ answer: 'bye' });
  });

  test('payloads can be loaded', async () => {
    const payload = { kind: 'json', value: { n: 1 } } as const;
    const { claim } = await storePayload(redis, payload);
    const key = redis.keys.claim(claim.slice('claim:'.length));
    const source = await cluster.ownerOf(key);
    const move = await cluster.move(key, (source + 1) % 3);
    expect(await loadPayload(redis, claim)).toMatchObject({ payload });
    await cluster.plain[source]?.migrate(
      '127.0.0.1',
      cluster.nodes[(source + 1) % 3]?.port ?? 0,
      key,
      0,
      5000,
    );
    expect(await loadPayload(redis, claim)).toMatchObject({ payload });
    await move.finish();
    expect(await loadPayload(redis, claim)).toMatchObject({ payload });
  });

  test('commands fail instead of waiting if the target node crashes, and succeed after its restart', async () => {
    const [there = '', fresh = ''] = keys('crashed', 'there', 'fresh');
    await redis.run(GREET, [there], ['hello', '-']);
    const target = await another(there);
    await cluster.move(there, target);
    const server = cluster.servers[target];
    await server?.kill();
    const all = Array.from({ length: 20 }, (_, index) =>
      outcomeOf(redis.run(GREET, [`${fresh}${index}`], ['hello', '-'])),
    );
    for (const { error } of await Promise.all(all)) {
      expect(error).toMatchObject({ name: 'UnavailableError' });
    }
    await server?.start();
    const again = () => redis.run(GREET, [fresh], ['hello', '-']);
    expect(await retryWhileUnavailable(again)).toBe('hello');
  });
});

test('no task is lost or runs twice when its Cluster node crashes and restarts without data', async () => {
  const flow = await startTaskFlow(world, settings);
  await flow.publish(50);
  await flow.ended(20);
  const server = cluster.servers[await cluster.ownerOf(flow.key)];
  await server?.kill();
  await flow.publish(50);
  await flow.running.event('unavailable', ({ server }) => server === 'redis');
  await server?.start();
  await flow.ended(100);
  await flow.expectEachDoneOnce();
  await flow.close();
});
