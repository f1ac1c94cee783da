import { addToSwarm, swarmOfExecution } from '../../../../src/llm/spending/swarmLedger';
import { DOLLAR } from '../../../../src/base/domain/usage';
import {
  indexGroup,
  MAX_LISTED_GROUPS,
  MAX_LISTED_SWARMS,
} from '../../../../src/engine/groups/swarmIndex';
import { Keys } from '../../../../src/base/redis/keys';
import { contentOf, successorsOf } from '../../../../src/server/dashboard/swarms/rows';
import { cancelWholeSwarm } from '../../../../src/operations/swarmTree/cancel';
import {
  countRunningSwarms,
  findChild,
  listSwarms,
  swarmNames,
} from '../../../../src/operations/swarmTree/lookup';
import { readOutline, type OutlineSelection } from '../../../../src/operations/swarmTree/outline';
import { readSwarm, type Swarm } from '../../../../src/operations/swarmTree/swarm';
import { readLedger } from '../../../../src/operations/swarmTree/tree';
import { getTask } from '../../../../src';
import { replayed } from '../../../support/engine/deadLetters';
import {
  childrenOf,
  FAILED,
  groupOf,
  handOffFrom,
  liveToken,
} from '../../../support/engine/groups';
import { runLargeSwarm } from '../../../support/engine/largeSwarm';
import { startRedisCluster } from '../../../support/servers/redisCluster';
import { LAST_RELEASE, loadRelease, RELEASES } from '../../../support/releases/release';
import { newWorld, useServers } from '../../../support/engine/world';
import { inScope, RETRIED_LATER, startScriptedSwarm } from './scriptedSwarm';

const world = useServers();

/** Reads a swarm and formats its rows as "name, state, cost", with one leading dot per nesting level. */
const view = (id: string, selection: Partial<OutlineSelection> = {}, withInput = false) =>
  inScope(world, async (scope) => {
    const swarm = (await readSwarm(scope, id)) as Swarm;
    const outline = await readOutline(swarm, { filter: 'all', folded: [], ...selection });
    const context = {
      swarm,
      now: Date.now(),
      withInput,
      excerpts: new Map(),
      budgetWait: undefined,
    };
    const contents = outline.rows.map((row) => contentOf(row, context));
    const rows = outline.rows.flatMap((row) => {
      let level = '';
      for (let above = row.parent; above; above = above.parent) level += '.';
      return [contentOf(row, context), ...successorsOf(row, context)].map(
        ({ name, look, usage }, at) =>
          level +
          (at > 0 ? '.' : '') +
          [name, look.label, usage?.cost_usd].filter(Boolean).join(', '),
      );
    });
    return { ...swarm, ...outline, rows, contents };
  });

const running = () => inScope(world, ({ redis, vhost }) => countRunningSwarms(redis, vhost));
const listed = async () =>
  (await inScope(world, (scope) => listSwarms(scope, 0, 10))).swarms.map(
    ({ first }) => first.group,
  );
const cancel = (id: string) =>
  inScope(world, async (scope) =>
    cancelWholeSwarm(scope.redis, (await readSwarm(scope, id)) as Swarm, { stop: true }),
  );
const expireTasks = async () => world.keys.client.del(await world.keys.tasks());
const expireGroup = (id: string) => world.keys.client.del(...new Keys(world.keys.prefix).group(id));

test('looking up a nested group returns the tree and total cost of the whole swarm', async () => {
  const scene = await startScriptedSwarm(world);
  await scene.pay('root', 1);
  const top = await scene.split('root', ['a', 'b', 'c', 'idle', 'lost'], { waits: true });
  const nested = await scene.split('a', ['x', 'y', 'z'], { waits: true });
  await Promise.all([scene.pay('a', 2), scene.pay('x', 4), scene.pay('y', 8), scene.pay('b', 16)]);
  await scene.end('x');
  await scene.end('y', RETRIED_LATER);
  await scene.end('b', FAILED);
  await scene.end('c');
  const swarm = await view(nested);
  expect(swarm.rows).toEqual([
    'Research, Waiting, 31',
    '.a, Waiting, 14',
    '..x, Done, 4',
    '..y, Retrying, 8',
    '..z, Running',
    '.b, Dead letter, 16',
    '.c, Done',
    '.idle, Queued',
    '.lost, Not sent',
    'Workflow continues, Not started',
  ]);
  expect(swarm.progress).toMatchObject({
    total: 8,
    finished: 4,
    running: 1,
    retrying: 1,
    waiting: 1,
    queued: 1,
  });
  const root = liveToken(await scene.item('root'));
  expect(swarm.usage).toEqual(
    (await inScope(world, ({ redis }) => getTask(redis, root))).swarm_usage,
  );
  expect([await running(), await listed()]).toEqual([1, [top]]);
  expect((await view(top, { filter: 'problems' })).contents.map(({ name }) => name)).toEqual([
    'Research',
    'a',
    'y',
    'b',
    'lost',
  ]);
  expect((await view(top, { folded: [`${swarm.first.nonce}.0`] })).rows).toEqual(
    swarm.rows.filter((row) => !row.startsWith('..')),
  );
  expect(await inScope(world, ({ redis }) => swarmNames(redis, [nested, 'none'], false))).toEqual(
    new Map([[nested, 'root']]),
  );

  await cancel(nested);
  expect(await view(top)).toMatchObject({
    state: 'canceled',
    progress: { finished: 8, canceled: 4 },
  });
  expect(await running()).toBe(0);
});

