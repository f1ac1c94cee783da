import { withRedis } from '../../../src/base/redis/client';
import { queueIdOfQueue } from '../../../src/engine/queues/queues';
import { cancelTask } from '../../../src';
import {
  child,
  CHILDREN,
  childrenOf,
  declareQueue,
  disconnectsAfter,
  FAILED,
  fanOutFrom,
  backlogKeyIn,
  groupOf,
  hostOf,
  PARENTS,
  report,
  startParents,
  SUCCEEDED,
  untilJoinEnded,
} from '../../support/engine/groups';
import { useServers } from '../../support/engine/world';

const world = useServers();
beforeEach(() => declareQueue(world, CHILDREN));

test('a group whose children all succeed sends one join and lists their results in order', async () => {
  const parents = await startParents(world, { count: 25 });
  const host = hostOf(async (item) => {
    await report(world, item, { kind: 'complete', result: { of: item.ref } });
    return SUCCEEDED;
  });
  await world.consume({ queue: CHILDREN, prefetch: 7 }, host);
  await untilJoinEnded(world, parents);
  const id = await parents.group;
  expect(backlogKeyIn(await parents.join())).toEqual({
    id,
    closed_by: 'all',
    total: 25,
    done: 25,
    dead_lettered: 0,
    canceled: 0,
    unpublished: 0,
    open: 0,
    failures: [],
  });
  expect(await groupOf(world, id)).toMatchObject({
    state: 'closed',
    joined_at: expect.any(String),
    done: 25,
    late: 0,
  });
  const all = [...(await childrenOf(world, id, 0, 10)), ...(await childrenOf(world, id, 10, 100))];
  expect(all.map(({ index, state, result }) => [index, state, result])).toEqual(
    Array.from({ length: 25 }, (_, index) => [index, 'done', { of: `pg:documents/${index}` }]),
  );
  expect(host.runs).toHaveLength(25);
  expect(parents.host.runs).toHaveLength(2);
});

test('the join lists dead-lettered, cancelled and unpublished children with their reasons', async () => {
  const parents = await startParents(world, {
    count: 4,
    request: (index) =>
      index === 3 ? { ...child(3), to: { kind: 'queue', queue: 'nobody' } } : child(index),
  });
  const id = await parents.group;
  const queueId = await withRedis(world.redis, (redis) => queueIdOfQueue(redis, PARENTS));
  const [, second] = await childrenOf(world, id);
  const place = { queueId: queueId.replace(PARENTS, CHILDREN), key: second?.key ?? '' };
  await withRedis(world.redis, (redis) => cancelTask(redis, place));
  await world.consume(
    { queue: CHILDREN },
    hostOf(async ({ ref }) => Promise.resolve(ref === 'pg:documents/0' ? FAILED : SUCCEEDED)),
  );
  const group = backlogKeyIn(await parents.join());
  expect(group).toMatchObject({
    closed_by: 'all',
    done: 1,
    dead_lettered: 1,
    canceled: 1,
    unpublished: 1,
  });
  expect((group?.failures as { index: number }[]).sort((a, b) => a.index - b.index)).toEqual([
    {
      index: 0,
      end: 'dead_lettered',
      reason: 'execution_failed',
      message: 'there is no such page',
    },
    { index: 1, end: 'canceled' },
    expect.objectContaining({ index: 3, end: 'unpublished', reason: 'unroutable' }),
  ]);
});

test('a child that is sent three times is counted once', async () => {
  const parents = await startParents(world, { count: 5 });
  await parents.group;
  const messages = await world.plain.take(CHILDREN, 5);
  for (const { body, properties } of messages) {
    const { headers, type } = properties;
    for (const copy of ['a', 'b', 'c']) {
      const messageId = `${String(properties.messageId)}-${copy}`;
      await world.plain.publish(CHILDREN, body, { headers, type, messageId });
    }
  }
  const children = await world.consume({ queue: CHILDREN, prefetch: 3 });
  await children.settled(15);
  expect(backlogKeyIn(await parents.join())).toMatchObject({ done: 5, total: 5 });
  expect(children.host.runs).toHaveLength(5);
});

test('the next attempt completes an interrupted fan-out with the originally planned children', async () => {
  let runs = 0;
  const host = hostOf(async (item) => {
    if (item.intent === 'join') return SUCCEEDED;
    runs += 1;
    const first = { count: 10, publisher: disconnectsAfter(4), more: { dispatch: { window: 1 } } };
    const again = { count: 2, request: () => ({ ...child(0), intent: 'another plan' }) };
    return await fanOutFrom(world, item, runs === 1 ? first : again).then(
      () => SUCCEEDED,
      (error: unknown) => ({ kind: 'failed', error: error as Error }),
    );
  });
  const parents = await world.consume({ queue: PARENTS, retry: { baseMs: 100 } }, host);
  await world.plain.publish(PARENTS, { task_id: 'master', intent: 'research' });
  await host.started(2);
  await parents.event('settled', ({ result }) => result.kind === 'done');
  const messages = await world.plain.take(CHILDREN, 10);
  await world.plain.waitForDepth(CHILDREN, 0);
  const refs = messages.map(({ body }) => (body as { ref: string }).ref);
  expect(refs.sort()).toEqual(Array.from({ length: 10 }, (_, at) => `pg:documents/${at}`));
});
