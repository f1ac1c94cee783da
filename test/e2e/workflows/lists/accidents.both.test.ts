import { withRedis } from '../../../../src/base/redis/client';
import { cancelWholeSwarm } from '../../../../src/operations/swarmTree/cancel';
import { eventually } from '../../../support/time/until';
import { answers, numbered, PARALLEL, swarmOf, took, useLists } from './listWorld';

/* After each accident, one more run writes every row, and pays twice only for the rows that were in flight. */

const { world, publishList, endOf } = useLists();

test.concurrent(
  'a run after Stop takes the finished rows, and a run after that success runs all',
  async () => {
    const list = await publishList('stopped', {}, { holdsAbove: 4 });
    const first = await list.start();
    await list.untilHeld();
    await list.stop(first);
    const second = await list.start();
    await world.n8n.api.executionEnd(second);
    list.release();
    const run = await endOf(second);
    expect(run.status).toBe('success');
    expect(list.table()).toEqual(answers(8));
    expect(list.repaid()).toEqual([5, 6]);
    expect(run.hints(PARALLEL)).toContain(took(4, first));

    const before = list.paid();
    expect((await list.run()).hints(PARALLEL)).toEqual(['8 done']);
    expect(list.paid() - before).toBe(8);
  },
);

test.concurrent("n8n's Retry continues a list whose swarm was canceled", async () => {
  const list = await publishList('canceled', {}, { holdsAbove: 4 });
  const first = await list.start();
  await list.untilHeld();
  const swarm = await swarmOf(world, first);
  await withRedis(world.redis, (redis) => cancelWholeSwarm(redis, swarm, { stop: true }));
  expect((await endOf(first)).status).toBe('error');
  list.release();
  expect((await list.retry(first)).hints(PARALLEL)).toContain(took(4, first));
  expect(list.table()).toEqual(answers(8));
  expect(list.repaid()).toEqual([5, 6]);
});

test.concurrent('a second run of the same rows sends nothing, and links to the first', async () => {
  const list = await publishList('twice', {}, { holdsAbove: 2 });
  const first = await list.start();
  await list.untilHeld();
  const { error } = await list.run();
  expect(error).toContain(`execution ${first} is still running, and has 8 of these rows`);
  expect(error).toContain(`/workflow/${list.id}/executions/${first}"`);
  list.release();
  expect((await endOf(first)).status).toBe('success');
  expect([list.paid(), list.table()]).toEqual([8, answers(8)]);
});

test.concurrent('scheduled runs that overlap pay for each row once', async () => {
  const list = await publishList('overlapping', {}, { holdsAbove: 2 });
  await list.schedule();
  const refused = await list.scheduled(2);
  expect(refused.map(({ error }) => error)).toEqual(
    refused.map(() => expect.stringContaining('is still running') as string),
  );
  await list.edit({ start: world.node.start() });
  list.release();
  await eventually(() => expect(list.table()).toEqual(answers(8)));
  expect(list.paid()).toBe(8);
});

test.concurrent('a schedule runs every row again after its write-back has failed', async () => {
  const canvas = { rows: numbered(2), isTicked: true };
  const list = await publishList('daily', canvas, { writes: (nth) => (nth === 1 ? 500 : 200) });
  expect((await endOf(await list.tick())).status).toBe('error');
  const run = await endOf(await list.tick());
  await world.n8n.api.deactivate(list.id);
  expect([run.status, run.hints(PARALLEL), list.repaid()]).toEqual(['success', ['2 done'], [1, 2]]);
});

test.concurrent(
  'at the deadline no further row starts, and the next run takes the late results',
  async () => {
    const list = await publishList('deadline', { handlesFailed: true }, { holdsAbove: 2 });
    const first = await list.start();
    await list.untilHeld();
    await world.n8n.api.executionEnd(first);
    const group = await withRedis(world.redis, async (redis) => {
      const id = (await swarmOf(world, first)).first.group;
      const keys = redis.keys.groupKeys(id);
      const { client } = world.keys;
      const installation = String(await client.hget(keys.group, 'queue_id'));
      await client.hset(keys.group, 'due', Date.now());
      await client.zadd(redis.keys.joins(installation), 0, id);
      await client.publish(redis.keys.joinsDue(installation), id);
      return keys;
    });
    const missed = await endOf(first);
    expect(missed.status).toBe('success');
    expect(missed.output(PARALLEL, 1).map(({ error }) => error)).toEqual([
      ...Array<string>(2).fill('The task had not ended at the deadline.'),
      ...Array<string>(4).fill('The task had not started at the deadline, and was canceled.'),
    ]);
    list.release();
    await eventually(async () => expect(await world.keys.client.hlen(group.completions)).toBe(8));
    expect(list.paid()).toBe(4);

    await list.edit({ rows: numbered(8).slice(2) });
    expect((await list.run()).hints(PARALLEL)).toContain(took(2, first));
    expect([list.paid(), list.table()]).toEqual([8, answers(8)]);
  },
);

test.concurrent(
  'correcting the write-back on the same canvas costs nothing, even after pruning',
  async () => {
    const list = await publishList('wrong-field', { field: 'summary' });
    const first = await list.start();
    expect((await endOf(first)).status).toBe('error');
    await world.n8n.api.rest('POST', '/executions/delete', { ids: [first] });
    await list.edit({ field: 'output', trigger: { prefetch: 5 } });
    const run = await list.run();
    expect(run.hints(PARALLEL)).toEqual([took(8, first), '8 done']);
    expect([list.paid(), list.table()]).toEqual([8, answers(8)]);
  },
);

test.concurrent('a write-back that gets 429 is repaired for free by a new run', async () => {
  const list = await publishList('refused', {}, { writes: (nth) => (nth === 6 ? 429 : 200) });
  expect((await list.run()).status).toBe('error');
  expect((await list.run()).status).toBe('success');
  expect([list.paid(), list.table()]).toEqual([8, answers(8)]);
});

test.concurrent('a prompt that was published during a stopped run answers every row', async () => {
  const list = await publishList('prompt', {}, { holdsAbove: 4 });
  const first = await list.start();
  await list.untilHeld();
  await list.edit({ prompt: 'second' });
  await list.stop(first);
  list.release();
  expect((await list.run()).status).toBe('success');
  expect(list.table()).toEqual(answers(8, 'second'));
  expect(list.repaid()).toEqual(expect.arrayContaining([1, 2, 3, 4]));
});

test.concurrent(
  'a reordered list with identical rows and an edited one takes exactly the right rows',
  async () => {
    const rows = [{ n: 1 }, { n: 2 }, { n: 2 }, { n: 3, note: 'a' }, { n: 4 }];
    const list = await publishList(
      'reordered',
      { rows },
      { writes: (nth) => (nth === 1 ? 500 : 200) },
    );
    const first = await list.start();
    await endOf(first);
    await list.edit({ rows: [] });
    expect((await list.run()).status).toBe('success');
    await list.edit({
      rows: [{ n: 4 }, { n: 2 }, { note: 'b', n: 3 }, { n: 2 }, { n: 2 }, { n: 1 }],
    });
    const run = await list.run();
    expect(run.output(PARALLEL).map(({ output }) => output)).toEqual(
      ['4', '2', '3b', '2', '2', '1'].map((row) => `first ${row}`),
    );
    expect(run.hints(PARALLEL)).toContain(took(4, first));
    expect(list.paid()).toBe(5 + 2);
  },
);
