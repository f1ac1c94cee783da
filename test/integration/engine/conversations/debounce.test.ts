import { setTimeout as delay } from 'node:timers/promises';

import { withRedis } from '../../../../src/base/redis/client';
import { readQueueState } from '../../../../src/engine/queues/queueState';
import { queueIdOfQueue } from '../../../../src/engine/queues/queues';
import { reportExecutionEnd } from '../../../../src/engine/tasks/outcomes/reportOutcome';
import { replayed } from '../../../support/engine/deadLetters';
import { dispatchAll } from '../../../support/engine/dispatchAll';
import { failingRuns, failure } from '../../../support/engine/failingRuns';
import { liveToken, report, SUCCEEDED } from '../../../support/engine/groups';
import { eventually } from '../../../support/time/until';
import { NO_RETRY, TestHost, useServers } from '../../../support/engine/world';
import { chatsIn, collected, conversation, endless, inRunsOf, itemOf, textsOf } from './chats';

const world = useServers();
const chats = chatsIn(world);

test('the messages of a chat become one task after the debounce interval, in order', async () => {
  // The debounce interval must be long enough for all messages to end up in one task, even if a delivery is slow.
  const { host, settled } = await world.consume({
    conversation: { ...conversation, quietMs: 3000, maxWaitMs: 600_000 },
  });
  await chats.publish('a', 'hi', 'are you', 'there');
  await chats.publish('b', 'hello');
  await settled(2);
  expect(textsOf(host).sort()).toEqual(['hello', 'hi\nare you\nthere']);
  const messages = [{ data: { text: 'hi' } }, { task_id: 'are you' }, { task_id: 'there' }];
  expect(host.runs.find(({ items }) => items[0]?.task_id === 'a')?.items).toMatchObject([
    { intent: 'chat', data: { chat: 'a', messages }, swarm: { message: { routing_key: 'work' } } },
  ]);
});

test('a Max Wait shorter than the debounce interval is added to that interval', async () => {
  const { host } = await world.consume({
    conversation: { ...conversation, quietMs: 3000, maxWaitMs: 2900 },
  });
  for (const text of ['one', 'two', 'three']) {
    await chats.publish('a', text);
    await delay(1700);
  }
  await host.started(1);
  expect(textsOf(host)).toEqual(['one\ntwo\nthree']);
});

test('messages that arrive while the trigger is busy are answered together in the next run', async () => {
  const trigger = await world.consume({ conversation, prefetch: 1 }, endless());
  const { host } = trigger;
  await chats.publish('a', 'one');
  await host.started(1);
  await chats.publish('a', 'two', 'three');
  await collected(3, trigger);
  await trigger.holds(0, { stage: 'routing' });
  const heldBack = () =>
    chats.withRedis(async (redis) => {
      return (await readQueueState(redis, await queueIdOfQueue(redis, 'work'))).heldBack;
    });
  await eventually(async () => expect(await heldBack()).toBe(2));
  host.runs[0]?.end(SUCCEEDED);
  await host.started(2);
  expect(textsOf(host)).toEqual(['one', 'two\nthree']);
  await eventually(async () => expect(await heldBack()).toBe(0));
});

test("a chat's next run waits for the previous execution to end, even if that execution has completed its task", async () => {
  const trigger = await world.consume({ conversation: inRunsOf(1) }, endless());
  const { host } = trigger;
  await chats.publish('a', 'one', 'two');
  await host.started(1);
  await report(world, itemOf(host, 0), { kind: 'complete' });
  await eventually(async () => expect((await chats.get('one')).state).toBe('done'));
  await chats.publish('b', 'other');
  await host.started(2);
  expect(await chats.get('two')).toMatchObject({ conversation: { run: undefined } });
  host.runs[0]?.end(SUCCEEDED);
  await host.started(3);
  expect(textsOf(host)).toEqual(['one', 'other', 'two']);
});

