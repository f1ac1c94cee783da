import { cancelGroup, cancelTask, getTask, stopTask } from '../../../../../src';
import type { DeliveryItem } from '../../../../../src/base/domain/host';
import type { RunEnd } from '../../../../../src/base/domain/outcome';
import { fanOut } from '../../../../../src/engine/groups/fanOut';
import { withPublisher } from '../../../../../src/base/rabbitmq/publisher';
import { type RedisClient, withRedis, withRedisOf } from '../../../../../src/base/redis/client';
import { readTask } from '../../../../../src/base/redis/taskRecord';
import { areStopped, watchBatchForStop } from '../../../../../src/engine/tasks/cancel/stopFlag';
import {
  CHILDREN,
  child,
  childIn,
  childrenOf,
  consumeWith,
  declareQueue,
  fanOutFrom,
  backlogKeyIn,
  groupOf,
  handOffFrom,
  liveToken,
  PARENTS,
  startParents,
  SUCCEEDED,
} from '../../../../support/engine/groups';
import { eventually } from '../../../../support/time/until';
import { TestHost, useServers, type RunningConsumer } from '../../../../support/engine/world';

const world = useServers();
beforeEach(() => declareQueue(world, CHILDREN));

const inRedis = <T>(operation: (redis: RedisClient) => Promise<T>) =>
  withRedis(world.redis, operation);
const itemsOf = ({ host }: RunningConsumer) => host.runs.flatMap(({ items }) => items);
const recordOf = (item: DeliveryItem) =>
  inRedis((redis) => readTask(redis, liveToken(item), 'state', 'isStopped'));
const STOPPED = { state: 'canceled', isStopped: true };

/** Starts a trigger whose executions run until the test ends them, and waits until `started` of them have begun. */
async function working(queue: string, prefetch: number, started = prefetch) {
  const running = await world.consume({ queue, prefetch }, new TestHost(() => undefined));
  await running.host.started(started);
  return running;
}

async function runningParent() {
  const parents = await working(PARENTS, 1, 0);
  await world.plain.publish(PARENTS, { task_id: 'parent', intent: 'plan' });
  await parents.host.started(1);
  return { parents, parent: itemsOf(parents)[0] as DeliveryItem };
}

async function drain(
  workers: RunningConsumer,
  messages: number,
  end: RunEnd = { kind: 'failed', error: { name: 'Error', message: 'stopped' } },
) {
  for (const run of workers.host.runs) run.end(end);
  await workers.settled(messages);
}

test('stopping a parent task stops its running children, and drops its queued children and the join task', async () => {
  const parents = await startParents(world, { count: 20 });
  const group = await parents.group;
  await parents.settled(1);
  const workers = await working(CHILDREN, 2);
  const parent = liveToken(itemsOf(parents)[0] as DeliveryItem);
  expect(await inRedis((redis) => stopTask(redis, parent))).toEqual({
    canceled: false,
    state: 'done',
    canceledGroups: 1,
  });
  expect(await Promise.all(itemsOf(workers).map(recordOf))).toEqual([STOPPED, STOPPED]);
  const canceled = { closed_by: 'canceled', canceled: 20, open: 0, late: 0 };
  expect(await groupOf(world, group)).toMatchObject(canceled);
  const states = async () =>
    (await childrenOf(world, group)).map(({ state, late }) => late ?? state);
  expect(await states()).toEqual(Array(20).fill('canceled'));
  await drain(workers, 20);
  await parents.settled(2);
  expect([workers, parents].map(({ host }) => host.runs.length)).toEqual([2, 1]);
  expect(await groupOf(world, group)).toMatchObject(canceled);
  expect(await states()).toEqual(Array(20).fill('canceled'));
});

test('cancelling a parent without Stop Execution cancels running children but does not stop their executions', async () => {
  const { parent } = await runningParent();
  await fanOutFrom(world, parent, { count: 3 });
  const workers = await working(CHILDREN, 1);
  await inRedis((redis) => cancelTask(redis, liveToken(parent)));
  expect(await recordOf(itemsOf(workers)[0] as DeliveryItem)).toEqual({
    state: 'canceled',
    isStopped: false,
  });
  await drain(workers, 3);
  expect(workers.host.runs).toHaveLength(1);
});

test('cancelling a group does not affect its finished children, and its join task is still published', async () => {
  const parents = await startParents(world, { count: 4 });
  const group = await parents.group;
  const workers = await working(CHILDREN, 1);
  workers.host.runs[0]?.end(SUCCEEDED);
  await workers.host.started(2);
  const cancel = () => inRedis((redis) => cancelGroup(redis, group, { stop: true }));
  expect([await cancel(), await cancel()]).toEqual([{ canceled: true }, { canceled: false }]);
  expect(backlogKeyIn(await parents.join())).toMatchObject({
    closed_by: 'canceled',
    done: 1,
    canceled: 3,
    open: 0,
  });
  const states = (await childrenOf(world, group)).map(({ state }) => state);
  expect(states).toEqual(['done', 'canceled', 'canceled', 'canceled']);
});

