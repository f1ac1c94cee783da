import { RejectedError } from '../../../../src/base/core/errors';
import { discardMessages } from '../../../../src/engine/deadLetters/discard';
import { replay, type ReplayOptions } from '../../../../src/engine/deadLetters/replay';
import { parseMembership } from '../../../../src/base/domain/groups';
import type { DeliveryItem } from '../../../../src/base/domain/host';
import { GroupProgress } from '../../../../src/engine/groups/progress';
import { replayChild } from '../../../../src/engine/groups/reopen';
import { withRedis, withRedisOf } from '../../../../src/base/redis/client';
import { readGroupRecord } from '../../../../src/base/redis/groupRecord';
import { readTask } from '../../../../src/base/redis/taskRecord';
import { cancelGroup, cancelSwarm } from '../../../../src/engine/tasks/cancel/cancelSwarm';
import { redisOf, runCli } from '../../../support/clients/cli';
import { payFor } from '../../../support/engine/costs';
import { queueOf, replayed } from '../../../support/engine/deadLetters';
import {
  childIn,
  CHILDREN,
  childrenOf,
  declareQueue,
  FAILED,
  fanOutFrom,
  type FanOutPlan,
  backlogKeyIn,
  groupOf,
  handOffFrom,
  liveToken,
  report,
  startParents,
  SUCCEEDED,
} from '../../../support/engine/groups';
import { until } from '../../../support/time/until';
import { TestHost, useServers } from '../../../support/engine/world';

const world = useServers();
beforeEach(() => declareQueue(world, CHILDREN));

const deadQueue = (queue = CHILDREN) => ({
  ...queueOf(world, `${queue}.dead`),
  withRedis: withRedisOf(world.redis),
});
const replayAll = (options: ReplayOptions = {}, queue = CHILDREN) =>
  replayed(world, options, deadQueue(queue));
const discardAll = () => discardMessages(deadQueue(), {}, () => undefined);

/** Starts a trigger whose executions run until the test ends them, by the index of the child. */
async function startWorkers(queue = CHILDREN) {
  const host = new TestHost(() => undefined);
  const consumer = await world.consume({ queue, prefetch: 30 }, host);
  const ended = new Set<object>();
  const runOf = (index: number) =>
    until(`the start of child ${index}`, async () =>
      host.runs.find((run) => !ended.has(run) && run.items[0]?.task_id.endsWith(`.${index}`)),
    );
  const item = async (index: number) => (await runOf(index)).items[0] as DeliveryItem;
  return {
    ...consumer,
    item,
    async end(index: number, end = SUCCEEDED) {
      const run = await runOf(index);
      const [first] = run.items as [DeliveryItem];
      if (end === SUCCEEDED) await report(world, first, { kind: 'complete', result: first.ref });
      ended.add(run);
      run.end(end);
      await consumer.settled(ended.size);
      return first;
    },
  };
}

/** Fans out two children, of which the first fails. */
async function startWithFailure(plan: FanOutPlan = {}) {
  const workers = await startWorkers();
  const parents = await startParents(world, { count: 2, ...plan });
  const group = await parents.group;
  await payFor(world.redis, { task: liveToken(await workers.item(0)), tenant: '', cost: 0.25 });
  const failed = await workers.end(0, FAILED);
  const { membership, deadLetterId: deadId = '' } = await withRedis(world.redis, (redis) =>
    readTask(redis, liveToken(failed), 'membership', 'deadLetterId'),
  );
  const child = parseMembership(membership);
  if (!child) throw new Error('not a child');
  return { workers, parents, group, failed, dead: { child, deadId, failure: {} } };
}

