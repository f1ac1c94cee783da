import { HEADER } from '../../../../../src/base/domain/names';
import { redisOf, runCli } from '../../../../support/clients/cli';
import { LAST_RELEASE, loadRelease } from '../../../../support/releases/release';
import { eventually } from '../../../../support/time/until';
import { NO_RETRY, TestHost, useServers } from '../../../../support/engine/world';
import { dashboardsOf } from '../../../server/dashboard/dashboards';
import { cancelQueue } from './cancelQueue';
import { failed } from '../indexedQueue';

const world = useServers();
const openDashboard = dashboardsOf(world);
const BY_CONTENT = { deduplicateBy: 'content' } as const;
const OLDER_NODE = { cancelsAhead: true, isSingle: true };
const failing = () => new TestHost(() => failed('no'));
const open = () => new TestHost(() => undefined);

describe.each(['task_id', 'content'] as const)(
  'in a paused queue with deduplication by %s',
  (deduplicateBy) => {
    test.each([
      ['x A', ['A']],
      ['A x A', ['A']],
      ['A x B x', []],
      ['A B x C', ['C']],
      ['A x A x A A', ['A']],
    ])(
      'the sequence "%s" of sends and Cancels (x) with a reused ID runs %j',
      async (sequence, expected) => {
        const { send, cancel, pause, resume, running, texts } = await cancelQueue(world);
        for (const text of ['first', 'second']) await send('id', text, { deduplicateBy });
        await running.settled(2);
        await pause();
        const steps = sequence.split(' ');
        for (const step of steps)
          await (step === 'x' ? cancel('id') : send('id', step, { deduplicateBy }));
        await resume();
        await running.settled(2 + steps.filter((step) => step !== 'x').length);
        expect(texts().slice(2)).toEqual(expected);
      },
    );
  },
);

test.each(['old', 'new'])(
  'a canceled, delayed task leaves alone the task "%s" that overtook it',
  async (text) => {
    const { send, cancel, running, texts, get, pause, resume } = await cancelQueue(
      world,
      {},
      open(),
    );
    await pause();
    await send('id', 'old', { delayMs: 3000 });
    expect(await cancel('id')).toMatchObject({ isPending: true });
    await send('id', text);
    await resume();
    expect(await running.settled(1)).toMatchObject([{ result: { state: 'canceled' } }]);
    await running.host.started(1);
    expect([texts(), (await get('id'))?.state]).toEqual([[text], 'running']);
  },
);

test('the same content runs under a new task ID after its first task ID was canceled', async () => {
  const { send, cancel, running, pause, resume, host } = await cancelQueue(world);
  await pause();
  await send('one', 'text', BY_CONTENT);
  await cancel('one');
  await send('two', 'text', BY_CONTENT);
  await resume();
  await running.settled(2);
  expect(host.runs).toMatchObject([{ items: [{ task_id: 'two' }] }]);
});

test('an older node still cancels the next task with an unknown key, and now also a queued task with a known one', async () => {
  const { send, cancel, running, pause, resume, texts } = await cancelQueue(world);
  await send('known');
  await running.settled(1);
  await pause();
  await send('known', 'again');
  for (const name of ['known', 'ahead']) await cancel(name, {}, OLDER_NODE);
  await send('ahead');
  await resume();
  await running.settled(3);
  expect(texts()).toEqual(['known']);
});

test.each([
  ['in whole seconds', () => ({ timestamp: Math.floor(Date.now() / 1000) })],
  [
    'in whole seconds, with one message ID',
    () => ({ timestamp: Math.floor(Date.now() / 1000), messageId: 'id' }),
  ],
  ['by x-send-order', () => ({ headers: { [HEADER.sendOrder]: String(Date.now() * 1000) } })],
  ['not at all', () => ({})],
])(
  'of two equal messages that are dated %s, only the one after the Cancel runs',
  async (_how, properties) => {
    const { cancel, running, pause, resume, host } = await cancelQueue(world);
    const publish = (type: string) =>
      world.plain.publish('work', { task_id: 'id', intent: 'work' }, { ...properties(), type });
    await pause();
    await publish('before');
    await cancel('id');
    await publish('after');
    await resume();
    await running.settled(2);
    expect(host.runs).toMatchObject([{ items: [{ swarm: { message: { type: 'after' } } }] }]);
  },
);

