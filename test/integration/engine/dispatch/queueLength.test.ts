import { dispatch } from '../../../../src/engine/dispatch/dispatch';
import { countWaitingTasks } from '../../../../src/engine/dispatch/queueLength';
import { UnavailableError } from '../../../../src/base/core/errors';
import { publisherOf } from '../../../../src/base/rabbitmq/publisher';
import { RedisClient, type WithRedis, withRedisOf } from '../../../../src/base/redis/client';
import { startServer } from '../../../../src/server/server';
import { signerOf } from '../../../../src/base/redis/signingKeys';
import { dispatchAll } from '../../../support/engine/dispatchAll';
import { eventually } from '../../../support/time/until';
import { TestHost, type TriggerOptions, useServers } from '../../../support/engine/world';

const world = useServers();
const task = { to: { kind: 'queue', queue: 'work' }, intent: 'x', tenant: 'big' } as const;
const waiting = (withRedis: WithRedis = withRedisOf(world.redis)) =>
  countWaitingTasks(publisherOf(world.broker), withRedis, 'work');

/**
 * Dispatches `sent` tasks to a trigger whose executions never end, and waits until `expected` tasks count as waiting.
 */
async function fill(options: TriggerOptions, sent: number, expected: number): Promise<void> {
  await world.consume(options, new TestHost(() => undefined));
  const requests = Array.from({ length: sent }, (_, n) => ({ ...task, data: { n, chat: 'c' } }));
  await dispatchAll(world.broker, requests, withRedisOf(world.redis));
  await world.plain.waitForDepth('work', 0);
  await eventually(async () => expect(await waiting()).toBe(expected));
}

async function dispatchWithLimit(maxQueueLength: number) {
  const [publisher, withRedis] = [publisherOf(world.broker), withRedisOf(world.redis)];
  const work = { count: 1, request: () => task, publisher, withRedis };
  return (await dispatch({ ...work, settings: { maxQueueLength } }))[0];
}

test.each<[string, TriggerOptions, number, number]>([
  ['a trigger holds in memory', { tenantAtOnce: 2 }, 12, 10],
  ['wait for their tenant in a spill lane', { tenantAtOnce: 2, prefetch: 5 }, 200, 198],
  [
    'wait in a conversation',
    { conversation: { from: 'data.chat', quietMs: 600_000, maxWaitMs: 600_000 } },
    8,
    8,
  ],
])(
  'tasks that %s count exactly once towards Max Queue Length',
  async (_where, options, sent, expected) => {
    await fill(options, sent, expected);
    expect(await dispatchWithLimit(expected)).toMatchObject({ error: { code: 'queue_full' } });
    expect(await dispatchWithLimit(expected + 1)).toMatchObject({ ok: true });
  },
);

test("the HTTP intake responds with 503 while max_length tasks are waiting for their tenant's limit", async () => {
  await fill({ tenantAtOnce: 2 }, 22, 20);
  const key = 'a-key-of-sixteen-characters';
  const server = await startServer({
    ...{ broker: world.broker, redis: world.redis, env: { K: key }, log: () => undefined },
    intake: { queues: { work: { max_length: 20 } }, clients: { shop: { key_env: 'K' } } },
    listen: { host: '127.0.0.1', port: 0 },
  });
  const request = {
    method: 'POST',
    headers: { authorization: `Bearer ${key}` },
    body: '{"intent":"x"}',
  };
  const response = await fetch(`${server.url}/tasks/work`, request);
  const text = await response.text();
  await server.close();
  expect([response.status, text]).toEqual([503, expect.stringContaining('queue_full')]);
});

test('waiting tasks are still counted when Redis is unavailable or a fair queue has been deleted', async () => {
  await (await world.consume({ lanes: 3 })).close();
  for (const queue of ['work', 'work.lane.2']) await world.plain.publish(queue, {});
  expect(await waiting(() => Promise.reject(new UnavailableError('unreachable', 'down', '')))).toBe(
    2,
  );
  await world.plain.channel.deleteQueue('work.lane.1');
  expect(await waiting()).toBe(2);
});

test('Dispatch does not wait for a connected Redis that has stopped answering', async () => {
  await world.plain.declare('work');
  const redis = await RedisClient.open(world.redis, 'fail_fast');
  await signerOf(redis).ready();
  jest.spyOn(redis, 'ask').mockReturnValue(new Promise(() => undefined));
  const results = await dispatch({
    count: 1,
    request: () => task,
    publisher: publisherOf(world.broker),
    withRedis: (use) => use(redis),
    redisWaitMs: 50,
    settings: { maxQueueLength: 100 },
  });
  redis.close();
  expect(results).toMatchObject([{ ok: true }]);
});