test('when a child task hands off or fans out, the swarm tree shows the resulting tasks under that child', async () => {
  const scene = await startScriptedSwarm(world);
  await scene.pay('root', 1);
  const top = await scene.split('root', ['a', 'b']);
  await scene.end('root');
  await handOffFrom(world, await scene.item('a'), 'work', '');
  await scene.end('a');
  await scene.pay('a', 2);
  await scene.split('b', ['x']);
  await scene.end('b');
  expect((await view(top)).rows).toContain('.b, Waiting');
  await scene.pay('x', 4);
  await scene.end('x');
  await scene.pay('join', 8);
  expect((await view(top)).rows).toEqual([
    'Research, Waiting, 15',
    '.a, Running, 2',
    '..Handed off to work, Running, 2',
    '.b, Running, 12',
    '..Join, Running, 8',
    '..x, Done, 4',
    'Join, Not started',
  ]);
  await scene.end('join');
  await scene.end('a');
  await scene.pay('join', 16);
  expect((await view(top)).state).toBe('finishing');
  await scene.end('join', FAILED);
  await expireTasks();
  const swarm = await view(top);
  expect(swarm.rows).toEqual([
    'Research, Expired, 31',
    '.a, Done, 2',
    '.b, Done, 12',
    '..x, Done, 4',
    'Join, Dead letter',
  ]);
  expect(swarm).toMatchObject({ state: 'failed', lacksRequests: true });
  expect(swarm.contents[1]).toMatchObject({ href: undefined, spans: [{ kind: 'succeeded' }] });
});

test('when an execution without a task fans out twice, both groups belong to the same swarm', async () => {
  const scene = await startScriptedSwarm(world);
  const plan = { waits: true, rootExecution: 'execution' };
  await inScope(world, ({ redis }) => addToSwarm(redis, swarmOfExecution('execution'), DOLLAR));
  const first = await scene.split(undefined, ['a'], plan);
  await scene.pay('a', 2);
  await scene.end('a');
  const second = await scene.split(undefined, ['b'], plan);
  await scene.pay('b', undefined);
  expect(await view(second)).toMatchObject({
    rows: [
      'Research, Waiting, 3',
      '.Group 1, Finished, 2',
      '..a, Done, 2',
      '.Group 2, Waiting',
      '..b, Running',
      'Workflow continues, Not started',
    ],
    usage: { unpriced_calls: 1 },
  });
  expect(await listed()).toEqual([first]);
  expect(
    await inScope(world, (scope) => readSwarm({ ...scope, vhost: 'staging' }, first)),
  ).toBeUndefined();
  await expireGroup(first);
  expect(await view(second)).toMatchObject({
    usage: { cost_usd: 3 },
    tree: { hasExpiredGroups: true },
  });
  await expireGroup(second);
  expect(await listed()).toEqual([]);
});

test.each([
  [{ joinWhen: 'first_success' }, 'done', 'Canceled'],
  [{ joinWhen: 'at_least', atLeast: 1 }, 'finishing', 'Queued'],
] as const)(
  'a child task that finishes after its group has closed is marked as late (group settings: %j, swarm state: %s)',
  async (settings, state, idle) => {
    const scene = await startScriptedSwarm(world);
    const top = await scene.split('root', ['a', 'b', 'idle'], { settings });
    for (const id of ['root', 'a', 'join', 'b']) await scene.end(id);
    const swarm = await view(top);
    expect([swarm.state, swarm.contents[2]?.note, ...swarm.rows.slice(2, 4)]).toEqual([
      state,
      'late',
      '.b, Done',
      `.idle, ${idle}`,
    ]);
  },
);

test('a swarm that missed its deadline is timed_out and is removed from the list of open swarms', async () => {
  const scene = await startScriptedSwarm(world);
  const top = await scene.split('root', ['a'], { settings: { deadlineMs: 3000 } });
  for (const id of ['root', 'join', 'a']) await scene.end(id);
  expect((await view(top)).state).toBe('timed_out');
  expect(await world.keys.client.zcard(new Keys(world.keys.prefix).openSwarms())).toBe(0);
});

