import { redisOf, runCli } from '../../../support/clients/cli';
import { NO_RETRY, TestHost, useServers } from '../../../support/engine/world';
import type { Visitor } from '../../../support/clients/dashboardVisitor';
import { dashboardsOf } from './dashboards';

const world = useServers();
const open = dashboardsOf(world);

const MESSAGE = 'Max Cost per Swarm is $0.0060, $0.0058 has been spent';
const failing = () =>
  new TestHost(() => ({ kind: 'failed', error: { name: 'Error', message: MESSAGE } }));

/** Dead-letters the messages, and then stops the trigger, so that their replays stay queued. */
async function deadLetter(
  bodies: readonly (object | string)[],
  options = {},
  queue = 'work',
): Promise<void> {
  const trigger = await world.consume({ ...NO_RETRY, ...options, queue }, failing());
  for (const [at, body] of bodies.entries()) {
    await world.plain.publish(queue, body);
    await trigger.settled(at + 1);
  }
  await trigger.consumer.close();
}

const task = (id: string, data = {}) => ({ task_id: id, intent: 'x', data });
const replayAll = (ada: Visitor, more = {}) =>
  ada.send('act', { queue: 'work', kind: 'replay', count: '9', ...more });
const cli = async (...args: string[]) => (await runCli([...args, ...redisOf(world)])).out;

test('a replay shows its tasks as queued until they fail again, also with a reused key or without a record', async () => {
  const strict = {
    dataSchema: { schema: { properties: { n: { type: 'number' } } }, clean: false },
  };
  await deadLetter(
    [task('a'), task('b', { n: 1 }), task('b', { n: 2 }), task('invalid', { n: {} })],
    strict,
  );
  const ada = await open();
  const progress = await replayAll(ada);
  expect(await ada.sees(progress, 'Done:')).toContain('Current state: 4 queued.');
  await (await world.consume({ ...NO_RETRY, ...strict }, failing())).settled(4);
  await ada.sees(progress, 'Current state: 4 failed again.');
});

test('a replay from a shared dead-letter queue follows each task in its own queue', async () => {
  const shared = (queue: string) => ({ queue, topology: { queue, deadQueue: 'all.dead' } });
  await deadLetter([task('a')], shared('work'));
  await deadLetter([task('a')], shared('other'), 'other');
  const ada = await open();
  const trigger = await world.consume(shared('other'));
  const progress = await replayAll(ada, { sources: 'all' });
  await trigger.settled(1);
  expect(await ada.sees(progress, 'Done:')).toContain('Current state: 1 queued, 1 done.');
});

test("the task's screen and the CLI tell a replayed task from one that failed again, and the JSON stays as released", async () => {
  await deadLetter([task('a')]);
  const ada = await open();
  const json = await cli('task', 'a', '--json');
  await cli('dead-letters', 'replay', 'work', '--all', '--yes', '--rabbitmq', world.vhostUrl);
  expect(await ada.read('task?queue=work&key=a')).toMatch(/Replayed .*has not started again yet/);
  expect(await cli('task', 'a')).toMatch(/: replayed \(.*has not started again yet/s);
  expect(await cli('task', 'a', '--json')).toBe(json);
  await (await world.consume(NO_RETRY, failing())).settled(1);
  expect(await ada.read('task?queue=work&key=a')).not.toContain('has not started again');
  expect(await cli('task', 'a')).toContain(': dead_lettered (');
});

test('every summary of dead letters shows the amounts in their error, and the masked cause still filters', async () => {
  await deadLetter([task('a'), task('b')]);
  await deadLetter([task('a')], {}, 'other');
  const cause = 'Max Cost per Swarm is $…, $… has been spent';
  const filter = new URLSearchParams({ queue: 'work', cause }).toString();
  const ada = await open();
  for (const path of ['', 'dead-letters', `dead-letters?${filter}`, `act?${filter}&kind=discard`]) {
    const text = await ada.read(path);
    expect(text).toContain(MESSAGE);
    expect(text).not.toContain('$…');
  }
  expect(
    await cli('dead-letters', 'list', 'work', '--cause', cause, '--rabbitmq', world.vhostUrl),
  ).toContain(`${cause}\n  for example: ${MESSAGE}`);
});
