import { collectSnapshot } from '../../../../src/operations/monitoring/snapshot';
import { describePause, pauseQueue, readPause } from '../../../../src/engine/queues/controls';
import { HOUR_MS } from '../../../../src/base/core/time';
import { failingRuns, failure } from '../../../support/engine/failingRuns';
import { eventually } from '../../../support/time/until';
import { TestHost, type TriggerOptions, useServers } from '../../../support/engine/world';
import { backlogsOf, GatedHost } from './backlogs';
import { controlsOf, LATE, resultsOf, untilSettled } from './controls';

const world = useServers();
const { onQueue, send, pause, resume, retry, record } = controlsOf(world);
const { tasks, updates, unacked, messages } = backlogsOf(world);

const untilUnacked = (count: number) => eventually(async () => expect(await unacked()).toBe(count));
const dataOf = ({ runs }: TestHost) => runs.flatMap(({ items }) => items.map(({ data }) => data));

test('a paused queue stays paused after its triggers restart', async () => {
  const host = new TestHost();
  const triggers = [await world.consume({}, host), await world.consume({}, host)];
  const paused = await pause();
  expect(paused).toMatchObject({ by: 'operator', triggers: 2, confirmed: 2 });
  const again = await onQueue((redis, id) => pauseQueue(redis, id, 'another'));
  expect(again).toEqual({ isChanged: false, pause: paused });
  await send('a');
  for (const trigger of triggers) await trigger.close();
  const restarted = await world.consume({}, host);
  expect(await onQueue(readPause)).toEqual({ ...paused, triggers: 1, confirmed: 1 });
  await world.plain.waitForDepth('work', 1);
  expect(host.runs).toEqual([]);

  expect([await resume(), await resume()]).toEqual([{ isChanged: true }, { isChanged: false }]);
  await untilSettled(restarted, 'done');
});

test('a running task still counts towards the concurrency limit after its queue is paused and resumed', async () => {
  const host = new GatedHost();
  const trigger = await world.consume({ prefetch: 2 }, host);
  await tasks('slow', 1);
  await host.started(1);
  await pause();
  await tasks('quick', 5);
  await resume();
  await host.release((name) => name.startsWith('quick')).ran('quick', 5);
  expect(host.mostAtOnce.get('quick')).toBe(1);
  host.release();
  await untilSettled(trigger, 'done', 6);
  await eventually(async () => expect(await messages()).toBe(0));
  expect(resultsOf(trigger)).toHaveLength(6);
});

test.each<[string, TriggerOptions, typeof updates, number]>([
  ['same-key updates held in memory', { prefetch: 40 }, updates, 100],
  ['same-key updates in a spill lane', { prefetch: 4 }, updates, 100],
  ['tasks of a tenant in a spill lane', { prefetch: 4, tenantAtOnce: 1 }, tasks, 100],
  ['tasks in fair queues', { prefetch: 4, tenantAtOnce: 1, lanes: 2 }, tasks, 60],
])(
  '%s keep their order when the queue is paused and resumed twice',
  async (_what, options, publish, count) => {
    const host = new GatedHost();
    const trigger = await world.consume(options, host);
    const sent = await publish('a', count);
    for (let round = 1; round <= 2; round += 1) {
      await host.started(round);
      // Publish while pausing, so that some messages are in flight when the AMQP consumer is cancelled.
      const [more] = await Promise.all([publish('a', 20, { from: sent.length }), pause()]);
      sent.push(...more);
      host.runs.at(-1)?.end({ kind: 'succeeded' });
      await untilUnacked(0);
      expect(host.runs).toHaveLength(round);
      await resume();
    }
    expect(await host.release().ran('a', sent.length)).toEqual(sent);
    await untilSettled(trigger, 'done', sent.length);
  },
);

test('an existing single-active-consumer queue can be paused and keeps its order', async () => {
  await world.plain.declare('work', { 'x-queue-type': 'quorum', 'x-single-active-consumer': true });
  const host = new GatedHost();
  await world.consume({ topology: { queue: 'work', mode: 'use_existing' }, prefetch: 2 }, host);
  const sent = await updates('a', 30);
  await host.started(1);
  await untilUnacked(30);
  await pause();
  host.release();
  sent.push(...(await updates('a', 5, { from: 30 })));
  await untilUnacked(0);
  expect(host.runs).toHaveLength(1);
  await resume();
  expect(await host.ran('a', 35)).toEqual(sent);
});

