import { storePayload } from '../../../../../src/engine/payloads/payloads';
import { describeTasks } from '../../../../../src/engine/tasks/lists/describeTasks';
import {
  commonError,
  listTenants,
  matchingTasks,
} from '../../../../../src/engine/tasks/lists/listTasks';
import { ListWriter } from '../../../../../src/engine/tasks/lists/listWriter';
import { MAX_LISTED } from '../../../../../src/engine/tasks/lists/relist';
import { runOf } from '../../../../support/engine/engineClient';
import { eventually, until } from '../../../../support/time/until';
import { NO_RETRY, TestHost, useServers } from '../../../../support/engine/world';
import { failed, indexedQueue } from '../indexedQueue';

const world = useServers();

describe('a task is listed under its current state', () => {
  test.each(['writes', 'dies before it writes'])(
    'after each state change, when the consumer %s its list updates to Redis',
    async (consumer) => {
      if (consumer !== 'writes') jest.spyOn(ListWriter.prototype, 'changed').mockReturnValue();
      const { host, publish, listed, running, cancel, client } = await indexedQueue(world);
      const ids = ['done', 'retry-1', 'retry-2', 'run', 'wait-1', 'wait-2'];
      for (const id of ids) await publish(id);
      await host.started(6);
      await eventually(async () =>
        expect((await listed().catch(() => undefined))?.running?.length).toBe(6),
      );
      (await runOf(host, 'done')).end();
      for (const id of ['retry-1', 'retry-2']) (await runOf(host, id)).end(failed('no'));
      for (const id of ['wait-1', 'wait-2']) (await runOf(host, id)).end({ kind: 'waiting' });
      await running.settled(5);
      expect(await listed()).toEqual({
        running: ['run'],
        done: ['done'],
        retrying: ['retry-1', 'retry-2'],
        waiting: ['wait-1', 'wait-2'],
      });

      for (const id of ['run', 'retry-1', 'wait-1', 'never-sent']) await cancel(id);
      for (const id of ['retry-2', 'wait-2'])
        await client.complete((await runOf(host, id)).delivery, 1);
      expect(await listed()).toEqual({
        done: ['done', 'retry-2', 'wait-2'],
        canceled: ['retry-1', 'run', 'wait-1'],
      });
    },
  );

  test('when it reuses the key of a finished task and is later replayed', async () => {
    const { host, publish, listed, running, client, list, input, storedInput } = await indexedQueue(
      world,
      NO_RETRY,
    );
    await publish('first', { idempotency_key: 'k', tenant: 'acme', data: { title: 'Old' } });
    (await runOf(host, 'first')).end();
    await running.settled(1);
    await storedInput('k');
    await publish('second', { idempotency_key: 'k' });
    await eventually(async () => expect((await list('running')).count).toBe(1));
    expect(await listed()).toEqual({ running: ['second'] });
    expect((await list('running')).rows).toMatchObject([{ name: 'second', tenant: undefined }]);
    expect(await input('k')).toBeUndefined();
    (await runOf(host, 'second')).end(failed('no'));
    await running.settled(2);
    expect(await listed()).toEqual({});
    await client.replay('work', {});
    await host.started(3);
    host.runs[2]?.end({ kind: 'succeeded' });
    await running.settled(3);
    expect(await listed()).toEqual({ done: ['second'] });
    await world.keys.client.del(await world.keys.tasks());
    expect(await listed()).toEqual({});
  });

  test('with its display name, even if it was cancelled before its message arrived', async () => {
    const { publish, cancel, list } = await indexedQueue(world);
    await cancel('k');
    await publish('late', { idempotency_key: 'k', data: { subject: 'Refund' } });
    const row = await until('It is listed', async () => (await list('canceled')).rows[0]);
    expect(row).toMatchObject({ key: 'k', taskId: 'late', name: 'Refund', attemptsUsed: 0 });
  });

  test('when it is a batch of chat messages or a child in a group', async () => {
    const conversation = { from: 'data.chat', quietMs: 100 };
    const { publish, list, client } = await indexedQueue(world, { conversation }, new TestHost());
    await publish('m1', { data: { chat: 'ada', text: 'Where is my parcel?' } });
    await eventually(async () => expect((await list('done')).count).toBe(1));
    await client.runInParallel('work', ['Poland'], { execution: '1', node: 'n' });
    await eventually(async () => expect((await list('done')).count).toBe(2));
    expect((await list('done')).rows).toMatchObject([
      { name: 'Poland', group: expect.any(String) as string },
      { name: 'Where is my parcel?', taskId: 'ada' },
    ]);
  });
});

