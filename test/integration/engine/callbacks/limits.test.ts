import { Callbacks } from '../../../../src/engine/callbacks/callbacks';
import { NO_CALLBACKS } from '../../../../src/engine/callbacks/urls';
import { DAY_MS } from '../../../../src/base/core/time';
import { metricsText } from '../../../../src/operations/monitoring/metrics';
import { collectSnapshot } from '../../../../src/operations/monitoring/snapshot';
import { closeIdleRedisClients, withRedis } from '../../../../src/base/redis/client';
import { hostOf, report, SUCCEEDED } from '../../../support/engine/groups';
import { eventually } from '../../../support/time/until';
import { TestHost, useServers } from '../../../support/engine/world';
import { sendersIn } from './senders';

const MAX_MEMORY = 16 * 1024 * 1024;
const TEXT = 'word '.repeat(3000);
const LARGE = { result: JSON.stringify(TEXT) };

const world = useServers({ ownRedis: { args: ['--maxmemory', String(MAX_MEMORY)] } });
const senders = sendersIn(world);

const memoryUsed = async () =>
  Number(/used_memory:(\d+)/.exec(await world.keys.client.info('memory'))?.[1]);
const pendingUrls = async () => {
  const entries = await world.keys.client.zrange(await senders.pendingKey(), 0, -1);
  return entries.map((entry) => (JSON.parse(entry) as { to: string }).to);
};
const publishWithCallback = (task: string, url: string) =>
  world.publishSigned(
    'work',
    { task_id: task, intent: 'x' },
    { 'x-swarm-callbacks': [`${url} ${task}`] },
  );

test('when callbacks exceed a quarter of Redis memory, only the largest backlog is trimmed and the loss is reported', async () => {
  const dead = await senders.receiver(() => [503, { 'retry-after': '600' }]);
  const other = await senders.receiver(() => [503, { 'retry-after': '600' }]);
  const host = hostOf(async (item) => {
    await report(world, item, { kind: 'complete', result: `${TEXT} and more`.padEnd(16_000) });
    return SUCCEEDED;
  });
  const { event } = await world.consume({}, host, senders.allowing(dead, other));
  await senders.makeDue(20, () => other.url, LARGE);
  await senders.makeDue(20, () => `${dead.url}/small`, LARGE);
  await senders.dispatch('largest', `${dead.url}/large`);
  await eventually(async () =>
    expect(await senders.statusOf('largest')).toHaveProperty('error', expect.any(String)),
  );
  expect(await senders.alerts()).toEqual([]);
  await senders.makeDue(400, () => `${dead.url}/large`, LARGE);

  const error = expect.stringContaining('memory limit');
  const failure = await event('callback_failed', ({ task }) => task === 'largest');
  expect(failure).toMatchObject({ address: `${dead.url}/large`, error });
  expect(await senders.statusOf('largest')).toMatchObject({ state: 'failed', error });
  const fitting = MAX_MEMORY / 4 / TEXT.length;
  await eventually(async () => expect(await senders.pending()).toBeLessThan(fitting));
  const urls = await pendingUrls();
  expect(urls.length).toBeGreaterThan(0.8 * fitting);
  expect(urls.filter((to) => !to.includes('/large'))).toHaveLength(40);
  expect(await senders.alerts()).toMatchObject([{ alert: 'callbacks_failed', name: 'work' }]);
  expect(metricsText(await collectSnapshot(world.redis, world.broker))).toMatch(
    /callbacks_failed_total\{queue="work",.*reason="dropped"\} 1\d\d\n/,
  );
});

test('pending callbacks to a failing receiver are dropped when Redis is more than 80 % full', async () => {
  const dead = await senders.receiver(() => 502);
  const healthy = await senders.receiver(() => 200);
  await world.consume({}, undefined, senders.allowing(dead, healthy));
  for (let at = 0; (await memoryUsed()) < 0.68 * MAX_MEMORY; at += 1) {
    await world.keys.client.set(`${world.keys.prefix}:other:${at}`, 'x'.repeat(100_000));
  }
  for (const batch of [1, 2, 3, 4]) {
    await senders.makeDue(50, (index) => `${dead.url}/${batch}-${index}`, LARGE);
  }
  await eventually(async () => expect(await memoryUsed()).toBeLessThan(0.81 * MAX_MEMORY));
  await senders.dispatch('a', healthy.url);
  await healthy.until(() => healthy.requests.length === 1);
});

