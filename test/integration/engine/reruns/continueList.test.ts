import { DAY_MS } from '../../../../src/base/core/time';
import { claimId } from '../../../../src/base/messages/claims';
import { Keys } from '../../../../src/base/redis/keys';
import { withPublisher } from '../../../../src/base/rabbitmq/publisher';
import { withRedis, withRedisOf } from '../../../../src/base/redis/client';
import { replay, type ReplayOptions } from '../../../../src/engine/deadLetters/replay';
import { abandonGroups } from '../../../../src/engine/tasks/cancel/cancelSwarm';
import { declareQueue, FAILED, fanOutFrom, childIn } from '../../../support/engine/groups';
import { numberedRows, sendList, workerOf } from '../../../support/engine/lists';
import { useServers } from '../../../support/engine/world';

const world = useServers();

const [ONE, TWO] = [numberedRows(1), numberedRows(2)];
const echo = () =>
  world.consume(
    {},
    workerOf(world, (row) => ({ answer: row.n ?? null })),
  );
const ttlOf = (key: string) => world.keys.client.pttl(key);

const replayAll = (options: ReplayOptions = {}) =>
  withPublisher(world.broker, (publisher) =>
    replay(
      { broker: world.broker, queue: 'work.dead' },
      publisher,
      withRedisOf(world.redis),
      options,
    ),
  );

test('a row is taken whatever the order of its fields, but not for another tenant or queue', async () => {
  await echo();
  await declareQueue(world, 'other');
  await (await sendList(world, [{ n: 1, text: 'a' }])).collect();
  const rows = [{ text: 'a', n: 1 }];
  expect((await sendList(world, rows, { tenant: 'acme' })).taken).toEqual([]);
  expect((await sendList(world, rows, { queue: 'other' })).taken).toEqual([]);
  expect((await sendList(world, rows)).taken).toEqual([0]);
});

test('a result is taken again and again by runs that fail, but for a day at most', async () => {
  const { host } = await echo();
  const first = await sendList(world, ONE);
  await first.collect();
  for (let run = 0; run < 3; run += 1)
    expect(await (await sendList(world, ONE)).collect()).toMatchObject([{ result: { answer: 1 } }]);
  expect(host.runs).toHaveLength(1);

  const { client } = world.keys;
  const completion = JSON.parse(String(await client.hget(first.keys.completions, '0'))) as {
    span: number[];
  };
  completion.span[1] = Date.now() - DAY_MS;
  await client.hset(first.keys.completions, '0', JSON.stringify(completion));
  expect((await sendList(world, ONE)).taken).toEqual([]);
});

test('a later pass of a loop does not take the result that an earlier pass has taken', async () => {
  await echo();
  await (await sendList(world, ONE)).collect();
  const pass = async () => (await sendList(world, ONE, { execution: 'loop' })).taken;
  expect([await pass(), await pass()]).toEqual([[0], []]);
});

test('taken results count towards Continue When, and keep their group for as long as the new one needs them', async () => {
  const trigger = await echo();
  const first = await sendList(world, ONE);
  await first.collect();
  await trigger.close();
  const settings = { joinWhen: 'first_success', deadlineMs: 6 * DAY_MS } as const;
  const second = await sendList(world, TWO, { settings });
  expect(await second.collect()).toMatchObject([{ result: { answer: 1 } }, { state: 'open' }]);
  expect(await ttlOf(first.keys.results)).toBeGreaterThan(12 * DAY_MS);
  await world.plain.waitForDepth('work', 0);
});

test.each([
  ['was too large to store', () => 'x'.repeat(2 ** 20)],
  ['has lost its payload', () => 'x'.repeat(20_000)],
])('a row whose result %s runs again', async (_title, answer) => {
  await world.consume({}, workerOf(world, answer));
  const first = await sendList(world, ONE);
  await first.collect();
  const completion = await world.keys.client.hget(first.keys.completions, '0');
  const { claims = [] } = JSON.parse(String(completion)) as { claims?: string[] };
  for (const claim of claims)
    await world.keys.client.del(new Keys(world.redis.prefix).claim(claimId(claim)));
  expect((await sendList(world, ONE)).taken).toEqual([]);
});

