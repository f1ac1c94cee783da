import type { DeliveryItem } from '../../../../src/base/domain/host';
import { scheduleCheckScript } from '../../../../src/base/redis/dueSet';
import { Keys } from '../../../../src/base/redis/keys';
import { withRedis } from '../../../../src/base/redis/client';
import {
  reportExecutionEnd,
  reportOutcomeScript,
} from '../../../../src/engine/tasks/outcomes/reportOutcome';
import type { Origin } from '../../../../src/engine/dispatch/request';
import { queueIdOfQueue } from '../../../../src/engine/queues/queues';
import { TestHost, useServers } from '../../../support/engine/world';
import {
  child,
  childIn,
  CHILDREN,
  childrenOf,
  consumeWith,
  backlogKeyIn,
  declareQueue,
  fanOutFrom,
  groupOf,
  hostOf,
  disconnectsAfter,
  FAILED,
  liveToken,
  PARENTS,
  report,
  startParents,
  SUCCEEDED,
  untilJoinEnded,
  type FanOutPlan,
} from '../../../support/engine/groups';

const world = useServers();
beforeEach(() => declareQueue(world, CHILDREN));

/** Moves the deadline of the test's only group into the past, and schedules a check of the group. */
async function passDeadline(): Promise<void> {
  const [, key = '', group = ''] =
    /^(.*\{group\|(.+)\}:group)$/m.exec((await world.keys.keys()).join('\n')) ?? [];
  await world.keys.client.hset(key, 'due', 1);
  await withRedis(world.redis, async (redis) => {
    const queueId = await queueIdOfQueue(redis, PARENTS);
    const check = {
      member: group,
      delayMs: 0,
      ttlMs: 60_000,
      channel: redis.keys.joinsDue(queueId),
    };
    await scheduleCheckScript.run(redis, { set: redis.keys.joins(queueId) }, check);
  });
}

test('with first_success, the first successful child triggers the join task, and queued children are cancelled', async () => {
  const parents = await startParents(world, { count: 6, settings: { joinWhen: 'first_success' } });
  const children = await consumeWith(
    world,
    CHILDREN,
    async ({ ref }) => Promise.resolve(ref === 'pg:documents/1' ? SUCCEEDED : FAILED),
    { prefetch: 1 },
  );
  await children.settled(6);
  expect(children.host.runs).toHaveLength(2);
  expect(backlogKeyIn(await parents.join())).toMatchObject({
    closed_by: 'enough',
    done: 1,
    dead_lettered: 1,
    open: 4,
  });
  const states = (await childrenOf(world, await parents.group)).map(({ state }) => state);
  expect(states).toEqual(['dead_lettered', 'done', 'canceled', 'canceled', 'canceled', 'canceled']);
});

test.each([
  [
    'two have succeeded',
    [SUCCEEDED, SUCCEEDED, FAILED, FAILED],
    { closed_by: 'enough', done: 2, open: 2 },
  ],
  [
    'three have failed',
    [FAILED, FAILED, FAILED, SUCCEEDED],
    { closed_by: 'hopeless', dead_lettered: 3, open: 1 },
  ],
])(
  'if two of four children must succeed, the join task is sent as soon as %s',
  async (_when, ends, counts) => {
    const settings = { joinWhen: 'at_least', atLeast: 2 } as const;
    const parents = await startParents(world, { count: 4, settings });
    const children = await consumeWith(
      world,
      CHILDREN,
      async ({ ref }) => Promise.resolve(ends[Number(String(ref).slice(-1))]),
      { prefetch: 1 },
    );
    expect(backlogKeyIn(await parents.join())).toMatchObject(counts);
    await children.settled(4);
    expect(children.host.runs).toHaveLength(4);
    expect(await groupOf(world, await parents.group)).toMatchObject({
      ...counts,
      late: counts.open,
    });
  },
);

