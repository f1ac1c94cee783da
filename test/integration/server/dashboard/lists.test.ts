import type { JsonObject } from '../../../../src/base/core/json';
import { MINUTE_MS } from '../../../../src/base/core/time';
import { withPublisher } from '../../../../src/base/rabbitmq/publisher';
import { withRedis, withRedisOf } from '../../../../src/base/redis/client';
import { markHandled } from '../../../../src/engine/deadLetters/repairs';
import { replay } from '../../../../src/engine/deadLetters/replay';
import { type Server, startServer } from '../../../../src/server/server';
import { ENV, hiddenFieldsOf, login } from '../../../support/clients/dashboardVisitor';
import { FAILED, SUCCEEDED } from '../../../support/engine/groups';
import { numberedRows, sendList, workerOf } from '../../../support/engine/lists';
import { TestHost, useServers } from '../../../support/engine/world';

let server: Server;
const held: (() => void)[] = [];
afterEach(async () => {
  for (const release of held.splice(0)) release();
  await server.close();
});
const world = useServers();
const VIEWER = 'battery staple';

beforeEach(async () => {
  server = await startServer({
    broker: world.broker,
    redis: world.redis,
    env: { ...ENV, AGENT_SWARM_VIEWER_PASSWORD: VIEWER },
    listen: { host: '127.0.0.1', port: 0 },
    page: { name: 'test', editorUrl: '', readOnly: false, logAct: () => undefined },
    log: () => undefined,
  });
});

/** Starts a worker that answers the first rows, one at a time, and holds the next one. */
const answerFirst = (count: number) =>
  world.consume(
    { prefetch: 1 },
    workerOf(world, async (row) => {
      if (Number(row.n) > count) await new Promise<void>((resolve) => held.push(resolve));
      return { output: `Answer ${Number(row.n)}` };
    }),
    { storesInput: true },
  );

describe('the download', () => {
  const ROWS: JsonObject[] = [
    {
      company: '=HYPERLINK("x")',
      size: 1e-12,
      result: { output: 'Says "hi",\nthen goes', tags: ['a'] },
    },
    { company: 'Bäckerei', result: '+49 30 1234' },
    { company: 'Broken' },
  ];

  async function runList() {
    const failureOf = (row: JsonObject) => (row.result === undefined ? FAILED : undefined);
    await world.consume(
      {},
      workerOf(world, (row) => row.result, failureOf),
      { storesInput: true },
    );
    const list = await sendList(
      world,
      ROWS.map((row) => ({ ...row })),
    );
    await list.collect();
    return list.group;
  }

  test('as CSV has a column for each field, and no cell is a formula', async () => {
    const id = await runList();
    const response = await (await login(server.url)).get(`swarm-results?id=${id}&format=csv`);
    expect(response.headers.get('content-disposition')).toMatch(
      /^attachment; filename="results-\w+\.csv"$/,
    );
    expect((await response.text()).split('\r\n')).toEqual([
      '"row","name","state","error","cost_usd","data.company","data.size","data.result","result.output","result.tags","result"',
      expect.stringMatching(
        /^1,".*","done",,,"'=HYPERLINK\(""x""\)","1e-12",".*","Says ""hi"",\nthen goes","\[""a""\]",$/s,
      ),
      expect.stringMatching(/^2,".*","done",,,"Bäckerei",,"'\+49 30 1234",,,"'\+49 30 1234"$/),
      '3,"Broken","dead_lettered","there is no such page",,"Broken",,,,,',
      '',
    ]);
  });

  test('as JSON is exact, and has neither the rows nor their names for a viewer', async () => {
    const path = `swarm-results?id=${await runList()}&format=json`;
    const rows = (await (await (await login(server.url)).get(path)).json()) as JsonObject[];
    expect(rows.map(({ data, result }) => [data, result])).toEqual(
      ROWS.map((row) => [row, row.result]),
    );
    const viewed = await (await login(server.url, VIEWER)).html(path);
    expect(viewed).toContain('then goes');
    expect(viewed).not.toMatch(/HYPERLINK|Bäckerei|Broken/);
  });

  test('has no rows of a worker that stores no input, and every row of a long list in order', async () => {
    await world.consume(
      {},
      workerOf(world, (row) => Number(row.n)),
      { storesInput: false },
    );
    const list = await sendList(world, numberedRows(250));
    await list.collect();
    const response = await (
      await login(server.url)
    ).get(`swarm-results?id=${list.group}&format=json`);
    expect(await response.json()).toEqual(
      numberedRows(250).map(({ n }) => ({
        row: n,
        name: `row ${Number(n)}`,
        state: 'done',
        error: null,
        cost_usd: null,
        result: n,
      })),
    );
  });
});

test('the screen shows the start of each answer, also of a large or taken one, without secrets', async () => {
  const results: JsonObject[] = [
    { output: 'Short' },
    { text: 'Long '.repeat(10_000) },
    { approved: true, password: 'hunter22' },
  ];
  await world.consume(
    {},
    workerOf(world, (row) => results[Number(row.n) - 1]),
  );
  await (await sendList(world, numberedRows(3), { execution: '12' })).collect();
  const { group } = await sendList(world, numberedRows(3));
  const text = await (await login(server.url)).read(`swarm?id=${group}`);
  expect(text).toMatch(
    /Done Short from execution 12.*Done (Long ){20}.*Done \{"approved":true,"password":"\*\*\*"\}/,
  );
});

