import type { DeliveryItem } from '../../../../src/base/domain/host';
import type { RunEnd } from '../../../../src/base/domain/outcome';
import { Keys } from '../../../../src/base/redis/keys';
import { queueOf, replayed } from '../../../support/engine/deadLetters';
import {
  childIn,
  CHILDREN,
  childrenOf,
  consumeWith,
  declareQueue,
  fanOutFrom,
  groupOf,
  hostOf,
  FAILED,
  PARENTS,
  report,
  SUCCEEDED,
} from '../../../support/engine/groups';
import { useServers } from '../../../support/engine/world';

const world = useServers();
beforeEach(() => declareQueue(world, CHILDREN));

const DAY = 24 * 3_600_000;
/** How long these tests keep a group after its join has ended, in ms. This is the minimum allowed. */
const RETENTION = 60_000;

/** Returns the shortest and the longest TTL among a group's Redis keys, in ms. */
async function lifeOf(id: string): Promise<{ least: number; most: number }> {
  const lives: number[] = [];
  for (const key of new Keys(world.keys.prefix).group(id)) {
    const left = await world.keys.client.pttl(key);
    if (left !== -2) lives.push(left);
  }
  expect(lives.length).toBeGreaterThan(2);
  return { least: Math.min(...lives), most: Math.max(...lives) };
}

const resultsOf = async (id: string) => (await childrenOf(world, id)).map(({ result }) => result);
const complete = async (item: DeliveryItem) => {
  await report(world, item, { kind: 'complete', result: `of ${item.ref}` });
  return SUCCEEDED;
};

/** Starts a consumer whose tasks each fan out two children. `join` handles the resulting join tasks. */
async function startKeptParents(
  queue: string,
  join: (item: DeliveryItem) => Promise<RunEnd | undefined>,
  children = CHILDREN,
) {
  const groups: string[] = [];
  const host = hostOf(async (item) => {
    if (item.intent === 'join') return await join(item);
    const request = (index: number) => childIn(children, index);
    const settings = { deduplicationMs: RETENTION };
    groups.push((await fanOutFrom(world, item, { count: 2, settings, request })).group_id);
    return SUCCEEDED;
  });
  return { ...(await world.consume({ queue, deadLetterPayloadMs: 200 * DAY }, host)), groups };
}

test.each([
  ['open', 'all', { state: 'open', done: 0, open: 2 }],
  ['closed', 'first_success', { done: 1, open: 1, late: 0 }],
] as const)(
  'when a child of an expired group is replayed, it does not count towards a newer %s group with the same ID',
  async (_how, joinWhen, counts) => {
    const more = { queueId: 'any', groupId: 'weekly' };
    const weekly = () => fanOutFrom(world, undefined, { count: 2, settings: { joinWhen }, more });
    let end: RunEnd | undefined = FAILED;
    const { host, settled } = await consumeWith(world, CHILDREN, () => Promise.resolve(end));
    await weekly();
    await settled(2);
    await Promise.all(
      new Keys(world.keys.prefix).group('weekly').map((key) => world.keys.client.del(key)),
    );
    end = undefined;
    await weekly();
    await host.started(4);
    if (joinWhen === 'first_success') host.runs[2]?.end(SUCCEEDED);
    const before = joinWhen === 'first_success' ? 3 : 2;
    await settled(before);
    end = SUCCEEDED;
    const dead = `${CHILDREN}.dead`;
    await world.plain.waitForDepth(dead, 2);
    await replayed(world, {}, queueOf(world, dead));
    const results = (await settled(before + 2)).slice(before).map(({ result }) => result);
    expect(results).toEqual([{ kind: 'done' }, { kind: 'done' }]);
    expect(await groupOf(world, 'weekly')).toMatchObject(counts);
  },
);

const begin = () => world.plain.publish(PARENTS, { task_id: 'master', intent: 'research' });

test('a group is kept while its join waits and runs, and its retention begins when the join has ended', async () => {
  const parents = await startKeptParents(PARENTS, () => Promise.resolve(undefined));
  await consumeWith(world, CHILDREN, complete);
  await begin();
  await parents.event('group_joined');
  await parents.host.started(2);
  // The join can start before Fan Out has returned the group's ID to the parent.
  await parents.settled(1);
  const [group = ''] = parents.groups;
  expect((await lifeOf(group)).least).toBeGreaterThan(80 * DAY);
  expect(await resultsOf(group)).toEqual(['of pg:documents/0', 'of pg:documents/1']);
  parents.host.runs[1]?.end(SUCCEEDED);
  await parents.settled(2);
  expect((await lifeOf(group)).most).toBeLessThanOrEqual(RETENTION);
});

test('a group is kept while its join task is dead-lettered, so that the replayed join task can read the results', async () => {
  const found: unknown[] = [];
  const parents = await startKeptParents(PARENTS, async () => {
    await parents.settled(1);
    found.push(await resultsOf(parents.groups[0] ?? ''));
    return found.length === 1 ? FAILED : SUCCEEDED;
  });
  await consumeWith(world, CHILDREN, complete);
  await begin();
  expect((await parents.settled(2))[1]?.result).toEqual({
    kind: 'dead_lettered',
    reason: 'execution_failed',
  });
  const [group = ''] = parents.groups;
  expect((await lifeOf(group)).least).toBeGreaterThan(199 * DAY);
  const dead = `${PARENTS}.dead`;
  await world.plain.waitForDepth(dead, 1);
  expect(await replayed(world, {}, queueOf(world, dead))).toMatchObject({ replayed: 1 });
  expect((await parents.settled(3))[2]?.result).toEqual({ kind: 'done' });
  expect(found[1]).toEqual(['of pg:documents/0', 'of pg:documents/1']);
  expect((await lifeOf(group)).most).toBeLessThanOrEqual(RETENTION);
});

test("a nested group's retention depends on its own join, not on the outer group", async () => {
  await declareQueue(world, 'nested');
  const outer = await startKeptParents(PARENTS, () => Promise.resolve(SUCCEEDED));
  // Each of the two children fans out a nested group. The first nested group's join task succeeds, and the second's is
  // dead-lettered.
  let joins = 0;
  const inner = await startKeptParents(
    CHILDREN,
    () => Promise.resolve((joins += 1) === 1 ? SUCCEEDED : FAILED),
    'nested',
  );
  await consumeWith(world, 'nested', complete);
  await begin();
  await outer.settled(2);
  await inner.settled(4);
  const [group = ''] = outer.groups;
  expect((await childrenOf(world, group)).map(({ state }) => state).sort()).toEqual([
    'dead_lettered',
    'done',
  ]);
  expect((await lifeOf(group)).most).toBeLessThanOrEqual(RETENTION);
  const lives = await Promise.all(inner.groups.map(lifeOf));
  const [shorter, longer] = lives.sort((one, other) => one.most - other.most);
  expect(shorter?.most).toBeLessThanOrEqual(RETENTION);
  expect(longer?.least).toBeGreaterThan(199 * DAY);
});