test('if RabbitMQ has lost the join task, redelivering a child sends the join task again', async () => {
  const parents = await startParents(world, { count: 1 });
  const id = await parents.group;
  const [child] = await world.plain.take(CHILDREN, 1);
  const { headers, properties } = child ?? {};
  const deliver = () =>
    world.publishSigned(CHILDREN, child?.body as object, headers ?? {}, properties?.messageId);
  await world.consume({ queue: CHILDREN });
  await deliver();
  await untilJoinEnded(world, parents);
  // Remove all traces of the join from Redis, as if it had never been delivered.
  const { client, prefix } = world.keys;
  await client.hdel(`${prefix}:1:{group|${id}}:group`, 'join_ended');
  const join = (await world.keys.tasks()).find((key) => key.includes(`:join-${id}`));
  expect(await client.del(join ?? '')).toBe(1);
  await deliver();
  expect(await parents.join(2)).toMatchObject({ intent: 'join' });
});

test('the join task is sent at the deadline, and a child that ends afterwards is marked as late', async () => {
  const children = await consumeWith(world, CHILDREN, async ({ ref }) =>
    Promise.resolve(ref === 'pg:documents/2' ? undefined : SUCCEEDED),
  );
  const parents = await startParents(world, { count: 3 });
  await children.settled(2);
  await passDeadline();
  expect(backlogKeyIn(await parents.join())).toMatchObject({
    closed_by: 'deadline',
    done: 2,
    open: 1,
  });
  for (const run of children.host.runs) run.end(SUCCEEDED);
  await children.settled(3);
  const id = await parents.group;
  expect(await groupOf(world, id)).toMatchObject({ done: 2, open: 1, late: 1 });
  expect((await childrenOf(world, id))[2]).toMatchObject({ state: 'done', late: true });
  expect(parents.host.runs).toHaveLength(2);
});

test('if a finished child task reports two late results, its group keeps only the first', async () => {
  const children = await world.consume({ queue: CHILDREN });
  const parents = await startParents(world, { count: 2 });
  await parents.join();
  const items = children.host.runs.flatMap((run) => run.items);
  const late = items.find(({ ref }) => ref === 'pg:documents/1') as DeliveryItem;
  for (const result of ['first', 'second']) await report(world, late, { kind: 'complete', result });
  const found = await childrenOf(world, await parents.group);
  expect(found).toMatchObject([{ state: 'done' }, { state: 'done', result: 'first' }]);
  expect(found[0]).not.toHaveProperty('result');
});

test('after an interrupted fan-out, the join is sent at the deadline and counts the unpublished children', async () => {
  const host = hostOf(async (item) => {
    if (item.intent === 'join') return SUCCEEDED;
    const asked: FanOutPlan = {
      count: 10,
      publisher: disconnectsAfter(4),
      more: { dispatch: { window: 1 } },
    };
    await fanOutFrom(world, item, asked).catch(() => undefined);
    return SUCCEEDED;
  });
  const children = await world.consume({ queue: CHILDREN });
  const parents = await world.consume({ queue: PARENTS }, host);
  await world.plain.publish(PARENTS, { task_id: 'master', intent: 'research' });
  await Promise.all([parents.settled(1), children.settled(4)]);
  await passDeadline();
  await parents.event('group_joined');
  await host.started(2);
  const [join] = host.runs[1]?.items ?? [];
  expect(backlogKeyIn(join as DeliveryItem)).toMatchObject({
    closed_by: 'deadline',
    done: 4,
    unpublished: 6,
    open: 0,
  });
});

test("a child that fans out counts as done only when its own join task has ended, and takes that task's result", async () => {
  const parents = await startParents(world, { count: 2 });
  const order: string[] = [];
  const host = hostOf(async (item) => {
    order.push(item.intent);
    if (item.intent === 'join') {
      await report(world, item, { kind: 'complete', result: 'of its join' });
    } else if (item.ref === 'pg:documents/0') {
      await fanOutFrom(world, item, { count: 2, request: () => childIn('nested', 7) });
    }
    return SUCCEEDED;
  });
  await declareQueue(world, 'nested');
  const children = await world.consume({ queue: CHILDREN }, host);
  await children.settled(2);
  const id = await parents.group;
  expect(await groupOf(world, id)).toMatchObject({ state: 'open', done: 1, open: 1 });
  await world.consume({ queue: 'nested' });
  await parents.join();
  expect(order.at(-1)).toBe('join');
  expect((await childrenOf(world, id)).map(({ state, result }) => [state, result])).toEqual([
    ['done', 'of its join'],
    ['done', undefined],
  ]);
});

