import { withRedis } from '../../../../src/base/redis/client';
import { RateLimits } from '../../../../src/llm/rateLimiter/rateLimits';
import { failure } from '../../../support/engine/failingRuns';
import { startFaultProxy } from '../../../support/network/faultProxy';
import { TestHost, useServers } from '../../../support/engine/world';

/* Other tests rely on what a trigger says about itself. These tests compare it with what the servers show. */

const world = useServers();
const endless = () => new TestHost(() => undefined);
const send = (messageId: string, task: object = {}) =>
  world.plain.publish('work', { task_id: messageId, intent: 'x', ...task }, { messageId });

test('a trigger says which of its tasks run, and what the others wait for', async () => {
  const trigger = await world.consume({ prefetch: 2, tenantAtOnce: 1 }, endless());
  await send('first', { tenant: 't' });
  await trigger.host.started(1);
  await send('same tenant', { tenant: 't' });
  await trigger.holds(1, { waitsFor: 'tenant' });
  await send('second');
  await trigger.host.started(2);
  await send('same key', { task_id: 'second', data: { version: 2 } });
  await send('third');
  await trigger.holds(1, { waitsFor: 'key' });
  await trigger.holds(1, { waitsFor: 'slot' });
  const seen = trigger.inspect().deliveries.map((one) => [one.messageId, one.stage, one.waitsFor]);
  expect(seen).toEqual([
    ['first', 'running', undefined],
    ['same tenant', 'admission', 'tenant'],
    ['second', 'running', undefined],
    ['same key', 'admission', 'key'],
    ['third', 'leased', 'slot'],
  ]);
  expect(await world.plain.unacked('work')).toBe(seen.length);

  trigger.host.runs[0]?.end({ kind: 'succeeded' });
  await trigger.holds(1, { messageId: 'third', stage: 'running', waitsFor: undefined });
});

test('a duplicate of a task that another trigger runs waits for that lease', async () => {
  const holder = await world.consume({ prefetch: 1 }, endless());
  await send('a');
  await holder.host.started(1);
  const other = await world.consume({}, endless());
  await send('a');
  await other.holds(1, { taskId: 'a', stage: 'admission', waitsFor: 'lease' });
  expect(other.host.runs).toEqual([]);
});

test.each(['reserve', 'wait_while_blocked'] as const)(
  'a task at a paused rate limit holds its lease and waits for the limit (%s)',
  async (use) => {
    await withRedis(world.redis, async (redis) => {
      const rateLimits = new RateLimits(redis);
      await rateLimits.create('llm', { minute: { requests: 100 } }, { ifThere: 'keep' });
      await rateLimits.setPaused('llm', 'pause');
    });
    const trigger = await world.consume({ rateLimit: { name: 'llm', use } });
    await send('a');
    await trigger.holds(1, { stage: 'leased', waitsFor: 'rate_limit' });
    expect(trigger.host.runs).toEqual([]);
  },
);

test('a task whose retry RabbitMQ has not confirmed is still being settled', async () => {
  const proxy = await startFaultProxy(world.broker.hosts[0] ?? { port: 0 });
  const broker = { ...world.broker, hosts: [{ host: proxy.host, port: proxy.port }] };
  try {
    const trigger = await world.consume({ retry: { baseMs: 200 } }, endless(), { broker });
    await send('a');
    await trigger.host.started(1);
    await proxy.close();
    trigger.host.runs[0]?.end(failure());
    const { deliveries } = await trigger.until(({ unconfirmed }) => unconfirmed === 1);
    expect(deliveries).toMatchObject([{ taskId: 'a', stage: 'settling', isRetry: false }]);
    await proxy.open();
    await trigger.holds(1, { taskId: 'a', stage: 'running', isRetry: true });
    expect(trigger.inspect().unconfirmed).toBe(0);
    trigger.host.runs[1]?.end({ kind: 'succeeded' });
    await trigger.close();
  } finally {
    await proxy.stop();
  }
});

test('a trigger is idle only when its counters and lists have reached Redis', async () => {
  const trigger = await world.consume({ queueId: 'q' });
  await send('a');
  await trigger.settled(1);
  expect(trigger.inspect().busyJobs).toEqual(expect.arrayContaining(['counters', 'lists']));
  await trigger.idle();
  const keys = await world.keys.keys();
  expect(await world.keys.hash(keys.find((key) => key.endsWith(':counts')) ?? '')).toMatchObject({
    done: '1',
  });
  expect(keys.filter((key) => key.endsWith(':done'))).toHaveLength(1);
});
