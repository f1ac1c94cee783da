import { UnavailableError } from '../../../../../src/base/core/errors';
import { type AcceptedTask, Intake } from '../../../../../src/server/intake/intake';
import { intakeSchema } from '../../../../../src/server/intake/intakeSettings';
import { searchTasks } from '../../../../../src/engine/tasks/lookup/locate';
import { IdWriter } from '../../../../../src/engine/tasks/lifecycle/idWriter';
import { redisOf, runCli } from '../../../../support/clients/cli';
import { itemsOf, runOf } from '../../../../support/engine/engineClient';
import { startRedisCluster } from '../../../../support/servers/redisCluster';
import { loadRelease } from '../../../../support/releases/release';
import { eventually, until } from '../../../../support/time/until';
import { newWorld, TestHost, useServers } from '../../../../support/engine/world';
import { failed, indexedQueue } from '../indexedQueue';

const world = useServers();
const CHAT = { conversation: { from: 'data.chat', quietMs: 100 } };
const ran = (host: TestHost) => itemsOf(host).map(({ task_id }) => task_id);

describe('a task is found', () => {
  test('by any of its identifiers, through both the engine and the CLI', async () => {
    const { send, get, running } = await indexedQueue(world, {}, new TestHost());
    const ref = `s3://{bücher}/a b\n:task:${'x'.repeat(900)}`;
    const { key } = await send({ taskId: 'doc-42', ref });
    await running.settled(1);
    const duplicate = await send({ ref });
    await running.settled(2);
    for (const name of [key, 'doc-42', ' doc-42\n', ref, duplicate.task_id]) {
      expect(await get(name)).toMatchObject({ key, state: 'done' });
      const { out } = await runCli(['task', name, '--json', ...redisOf(world)]);
      expect(JSON.parse(out)).toMatchObject([{ key, queue: 'work', state: 'done' }]);
    }
    expect(await get('doc-4')).toBeUndefined();
  });

  test('by its key, even if another task uses the same string as its task ID', async () => {
    const { publish, find, running, withRedis, queueId } = await indexedQueue(
      world,
      {},
      new TestHost(),
    );
    await publish('old', { idempotency_key: 'x', ref: 'old-ref' });
    await running.settled(1);
    await publish('new', { idempotency_key: 'x' });
    await publish('x', { idempotency_key: 'y' });
    await publish('z', { ref: 'x' });
    await running.settled(4);
    const found = [
      find('x'),
      find('x', ['task_id']),
      find('x', ['ref']),
      find('z', ['task_id']),
      find('old'),
      find('old-ref'),
    ];
    expect((await Promise.all(found)).map((match) => match?.key)).toEqual([
      'x',
      'y',
      'z',
      'z',
      undefined,
      undefined,
    ]);
    const { matches } = await withRedis((redis) => searchTasks(redis, [queueId], 'x'));
    expect(matches.map(({ by }) => by)).toEqual(['key', 'task_id', 'ref']);
  });

  test('by the ID that Run in Parallel gave it', async () => {
    const { client, running, get } = await indexedQueue(world, {}, new TestHost());
    const run = () =>
      client.runInParallel('work', ['Poland', 'Spain'], { execution: '1', node: 'n' });
    const early = await run();
    await running.settled(2);
    const children = early || (await until('The group is closed', run));
    expect(children).toHaveLength(2);
    for (const { task_id, key } of children)
      expect(await get(task_id)).toMatchObject({ key, state: 'done' });
  });

  test('by its task ID when it was sent through the HTTP API', async () => {
    const { running, get } = await indexedQueue(world, {}, new TestHost());
    const { queues } = intakeSchema.parse({ queues: { work: { strict: true } }, clients: {} });
    const intake = await Intake.open(queues, world.broker, world.redis);
    try {
      const [own] = await intake.accept('work', [{ task_id: '7', intent: 'x', delay: 600 }], {
        client: 'shop',
      });
      await intake.accept('work', [{ task_id: 'shop/7', intent: 'x' }], { client: 'crm' });
      await running.settled(1);
      expect(await get('shop/7')).toMatchObject({ key: 'crm/shop/7', state: 'done' });
      expect(await intake.status((own as AcceptedTask).statusToken)).toMatchObject({
        state: 'queued',
      });
    } finally {
      await intake.close();
    }
  });

  test('by ID as soon as its execution starts, even if the first index write fails', async () => {
    jest
      .spyOn(IdWriter.prototype, 'add')
      .mockRejectedValueOnce(new UnavailableError('disconnected', 'Lost.', 'Wait.'));
    const { send, get, host } = await indexedQueue(world);
    const { task_id } = await send({ ref: 'a' });
    await host.started(1);
    expect(await get(task_id)).toMatchObject({ state: 'running', crashes: 0 });
  });

  test("by ID while it is held back by its tenant's concurrency limit", async () => {
    const { send, get, host } = await indexedQueue(world, { tenantAtOnce: 1 });
    await send({ tenant: 'acme', ref: 'a' });
    await host.started(1);
    const { task_id } = await send({ tenant: 'acme', ref: 'b' });
    expect(await until('It is known', () => get(task_id))).toMatchObject({ waits_for: 'tenant' });
  });

  test('by the ID of a single chat message, even if a later message has the same key', async () => {
    const { send, get, host } = await indexedQueue(world, CHAT);
    const data = { chat: 'ada', text: 'yes' };
    const first = await send({ data });
    (await runOf(host, 'ada')).end();
    const second = await send({ data });
    await host.started(2);
    expect(second.key).toBe(first.key);
    const reports = await Promise.all([first.task_id, second.task_id, second.key, 'ada'].map(get));
    expect(reports.map((report) => report?.state)).toEqual([
      'done',
      'running',
      'running',
      'running',
    ]);
  });

  test("by ID for as long as its record exists, even if the record's TTL is extended", async () => {
    const { publish, host, running, cancel, withRedis, queueId } = await indexedQueue(world, {
      deduplicationMs: 60_000,
      retry: { baseMs: 80_000_000, capMs: 80_000_000 },
    });
    const ids = ['done', 'retry', 'wait', 'cancel', 'early'];
    await cancel('k-early');
    for (const id of ids) await publish(id, { idempotency_key: `k-${id}` });
    await host.started(4);
    (await runOf(host, 'done')).end();
    (await runOf(host, 'retry')).end(failed('no'));
    (await runOf(host, 'wait')).end({ kind: 'waiting' });
    await cancel('k-cancel');
    await running.settled(4);
    await withRedis(async ({ client, keys }) => {
      for (const id of ids) {
        const ofIndex = await client.pttl(keys.idIndex(queueId, 'task_id', id));
        expect([id, ofIndex >= (await client.pttl(keys.task(queueId, `k-${id}`)))]).toEqual([
          id,
          true,
        ]);
      }
    });
  });
});