test('a failed child that is replayed after its group has finished is shown as done too late, and the swarm state stays "partial"', async () => {
  const scene = await startScriptedSwarm(world);
  const top = await scene.split('root', ['a', 'b']);
  await scene.end('a', FAILED);
  for (const id of ['root', 'b', 'join']) await scene.end(id);
  await replayed(world, {});
  await scene.end('a');
  const swarm = await view(top);
  expect([swarm.state, swarm.rows[1], swarm.contents[1]?.note]).toEqual([
    'partial',
    '.a, Done too late',
    'replayed, 2 attempts',
  ]);
});

test('a reopened child that succeeds after its group has closed is counted as done too late', async () => {
  const scene = await startScriptedSwarm(world);
  const settings = { joinWhen: 'at_least', atLeast: 1 } as const;
  const top = await scene.split('root', ['a', 'b'], { settings });
  await scene.end('a', FAILED);
  expect(await replayed(world, {})).toMatchObject({ too_late: 0 });
  for (const id of ['root', 'b', 'join', 'a']) await scene.end(id);
  const swarm = await inScope(world, (scope) => readSwarm(scope, top));
  expect(swarm).toMatchObject({ state: 'partial', progress: { done: 1, too_late: 1 } });
});

test('a child that is replayed while a trigger of the last release runs it is counted by its open group', async () => {
  const { engine } = await loadRelease();
  const scene = await startScriptedSwarm(world, { engine });
  const top = await scene.split('root', ['a', 'b']);
  await scene.end('a', FAILED);
  await replayed(world, {});
  for (const id of ['root', 'b', 'a', 'join']) await scene.end(id);
  const swarm = await inScope(world, (scope) => readSwarm(scope, top));
  expect(swarm).toMatchObject({ state: 'done', progress: { done: 2 } });
});

test('cancelling a swarm also cancels a nested group whose parent task has expired', async () => {
  const scene = await startScriptedSwarm(world);
  const top = await scene.split('root', ['a']);
  const nested = await scene.split('a', ['idle']);
  for (const id of ['root', 'a']) await scene.end(id);
  await expireTasks();
  await world.plain.publish('work', { task_id: 'root', intent: 'other' });
  const later = liveToken(await scene.item('root'));
  expect((await view(top)).rows[1]).toBe('.a, Waiting');
  await cancel(top);
  expect((await groupOf(world, nested)).closed_by).toBe('canceled');
  expect((await inScope(world, ({ redis }) => getTask(redis, later))).state).toBe('running');
  expect((await view(top)).state).toBe('canceled');
});

test.each([
  [true, { titles: {} }, '.Topic <a>, Running'],
  [false, { titles: {} }, '.a, Running'],
  [true, {}, '.a, Running'],
])(
  'a child task\'s row shows a title only if titles and input storage are enabled (storage: %s, source: %j, row: "%s")',
  async (storesInput, source, row) => {
    const scene = await startScriptedSwarm(world, { storesInput });
    expect((await view(await scene.split('root', ['a'], { source }), {}, true)).rows[1]).toBe(row);
  },
);

test('paging through the swarm list returns every unexpired swarm, with running swarms first', async () => {
  const scene = await startScriptedSwarm(world);
  const ids: string[] = [];
  for (const task of ['a', 'b', 'c', 'd']) {
    ids.push(await scene.split(undefined, [task], { waits: true }));
    if (task !== 'a') await scene.end(task);
  }
  await expireGroup(ids[3] ?? '');
  const first = await inScope(world, (scope) => listSwarms(scope, 0, 2));
  const second = await inScope(world, (scope) => listSwarms(scope, first.next ?? 0, 2));
  expect(
    [...first.swarms, ...second.swarms].map((swarm) => ids.indexOf(swarm.first.group)),
  ).toEqual([0, 2, 1]);
  expect(second.next).toBeUndefined();
});

test('a child whose lease was released is shown as queued, with no attempt', async () => {
  const scene = await startScriptedSwarm(world);
  const top = await scene.split('root', ['a']);
  const { queueId, key } = liveToken(await scene.item('a'));
  await world.keys.client.hset(new Keys(world.keys.prefix).task(queueId, key), 'released', 1);
  const { progress, contents } = await view(top);
  expect([progress.queued, contents[1]?.spans]).toMatchObject([1, [{ kind: 'queued' }]]);
});