test('a row whose task has fanned out runs again, because the workers of its subtasks may have changed', async () => {
  await declareQueue(world, 'other');
  const request = (at: number) => childIn('other', at);
  await world.consume(
    {},
    workerOf(world, async (_row, item) => {
      if (item.intent !== 'join')
        await fanOutFrom(world, item, { request, settings: { deadlineMs: 1000 } });
      return 'done';
    }),
  );
  expect(await (await sendList(world, ONE)).collect()).toMatchObject([{ result: 'done' }]);
  const second = await sendList(world, ONE);
  expect(second.taken).toEqual([]);
  expect(await second.collect()).toMatchObject([{ result: 'done' }]);
});

test.each([
  ['as it was is taken', undefined, [0]],
  ['with other data is not taken for the original row', { data: { n: 7 } }, []],
])('a row that was replayed %s', async (_title, edit, taken) => {
  let isBroken = true;
  const trigger = await world.consume(
    {},
    workerOf(
      world,
      (row) => row,
      () => (isBroken ? FAILED : undefined),
    ),
  );
  expect(await (await sendList(world, ONE)).collect()).toMatchObject([{ state: 'dead_lettered' }]);
  await trigger.settled(1);
  isBroken = false;
  await replayAll({ edit });
  await trigger.settled(2);
  const second = await sendList(world, ONE);
  expect(second.taken).toEqual(taken);
  expect(await second.collect()).toMatchObject([{ result: { n: 1 } }]);
});

test('a stopped list is kept until its queued rows are dropped, and then for two days', async () => {
  await declareQueue(world, 'work');
  const { group, keys } = await sendList(world, TWO);
  await withRedis(world.redis, (redis) => abandonGroups(redis, [group], { stop: true }));
  expect(await ttlOf(keys.group)).toBeGreaterThan(80 * DAY_MS);
  const trigger = await echo();
  await trigger.settled(2);
  expect(trigger.host.runs).toEqual([]);
  for (const key of [keys.group, keys.children, keys.completions, keys.results])
    expect(await ttlOf(key)).toBeLessThan(2.1 * DAY_MS);
});

describe('at the deadline', () => {
  async function missDeadline(atDeadline: 'run' | 'cancel') {
    await declareQueue(world, 'work');
    const list = await sendList(world, TWO, { settings: { atDeadline } });
    await world.keys.client.hset(list.keys.group, 'due', 1);
    return list;
  }

  test.each([
    ['before the execution continues', false],
    ['after it has continued', true],
  ])('a row that arrives %s is canceled, with the reason', async (_title, isCollected) => {
    const list = await missDeadline('cancel');
    const canceled = { state: 'canceled', reason: 'missed_deadline' };
    if (isCollected) expect(await list.collect()).toMatchObject([canceled, canceled]);
    const trigger = await echo();
    await trigger.settled(2);
    expect(await list.collect()).toMatchObject([canceled, canceled]);
    expect(await world.keys.client.hget(list.keys.group, 'join')).toContain(
      '"closed_by":"deadline"',
    );
    expect(trigger.host.runs).toEqual([]);
  });

  test('with Run Anyway, unstarted rows still run', async () => {
    await (await missDeadline('run')).collect();
    await (await echo()).host.started(2);
  });

  test('a row that has failed before gets its retry, and the next run takes the result', async () => {
    const unavailable = {
      kind: 'failed',
      error: { name: 'Error', message: 'down', httpStatus: 503 },
    } as const;
    const failures = [unavailable];
    const trigger = await world.consume(
      {},
      workerOf(
        world,
        () => 'late',
        () => failures.pop(),
      ),
    );
    const list = await sendList(world, ONE);
    await trigger.settled(1);
    await world.keys.client.hset(list.keys.group, 'due', 1);
    await list.collect();
    await trigger.settled(2);
    expect(await list.collect()).toMatchObject([{ result: 'late', late: true }]);
    expect((await sendList(world, ONE)).taken).toEqual([0]);
  });
});