test('a child may repeat its fan-out, but a second fan-out from another node is rejected', async () => {
  const parents = await startParents(world, { count: 1 });
  const answers: string[] = [];
  const nested = (index: number) => childIn('nested', index);
  await declareQueue(world, 'nested');
  const host = hostOf(async (item) => {
    if (item.intent === 'join') return SUCCEEDED;
    await fanOutFrom(world, item, { count: 2, request: nested });
    // Repeating the fan-out from the same node returns the existing group.
    const again = await fanOutFrom(world, item, { count: 2, request: nested });
    answers.push(`known: ${again.known}`);
    const other = { count: 2, request: nested, more: { place: 'another node' } };
    await fanOutFrom(world, item, other).catch((error: unknown) =>
      answers.push((error as Error).message),
    );
    return SUCCEEDED;
  });
  await world.consume({ queue: CHILDREN }, host);
  await world.consume({ queue: 'nested' });
  expect(backlogKeyIn(await parents.join())).toMatchObject({ done: 1, total: 1 });
  expect(answers).toEqual(['known: true', expect.stringMatching(/has already fanned out "\w+"/)]);
});

test.each([
  ['Complete', { done: 1, open: 0 }],
  ['Fail', { dead_lettered: 1, open: 0 }],
] as const)(
  'a group records the outcome of a waiting child even if the process crashes during the %s operation',
  async (outcome, counts) => {
    const parents = await startParents(world, { count: 1 });
    const options = { leaseMs: 1000, retry: { ifRunFails: 'dead_letter' } } as const;
    const host = hostOf(() => Promise.resolve({ kind: 'waiting' }));
    const children = await world.consume({ queue: CHILDREN, ...options }, host);
    await children.event('settled', ({ result }) => result.kind === 'waiting');
    const [item] = host.runs[0]?.items ?? [];
    const { queueId, key, fence, fingerprint } = liveToken(item as DeliveryItem);
    const kind = outcome === 'Complete' ? 'complete' : 'fail';
    const error = kind === 'fail' ? JSON.stringify({ error: { name: 'E', message: 'no' } }) : '';
    // Call the Lua script directly, to simulate a process that records the child's outcome and then crashes before
    // updating the group.
    await withRedis(world.redis, (redis) =>
      reportOutcomeScript.run(
        redis,
        {
          task: redis.keys.task(queueId, key),
          pendingOutcomes: redis.keys.pendingOutcomes(queueId),
          ...redis.keys.ends(queueId),
        },
        {
          outcome: kind,
          data: error,
          fence,
          fingerprint,
          taskKey: key,
          outcomes: redis.keys.outcomes(queueId),
          ttlMs: 60_000,
          hasSucceeded: false,
        },
      ),
    );
    expect(backlogKeyIn(await parents.join())).toMatchObject(counts);
    const pendingOutcomes = new Keys(world.keys.prefix).pendingOutcomes(queueId);
    for (let left = 1; left > 0;) left = await world.keys.client.scard(pendingOutcomes);
  },
);

test('an execution can fan out after a Wait node, even if no trigger has noticed the wait yet', async () => {
  const { host, close } = await world.consume(
    { queue: PARENTS, drainMs: 0 },
    new TestHost(() => undefined),
  );
  await world.plain.publish(PARENTS, { task_id: 'master', intent: 'research' });
  await host.started(1);
  await close();
  // Assign the lease to a dead process, so that no trigger processes the pause at the Wait node.
  const [key = ''] = await world.keys.tasks();
  await world.keys.client.hset(key, { owner: 'gone' });
  const [item] = host.runs[0]?.items ?? [];
  const token = liveToken(item as DeliveryItem);
  await withRedis(world.redis, (redis) => reportExecutionEnd(redis, token, { kind: 'waiting' }));
  expect(await fanOutFrom(world, item)).toMatchObject({ published: 3 });
});