test('a queued child is found by its key or its generated task ID', async () => {
  const scene = await startScriptedSwarm(world);
  const request = () => ({ to: { kind: 'queue', queue: 'idle' }, intent: 'x' }) as const;
  const top = await scene.split('root', ['idle'], { request });
  const key = (await childrenOf(world, top))[0]?.key ?? '';
  const find = (id: string) =>
    inScope(world, async ({ redis, vhost }) => (await findChild(redis, vhost, id))?.queue);
  expect(
    await Promise.all([key, `${top}.0`, `${top}.1`, `child-${top}-00000000-0`].map(find)),
  ).toEqual(['idle', 'idle', undefined, undefined]);
});

test('a swarm of 1,000 children has exact totals, although only the current page and the failed children are loaded', async () => {
  const top = await runLargeSwarm(world);
  const swarm = await view(top, { page: 6 }, true);
  expect(swarm).toMatchObject({
    pages: 10,
    state: 'partial',
    progress: { done: 980, dead_lettered: 20 },
    usage: { cost_usd: 10 },
  });
  expect(swarm.rows.slice(0, 2)).toEqual(['Archive, Done, 10', '.Document 501, Done, 0.01']);
  expect(swarm.tree.knownChildren).toHaveLength(118);
  expect((await view(top, { filter: 'problems' }, true)).rows.at(-1)).toBe(
    '.Document 1000, Dead letter, 0.01',
  );
  expect((await view(top, { focus: `${swarm.first.nonce}.100` })).page).toBe(2);
});

test('swarm indexes are limited in size, and a swarm with more groups than its index holds is marked as partial', async () => {
  const scene = await startScriptedSwarm(world);
  const top = await scene.split('root', ['a']);
  const { swarm = '' } = (await view(top)).first.lineage ?? {};
  await inScope(world, async ({ redis }) => {
    const ids = Array.from({ length: MAX_LISTED_GROUPS + 100 }, (_, at) => `g${at}`);
    await Promise.all(
      ids.flatMap((id) =>
        [swarm, id].map((of) => indexGroup(redis, id, { swarm: of, ancestors: [] }, 60_000)),
      ),
    );
    expect((await readLedger(redis, swarm)).groups.length).toBeLessThan(MAX_LISTED_GROUPS + 3);
    for (const key of [redis.keys.swarms(), redis.keys.openSwarms()]) {
      expect(await world.keys.client.zcard(key)).toBe(MAX_LISTED_SWARMS);
      expect(await world.keys.client.pttl(key)).toBeGreaterThan(0);
    }
  });
  expect((await view(top)).tree.isPartial).toBe(true);
});

describe.each(RELEASES)('with a trigger from release %s', (version) => {
  // Only the previous release may run beside this version.
  test.each(['that version', ...(version === LAST_RELEASE ? ['this version'] : [])])(
    'groups fanned out by %s can be viewed as a tree and cancelled',
    async (sender) => {
      const { engine } = await loadRelease(version);
      const before = Date.now();
      const scene = await startScriptedSwarm(world, { engine });
      const plan = sender === 'that version' ? { engine } : {};
      const top = await scene.split('root', ['a', 'b', 'idle'], plan);
      const nested = await scene.split('a', ['x', 'y'], plan);
      await scene.pay('x', 1);
      await scene.pay('b', 2);
      for (const id of ['root', 'a', 'x']) await scene.end(id);
      await scene.end('b', FAILED);
      for (const id of [top, nested]) {
        const { rows, usage, first, root } = await view(id);
        expect(rows.slice(1, -1)).toEqual([
          '.a, Waiting, 1',
          '..x, Done, 1',
          '..y, Running',
          '.b, Dead letter, 2',
          '.idle, Queued',
        ]);
        expect([usage?.cost_usd, root?.key]).toEqual([3, 'root']);
        expect([before <= first.openedAt, first.openedAt <= Date.now()]).toEqual([true, true]);
      }
      await cancel(top);
      expect((await view(top)).state).toBe('canceled');
    },
  );
});

test('a nested swarm is listed, read and cancelled on Redis Cluster', async () => {
  const cluster = await startRedisCluster();
  const own = await newWorld({ kind: 'cluster', nodes: cluster.nodes });
  try {
    const scene = await startScriptedSwarm(own);
    const top = await scene.split('root', ['a', 'idle 1', 'idle 2']);
    await scene.split('a', ['x'], { waits: true });
    await inScope(own, async (scope) => {
      const [swarm] = (await listSwarms(scope, 0, 10)).swarms;
      expect(swarm?.progress).toMatchObject({ waiting: 1, running: 1, queued: 2 });
      await cancelWholeSwarm(scope.redis, swarm as Swarm, { stop: true });
      const canceled = (await readSwarm(scope, top)) as Swarm;
      expect((await readOutline(canceled, { filter: 'all', folded: [] })).rows).toHaveLength(6);
      expect(canceled.state).toBe('canceled');
    });
  } finally {
    await own.end();
    await cluster.stop();
  }
});