test.each([
  ['task ID', 'id', 'other'],
  ['key', 'other', 'id'],
])(
  'a pending Cancel covers only the first undated message, even if that has only the %s',
  async (_name, taskId, key) => {
    const body = { task_id: 'id', intent: 'work' };
    const { cancel, running, host } = await cancelQueue(world);
    await cancel('id');
    const headers = { [HEADER.idempotencyKey]: key };
    await world.plain.publish('work', { ...body, task_id: taskId }, { headers });
    await running.settled(1);
    await world.plain.publish('work', body, { type: 'second' });
    await running.settled(2);
    expect(host.runs).toMatchObject([{ items: [{ swarm: { message: { type: 'second' } } }] }]);
  },
);

test('a ref is refused without Key Type, and cancels all of its tasks with it', async () => {
  const { send, cancel, running, get } = await cancelQueue(world, {}, failing());
  for (const id of ['a', 'b']) await send(id, id, { ref: 'orders/1' });
  await running.settled(2);
  await expect(cancel('orders/1')).rejects.toThrow('Key Type is required');
  expect(await get('a')).toMatchObject({ state: 'retrying' });
  await cancel('orders/1', { kinds: ['ref'] });
  expect([await get('a'), await get('b')]).toMatchObject([
    { state: 'canceled' },
    { state: 'canceled' },
  ]);
});

describe('if tenants or API clients share a task ID', () => {
  test.each([
    ['the tenant that it names', { scope: { tenant: ' red ' } }, ['blue', 'none']],
    ['the tasks without a tenant', { scope: { tenant: '' } }, ['red', 'blue']],
    [
      'the tenant of its own task, and no tenant',
      { caller: { tenant: 'red', client: '' } },
      ['blue'],
    ],
  ])('Cancel can keep to %s', async (_what, query, expected) => {
    const { send, cancel, running, pause, resume, texts } = await cancelQueue(world);
    await pause();
    for (const tenant of ['red', 'blue', undefined])
      await send('id', tenant ?? 'none', { tenant, ...BY_CONTENT });
    await cancel('id', query);
    await resume();
    await running.settled(3);
    expect(texts()).toEqual(expected);
  });

  test('Cancel keeps to the tenant of the task that it finds, and asks if it finds several', async () => {
    const { send, cancel, running, pause, resume, get } = await cancelQueue(world, {}, failing());
    await send('id', 'red', { tenant: 'red', ...BY_CONTENT });
    await running.settled(1);
    await pause();
    const { key } = await send('id', 'blue', { tenant: 'blue', ...BY_CONTENT });
    await cancel('id');
    await resume();
    await running.settled(2);
    await expect(cancel('id')).rejects.toThrow('Tenant is required');
    expect(await get(key)).toMatchObject({ state: 'retrying' });
  });

  test('Cancel keeps to the API client that it names', async () => {
    const { cancel, running, pause, resume, texts } = await cancelQueue(world);
    await pause();
    for (const text of ['crm', 'shop']) {
      const headers = {
        [HEADER.client]: [text],
        [HEADER.idempotencyKey]: `${text}/id`,
        [HEADER.firstSeen]: new Date().toISOString(),
      };
      await world.publishSigned('work', { task_id: 'id', intent: 'work', data: { text } }, headers);
    }
    await cancel('id', { scope: { client: 'shop' } });
    await resume();
    await running.settled(2);
    expect(texts()).toEqual(['crm']);
  });
});