test('messages that arrive while a retry is pending are answered together after the retry', async () => {
  const retry = { baseMs: 3000 };
  const trigger = await world.consume({ conversation, retry }, endless());
  const { host } = trigger;
  await chats.publish('a', 'one');
  await host.started(1);
  await chats.publish('a', 'two');
  host.runs[0]?.end(failure());
  await chats.publish('a', 'three');
  await Promise.all([host.started(2), collected(3, trigger)]);
  host.runs[1]?.end(SUCCEEDED);
  await host.started(3);
  expect(textsOf(host)).toEqual(['one', 'one', 'two\nthree']);
});

test.each(['answer_next', 'start_again'] as const)(
  'in %s mode, new messages wait for a paused run to finish, even if the workflow is republished',
  async (ifRunning) => {
    const options = { conversation: { ...conversation, ifRunning } };
    const host: TestHost = new TestHost(() => ({
      kind: host.runs.length === 0 ? 'waiting' : 'succeeded',
    }));
    const first = await world.consume(options, host);
    await chats.publish('a', 'research this');
    await first.settled(1);
    await chats.publish('a', 'hello?');
    await collected(2, first);
    await first.close();
    const second = await world.consume(options, host);
    await chats.publish('a', 'still there?');
    await collected(1, second);
    await chats.withRedis((redis) =>
      reportExecutionEnd(redis, liveToken(itemOf(host, 0)), SUCCEEDED),
    );
    await host.started(2);
    expect(textsOf(host)).toEqual(['research this', 'hello?\nstill there?']);
  },
);

test('a completed task does not run again when its wait limit expires, even after 80 more tasks in the chat', async () => {
  const host: TestHost = new TestHost(() => ({
    kind: host.runs.length === 0 ? 'waiting' : 'succeeded',
  }));
  const options = { conversation: inRunsOf(1), waitLimitMs: 12_800 };
  const { event, settled } = await world.consume(options, host);
  await chats.publish('a', 'refund my order');
  await settled(1);
  await report(world, itemOf(host, 0), { kind: 'complete' });
  const later = Array.from({ length: 80 }, (_, at) => `later ${at}`);
  await chats.publish('a', ...later);
  await Promise.all([
    host.started(81),
    event('settled', ({ result }) => result.kind === 'dropped'),
  ]);
  expect(textsOf(host)).toEqual(['refund my order', ...later]);
});

test('a failed run becomes one dead letter with all its messages, and can be replayed by chat ID', async () => {
  const host = failingRuns(1);
  const { settled } = await world.consume({ conversation: inRunsOf(2), ...NO_RETRY }, host);
  await chats.publish('a', 'one', 'two');
  expect((await settled(1))[0]?.result).toMatchObject({ kind: 'dead_lettered' });
  expect(await chats.get('one')).toMatchObject({ state: 'dead_lettered' });
  expect(await replayed(world, { filter: { key: 'a' } })).toMatchObject({ replayed: 1 });
  expect((await settled(2))[1]?.result).toEqual({ kind: 'done' });
  expect(textsOf(host)).toEqual(['one\ntwo', 'one\ntwo']);
  expect(await chats.get('one')).toMatchObject({ state: 'done' });
});

test('a message that was dead-lettered alone joins its conversation when it is replayed', async () => {
  const dataSchema = { schema: { properties: { text: { type: 'string' } } }, clean: false };
  const { host, settled } = await world.consume({ conversation: inRunsOf(2), dataSchema });
  await chats.dispatch('a', 'one', { data: { chat: 'a', text: {} } });
  await settled(1);
  await replayed(world, { edit: { data: { text: 'corrected' } } });
  await chats.dispatch('a', 'two');
  await settled(2);
  expect(textsOf(host)).toEqual(['corrected\ntwo']);
  expect(await chats.get('one')).toMatchObject({ state: 'done' });
});

