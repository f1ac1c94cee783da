import { randomUUID } from 'node:crypto';

import { redisSchema } from '../../../../src/base/domain/settings';
import { RedisClient } from '../../../../src/base/redis/client';
import { queueIdOf } from '../../../../src/base/redis/keys';
import { KnownTasks } from '../../../../src/engine/tasks/lookup/knownTasks';
import { queueIdOfQueue, QueueReporter } from '../../../../src/engine/queues/queues';
import { getTask } from '../../../../src';
import { integrationServers } from '../../../support/servers/integrationServers';

let redis: RedisClient;
beforeEach(async () => {
  const settings = redisSchema.parse({ ...integrationServers().redis, prefix: randomUUID() });
  redis = await RedisClient.open(settings, 'fail_fast');
});
afterEach(() => redis.close());

const registered = (cluster: string, vhost = '/') => ({
  queueId: queueIdOf(cluster, vhost, 'documents'),
  queue: 'documents',
  vhost,
  cluster,
});

/** Simulates a trigger of the current release, which has sent a heartbeat for its queue. */
async function consume(cluster: string, vhost?: string): Promise<QueueReporter> {
  const reporter = new QueueReporter(redis, registered(cluster, vhost));
  reporter.isConsuming = true;
  await reporter.run();
  return reporter;
}

/** Registers the queue as version 1.0.0 did, without any heartbeat reports. */
async function consumedBefore(cluster: string): Promise<void> {
  const { queueId, ...rest } = registered(cluster);
  await redis.ask((client) => client.hset(redis.keys.queues(), queueId, JSON.stringify(rest)));
}

const found = async (vhost?: string) =>
  (await queueIdOfQueue(redis, 'documents', vhost)).split('|')[0];

async function shiftReport(cluster: string, ms: number): Promise<void> {
  const { queueId } = registered(cluster);
  await redis.ask((client) => client.hincrby(redis.keys.queueReports(), queueId, ms));
}

/** Simulates a trigger whose process was killed a minute ago, by backdating its reports. */
const killed = (cluster: string) => shiftReport(cluster, -60_000);

it('a queue name resolves to the RabbitMQ cluster where the queue was most recently consumed', async () => {
  const blue = await consume('blue');
  await blue.finish();
  // Backdate the stop, whose time is stored as a negative number. Otherwise both may stop in the same millisecond.
  await shiftReport('blue', 60_000);
  const green = await consume('green');
  expect(await found()).toBe('green');
  await green.finish();
  expect(await found('/')).toBe('green');
  // Start consuming on the cluster "blue" again. The queue name must then resolve to that cluster.
  await consume('blue');
  expect(await found()).toBe('blue');
  await expect(queueIdOfQueue(redis, 'documents', 'other')).rejects.toThrow(/was never consumed/);
});

it('a queue whose trigger was killed a minute ago does not make the queue name ambiguous', async () => {
  await consume('blue');
  await consume('green', 'renamed');
  await expect(found()).rejects.toThrow(/several/);
  await killed('blue');
  expect(await found()).toBe('green');
});

it('a queue name that two environments consume is ambiguous, and the error suggests a different Key Prefix', async () => {
  await consume('production');
  // Start two consumers together, to cover heartbeats that arrive in the same millisecond.
  const [staging, second] = await Promise.all([consume('staging'), consume('staging')]);
  // Stop one of the two staging consumers. The other is still active, so the queue name must stay ambiguous.
  await staging.finish();
  await expect(found()).rejects.toMatchObject({
    message: expect.stringMatching(/"\/" of (staging|production), "\/" of/) as string,
    hint: expect.stringContaining('Key Prefix') as string,
  });
  const known = new KnownTasks((act) => act(redis), '/');
  expect(await known.isDone('documents', 'a', 'content')).toBe(false);
  await second.finish();
  expect(await found()).toBe('production');
  await consume('production', 'team');
  await expect(found()).rejects.toThrow(/several virtual hosts/);
});

it('queues registered by version 1.0 triggers are found, although those triggers send no heartbeats', async () => {
  await consumedBefore('old');
  expect(await found()).toBe('old');
  await consumedBefore('older');
  await expect(found()).rejects.toThrow(/old, .* of older/);
  await (await consume('new')).finish();
  expect(await found()).toBe('new');
});

it('a queue is registered again when Redis has lost its data', async () => {
  const reporter = await consume('blue');
  // Delete the keys individually, because they are in different Cluster slots.
  for (const key of [redis.keys.queues(), redis.keys.queueReports()]) {
    await redis.ask((client) => client.del(key));
  }
  await reporter.run();
  expect(await found()).toBe('blue');
});

it('tasks that ended before the queue moved to another RabbitMQ cluster are still found', async () => {
  await (await consume('blue')).finish();
  await consume('green');
  const [blue, green] = [registered('blue'), registered('green')];
  const write = (queueId: string, key: string, state: string) =>
    redis.ask((client) => client.hset(redis.keys.task(queueId, key), { state }));
  await write(blue.queueId, 'a', 'done');
  await write(blue.queueId, 'b', 'done');
  await write(green.queueId, 'b', 'running');
  const states = ['a', 'b', 'c'].map(async (key) => {
    return (await getTask(redis, { queueId: green.queueId, key })).state;
  });
  expect(await Promise.all(states)).toEqual(['done', 'running', 'unknown']);
});