test('cancelling an unknown group fails with an error that names the Group ID', async () => {
  const canceling = inRedis((redis) => cancelGroup(redis, 'typo', { stop: true }));
  await expect(canceling).rejects.toThrow('Group ID "typo" does not exist');
});

test('stopping a parent also stops a child that was handed off to another queue', async () => {
  await declareQueue(world, 'review');
  const { parent } = await runningParent();
  await fanOutFrom(world, parent, { count: 1 });
  await consumeWith(world, CHILDREN, async (item) => {
    await handOffFrom(world, item, 'review', 'check it');
    return SUCCEEDED;
  });
  const reviewers = await working('review', 1);
  await inRedis((redis) => stopTask(redis, liveToken(parent)));
  expect(await recordOf(itemsOf(reviewers)[0] as DeliveryItem)).toEqual(STOPPED);
});

test("n8n's Stop button on a running parent stops children and grandchildren", async () => {
  await declareQueue(world, 'leaves');
  const { parents, parent } = await runningParent();
  await fanOutFrom(world, parent, { count: 1 });
  await consumeWith(world, CHILDREN, async (item) => {
    await fanOutFrom(world, item, { request: (index) => childIn('leaves', index) });
    return SUCCEEDED;
  });
  const leaves = await working('leaves', 1);
  parents.host.runs[0]?.end({ kind: 'stopped', error: { name: 'Error', message: 'by hand' } });
  await parents.settled(1);
  expect(await recordOf(itemsOf(leaves)[0] as DeliveryItem)).toEqual(STOPPED);
  await drain(leaves, 3);
  expect(leaves.host.runs).toHaveLength(1);
});

test('stopping a task cancels all 150 of its groups, more than its record can list', async () => {
  const { parent } = await runningParent();
  const places = Array.from({ length: 150 }, (_, at) => `item ${at}`);
  await Promise.all(
    places.map((place) => fanOutFrom(world, parent, { count: 1, more: { place } })),
  );
  const { canceledGroups } = await inRedis((redis) => stopTask(redis, liveToken(parent)));
  expect(canceledGroups).toBe(150);
});

test('if the parent is cancelled while its group is being registered, no child is sent and no join task runs', async () => {
  const { parents, parent } = await runningParent();
  const token = liveToken(parent);
  const sending = withPublisher(world.broker, (publisher) =>
    fanOut({
      ...{ count: 1, publisher, parent: token, place: 'a', withRedis: withRedisOf(world.redis) },
      request: (index) => ({ ...child(index), ref: `claim:${'0'.repeat(36)}` }),
      passOn: async () => {
        await inRedis((redis) => stopTask(redis, token));
        return [];
      },
    }),
  );
  await expect(sending).rejects.toThrow('no longer owns task');
  await drain(parents, 2);
  expect(parents.host.runs).toHaveLength(1);
  await world.plain.waitForDepth(CHILDREN, 0);
});

test("stopping a parent does not mark a finished child as cancelled after the child's record has expired", async () => {
  const { parent } = await runningParent();
  await fanOutFrom(world, parent, { count: 1 });
  const workers = await consumeWith(world, CHILDREN, () => Promise.resolve(SUCCEEDED));
  await workers.settled(1);
  const done = liveToken(itemsOf(workers)[0] as DeliveryItem);
  await inRedis((redis) =>
    redis.ask((client) => client.del(redis.keys.task(done.queueId, done.key))),
  );
  await inRedis((redis) => stopTask(redis, liveToken(parent)));
  expect((await inRedis((redis) => getTask(redis, done))).state).toBe('unknown');
});

test('a batch execution is stopped only once all of its tasks have been stopped', async () => {
  await fanOutFrom(world, undefined, { count: 2, more: { queueId: 'nobody' } });
  const batch = itemsOf(await working(CHILDREN, 2)).map(liveToken);
  const [first, second] = batch as [(typeof batch)[0], (typeof batch)[0]];
  const onStop = jest.fn();
  const end = watchBatchForStop(withRedisOf(world.redis), batch, onStop);
  await inRedis((redis) => stopTask(redis, first));
  expect(await inRedis((redis) => areStopped(redis, batch))).toBe(false);
  expect(onStop).not.toHaveBeenCalled();
  await inRedis((redis) => stopTask(redis, second));
  await eventually(() => expect(onStop.mock.calls).not.toHaveLength(0));
  end();
});