test('Cancel fails and lists the matching keys if several tasks share the given task ID', async () => {
  const { publish, cancel, get, host } = await indexedQueue(world);
  for (const key of ['a', 'b']) await publish('report', { idempotency_key: key });
  await host.started(2);
  await expect(cancel('report')).rejects.toThrow('"report" is the task ID of 2 tasks');
  const { code, error } = await runCli(['task', 'report', '--cancel', ...redisOf(world)]);
  expect(code).not.toBe(0);
  expect(error).toContain('Use the key of one task instead: "b", "a"');
  await publish('report', { idempotency_key: 'c' });
  await host.started(3);
  for (const key of ['a', 'b', 'c']) expect(await get(key)).toMatchObject({ state: 'running' });
});

describe('Cancel by ID', () => {
  test.each([
    ['one queue', {}],
    ['fair queues', { lanes: 2 }],
  ])(
    'drops a task that is still in RabbitMQ, but not a task sent after the Cancel (%s)',
    async (_name, options) => {
      const { send, publish, cancel, get, host, running, consume } = await indexedQueue(
        world,
        options,
        new TestHost(),
      );
      await running.close();
      await send({ taskId: 'delayed', ref: 'a', delayMs: 300 });
      await send({ taskId: 'by-ref', ref: 'pg:7' });
      await publish('foreign', { idempotency_key: 'k' });
      await publish('own-key');
      for (const id of ['delayed', 'foreign', 'later'])
        expect(await cancel(id)).toMatchObject({ canceled: true, isPending: true });
      await cancel('pg:7', ['ref']);
      await cancel('own-key', ['task_id']);
      await send({ taskId: 'later', ref: 'b' });
      const again = await consume();
      await again.settled(5);
      expect(ran(host)).toEqual(['later']);
      for (const id of ['delayed', 'by-ref', 'foreign', 'own-key'])
        expect(await get(id)).toMatchObject({ state: 'canceled' });
      expect(await get('later')).toMatchObject({ state: 'done' });
      await publish('foreign', { idempotency_key: 'k2' });
      await runOf(host, 'foreign');
    },
  );

  test('drops a queued task even if an earlier cancelled task has the same ID', async () => {
    const { send, cancel, host, running, consume } = await indexedQueue(
      world,
      {},
      new TestHost(() => failed('no')),
    );
    await send({ taskId: 'reminder', ref: 'monday' });
    await running.settled(1);
    await cancel('reminder');
    await running.close();
    await send({ taskId: 'reminder', ref: 'friday' });
    await cancel('reminder');
    expect(await (await consume()).settled(1)).toMatchObject([{ result: { state: 'canceled' } }]);
    expect(host.runs).toHaveLength(1);
  });

  test('drops a task that is blocked by a running task with the same key, and leaves the running task alone', async () => {
    const { publish, cancel, get, host, running } = await indexedQueue(world);
    await publish('first', { idempotency_key: 'k', ref: 'a' });
    const first = await runOf(host, 'first');
    await publish('second', { idempotency_key: 'k', ref: 'b' });
    await running.event('waiting_for_lease');
    await cancel('second');
    expect(await get('first')).toMatchObject({ state: 'running' });
    first.end();
    await running.settled(2);
    expect(ran(host)).toEqual(['first']);
  });

  test('does not drop queued or future tasks by default if the given ID is a ref', async () => {
    const { send, publish, cancel, host, running, consume } = await indexedQueue(
      world,
      {},
      new TestHost(),
    );
    await publish('first', { ref: '42' });
    await running.settled(1);
    await running.close();
    await send({ taskId: 'queued', ref: 'shared' });
    for (const name of ['42', 'shared']) await cancel(name);
    await publish('42');
    await (await consume()).settled(2);
    expect(ran(host).sort()).toEqual(['42', 'first', 'queued']);
  });

  test('cancels every task when the Cancel races with the delivery', async () => {
    const { send, cancel, get } = await indexedQueue(world);
    const states = Array.from({ length: 60 }, async (_, n) => {
      const { task_id, key } = await send({ data: { n } });
      await cancel(task_id);
      return await eventually(async () => expect((await get(key))?.state).toBe('canceled'));
    });
    expect(await Promise.all(states)).toHaveLength(60);
  });

  test("of a dead-lettered task does not cancel its later replay or the replay's retry", async () => {
    const host: TestHost = new TestHost(() =>
      host.runs.length < 3 ? failed('no') : { kind: 'succeeded' },
    );
    const { send, cancel, running, client } = await indexedQueue(
      world,
      { retry: { attempts: 2, baseMs: 200 } },
      host,
    );
    await send({ taskId: 'a', ref: 'r' });
    await running.settled(2);
    expect(await cancel('a')).toMatchObject({ canceled: false, state: 'dead_lettered' });
    await client.replay('work', {});
    expect((await running.settled(4))[3]?.result.kind).toBe('done');
  });

  test('of a chat message drops only that message from its conversation', async () => {
    const { send, cancel, get, host, running, consume } = await indexedQueue(world, CHAT);
    await running.close();
    const { task_id } = await send({ data: { chat: 'ada', text: 'oops' } });
    await send({ data: { chat: 'ada', text: 'hello' } });
    await cancel(task_id);
    await consume();
    expect((await runOf(host, 'ada')).item.data).toMatchObject({ text: 'hello' });
    expect(await get(task_id)).toMatchObject({ state: 'canceled' });
  });
});