test('the tasks of several queues form one list that can be paginated and filtered', async () => {
  const host = new TestHost(([item]) =>
    failed(
      `HTTP ${item?.task_id === 't2' ? 503 : 401}: request ${item?.task_id} failed`,
      'AI Agent',
    ),
  );
  const one = await indexedQueue(world, {}, host);
  const other = await indexedQueue(world, { queue: 'other' }, host);
  const both = [one.queueId, other.queueId];
  for (const [at, subject] of [
    'Refund für Öl',
    'Login İstanbul',
    'Invoice ISPARTA Straße',
    'Refund again',
  ].entries()) {
    const { publish, running } = at % 2 === 0 ? one : other;
    await publish(`t${at}`, {
      tenant: at < 3 ? 'acme' : 'hooli',
      ref: 'https://a.test/?token=hunter22',
      data: { subject },
    });
    await running.settled(Math.floor(at / 2) + 1);
  }
  const keys = async (query: Parameters<typeof one.list>[1]) =>
    (await one.list('retrying', query, both)).rows.map(({ key }) => key);
  expect(await keys({ offset: 1, limit: 2 })).toEqual(['t1', 't2']);
  expect(await keys({ order: 'desc', limit: 3 })).toEqual(['t3', 't2', 't1']);
  expect(await keys({ text: ' öl  REFUND ' })).toEqual(['t0']);
  expect(await keys({ text: 'istanbul' })).toEqual(['t1']);
  expect(await keys({ text: 'ısparta STRASSE' })).toEqual(['t2']);
  expect(await keys({ text: 'refund', tenant: 'hooli' })).toEqual(['t3']);
  expect(await keys({ text: 'refund', mayReadInput: false })).toEqual([]);
  expect(await keys({ text: 'hunter22' })).toEqual([]);
  expect(JSON.stringify(await one.list('retrying', { mayReadInput: false }, both))).not.toMatch(
    /Refund|hunter22/,
  );
  expect(await one.list('retrying', { text: '401', limit: 1 }, both)).toMatchObject({
    count: 3,
    rows: [
      {
        name: 'Refund für Öl',
        attemptsUsed: 1,
        lastError: { node: 'AI Agent' },
      },
    ],
  });
  await one.withRedis(async (redis) => {
    const error = await commonError(redis, both);
    expect(error).toMatchObject({ count: 3, total: 4, isCapped: false });
    const { tasks } = await matchingTasks(redis, both, {
      state: 'retrying',
      error: error?.cause,
      mayReadInput: false,
    });
    expect((await describeTasks(redis, tasks)).map(({ name }) => name)).toEqual(['t0', 't1', 't3']);
    expect(await listTenants(redis, both)).toEqual(['acme', 'hooli']);
  });
});

test('after a burst of 1,500 tasks with some reused keys, every task and tenant is listed', async () => {
  // The periodic repair would hide a wrong entry.
  jest.spyOn(ListWriter.prototype, 'repairJob').mockReturnValue({ run: () => Promise.resolve() });
  const host = new TestHost(([item]) =>
    item?.intent === 'slow' ? undefined : { kind: 'succeeded' },
  );
  const { publish, withRedis, queueId } = await indexedQueue(world, { prefetch: 100 }, host);
  const burst = Array.from({ length: 1500 }, (_, n) => [
    publish(`t${n}`, { tenant: `tenant ${Math.floor(n / 50)}` }),
    ...(n % 100 === 99 ? [publish(`t${n}`, { intent: 'slow' })] : []),
  ]);
  await Promise.all(burst.flat());
  await host.started(1515);
  // Read the sizes directly from Redis, because `listTasks` would repair stale entries and hide errors.
  const sizes = () =>
    withRedis(async ({ client, keys }) => {
      const done = await client.zrange(keys.taskList(queueId, 'done'), 0, -1);
      const running = await client.zrange(keys.taskList(queueId, 'running'), 0, -1);
      // A task whose key was reused may appear in both lists. Its stale `done` entry stays until `listTasks` removes
      // it.
      const finished = done.filter((key) => !running.includes(key));
      return [finished.length, running.length, await client.zcard(keys.listedTenants(queueId))];
    });
  await eventually(async () => expect(String(await sizes())).toBe('1485,15,30'));
});

