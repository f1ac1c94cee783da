import type { RunHost, WaitingExecution, DeliveryItem } from '../../../../src/base/domain/host';
import { installationId, takeGroup } from '../../../../src/engine/groups/continuation';
import { fanOut } from '../../../../src/engine/groups/fanOut';
import { withPublisher } from '../../../../src/base/rabbitmq/publisher';
import { withRedis } from '../../../../src/base/redis/client';
import { loadRelease } from '../../../support/releases/release';
import {
  CHILDREN,
  child,
  childIn,
  childrenOf,
  consumeWith,
  declareQueue,
  backlogKeyIn,
  liveToken,
  PARENTS,
  report,
  startParents,
  SUCCEEDED,
} from '../../../support/engine/groups';
import { until } from '../../../support/time/until';
import { TestHost, useServers } from '../../../support/engine/world';

const HERE = 'this n8n';
const WAITING: WaitingExecution = { execution: '17', node: 'a1', secret: 'f00d' };

const world = useServers();
beforeEach(() => declareQueue(world, CHILDREN));

/** Fans out three children as the Run in Parallel node does, and returns the group ID. */
async function send(parent?: DeliveryItem, request = child): Promise<string> {
  const { group_id: id } = await withPublisher(world.broker, (publisher) =>
    fanOut(
      {
        count: 3,
        request,
        publisher,
        withRedis: (act) => withRedis(world.redis, act),
        parent: parent && liveToken(parent),
        place: 'Run in Parallel 0 0',
        origin: { name: 'execution 17' },
      },
      { installation: HERE, asked: ['execution 17'] },
    ),
  );
  return id;
}

const take = (group: string) => withRedis(world.redis, (redis) => takeGroup(redis, group, WAITING));

/** Returns a mock host that records each request to resume an execution. */
function resumingHost(resume: NonNullable<RunHost['resume']>, end?: 'ended') {
  const calls: WaitingExecution[] = [];
  const host = Object.assign(new TestHost(), {
    endOf: () => Promise.resolve(end ? SUCCEEDED : ({ kind: 'waiting' } as const)),
    resume(waiting: WaitingExecution) {
      calls.push(waiting);
      return resume(waiting);
    },
  });
  return { host, calls };
}

/** Waits until this n8n instance has no executions left to resume. */
const settled = () =>
  until('All executions have continued', () =>
    withRedis(world.redis, async (redis) => {
      const joins = redis.keys.joins(installationId(HERE));
      return (await redis.ask((client) => client.zcard(joins))) === 0;
    }),
  );

const endChildren = () => consumeWith(world, CHILDREN, () => Promise.resolve(SUCCEEDED));

test("when an execution's child tasks end, its own n8n instance keeps trying to resume it until one attempt succeeds", async () => {
  const group = await send();
  expect(await take(group)).toBeUndefined();
  let isReady = false;
  const { host, calls } = resumingHost(async () => {
    if (isReady) await take(group);
    else {
      isReady = true;
      throw new Error('n8n answered 503');
    }
  });
  const elsewhere = resumingHost(() => Promise.resolve());
  const first = await world.consume({ queue: 'a' }, host, { instance: HERE });
  const second = await world.consume({ queue: 'b' }, host, { instance: HERE });
  await world.consume({ queue: 'a' }, elsewhere.host, { instance: 'another n8n' });
  expect(calls).toEqual([]);
  await endChildren();
  await settled();
  expect(calls).toEqual([WAITING, WAITING]);
  expect(elsewhere.calls).toEqual([]);
  const refusals = [first, second].flatMap(({ happened }) =>
    happened.flatMap((one) => (one.name === 'not_resumed' ? [one.event] : [])),
  );
  expect(refusals).toEqual([{ execution: '17', error: 'n8n answered 503' }]);
  expect((await childrenOf(world, group)).map(({ state }) => state)).toEqual(Array(3).fill('done'));
});

test('if no trigger can resume an execution when its last child ends, the next trigger to start resumes it', async () => {
  const group = await send();
  await take(group);
  const children = await endChildren();
  await children.settled(3);
  const { host, calls } = resumingHost(async () => {
    await take(group);
  });
  await world.consume({ queue: 'a' }, host, { instance: HERE });
  await settled();
  expect(calls).toEqual([WAITING]);
});

test('an execution whose children end before it starts waiting gets their results immediately, without a resume', async () => {
  const { host, calls } = resumingHost(() => Promise.resolve());
  await world.consume({ queue: 'a' }, host, { instance: HERE });
  const group = await send();
  await (await endChildren()).settled(3);
  await settled();
  expect(await take(group)).toMatchObject({ asked: ['execution 17'] });
  expect(calls).toEqual([]);
});

test("an execution's resume secret is deleted from Redis once the execution has resumed", async () => {
  const group = await send();
  const stored = () =>
    withRedis(world.redis, (redis) => {
      const [hash = ''] = redis.keys.group(group);
      return redis.ask((client) => client.hget(hash, 'waiting'));
    });
  await take(group);
  expect(await stored()).toContain(WAITING.secret);
  await (await endChildren()).settled(3);
  expect(await take(group)).toBeDefined();
  expect(await stored()).toBeNull();
});

test("a child task that itself uses Run in Parallel reports its own result to its parent's group", async () => {
  await declareQueue(world, 'leaves');
  const parents = await startParents(world, { count: 1 });
  await consumeWith(world, CHILDREN, async (item) => {
    const id = await send(item, (index) => childIn('leaves', index));
    expect(await send(item, (index) => childIn('leaves', index))).toBe(id);
    await report(world, item, { kind: 'complete', result: { pages: 3 } });
    return SUCCEEDED;
  });
  expect(backlogKeyIn(await parents.join())).toMatchObject({ closed_by: 'all', done: 1 });
  expect(await childrenOf(world, await parents.group)).toMatchObject([{ result: { pages: 3 } }]);
});

test('the current build resumes a parent execution whose child tasks ran on the previous release', async () => {
  const release = await loadRelease();
  const { engine } = release;
  const before = await world.consume({ queue: PARENTS }, new TestHost(), { engine });
  const children = await world.consume({ queue: CHILDREN }, new TestHost(), { engine });
  const group = await send();
  await take(group);
  await children.settled(3);
  const { host, calls } = resumingHost(async () => {
    await take(group);
  });
  await world.consume({ queue: 'a' }, host, { instance: HERE });
  await settled();
  expect(calls).toEqual([WAITING]);
  expect(before.host.runs).toEqual([]);
  await Promise.all([before.close(), children.close()]);
});