test('if messages without IDs have the contents A, B, A, a pause does not make the second A a duplicate', async () => {
  const host = new GatedHost();
  const first = await world.consume({}, host);
  for (const from of [0, 1, 0]) {
    await updates('a', 1, { from, withoutId: true });
    await (from === 1 ? first.event('waiting_for_lease') : host.started(1));
  }
  await untilUnacked(3);
  await pause();
  host.release();
  await untilUnacked(0);
  await first.close();
  await world.consume({}, host);
  await resume();
  expect(await host.ran('a', 3)).toEqual(['a/0', 'a/1', 'a/0']);
});

test('batched tasks do not use up an attempt when a pause puts them back in the queue', async () => {
  const host: TestHost = new TestHost(() =>
    host.runs.length === 0 ? undefined : { kind: 'succeeded' },
  );
  const trigger = await world.consume({ batchSize: 2, batchWaitMs: HOUR_MS, prefetch: 4 }, host);
  for (const id of ['a', 'b', 'c']) await send(id);
  await eventually(async () => expect((await record('c')).state).toBe('running'));
  await pause();
  host.runs[0]?.end(failure());
  await untilUnacked(0);
  expect(host.runs).toHaveLength(1);
  await send('d');
  await resume();
  await untilSettled(trigger, 'done', 4);
  for (const id of ['a', 'b', 'c']) {
    expect(await record(id)).toMatchObject({ failedAttempts: 0, snoozes: 0, crashes: 0 });
  }
});

test('a retry that falls due during a long pause still runs before a later task with the same key', async () => {
  const host = failingRuns(1);
  const trigger = await world.consume(LATE, host);
  await send('a', { version: 1 });
  await trigger.settled(1);
  await pause();
  await send('a', { version: 2 }, 'second');
  expect((await retry('a')).counts).toEqual({ queue_paused: 1 });
  await eventually(async () =>
    expect(Number((await record('a')).retryAt)).toBeLessThanOrEqual(Date.now()),
  );
  await onQueue(async ({ keys, client }, id) => {
    await client.hincrby(keys.paused(id), 'at', -3_600_000);
    await client.hincrby(keys.task(id, 'a'), 'retry_at', -3_600_000);
  });
  await resume();
  await untilSettled(trigger, 'done', 2);
  expect(dataOf(host)).toEqual([{ version: 1 }, { version: 1 }, { version: 2 }]);
});

test('the messages of a conversation from before and during a pause are answered once, in order', async () => {
  const host: TestHost = new TestHost(() =>
    host.runs.length === 0 ? undefined : { kind: 'succeeded' },
  );
  const trigger = await world.consume({ conversation: { from: 'data.chat', quietMs: 100 } }, host);
  const say = (text: string) => send(text, { chat: 'c', text });
  await say('1');
  await host.started(1);
  await say('2');
  await trigger.event('message_collected', ({ key }) => key === '2');
  await pause();
  host.runs[0]?.end({ kind: 'succeeded' });
  for (const text of ['3', '4']) await say(text);
  await untilUnacked(0);
  expect(host.runs).toHaveLength(1);
  await resume();
  const answered = () =>
    dataOf(host).flatMap((data) => (data as { text: string }).text.split('\n'));
  await eventually(() => expect(answered().length).toBeGreaterThanOrEqual(4));
  expect(answered()).toEqual(['1', '2', '3', '4']);
});

test('the status of a paused queue warns if another consumer still takes its tasks', async () => {
  await world.consume({});
  await world.plain.channel.consume('work', () => undefined);
  const paused = await pause();
  const [seen] = (await collectSnapshot(world.redis, world.broker)).queues;
  expect(seen?.paused).toEqual(paused);
  expect(describePause(paused, seen?.consumers)).toMatch(/1 of 1 trigger, but another consumer/);
});