test('a running list is on the overview, and its screen warns if its pace will miss the deadline', async () => {
  const trigger = await answerFirst(3);
  const { group, keys } = await sendList(world, numberedRows(10), {
    execution: '7',
    settings: { deadlineMs: 60 * MINUTE_MS },
  });
  await trigger.host.started(4);
  const visitor = await login(server.url);
  await visitor.sees('', /Running swarms .* Leads #7 Running 3 of 10 tasks done/);
  expect(await visitor.read(`swarm?id=${group}`)).not.toContain('At this pace');
  // The list has now taken 30 minutes for three rows.
  await world.keys.client.hincrby(keys.group, 'due', -30 * MINUTE_MS);
  const text = await visitor.read(`swarm?id=${group}`);
  expect(text).toMatch(/Expected end in 1h 10m/);
  expect(text).toContain('At this pace, the tasks will not end before the deadline.');
});

test('Stop and keep the results lets the workflow continue, and the audit log names the swarm', async () => {
  const trigger = await answerFirst(2);
  const list = await sendList(world, numberedRows(4), { execution: '7' });
  await trigger.host.started(3);
  const [visitor, viewer] = [await login(server.url), await login(server.url, VIEWER)];
  const form = hiddenFieldsOf(await visitor.html(`stop-swarm?id=${list.group}`), 'stop-swarm');
  expect((await viewer.post('stop-swarm', form)).status).toBe(403);
  expect(await viewer.read(`swarm?id=${list.group}`)).not.toContain('Stop and keep');
  const stopping = visitor.send('stop-swarm', form);
  expect((await list.collect()).map(({ state }) => state)).toEqual([
    'done',
    'done',
    'canceled',
    'canceled',
  ]);
  expect(await world.keys.client.hget(list.keys.group, 'abandoned')).toBeNull();
  held.pop()?.();
  await stopping;
  expect(await visitor.read(`swarm?id=${list.group}`)).toContain('2 of 4 tasks done');
  expect(await visitor.html('log')).toContain(`href="swarm?id=${list.group}">Leads #7</a>`);
});

test('a result that came after the execution had continued does not count as done', async () => {
  const trigger = await answerFirst(1);
  const list = await sendList(world, numberedRows(3));
  await trigger.host.started(2);
  await world.keys.client.hset(list.keys.group, 'due', 1);
  await list.collect();
  held.pop()?.();
  await trigger.settled(3);
  expect(await (await login(server.url)).read(`swarm?id=${list.group}`)).toMatch(
    /1 of 3 tasks done 1 done 1 done too late 1 canceled/,
  );
});

test("a search for the start of a task's name finds it", async () => {
  const trigger = await answerFirst(1);
  await sendList(world, [{ n: 1, name: 'Harbour Bakery Ltd' }]);
  await trigger.settled(1);
  await (await login(server.url)).sees('task?key=Harbour+Bakery', 'Harbour Bakery Ltd');
});

describe('a dead letter', () => {
  test('that a Failed output has received is no problem, and can still be replayed', async () => {
    const trigger = await world.consume({}, new TestHost(() => FAILED));
    const list = await sendList(world, numberedRows(2));
    await list.collect();
    const visitor = await login(server.url);
    await withRedis(world.redis, (redis) => markHandled(redis, list.group, [0]));
    await visitor.sees('', 'Queue "work" has 1 dead letter.');
    await withRedis(world.redis, (redis) => markHandled(redis, list.group, [1]));
    expect(await visitor.sees('', '2 resolved or handled')).not.toContain('Queue "work" has');
    expect(await visitor.read('dead-letters?queue=work')).toContain('Handled: the Failed output');
    await trigger.settled(2);
    expect(await replayAll()).toMatchObject({ replayed: 2 });
  });

  const replayAll = () =>
    withPublisher(world.broker, (publisher) =>
      replay({ broker: world.broker, queue: 'work.dead' }, publisher, withRedisOf(world.redis), {}),
    );

  const forgetTasks = async () => {
    for (const key of await world.keys.client.keys(`${world.keys.prefix}:*:task:*`))
      await world.keys.client.del(key);
  };

  test.each([
    ['the same task is resolved, and Replay skips it', {}, true],
    ['other content stays a problem', { ref: 'other' }, false],
    ['another tenant stays a problem', { tenant: 'other' }, false],
  ])('after a success of %s', async (_title, change, isResolved) => {
    const ends = [FAILED];
    const trigger = await world.consume({}, new TestHost(() => ends.pop() ?? SUCCEEDED));
    const task = { task_id: 'a', intent: 'row', ref: 'row 1', tenant: 'acme' };
    await world.plain.publish('work', task);
    await trigger.settled(1);
    await forgetTasks();
    await world.plain.publish('work', { ...task, ...change });
    await trigger.settled(2);
    await forgetTasks();
    const visitor = await login(server.url);
    expect((await visitor.read('')).includes('has 1 dead letter')).toBe(!isResolved);
    expect((await visitor.read('dead-letters?queue=work')).includes('Resolved:')).toBe(isResolved);
    expect(await replayAll()).toMatchObject({
      done: Number(isResolved),
      replayed: Number(!isResolved),
    });
  });
});