test('a task that is evicted from a full task list can still be found by its ID', async () => {
  const host = new TestHost(([item]) =>
    item?.task_id === 'slow' ? undefined : { kind: 'succeeded' },
  );
  const { publish, list, input, storedInput, get, withRedis, queueId } = await indexedQueue(
    world,
    {},
    host,
  );
  await publish('slow', { data: { n: -1 } });
  const count = MAX_LISTED + 500;
  await Promise.all(
    Array.from({ length: count }, (_, n) =>
      publish(`t${n}`, { idempotency_key: `k${n}`, ref: 'shared', data: { n } }),
    ),
  );
  await host.started(count + 1);
  await eventually(async () => {
    expect((await list('done')).isCapped).toBe(true);
    expect((await list('running')).count).toBe(1);
  });
  await publish('last', { data: { n: count } });
  await storedInput('last');
  expect(await list('done')).toMatchObject({ count: MAX_LISTED, isCapped: true });
  expect(await list('done', { text: 'k0' })).toMatchObject({ count: 0, isCapped: true });
  expect(await get('t0')).toMatchObject({ key: 'k0', state: 'done' });
  expect([await input('slow'), await input('k0')]).toMatchObject([{ value: { n: -1 } }, undefined]);
  await expect(get('shared')).rejects.toThrow('is the ref of more than 10 tasks');
  await withRedis(async ({ client, keys }) => {
    const { inputs, inputOrder: order } = keys.inputs(queueId);
    const ref = keys.idIndex(queueId, 'ref', 'shared');
    expect([await client.hlen(inputs), await client.zcard(order)]).toEqual([2000, 2000]);
    expect(await client.strlen(ref)).toBeLessThan(400);
    for (const key of [
      inputs,
      order,
      ref,
      keys.taskList(queueId, 'done'),
      keys.taskList(queueId, 'running'),
    ]) {
      expect(await client.pttl(key)).toBeGreaterThan(0);
    }
  });
});

test("a join task is named after its group, not after the errors of the group's children", async () => {
  const { publish, list } = await indexedQueue(world);
  await publish('join-report-0123abcd', { data: { failed: [{ message: 'no such page' }] } });
  const row = await until('It is listed', async () => (await list('running')).rows[0]);
  expect(row.name).toBe('Join of report');
});

describe('the input of a task', () => {
  test('is truncated and has its secrets masked when it is stored from a large payload', async () => {
    const { send, withRedis, storedInput, list } = await indexedQueue(world);
    const value = { text: 'word '.repeat(9000), password: 'hunter2', title: 'Contract' };
    const { claim } = await withRedis((redis) => storePayload(redis, { kind: 'json', value }));
    const { key } = await send({ ref: claim });
    expect(await storedInput(key)).toMatchObject({
      value: { payload: { password: '***', title: 'Contract' } },
      isTruncated: true,
      bytes: JSON.stringify({ payload: value }).length,
    });
    expect((await list('running')).rows).toMatchObject([{ name: 'Contract' }]);
  });

  test('is not stored if input storage is disabled on the trigger', async () => {
    const { publish, running, list, input } = await indexedQueue(world, {}, new TestHost(), {});
    await publish('a', { data: { title: 'Private' } });
    await running.settled(1);
    await running.idle();
    expect((await list('done')).rows).toMatchObject([{ name: 'a' }]);
    expect(await input('a')).toBeUndefined();
  });
});
