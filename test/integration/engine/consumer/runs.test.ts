import { failingRuns, failure } from '../../../support/engine/failingRuns';
import { eventually } from '../../../support/time/until';
import { NO_RETRY, TestHost, useServers } from '../../../support/engine/world';
import { HOUR_MS } from '../../../../src/base/core/time';

const world = useServers();

const publish = (...ids: string[]) =>
  Promise.all(
    ids.map((id) => world.plain.publish('work', { task_id: id, intent: 'x' }, { messageId: id })),
  );

test('a batch has at most Batch Size tasks, and a partial batch starts after the batch wait time', async () => {
  const { host, settled } = await world.consume({ prefetch: 10, batchSize: 4, batchWaitMs: 50 });
  const ids = ['1', '2', '3', '4', '5', '6'];
  await publish(...ids);
  await settled(6);
  expect(host.runs.flatMap(({ items }) => items.map(({ task_id: id }) => id)).sort()).toEqual(ids);
  expect(Math.max(...host.runs.map(({ items }) => items.length))).toBeLessThanOrEqual(4);
});

describe('with batches per tenant', () => {
  const options = { batchesPerTenant: true, batchSize: 4, batchWaitMs: HOUR_MS };
  /** Sends one task per character, which names its tenant. A dash stands for no tenant. */
  async function batchesOf(tenants: string, more: object): Promise<string[]> {
    const { host, settled } = await world.consume({ ...options, ...more });
    for (const [at, name] of Array.from(tenants).entries()) {
      const task = { task_id: `${name}${at}`, intent: 'x', ...(name !== '-' && { tenant: name }) };
      await world.plain.publish('work', task);
    }
    await settled(tenants.length);
    return host.runs.map(({ items }) => items.map(({ task_id: id }) => id).join(' '));
  }

  test('interleaved tenants get full batches in their order, as do tasks without a tenant', async () => {
    const batches = await batchesOf('ab-ab-ab-ab-', { prefetch: 40 });
    expect(batches).toEqual(['a0 a3 a6 a9', 'b1 b4 b7 b10', '-2 -5 -8 -11']);
  });

  test('more tenants than slots do not wait for the batch wait time', async () => {
    expect(await batchesOf('abcdefghijklmnop', { prefetch: 4 })).toHaveLength(16);
  });

  test("a batch is full at the tenant's concurrency limit", async () => {
    const batches = await batchesOf('aaaabb----', { prefetch: 40, tenantAtOnce: 2 });
    expect(batches.sort()).toEqual(['-6 -7 -8 -9', 'a0 a1', 'a2 a3', 'b4 b5']);
  });
});

test('after a batch fails, each task reruns individually and only the faulty task is dead-lettered', async () => {
  const host = new TestHost((items) =>
    items.some(({ task_id: id }) => id === '2') ? failure() : { kind: 'succeeded' },
  );
  const options = { batchSize: 3, batchWaitMs: HOUR_MS, ...NO_RETRY };
  const { settled } = await world.consume(options, host);
  await publish('1', '2', '3');
  const results = (await settled(3)).map(({ messageId, result }) => [messageId, result.kind]);
  expect(Object.fromEntries(results)).toEqual({ 1: 'done', 2: 'dead_lettered', 3: 'done' });
  expect(host.runs.map(({ items }) => items.length)).toEqual([3, 1, 1, 1]);
  const attempts = host.runs.flatMap(({ items }) => items.map(({ swarm }) => swarm.attempt));
  expect(new Set(attempts)).toEqual(new Set([1]));
});

test('a task whose execution exceeds Task Timeout is dead-lettered, and the next task starts', async () => {
  const host = new TestHost(([item]) =>
    item?.task_id === 'silent' ? undefined : { kind: 'succeeded' },
  );
  const { settled } = await world.consume({ prefetch: 1, taskTimeoutMs: 1000, ...NO_RETRY }, host);
  await publish('silent');
  await host.started(1);
  await publish('next');
  const results = (await settled(2)).map(({ result }) => result);
  expect(results).toEqual([{ kind: 'dead_lettered', reason: 'run_timeout' }, { kind: 'done' }]);
});

test.each([
  ['is dead-lettered', NO_RETRY, 'dead_lettered'],
  ['waits for its retry', { retry: { baseMs: 6000, factor: 1 } }, 'retried'],
])(
  'a timed-out task that %s is marked as done if its execution later succeeds',
  async (_how, options, kind) => {
    const host = new TestHost(() => undefined);
    const { settled } = await world.consume({ taskTimeoutMs: 1000, ...options }, host);
    await publish('late');
    expect((await settled(1))[0]?.result).toMatchObject({ kind });
    host.runs[0]?.end({ kind: 'succeeded' });
    const [key = ''] = await world.keys.tasks();
    await eventually(async () => expect((await world.keys.hash(key)).state).toBe('done'));
    if (kind === 'retried') {
      expect((await settled(2))[1]?.result).toEqual({ kind: 'dropped', state: 'done' });
    }
    expect(host.runs).toHaveLength(1);
  },
);

test('a corrected task with the key of a dead-lettered task runs as attempt 1', async () => {
  const { host, settled } = await world.consume(NO_RETRY, failingRuns(1));
  const task = { task_id: 'a', intent: 'x' };
  await world.plain.publish('work', { ...task, ref: 'pg:wrong' }, { messageId: 'm1' });
  await settled(1);
  await world.plain.publish('work', { ...task, ref: 'pg:right' }, { messageId: 'm2' });
  expect((await settled(2))[1]?.result).toEqual({ kind: 'done' });
  expect(host.runs[1]?.items[0]).toMatchObject({ ref: 'pg:right', swarm: { attempt: 1 } });
});