test('a child that is replayed while its group is open is awaited, even after a second failure, and its result and costs count once', async () => {
  const { workers, parents, group } = await startWithFailure();
  const { deadline } = await groupOf(world, group);
  expect(await replayAll({ dryRun: true })).toMatchObject({ matched: 1, too_late: 0 });
  expect(await groupOf(world, group)).toMatchObject({ dead_lettered: 1, open: 1 });
  await replayAll();
  await workers.end(0, FAILED);
  expect(await groupOf(world, group)).toMatchObject({ dead_lettered: 1, open: 1 });
  expect(await replayAll({ edit: { ref: 'fixed' } })).toMatchObject({ replayed: 1, too_late: 0 });
  await workers.end(1);
  expect(await groupOf(world, group)).toMatchObject({ state: 'open', open: 1, deadline });
  await payFor(world.redis, { task: liveToken(await workers.item(0)), tenant: '', cost: 0.5 });
  await workers.end(0);
  const usage = { calls: 2, cost_usd: 0.75 };
  const counts = { done: 2, dead_lettered: 0, open: 0, failures: [] };
  expect(backlogKeyIn(await parents.join())).toMatchObject({ ...counts, usage });
  expect((await childrenOf(world, group))[0]).toMatchObject({ result: 'fixed', usage });
});

test('a replay does not reopen a closed group, and reports that the result comes too late', async () => {
  const { workers, parents, group } = await startWithFailure();
  await workers.end(1);
  await parents.join();
  const dryRun = ['dead-letters', 'replay', CHILDREN, '--all', '--dry-run', ...redisOf(world)];
  const { out } = await runCli(dryRun, { env: { RABBITMQ_URL: world.vhostUrl } });
  expect(out).toMatch(/1 too late: .* will not get the results/);
  expect(await replayAll()).toMatchObject({ replayed: 1, too_late: 1 });
  await workers.end(0);
  expect(await groupOf(world, group)).toMatchObject({ state: 'closed', done: 1, dead_lettered: 1 });
});

test.each(['the replayed task', 'its group'])(
  'canceling %s also cancels the groups that it started before each replay',
  async (target) => {
    const workers = await startWorkers();
    const outer = await (await startParents(world, { count: 2 })).group;
    await declareQueue(world, 'leaves');
    const plan = { count: 1, request: (index: number) => childIn('leaves', index) };
    const groups = new Set<string>();
    for (let run = 0; run < 2; run += 1) {
      groups.add((await fanOutFrom(world, await workers.item(0), plan)).group_id);
      await workers.end(0, FAILED);
      await replayAll();
    }
    const task = liveToken(await workers.item(0));
    const stop = { stop: false };
    await withRedis<unknown>(world.redis, (redis) =>
      target === 'its group' ? cancelGroup(redis, outer, stop) : cancelSwarm(redis, task, stop),
    );
    const reports = await Promise.all([...groups].map((group) => groupOf(world, group)));
    expect(reports.map(({ closed_by }) => closed_by)).toEqual(['canceled', 'canceled']);
  },
);

test('a repeated report of the old dead letter does not end a reopened child', async () => {
  const { workers, group, failed, dead } = await startWithFailure();
  await workers.end(1, { kind: 'waiting' });
  await workers.close();
  await replayAll();
  await withRedis(world.redis, (redis) =>
    new GroupProgress(redis).countTask(dead.child, liveToken(failed)),
  );
  expect(await groupOf(world, group)).toMatchObject({ dead_lettered: 0, open: 2 });
});

test('a child whose replay cannot be published is counted as failed again', async () => {
  const { workers, parents } = await startWithFailure();
  const publish = async () => {
    await workers.end(1);
    throw new RejectedError('unroutable', 'No queue.', '');
  };
  const result = await replay(
    deadQueue(),
    { publish, checkExchange: () => Promise.resolve() },
    withRedisOf(world.redis),
    {},
  );
  expect(result).toMatchObject({ replayed: 0, failed: 1 });
  expect(backlogKeyIn(await parents.join())).toMatchObject({
    dead_lettered: 1,
    failures: [{ index: 0, end: 'dead_lettered', message: 'there is no such page' }],
  });
});

