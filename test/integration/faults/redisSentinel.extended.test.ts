import { redisSchema, type RedisSettings } from '../../../src/base/domain/settings';
import { RedisClient } from '../../../src/base/redis/client';
import { startFaultProxy } from '../../support/network/faultProxy';
import { startSentinelSet, type SentinelSet } from '../../support/servers/redisSentinel';
import { startTaskFlow, outcomeOf } from '../../support/network/redisTraffic';
import { useServers } from '../../support/engine/world';

const world = useServers({ per: 'file' });
let set: SentinelSet;
let settings: RedisSettings;

beforeAll(async () => {
  set = await startSentinelSet();
  settings = redisSchema.parse({ kind: 'sentinel', sentinels: set.sentinels });
});
afterAll(() => set?.stop());

/** Returns the current primary and its replica. */
async function roles() {
  const port = await set.primaryPort();
  const [one, two] = set.servers;
  return one.port === port ? { primary: one, replica: two } : { primary: two, replica: one };
}

test('no task is lost or runs twice when the primary crashes', async () => {
  const flow = await startTaskFlow(world, settings);
  await flow.publish(100);
  await flow.ended(50);
  const { primary, replica } = await roles();
  await primary.kill();
  await flow.publish(200);
  await set.promoted(replica);
  await flow.ended(300);
  await flow.expectEachDoneOnce();
  await flow.close();
  await primary.start();
  await set.rejoin(primary);
});

test('no task is lost or runs twice in a planned failover, even if the first Sentinel is down', async () => {
  await set.killSentinel(0);
  const flow = await startTaskFlow(world, settings);
  await flow.publish(100);
  await flow.ended(50);
  const { replica } = await roles();
  await set.failover();
  await flow.publish(100);
  await set.promoted(replica);
  await flow.ended(200);
  await flow.expectEachDoneOnce();
  await flow.close();
});

test('an unresponsive Sentinel does not prevent connecting', async () => {
  const deaf = await startFaultProxy({ port: set.sentinels[1]?.port ?? 0 });
  deaf.halfOpen();
  const sentinels = [{ host: deaf.host, port: deaf.port }, ...set.sentinels.slice(1)];
  const redis = await RedisClient.open(
    redisSchema.parse({ kind: 'sentinel', sentinels }),
    'fail_fast',
  );
  expect(await redis.ask((client) => client.ping())).toBe('PONG');
  redis.close();
  await deaf.stop();
});

test('commands fail instead of waiting if all Redis servers are down, whether or not the Sentinels are up', async () => {
  const redis = await RedisClient.open(settings, 'fail_fast');
  const { primary, replica } = await roles();
  await replica.kill();
  await primary.kill();
  const first = await outcomeOf(redis.ask((client) => client.ping()));
  await Promise.all([set.killSentinel(1), set.killSentinel(2)]);
  const second = await outcomeOf(redis.ask((client) => client.ping()));
  for (const { error } of [first, second]) {
    expect(error).toMatchObject({ name: 'UnavailableError' });
  }
  redis.close();
});
