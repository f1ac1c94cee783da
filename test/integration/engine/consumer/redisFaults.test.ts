import { readToken } from '../../../../src/base/redis/deliveryToken';
import { reportOutcomeWithRetry } from '../../../../src/engine/tasks/outcomes/reportOutcome';
import { RateLimits } from '../../../../src/llm/rateLimiter/rateLimits';
import { withRedis } from '../../../../src/base/redis/client';
import { eventually } from '../../../support/time/until';
import { TestHost, useServers } from '../../../support/engine/world';

/** A dedicated Redis server, because these tests kill it. */
const world = useServers({ per: 'file', ownRedis: { appendOnly: true } });

const endless = () => new TestHost(() => undefined);
const publish = (queue: string, ...ids: string[]) =>
  Promise.all(
    ids.map((id) => world.plain.publish(queue, { task_id: id, intent: 'x' }, { messageId: id })),
  );
const stateIn = async (queue: string) => {
  const key = (await world.keys.tasks()).find((name) => name.includes(`|${queue}}`));
  return key && (await world.keys.hash(key)).state;
};

test('no task starts or is acked while Redis is down, and each task runs once after Redis recovers', async () => {
  const { host, event, settled, holds } = await world.consume({ queue: 'down', prefetch: 3 });
  await world.redisServer.kill();
  const ids = ['a', 'b', 'c', 'd', 'e'];
  await publish('down', ...ids);
  await event('unavailable', ({ server }) => server === 'redis');
  await holds(3);
  await world.plain.waitForDepth('down', 2);
  expect(host.runs).toHaveLength(0);
  await world.redisServer.start();
  const kinds = (await settled(ids.length)).map(({ result }) => result.kind);
  expect(kinds).toEqual(ids.map(() => 'done'));
  expect(host.runs.map(({ items }) => items[0]?.task_id).sort()).toEqual(ids);
});

test('an execution that ends while Redis is down is recorded later, and acked only then', async () => {
  const { host, event, settled } = await world.consume({ queue: 'ended' }, endless());
  await publish('ended', 'a');
  await host.started(1);
  await world.redisServer.kill();
  host.runs[0]?.end({ kind: 'succeeded' });
  await event('unavailable', ({ server }) => server === 'redis');
  expect(await world.plain.unacked('ended')).toBe(1);
  await world.redisServer.start();
  expect((await settled(1))[0]?.result).toEqual({ kind: 'done' });
  expect(await stateIn('ended')).toBe('done');
  await world.plain.waitForUnacked('ended', 0);
});

test('an outcome that a node reports while Redis is down is recorded later', async () => {
  const { host, settled } = await world.consume({ queue: 'reported' }, endless());
  await publish('reported', 'a');
  await host.started(1);
  const token = readToken(host.runs[0]?.items[0]?.swarm.delivery);
  if (token.test) throw new Error('expected a live token, not a test token');
  await world.redisServer.kill();
  let fail = () => {};
  const failed = new Promise<void>((resolve) => (fail = resolve));
  const reported = reportOutcomeWithRetry(
    (act) =>
      withRedis(world.redis, act).catch((error: unknown) => {
        fail();
        throw error;
      }),
    token,
    { kind: 'dead_letter', message: 'unfit' },
  );
  await failed;
  await world.redisServer.start();
  expect(await reported).toEqual({ recorded: true });
  host.runs[0]?.end({ kind: 'succeeded' });
  expect((await settled(1))[0]?.result).toEqual({
    kind: 'dead_lettered',
    reason: 'dead_lettered_by_workflow',
  });
});

test("after Redis loses its data, a running task's lease is recreated and a duplicate is dropped", async () => {
  const { host, settled } = await world.consume({ queue: 'lost', leaseMs: 3000 }, endless());
  await publish('lost', 'a');
  await host.started(1);
  await world.redisServer.restart({ keepData: false });
  await eventually(async () => expect(await stateIn('lost')).toBe('running'));
  await world.plain.publish('lost', { task_id: 'a', intent: 'x' }, { messageId: 'again' });
  expect((await settled(1))[0]?.result).toEqual({ kind: 'dropped', state: 'running' });
  host.runs[0]?.end({ kind: 'succeeded' });
  await settled(2);
  expect(host.runs).toHaveLength(1);
});

describe('a task that waits for a rate limit', () => {
  const rateLimits = <T>(act: (limits: RateLimits) => Promise<T>) =>
    withRedis(world.redis, (redis) => act(new RateLimits(redis)));
  beforeEach(() =>
    rateLimits((limits) => limits.create('openai', {}, { ifThere: 'update', skipWarmUp: true })),
  );

  test('is requeued if it reaches its maximum wait (`holdMs`) while Redis is down', async () => {
    await rateLimits((limits) => limits.setPaused('openai', 'pause'));
    const rateLimit = { name: 'openai', use: 'reserve' } as const;
    const { event, settled } = await world.consume({ queue: 'paused', rateLimit, holdMs: 1000 });
    await publish('paused', 'a');
    await event('waiting_for_rate_limit');
    await world.redisServer.kill();
    await Promise.race([event('unavailable'), event('internal_error')]);
    await world.redisServer.start();
    expect((await settled(1))[0]?.result).toEqual({ kind: 'requeued', delayMs: 30_000 });
    await rateLimits((limits) => limits.setPaused('openai', 'resume'));
  });

  test('still runs after the Redis password is changed', async () => {
    const user = ['ACL', 'SETUSER', 'trigger'] as const;
    await world.keys.client.call(...user, 'on', '>old', '~*', '&*', '+@all');
    const redis = { ...world.redis, username: 'trigger', password: 'old' };
    let reads = 0;
    await rateLimits((limits) => limits.block('openai', 4000));
    const { event, settled } = await world.consume(
      { queue: 'locked', rateLimit: { name: 'openai', use: 'wait_while_blocked' } },
      undefined,
      {
        redis,
        reloadCredentials: {
          broker: () => Promise.resolve(world.broker),
          // Simulate an operator who changes the Redis password and updates the n8n credential a few seconds later. The
          // credential is reloaded once a second, and the first two reloads return the old password.
          redis: () => Promise.resolve({ ...redis, password: (reads += 1) > 2 ? 'new' : 'old' }),
        },
      },
    );
    for (const id of ['a', 'b']) {
      await publish('locked', id);
      await event('waiting_for_rate_limit', ({ key }) => key === id);
    }
    await world.keys.client.call(...user, 'resetpass', '>new');
    await world.keys.client.call('CLIENT', 'KILL', 'USER', 'trigger');
    const kinds = (await settled(2)).map(({ result }) => result.kind);
    expect(kinds).toEqual(['done', 'done']);
  });
});