test('an execution cannot fan out after its task has ended', async () => {
  const { host } = await world.consume({ queue: PARENTS }, new TestHost(() => undefined));
  await world.plain.publish(PARENTS, { task_id: 'master', intent: 'research' });
  await host.started(1);
  const [item] = host.runs[0]?.items ?? [];
  await report(world, item as DeliveryItem, { kind: 'complete' });
  for (let state; state !== 'done';) {
    const [key = ''] = await world.keys.tasks();
    ({ state } = await world.keys.hash(key));
  }
  await expect(fanOutFrom(world, item)).rejects.toThrow(
    /task "master", which is already done: .* after Task: Complete/,
  );
  await world.plain.waitForDepth(CHILDREN, 0);
});

test('a Group ID can be used again in another execution when the join of its group has ended', async () => {
  const children = await consumeWith(world, CHILDREN, async () => SUCCEEDED);
  const joins = await consumeWith(world, PARENTS, async () => undefined);
  const queueId = await withRedis(world.redis, (redis) => queueIdOfQueue(redis, PARENTS));
  const night = (origin: Origin, place = 'node') =>
    fanOutFrom(world, undefined, { more: { groupId: 'nightly', queueId, origin, place } });
  const [monday, tuesday] = [{ name: 'monday' }, { name: 'tuesday' }];
  const [repeated, fresh] = [
    { group_id: 'nightly', known: true, published: 0 },
    { group_id: 'nightly', known: false, published: 3 },
  ];
  await night(monday);
  await joins.host.started(1);
  await expect(night(tuesday)).rejects.toThrow(/^Group ID "nightly" is in use by an earlier group/);
  await expect(night(monday, 'next pass')).rejects.toThrow(/is in use by an earlier group/);
  joins.host.runs[0]?.end(SUCCEEDED);
  await joins.settled(1);
  expect(await night(monday)).toMatchObject(repeated);
  // Remove `origin` to simulate a group that version 1.0 registered.
  const [group = ''] = new Keys(world.keys.prefix).group('nightly');
  await world.keys.client.hdel(group, 'origin');
  expect(await night({ ...monday, formerName: 'execution 1' })).toMatchObject(repeated);
  expect(await night(tuesday)).toMatchObject(fresh);
  await children.settled(6);
  expect(children.host.runs).toHaveLength(6);
});

test.each([
  ['no children', { count: 0 }, /Task List is empty/],
  [
    'too many children',
    { count: 3, settings: { maxChildren: 2 } },
    /Task List has 3 tasks, more than 2/,
  ],
  [
    'a child with a bad field',
    { request: (index: number) => ({ ...child(index), intent: index === 1 ? '' : 'a' }) },
    /Child 1 is not valid: Intent is empty/,
  ],
  [
    'oversized Join Data',
    { more: { join: { data: { text: 'x'.repeat(33_000) } } } },
    /Join Data is 33011 bytes, which exceeds the limit of 32768/,
  ],
  [
    'Min Successes above the number of children',
    { settings: { joinWhen: 'at_least' as const, atLeast: 9 } },
    /Min Successes is 9, but there are only 3/,
  ],
])(
  'a fan-out with %s is rejected, and nothing is registered or sent',
  async (_what, asked: FanOutPlan, told) => {
    const more = { queueId: 'any', groupId: 'mine', ...asked.more };
    await expect(fanOutFrom(world, undefined, { ...asked, more })).rejects.toThrow(told);
    await world.plain.waitForDepth(CHILDREN, 0);
    expect(await groupOf(world, 'mine')).toMatchObject({ state: 'unknown' });
    await expect(childrenOf(world, 'mine')).rejects.toThrow(/Group ID "mine" does not exist/);
  },
);