test('without an allowlist, unsent callbacks stay within their memory limit and expire after three days', async () => {
  const { settled, event } = await world.consume({});
  await publishWithCallback('a', 'https://shop.invalid/');
  await settled(1);
  const ttl = async () => await world.keys.client.pttl(await senders.pendingKey());
  expect(await ttl()).toBeLessThanOrEqual(3 * DAY_MS);
  await senders.makeDue(400, () => 'https://desk.invalid/', LARGE);
  await event('callback_failed');
  expect(await ttl()).toBeLessThanOrEqual(3 * DAY_MS);

  // Age the callback by 3.1 days. The score of an indexed callback is its task's end time in microseconds, negated.
  const key = await senders.pendingKey();
  const old = (await world.keys.client.zrange(key, 0, -1)).find((one) => one.includes('shop'));
  await world.keys.client.zincrby(key, 1000 * 3.1 * DAY_MS, old ?? '');
  await publishWithCallback('b', 'https://shop.invalid/');
  await event('callback_failed', ({ task }) => task === 'a');
  const error = 'it could not be sent for three days';
  expect(await senders.statusOf('a')).toMatchObject({ state: 'failed', error });
});

test('an expired callback gets one last attempt, and raises an alert if that attempt fails', async () => {
  const receiver = await senders.receiver((path) => (path === '/0' ? 200 : 500));
  const { event } = await world.consume({}, undefined, senders.allowing(receiver));
  const ended = String(Date.now() - 10 * DAY_MS);
  await senders.makeDue(2, (index) => `${receiver.url}/${index}`, { ended });
  expect(await event('callback_failed')).toMatchObject({ task: 't1', error: 'HTTP status 500' });
  await eventually(async () => expect(await senders.pending()).toBe(0));
  expect(receiver.requests).toHaveLength(2);
  expect(await senders.alerts()).toMatchObject([{ text: expect.stringContaining('1 expired') }]);
});

test('a callback failure and an alert are reported when a task has too many callback recipients', async () => {
  const receiver = await senders.receiver(() => 200);
  const host = new TestHost(() => undefined);
  const { event } = await world.consume({}, host, senders.allowing(receiver));
  for (let at = 0; at < 9; at += 1) {
    await senders.dispatch(`t${at}`, `${receiver.url}/?${'x'.repeat(1900)}`, { key: 'same' });
  }
  expect((await event('callback_failed')).error).toContain('too many senders');
  expect(await senders.alerts()).toHaveLength(1);
});

test('a callbacks_lost event is emitted when Redis loses pending callbacks', async () => {
  const receiver = await senders.receiver(() => [429, { 'retry-after': '600' }]);
  const { event } = await world.consume({}, undefined, senders.allowing(receiver));
  await senders.dispatch('a', receiver.url);
  await eventually(async () =>
    expect(await senders.statusOf('a')).toHaveProperty('error', expect.any(String)),
  );
  const key = await senders.pendingKey();
  await world.keys.client.flushall();
  await world.keys.client.publish(`${key}-due`, '');
  expect(await event('callbacks_lost')).toEqual({ count: 1 });
});

test('after Redis loses the signing key, a queued task still runs and its callback is reported as failed', async () => {
  const receiver = await senders.receiver(() => 200);
  await (await world.consume({}, undefined, senders.allowing(receiver))).close();
  await senders.dispatch('a', `${receiver.url}/done?token=secret`);
  await closeIdleRedisClients();
  await world.keys.clear();
  const { settled, event } = await world.consume({}, undefined, senders.allowing(receiver));
  await settled(1);
  expect(await event('callback_failed')).toEqual({
    task: 'a',
    address: `${receiver.url}/done`,
    error: expect.stringContaining('signing key'),
  });
});

test('a task runs without raising an alert even if its signature and callback header are both invalid', async () => {
  const { settled, event } = await world.consume({});
  const signature = `${(await world.signer()).signText('').split('.')[1]}.invalid`;
  const headers = { 'x-swarm-signature': signature, 'x-swarm-callbacks': ['nowhere#<%> a', 7] };
  await world.plain.publish('work', { task_id: 'a', intent: 'x' }, { headers });
  expect(await settled(1)).toMatchObject([{ result: { kind: 'done' } }]);
  expect(await event('callback_failed')).toMatchObject({ task: 'a', address: 'nowhere' });
  expect(await senders.alerts()).toEqual([]);
});

test('the callback for a rejected message masks the password in its error message', async () => {
  const receiver = await senders.receiver(() => 200);
  await world.consume({}, undefined, senders.allowing(receiver));
  await withRedis(world.redis, async (redis) => {
    const callbacks = new Callbacks({
      settings: NO_CALLBACKS,
      ...{ redis, queue: 'work', queueId: await senders.queueId() },
      ...{
        emit: jest.fn(),
        requestJob: jest.fn(),
        deriveSuccessorKey: jest.fn(),
        loadResult: jest.fn(),
      },
      waitForRedis: (operation) => operation(),
    });
    const cause = {
      reason: 'internal_error',
      message: 'amqp://ann:hunter2@broker failed',
    } as const;
    await callbacks.refused({ 'x-swarm-callbacks': [`${receiver.url}/ a`] }, 'dead-1', cause);
  });
  await receiver.until(() => receiver.requests.length === 1);
  expect(receiver.requests[0]?.json.message).toMatch(/^amqp:.*\*\*\*@broker failed$/);
});
