import { RateLimits } from '../../../../src/llm/rateLimiter/rateLimits';
import { withPublisher } from '../../../../src/base/rabbitmq/publisher';
import type { BrokerSettings, RedisSettings } from '../../../../src/base/domain/settings';
import { redisFindings } from '../../../../src/cli/doctor/redis';
import { browse } from '../../../../src/engine/deadLetters/browse';
import { discard } from '../../../../src';
import { replay } from '../../../../src/engine/deadLetters/replay';
import { withRedisOf, withRedis } from '../../../../src/base/redis/client';
import { textOf } from '../../../support/data/pages';
import { dispatchAll } from '../../../support/engine/dispatchAll';
import { failure } from '../../../support/engine/failingRuns';
import { integrationCtl } from '../../../support/servers/integrationServers';
import { registeredQueues } from '../../../../src/engine/queues/queues';
import { NO_RETRY, startConsumer, TestHost, useServers } from '../../../support/engine/world';

const QUEUE = 'documents';

/**
 * Searches a documentation page for lines that start with `command`. Returns the arguments on each line, with their
 * single quotes removed.
 */
function documented(command: string, page = 'reference/operations/servers.md'): string[][] {
  const text = textOf(`docs/${page}`);
  const lines = text.split('\n').filter((line) => line.startsWith(command));
  return lines.map((line) =>
    [...line.slice(command.length).matchAll(/'([^']*)'|\S+/g)].map(
      ([plain, quoted]) => quoted ?? plain,
    ),
  );
}

const [DECLARE = [], CHECK = [], DEAD_LETTERS = []] = documented('rabbitmqctl set_permissions');
const [ACL = []] = documented('ACL SETUSER');

const world = useServers({ ownRedis: {} });
let user: { broker: BrokerSettings; redis: RedisSettings };

beforeEach(async () => {
  const username = `user-${world.broker.vhost}`;
  await integrationCtl('add_user', username, 'pw');
  await world.keys.client.call('ACL', 'SETUSER', ...ACL.map(onPrefix));
  user = {
    broker: { ...world.broker, username, password: 'pw' },
    redis: { ...world.redis, username: 'swarm', password: 'secret' },
  };
});
afterEach(() => integrationCtl('delete_user', user.broker.username));

/** Replaces the default key prefix `swarm` in a documented ACL rule with the prefix of this test. */
const onPrefix = (argument: string) =>
  argument.replace(/^([~&])swarm:/, `$1${world.redis.prefix}:`);

async function grant([, , , ...rights]: readonly string[]): Promise<void> {
  const { vhost, username } = user.broker;
  await integrationCtl('set_permissions', '-p', vhost, username, ...rights);
}

/**
 * Runs tasks that exercise every permission a trigger can need: a rate limit, fair queues, a retry and a dead letter.
 */
async function expectTasksToRun(mode: 'declare' | 'verify'): Promise<void> {
  const host = new TestHost(([item]) => {
    if (item?.task_id === 'invalid') return failure({ httpStatus: 404 });
    const isRetried = item?.task_id === 'retried' && item.swarm.attempt === 1;
    return isRetried ? failure() : { kind: 'succeeded' };
  });
  // Create the rate limit with `skipWarmUp`. By default, a rate limit admits no requests for a minute after Redis
  // starts.
  const limits = { minute: { requests: 100 }, adaptive: null };
  await withRedis(user.redis, (redis) =>
    new RateLimits(redis).create('openai', limits, { ifThere: 'update', skipWarmUp: true }),
  );
  const running = await startConsumer(
    user,
    {
      queue: QUEUE,
      topology: { queue: QUEUE, mode },
      lanes: 2,
      retry: { baseMs: 300, factor: 1 },
      rateLimit: { name: 'openai', use: 'reserve' },
    },
    host,
  );
  const requests = ['done', 'retried', 'invalid', 'large'].map((taskId) => ({
    to: { kind: 'queue', queue: QUEUE } as const,
    ...{ taskId, intent: 'extract', tenant: taskId },
    // This data is large enough to be stored as a payload in Redis.
    ...(taskId === 'large' && { data: { text: 'x'.repeat(70_000) } }),
  }));
  const sent = await dispatchAll(user.broker, requests, withRedisOf(user.redis));
  expect(sent.filter(({ ok }) => !ok)).toEqual([]);
  const kinds = (await running.settled(5)).map(({ result }) => result.kind).sort();
  expect(kinds).toEqual(['dead_lettered', 'done', 'done', 'done', 'retried']);
  await world.plain.waitForDepth(`${QUEUE}.dead`, 1);
  await running.close();
}

test('the permissions in docs/reference/operations/servers.md are enough for a trigger', async () => {
  await grant(DECLARE);
  await expectTasksToRun('declare');
});

test('with the documented permissions for "Verify Only" mode, a trigger can run tasks but cannot declare queues', async () => {
  const first = await startConsumer(world, { queue: QUEUE, lanes: 2 }, new TestHost());
  await first.close();
  await grant(CHECK);
  await expect(expectTasksToRun('declare')).rejects.toMatchObject({ code: 'permission_denied' });
  await expectTasksToRun('verify');
});

test('the documented dead-letter permissions let a user manage dead letters, but not read the task queue', async () => {
  const host = new TestHost(() => ({ kind: 'failed', error: { name: 'E', message: 'no' } }));
  const losing = await startConsumer(world, { queue: QUEUE, ...NO_RETRY }, host);
  for (const task_id of ['a', 'b']) {
    await world.plain.publish(QUEUE, { task_id, intent: 'x' }, { messageId: task_id });
  }
  await losing.settled(2);
  await losing.close();
  await grant(DEAD_LETTERS);
  const { broker } = user;
  const deadQueue = { broker, queue: `${QUEUE}.dead` };
  expect((await browse(deadQueue, {})).deadLetters.map(({ key }) => key)).toEqual(['a', 'b']);
  const done = await withPublisher(broker, (publisher) =>
    replay(deadQueue, publisher, withRedisOf(world.redis), { filter: { key: 'a' } }),
  );
  expect(done).toMatchObject({ replayed: 1, failed: 0 });
  expect(await discard(deadQueue, {}, () => undefined)).toMatchObject({ discarded: 1 });
  await world.plain.waitForDepth(QUEUE, 1);
  await expect(browse({ broker, queue: QUEUE }, {})).rejects.toMatchObject({
    code: 'permission_denied',
  });
});

test('with the documented Redis ACL, doctor runs the permitted checks and reports the others as unknown', async () => {
  const running = await startConsumer(world, { queue: QUEUE }, new TestHost());
  await world.plain.publish(QUEUE, { task_id: 'a', intent: 'x' });
  await running.settled(1);
  await running.close();
  const found = await withRedis(user.redis, async (redis) =>
    redisFindings(redis, await registeredQueues(redis)),
  );
  const levels = Object.fromEntries(found.map(({ check, level }) => [check, level]));
  expect(levels).toEqual({
    redis_eviction: 'ok',
    redis_persistence: 'unknown',
    redis_task_bytes: 'ok',
  });
});

test('the policy in docs/reference/operations/migrating.md applies to a queue declared by another application', async () => {
  const { vhost } = world.broker;
  await world.plain.declare(QUEUE);
  const [policy = []] = documented('rabbitmqctl set_policy', 'reference/operations/migrating.md');
  await integrationCtl('set_policy', '-p', vhost, ...policy);
  const columns = ['name', 'policy', '--no-table-headers'];
  const queues = await integrationCtl('list_queues', '-p', vhost, ...columns);
  expect(queues).toMatch(/^documents\s+documents-limit$/m);
});