test('a task from version 1.1.0 can be found by ID after the current version has retried it', async () => {
  const release = await loadRelease('1.1.0');
  const options = { retry: { baseMs: 200, factor: 1 } };
  const old = await indexedQueue(world, options, undefined, release);
  const { key } = await old.send({ taskId: 'doc-42', ref: 'r' });
  // Fail the attempt while its consumer closes, so that the next consumer gets the retry.
  const run = await runOf(old.host, 'doc-42');
  const closing = old.running.close();
  await world.plain.waitForConsumers('work', 0);
  run.end(failed('no'));
  await closing;
  expect([await old.find(key), await old.find('doc-42')]).toMatchObject([{ key }, undefined]);
  const today = await indexedQueue(world, options);
  await eventually(async () => expect((await today.list('running')).rows[0]?.name).toBe('doc-42'));
  (await runOf(today.host, 'doc-42')).end();
  await today.running.settled(1);
  expect(await today.get('doc-42')).toMatchObject({ key, state: 'done' });
  expect(await today.listed()).toEqual({ done: ['doc-42'] });
});

test('a task can be found by ID during a Redis Cluster slot migration', async () => {
  const cluster = await startRedisCluster();
  const own = await newWorld({ kind: 'cluster', nodes: cluster.nodes });
  try {
    const { send, get, running, listed, storedInput, withRedis, queueId } = await indexedQueue(
      own,
      {},
      new TestHost(),
    );
    await storedInput((await send({ taskId: 'before', ref: 'shared', data: { n: 1 } })).key);
    const list = await withRedis(({ keys }) => Promise.resolve(keys.taskList(queueId, 'done')));
    const move = await cluster.move(list, ((await cluster.ownerOf(list)) + 1) % 3);
    const { key } = await send({ taskId: 'during', ref: 'shared', data: { n: 2 } });
    await running.settled(2);
    expect(await get('during')).toMatchObject({ state: 'done' });
    await move.finish();
    expect(await storedInput(key)).toMatchObject({ value: { n: 2 } });
    expect(await listed()).toEqual({ done: ['before', 'during'] });
    await expect(get('shared')).rejects.toThrow('ref of 2 tasks');
  } finally {
    await own.end();
    await cluster.stop();
  }
});
