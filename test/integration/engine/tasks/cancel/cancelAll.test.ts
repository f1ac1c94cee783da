import { cancelAllOperation } from '../../../../../nodes/AgentSwarm/actions/queue/cancelAll.operation';
import { HOUR_MS } from '../../../../../src/base/core/time';
import { redisOf, runCli } from '../../../../support/clients/cli';
import { fanOutFrom } from '../../../../support/engine/groups';
import { TestHost, useServers } from '../../../../support/engine/world';
import { cancelQueue } from './cancelQueue';
import { failed } from '../indexedQueue';

const world = useServers();
const SUCCEEDED = { kind: 'succeeded' } as const;

test.each([
  ['one queue', {}],
  ['fair queues', { lanes: 2 }],
])(
  'Cancel All covers queued, delayed and retrying tasks, and spares running and later ones (%s)',
  async (_name, options) => {
    const host = new TestHost(
      ([item]) => ({ retrying: failed('no'), queued: SUCCEEDED })[item?.task_id ?? ''],
    );
    const { send, cancelAll, pause, resume, running, texts, get } = await cancelQueue(
      world,
      options,
      host,
    );
    await send('retrying');
    await running.settled(1);
    await send('running');
    await host.started(2);
    await pause();
    await send('queued');
    await send('delayed', 'delayed', { delayMs: 2000 });
    expect((await cancelAll()).json).toMatchObject({ canceled: true, retrying: 1, warnings: [] });
    expect(await get('retrying')).toMatchObject({ state: 'canceled' });
    await send('queued');
    await resume();
    await running.settled(4);
    expect(texts()).toEqual(['retrying', 'running', 'queued']);
    expect([await get('running'), await get('delayed')]).toMatchObject([
      { state: 'running' },
      { state: 'canceled', history: [{ event: 'dispatched' }, { event: 'canceled' }] },
    ]);
  },
);

test("Cancel All empties one tenant's overflow queue although its limit admits nothing", async () => {
  const host = new TestHost(() => undefined);
  const { send, cancelAll, running, texts } = await cancelQueue(
    world,
    { tenantAtOnce: 1, prefetch: 4 },
    host,
    { backlogCapacity: 4 },
  );
  for (let n = 0; n < 40; n += 1) await send(`red-${n}`, 'red', { tenant: 'red' });
  for (const id of ['blue-1', 'blue-2']) await send(id, id, { tenant: 'blue' });
  await host.started(2);
  await cancelAll('red');
  await send('later', 'later', { tenant: 'red' });
  await running.settled(39);
  for (const run of host.runs) run.end(SUCCEEDED);
  await host.started(4);
  expect(texts().sort()).toEqual(['blue-1', 'blue-2', 'later', 'red']);
});

test('Cancel All takes a task out of a batch that has not started', async () => {
  const { send, cancelAll, running, texts } = await cancelQueue(world, {
    batchSize: 2,
    batchWaitMs: HOUR_MS,
  });
  await send('before');
  await running.holds(1, { stage: 'running' });
  await cancelAll();
  await running.holds(1, { stage: 'settling' });
  await send('after');
  await running.settled(2);
  expect(texts()).toEqual(['after']);
});

test('an attempt that Cancel All has spared is not retried', async () => {
  const host = new TestHost(() => undefined);
  const { send, cancelAll, running } = await cancelQueue(world, { retry: { baseMs: 200 } }, host);
  await send('id');
  await host.started(1);
  await cancelAll();
  host.runs[0]?.end(failed('no'));
  expect((await running.settled(2))[1]).toMatchObject({ result: { state: 'canceled' } });
});

test('Cancel All removes waiting chat messages, and a later message runs without them', async () => {
  const conversation = { from: 'data.chat', quietMs: 600_000, maxWaitMs: 600_000, maxMessages: 2 };
  const { send, cancelAll, running, host } = await cancelQueue(world, { conversation });
  const chat = { data: { chat: 'ada' } };
  await send('before', 'before', chat);
  await running.event('message_collected');
  await cancelAll();
  for (const id of ['one', 'two']) await send(id, id, chat);
  await host.started(1);
  expect(host.runs[0]?.items[0]?.data).toMatchObject({
    messages: [{ task_id: 'one' }, { task_id: 'two' }],
  });
});

test('Cancel All counts canceled children, and spares their join even if it is queued', async () => {
  const host = new TestHost(() => undefined);
  const { send, cancelAll, pause, resume } = await cancelQueue(world, {}, host);
  const children = await world.consume({ queue: 'parts' });
  await children.close();
  await send('parent');
  await host.started(1);
  await fanOutFrom(world, host.runs[0]?.items[0], {
    count: 2,
    request: () => ({ to: { kind: 'queue', queue: 'parts' }, intent: 'part' }),
  });
  await pause();
  await runCli(['queue', 'cancel-all', 'parts', '--yes', ...redisOf(world)]);
  await world.consume({ queue: 'parts' });
  await world.plain.waitForDepth('work', 1);
  await cancelAll();
  await resume();
  await host.started(2);
  expect(host.runs[1]?.items[0]?.data).toMatchObject({ group: { canceled: 2, done: 0 } });
});

test('the report for people names the canceled states, and the JSON keeps the summary of 1.3.0', async () => {
  const { cancelAll } = await cancelQueue(world);
  const { lines, json } = await cancelAll();
  const counts = 'of "work": about 0 queued, 0 retrying, and all that are delayed.';
  expect(lines[0]).toBe(`Canceled the queued and retrying tasks ${counts}`);
  expect(json.summary).toBe(`Canceled the waiting tasks ${counts}`);
});

test('the help of the CLI and the form of the node name the canceled states', async () => {
  const { out } = await runCli(['queue', '--help']);
  expect(out.replace(/\s+/g, ' ')).toContain('cancel its queued and retrying tasks');
  expect(cancelAllOperation.action).toBe('Cancel all queued and retrying tasks');
});

test('the CLI only counts without --yes, and refuses a blank tenant', async () => {
  const { send, pause, resume, running, texts } = await cancelQueue(world);
  await pause();
  await send('kept');
  const cli = (...flags: string[]) =>
    runCli([
      'queue',
      'cancel-all',
      'work',
      '--rabbitmq',
      world.vhostUrl,
      ...flags,
      ...redisOf(world),
    ]);
  expect(await cli()).toMatchObject({ code: 1, out: expect.stringContaining('about 1 queued') });
  expect((await cli('--tenant', '', '--yes')).error).toContain('Tenant is empty');
  expect(JSON.parse((await cli('--tenant', 'Typo', '--yes', '--json')).out)).toMatchObject({
    queued: null,
    summary: expect.stringContaining('up to 1 queued'),
    warnings: [expect.stringContaining('check its spelling')],
  });
  await resume();
  await running.settled(1);
  expect(texts()).toEqual(['kept']);
});
