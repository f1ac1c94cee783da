import {
  readQueueMinutes,
  readRateLimitMinutes,
} from '../../../../src/operations/monitoring/minutes';
import { RateLimits } from '../../../../src/llm/rateLimiter/rateLimits';
import { withRedis } from '../../../../src/base/redis/client';
import { registeredQueues } from '../../../../src/engine/queues/queues';
import { NO_RETRY, TestHost, useServers } from '../../../support/engine/world';

const world = useServers();

const sum = (counts: readonly number[]) => counts.reduce((total, count) => total + count, 0);

/** Sums the last two per-minute counts, because the test may cross a minute boundary. */
const now = (counts: readonly number[]) => sum(counts.slice(-2));

test('per-minute queue statistics count a task in the minute in which it finishes', async () => {
  const host = new TestHost(([item]) =>
    item?.task_id === 'bad'
      ? { kind: 'failed', error: { name: 'Error', message: 'no', httpStatus: 404 } }
      : { kind: 'succeeded' },
  );
  const consumer = await world.consume({ queue: 'work', ...NO_RETRY }, host);
  for (const task_id of ['a', 'b', 'bad']) {
    await world.plain.publish('work', { task_id, intent: 'read' });
  }
  await consumer.settled(3);
  await consumer.close();
  await withRedis(world.redis, async (redis) => {
    const [queue] = await registeredQueues(redis);
    const day = await readQueueMinutes(redis, queue?.queueId ?? '');
    expect(Object.values(day).map(({ length }) => length)).toEqual([1440, 1440, 1440, 1440]);
    expect([day.done, day.retried, day.deadLettered].map(now)).toEqual([2, 0, 1]);
    expect([day.done, day.retried, day.deadLettered].map(sum)).toEqual([2, 0, 1]);
    const key = redis.keys.queueMinutes(queue?.queueId ?? '');
    expect(await redis.client.pttl(key)).toBeGreaterThan(24 * 3_600_000);
  });
});

test('per-minute rate limit statistics count requests, tokens and rejections', async () => {
  await withRedis(world.redis, async (redis) => {
    const rateLimits = new RateLimits(redis);
    await rateLimits.create(
      'gpt',
      { minute: { requests: 100 } },
      { ifThere: 'keep', skipWarmUp: true },
    );
    const ask = { id: 'a', leaseMs: 60_000, input: 10, output: 20 };
    const result = await rateLimits.reserve('gpt', ask);
    expect(result.kind).toBe('granted');
    const reserved = { requests: 1, input: 10, output: 20 };
    const reservation = {
      rateLimit: 'gpt',
      id: 'a',
      leaseMs: 60_000,
      tenant: '',
      learn: '',
      reserved,
    };
    await rateLimits.reconcile(reservation, { input: 11, output: 7 });
    await rateLimits.block('gpt', 10);
    const { requests, inputTokens, outputTokens, refused } = await readRateLimitMinutes(
      redis,
      'gpt',
      60,
    );
    expect(requests).toHaveLength(60);
    expect([requests, inputTokens, outputTokens, refused].map(now)).toEqual([1, 11, 7, 1]);
  });
});