test('a large message keeps its place in the chat, although its data is stored separately', async () => {
  const schema = { properties: { text: { type: 'string' } }, additionalProperties: false };
  const { settled, host } = await world.consume({
    conversation: { ...inRunsOf(2), from: 'correlation_id' },
    dataSchema: { schema, clean: false },
  });
  const to = { kind: 'queue', queue: 'work' } as const;
  const long = 'x'.repeat(100_000);
  const requests = [long, 'short', 7].map((text, at) => ({
    ...{ to, intent: 'chat', taskId: `${at}`, data: { text }, groupId: 'a' },
  }));
  // Give all messages the same send time, so that timestamps cannot restore their order. The large first message
  // reaches RabbitMQ last, because its data must be stored in Redis beforehand.
  const clock = jest.spyOn(Date, 'now').mockReturnValue(Date.now());
  await dispatchAll(world.broker, requests, (act) => withRedis(world.redis, act));
  clock.mockRestore();
  const results = (await settled(2)).map(({ result }) => result);
  expect(results).toContainEqual({ kind: 'dead_lettered', reason: 'invalid_data' });
  expect(textsOf(host)).toEqual([`${long}\nshort`]);
});

test('messages are still answered in order when their callback URLs are too long to fit in a single run', async () => {
  const { receiver, callbacks } = await chats.receiver();
  const { host } = await world.consume({ conversation: inRunsOf(40) }, undefined, { callbacks });
  const texts = Array.from({ length: 80 }, (_, at) => `m${at}`);
  for (const text of texts) {
    await chats.dispatch('a', text, { callbackUrl: `${receiver.url}/?${'x'.repeat(1900)}` });
  }
  await receiver.waitFor(40);
  expect(textsOf(host).join('\n').split('\n').slice(0, 40)).toEqual(texts.slice(0, 40));
});

test('a message too large to fit in any run is dead-lettered as too_large', async () => {
  const message = { maxBytes: 8 * 1024 * 1024 };
  const { settled } = await world.consume({ conversation, message });
  const data = { chat: 'a', text: 'x'.repeat(6 * 1024 * 1024) };
  await world.plain.publish('work', { task_id: 'huge', intent: 'chat', data });
  expect((await settled(1))[0]?.result).toEqual({ kind: 'dead_lettered', reason: 'too_large' });
});

describe("when a message's deadline passes", () => {
  const within = (ms: number) => ({ deadline: new Date(Date.now() + ms).toISOString() });

  test('before the message is assigned to a run, only that message is dead-lettered', async () => {
    const trigger = await world.consume({ conversation }, endless());
    const { host } = trigger;
    await chats.dispatch('a', 'one');
    await host.started(1);
    const soon = within(500);
    await chats.dispatch('a', 'two', soon);
    await chats.dispatch('a', 'three');
    await collected(3, trigger);
    await eventually(() => expect(Date.now()).toBeGreaterThan(Date.parse(soon.deadline)));
    host.runs[0]?.end(SUCCEEDED);
    await host.started(2);
    expect(textsOf(host)).toEqual(['one', 'three']);
    expect((await world.plain.take('work.dead', 1))[0]?.body).toMatchObject({ task_id: 'two' });
    expect(await chats.get('two')).toMatchObject({ reason: 'deadline_exceeded' });
  });

  test('after the message has joined a run that has no deadline, the message is still answered', async () => {
    const { host } = await world.consume({ conversation: inRunsOf(2), tenantAtOnce: 1 }, endless());
    await chats.dispatch('', 'busy', { tenant: 'acme' });
    await host.started(1);
    const soon = within(3000);
    await chats.dispatch('a', 'patient', { tenant: 'acme' });
    await chats.dispatch('a', 'urgent', { tenant: 'acme', ...soon });
    await eventually(() => expect(Date.now()).toBeGreaterThan(Date.parse(soon.deadline)));
    host.runs[0]?.end(SUCCEEDED);
    await host.started(2);
    expect(textsOf(host)[1]).toBe('patient\nurgent');
  });
});