test('the CLI and the dashboard cancel tasks that are still in RabbitMQ', async () => {
  const { send, running, pause, resume, texts } = await cancelQueue(world);
  await pause();
  for (const id of ['cli', 'dashboard', 'kept']) await send(id, id, BY_CONTENT);
  const cli = (...flags: string[]) =>
    runCli(['task', 'cli', '--cancel', ...flags, ...redisOf(world)]);
  expect(await cli()).toMatchObject({ code: 1, out: expect.stringContaining('add --queue') });
  expect(await cli('--queue', 'work')).toMatchObject({
    code: 0,
    out: expect.stringContaining(': pending'),
  });
  await (await openDashboard()).post('cancel-by-id', { queue: 'work', key: ' dashboard ' });
  await resume();
  await running.settled(3);
  expect(texts()).toEqual(['kept']);
});

test.each([
  ['trigger', LAST_RELEASE],
  ['Cancel', LAST_RELEASE],
  ['Cancel', '1.2.0'],
])(
  'a queued task is canceled by its task ID if the %s is of release %s',
  async (older, version) => {
    const release = await loadRelease(version);
    const queue = await cancelQueue(world, {}, undefined, older === 'trigger' ? release : {});
    await queue.running.close();
    await queue.send('id', 'before', BY_CONTENT);
    if (older === 'trigger') await queue.cancel('id');
    else {
      const { withRedis, cancelByName } = release.engine;
      await withRedis(world.redis, (redis) =>
        cancelByName(redis, { queueId: queue.queueId, key: 'id' }, ['task_id'], false),
      );
    }
    await queue.send('id', 'after', BY_CONTENT);
    await (await queue.consume()).settled(2);
    expect(queue.texts()).toEqual(['after']);
  },
);

describe('a task that is sent again', () => {
  test.each([
    ['runs after its dead letter', true, 'other', 2],
    ['is a duplicate if a retry of its sender sends it', true, 'first', 1],
    ['is a duplicate for a trigger before version 4', undefined, 'other', 1],
  ])('%s, as Dispatch predicts', async (_what, runsResends, sender, runs) => {
    const { send, running, host } = await cancelQueue(
      world,
      { ...NO_RETRY, runsResends },
      failing(),
    );
    await send('id', 'text', {}, 'first');
    await running.settled(1);
    const { duplicate = false } = await send('id', 'text', {}, sender);
    await running.settled(2);
    expect([host.runs.length, duplicate]).toEqual([runs, runs === 1]);
  });

  test('stays a duplicate if it was sent before the dead letter', async () => {
    const { send, running, host, pause, resume } = await cancelQueue(
      world,
      { ...NO_RETRY, runsResends: true, prefetch: 1 },
      failing(),
    );
    await pause();
    for (const sender of ['first', 'other']) await send('id', 'text', {}, sender);
    await resume();
    await running.settled(2);
    expect(host.runs).toHaveLength(1);
  });

  test.each([
    ['runs if that sender canceled it', 'sender', 2],
    ['stays canceled if an operator canceled it', undefined, 1],
  ])('by a retry of its sender %s', async (_what, by, runs) => {
    const { send, cancel, running, host } = await cancelQueue(
      world,
      { runsResends: true },
      failing(),
    );
    await send('id', 'text', {}, 'sender');
    await running.settled(1);
    await cancel('id', {}, { by });
    await send('id', 'text', {}, 'sender');
    await running.settled(2);
    expect(host.runs).toHaveLength(runs);
  });

  test.each(['dead_lettered', 'canceled'])(
    'runs as a chat message whose task was %s',
    async (end) => {
      const conversation = { from: 'data.chat', quietMs: 0 };
      const options = { conversation, runsResends: true, ...(end === 'dead_lettered' && NO_RETRY) };
      const { send, cancel, host, get } = await cancelQueue(world, options, failing());
      await send('id', 'text', { data: { chat: 'ada' } });
      await host.started(1);
      if (end === 'canceled') await cancel('id');
      await eventually(async () => expect((await get('id'))?.state).toBe(end));
      expect(await send('id', 'text', { data: { chat: 'ada' } })).not.toHaveProperty('duplicate');
      await host.started(2);
    },
  );
});
