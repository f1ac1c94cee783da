import { takeGroup, watchForStoppedExecution } from '../../../../../src';
import type { RunHost, WaitingExecution } from '../../../../../src/base/domain/host';
import { fanOut } from '../../../../../src/engine/groups/fanOut';
import { withPublisher } from '../../../../../src/base/rabbitmq/publisher';
import { type RedisClient, withRedis, withRedisOf } from '../../../../../src/base/redis/client';
import { stoppedExecutionCheck } from '../../../../../src/engine/tasks/cancel/stoppedParents';
import {
  child,
  CHILDREN,
  consumeWith,
  declareQueue,
  groupOf,
  SUCCEEDED,
} from '../../../../support/engine/groups';
import { eventually } from '../../../../support/time/until';
import { TestHost, useServers } from '../../../../support/engine/world';

const HERE = 'this n8n';
const WAITING: WaitingExecution = { execution: '17', node: 'a1', secret: 'f00d' };

const world = useServers();
beforeEach(() => declareQueue(world, CHILDREN));

const inRedis = <T>(operation: (redis: RedisClient) => Promise<T>) =>
  withRedis(world.redis, operation);

/**
 * Simulates an execution that creates one group of child tasks for each entry in `places`. The execution then waits for
 * the first group.
 */
async function suspend(...places: string[]): Promise<string[]> {
  const groups: string[] = [];
  for (const place of places) {
    const work = { count: 2, request: child, withRedis: withRedisOf(world.redis), place };
    const { group_id: id } = await withPublisher(world.broker, (publisher) =>
      fanOut({ ...work, publisher }, { installation: HERE, asked: [] }),
    );
    groups.push(id);
  }
  await inRedis((redis) => takeGroup(redis, groups[0] ?? '', WAITING));
  await inRedis((redis) => watchForStoppedExecution(redis, HERE, groups));
  return groups;
}

const hostThatSays = (wasStopped: NonNullable<RunHost['wasStopped']>) =>
  Object.assign(new TestHost(), { resume: () => Promise.resolve(), wasStopped });

const check = (groups: string[], wasStopped: NonNullable<RunHost['wasStopped']>) =>
  inRedis((redis) =>
    stoppedExecutionCheck(redis, { wasStopped })(
      JSON.stringify(groups),
      new AbortController().signal,
    ),
  );

test('only the n8n installation that owns a stopped execution cancels its child tasks', async () => {
  const groups = await suspend('item 1', 'item 2');
  expect(await check(groups, () => Promise.resolve(undefined))).toEqual({
    declineMs: expect.any(Number),
  });
  expect(await check(groups, () => Promise.resolve(true))).toBeUndefined();
  const closedBy = await Promise.all(
    groups.map(async (id) => (await groupOf(world, id)).closed_by),
  );
  expect(closedBy).toEqual(['canceled', 'canceled']);
  expect(await inRedis((redis) => takeGroup(redis, groups[0] ?? '', WAITING))).toMatchObject({
    isAbandoned: true,
  });
});

test("when a suspended execution is stopped, a trigger cancels the execution's child tasks", async () => {
  const [group = ''] = await suspend('item 1');
  await world.consume(
    { queue: 'a' },
    hostThatSays(() => Promise.resolve(true)),
    { instance: HERE },
  );
  await eventually(async () => expect((await groupOf(world, group)).closed_by).toBe('canceled'));
});

test("a suspended execution's status is polled until its child tasks have ended, even after a database error", async () => {
  const groups = await suspend('item 1');
  expect(await check(groups, () => Promise.resolve(false))).toBeGreaterThan(0);
  expect(await check(groups, () => Promise.reject(new Error('no database')))).toBeGreaterThan(0);
  await (await consumeWith(world, CHILDREN, () => Promise.resolve(SUCCEEDED))).settled(2);
  expect(await check(groups, () => Promise.resolve(true))).toBeUndefined();
  expect(await groupOf(world, groups[0] ?? '')).toMatchObject({ closed_by: 'all', done: 2 });
});
