import { awaitGroup } from '../../../../src/engine/groups/awaitGroup';
import { FullWorker } from '../../../../src/engine/groups/fullWorkers';
import { ClosedError, UnavailableError } from '../../../../src/base/core/errors';
import { withRedisOf, type WithRedis } from '../../../../src/base/redis/client';
import { abandonGroups, cancelGroup } from '../../../../src/engine/tasks/cancel/cancelSwarm';
import { Alarm } from '../../../../src/base/core/alarm';
import { HOUR_MS } from '../../../../src/base/core/time';
import { CHILDREN, declareQueue, fanOutFrom, groupOf } from '../../../support/engine/groups';
import { eventually } from '../../../support/time/until';
import { useServers } from '../../../support/engine/world';

const world = useServers();
beforeEach(() => declareQueue(world, CHILDREN));

/** Fans out a group and returns its ID. No trigger handles the group's join task. */
async function send(deadlineMs = HOUR_MS): Promise<string> {
  const more = { queueId: 'nobody' };
  return (await fanOutFrom(world, undefined, { settings: { deadlineMs }, more })).group_id;
}

const wait = (group: string, withRedis = withRedisOf(world.redis), stop = new AbortController()) =>
  awaitGroup(withRedis, group, { deadlineMs: 60_000, signal: stop.signal });

test('awaitGroup returns as soon as the last child ends, without waiting for its next poll', async () => {
  const group = await send();
  // The third poll is the last, because a time of 0 sets no timer. The subscription is active by then.
  const { woken } = Alarm.prototype;
  let polls = 0;
  const spy = jest.spyOn(Alarm.prototype, 'woken');
  spy.mockImplementation(function (this: Alarm, at) {
    const isOfGroup = this === spy.mock.contexts[0];
    if (isOfGroup) polls += 1;
    return woken.call(this, isOfGroup && polls >= 3 ? 0 : at);
  });
  let end: string | undefined;
  void wait(group).then((result) => (end = result));
  await eventually(() => expect(polls).toBe(3));
  await world.consume({ queue: CHILDREN });
  await eventually(() => expect(end).toBe('closed'));
});

test('awaitGroup closes the group at its deadline, even if no trigger is running', async () => {
  const group = await send(1000);
  await wait(group);
  expect(await groupOf(world, group)).toMatchObject({ closed_by: 'deadline', open: 3 });
});

test('awaitGroup survives a Redis outage during which the group closes', async () => {
  const group = await send();
  let isDown = true;
  const flaky: WithRedis = (operation) =>
    isDown
      ? Promise.reject(new UnavailableError('unreachable', 'Redis is down.', ''))
      : withRedisOf(world.redis)(operation);
  const waiting = wait(group, flaky);
  await (await world.consume({ queue: CHILDREN })).settled(3);
  isDown = false;
  await waiting;
  expect(await groupOf(world, group)).toMatchObject({ closed_by: 'all' });
});

test('awaitGroup throws when its signal is aborted, and returns when the group does not exist', async () => {
  const stop = new AbortController();
  const waiting = wait(await send(), undefined, stop);
  await wait('unknown');
  stop.abort();
  await expect(waiting).rejects.toThrow(ClosedError);
});

test('awaitGroup returns "closed" if the group is cancelled, and "abandoned" if the parent task is cancelled', async () => {
  const [canceled, abandoned] = [await send(), await send()];
  const ends = Promise.all([wait(canceled), wait(abandoned)]);
  await withRedisOf(world.redis)(async (redis) => {
    await cancelGroup(redis, canceled, { stop: true });
    await abandonGroups(redis, [abandoned], { stop: true });
  });
  expect(await ends).toEqual(['closed', 'abandoned']);
});

describe('tracking which n8n workers are full', () => {
  const worker = (name: string, ttlMs = 60_000) =>
    new FullWorker(withRedisOf(world.redis), 'this n8n', ttlMs, name);

  test('at most two of three workers can be registered as full at the same time', async () => {
    const workers = ['a', 'b', 'c'].map((name) => worker(name));
    const granted = await Promise.all(workers.map((one) => one.register(3)));
    expect(granted.filter(Boolean)).toHaveLength(2);
    await workers[granted.indexOf(true)]?.unregister();
    expect(await workers[granted.indexOf(false)]?.register(3)).toBe(true);
  });

  test('a worker that renews its registration is told if no other worker is free', async () => {
    expect(await worker('a', 300).register(2)).toBe(true);
    expect(await worker('a', 300).renew(1)).toBe(false);
    await eventually(async () => expect(await worker('b').register(2)).toBe(true));
  });
});