test.each([
  ['replaying', { done: 2, dead_lettered: 0 }],
  ['discarding', { done: 1, dead_lettered: 1 }],
])(
  'after a crash between reopening a child and publishing it, %s the dead letter lets the parent continue',
  async (repair, counts) => {
    const { workers, parents, group, dead } = await startWithFailure();
    await new Promise<void>((crashed) => {
      void replayChild(withRedisOf(world.redis), dead, false, () => new Promise(() => crashed()));
    });
    await workers.end(1);
    expect(await groupOf(world, group)).toMatchObject({ state: 'open', open: 1 });
    if (repair === 'discarding') await discardAll();
    else await replayAll().then(() => workers.end(0));
    expect(backlogKeyIn(await parents.join())).toMatchObject(counts);
  },
);

test('discarding a dead letter whose replay was published leaves the child open', async () => {
  const { group, dead } = await startWithFailure();
  await replayChild(withRedisOf(world.redis), dead, false, () => Promise.resolve());
  expect(await discardAll()).toMatchObject({ discarded: 1 });
  expect(await groupOf(world, group)).toMatchObject({ dead_lettered: 0, open: 2 });
});

test('a dead-lettered child that succeeds without a replay counts as done while its group is open', async () => {
  const { workers, parents, failed } = await startWithFailure();
  await report(world, failed, { kind: 'complete', result: 'retried in n8n' });
  await workers.end(1);
  expect(backlogKeyIn(await parents.join())).toMatchObject({
    done: 2,
    dead_lettered: 0,
    failures: [],
  });
});

test('a child can be replayed to another queue and hand off there, and the replay of its successor counts', async () => {
  const { workers, parents } = await startWithFailure();
  const [others, experts] = [await startWorkers('others'), await startWorkers('experts')];
  await replayAll({ to: 'others' });
  await handOffFrom(world, await others.item(0), 'experts', 'too hard');
  await others.end(0);
  await experts.end(0, FAILED);
  expect(await replayAll({}, 'experts')).toMatchObject({ replayed: 1, too_late: 0 });
  await workers.end(1);
  await experts.end(0);
  expect(backlogKeyIn(await parents.join())).toMatchObject({ done: 2, dead_lettered: 0 });
});

test('a child whose replay is dropped by the queue in which it failed first is counted as failed again', async () => {
  const { workers, group } = await startWithFailure();
  const others = await startWorkers('others');
  await replayAll({ to: 'others' });
  await others.end(0, FAILED);
  await replayAll({ to: CHILDREN }, 'others');
  await workers.settled(2);
  expect(await groupOf(world, group)).toMatchObject({ dead_lettered: 1, open: 1 });
});

test('when listed failures are replayed, the failures that did not fit into the list take their place', async () => {
  const { workers, group, dead } = await startWithFailure({ count: 23 });
  const message = 'a ",{"index":3," and a ,"span":';
  const record = await withRedis(world.redis, async (redis) => {
    for (let index = 1; index < 22; index += 1) {
      const ended = { end: 'dead_lettered', message, span: [1, 2, 1] } as const;
      await new GroupProgress(redis).count({ ...dead.child, index }, ended);
    }
    for (const index of [0, 3, 20]) {
      const other = { ...dead, child: { ...dead.child, index } };
      await replayChild(withRedisOf(world.redis), other, false, () => Promise.resolve());
    }
    return await readGroupRecord(redis, group, 'failures', 'failureCount', 'deadLettered');
  });
  const indexes = Array.from({ length: 22 }, (_, at) => at).filter(
    (at) => ![0, 3, 20].includes(at),
  );
  expect(record).toMatchObject({ failureCount: 19, deadLettered: 19 });
  expect(JSON.parse(`[${record.failures}]`)).toEqual(
    indexes.map((index) => ({ index, end: 'dead_lettered', message })),
  );
  await workers.end(22);
});
