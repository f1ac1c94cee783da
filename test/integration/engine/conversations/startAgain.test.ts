import { USED } from '../../../../src/base/domain/usage';
import { queueIdOfQueue } from '../../../../src/engine/queues/queues';
import { watchForStop } from '../../../../src';
import { failure } from '../../../support/engine/failingRuns';
import {
  declareQueue,
  CHILDREN,
  fanOutFrom,
  liveToken,
  report,
  SUCCEEDED,
} from '../../../support/engine/groups';
import { eventually } from '../../../support/time/until';
import { NO_RETRY, useServers } from '../../../support/engine/world';
import { callsOf, chatsIn, collected, conversation, endless, itemOf, textsOf } from './chats';

const world = useServers();
const chats = chatsIn(world);
const startAgain = {
  conversation: { ...conversation, ifRunning: 'start_again' },
  prefetch: 1,
} as const;

test("a new message restarts a chat's running task without losing earlier messages, callbacks or LLM usage", async () => {
  const { receiver, callbacks } = await chats.receiver();
  const { host } = await world.consume({ ...startAgain, ...NO_RETRY }, endless(), { callbacks });
  await chats.dispatch('a', 'one', { callbackUrl: receiver.url });
  await host.started(1);
  const token = liveToken(itemOf(host, 0));
  await chats.withRedis((redis) =>
    world.keys.client.hset(redis.keys.task(token.queueId, token.key), `${USED}calls`, 1),
  );
  const end = watchForStop(chats.withRedis, token, () => host.runs[0]?.end(failure()));
  await chats.dispatch('a', 'two', { callbackUrl: receiver.url });
  await host.started(2);
  end();
  expect(textsOf(host)).toEqual(['one', 'one\ntwo']);
  expect(await chats.get('one')).toMatchObject({ state: 'running', usage: { calls: 1 } });
  await report(world, itemOf(host, 1), { kind: 'complete', result: 'both' });
  await receiver.waitFor(2);
  expect(callsOf(receiver)).toEqual(['one: done both', 'two: done both']);
  expect(await world.plain.drain('work.dead')).toEqual([]);
});

test("a new message replaces a chat's task that has not started, and the old task neither runs nor counts as cancelled", async () => {
  const trigger = await world.consume(startAgain, endless());
  const { host } = trigger;
  await chats.dispatch('b', 'busy');
  await host.started(1);
  await chats.dispatch('a', 'one');
  await world.plain.waitForDepth('work.lane.0', 1);
  await chats.dispatch('a', 'two');
  await world.plain.waitForDepth('work.lane.0', 2);
  host.runs[0]?.end(SUCCEEDED);
  await host.started(2);
  expect(textsOf(host)).toEqual(['busy', 'one\ntwo']);
  const counts = () =>
    chats.withRedis(async (redis) =>
      world.keys.hash(redis.keys.counts(await queueIdOfQueue(redis, 'work'))),
    );
  await eventually(async () => expect((await counts()).runs).toBe('2'));
  expect(await counts()).not.toHaveProperty('canceled');
});

test("if a chat's task succeeds before a new message can stop it, the next task contains only the new message", async () => {
  const trigger = await world.consume(startAgain, endless());
  const { host } = trigger;
  await chats.publish('a', 'one');
  await host.started(1);
  await chats.publish('a', 'two');
  await collected(2, trigger);
  host.runs[0]?.end(SUCCEEDED);
  await host.started(2);
  expect(textsOf(host)).toEqual(['one', 'two']);
});

test("a new message does not replace a chat's task once that task has sent child tasks", async () => {
  await declareQueue(world, CHILDREN);
  const trigger = await world.consume({ ...startAgain, retry: { baseMs: 100 } }, endless());
  const { host } = trigger;
  await chats.publish('a', 'one');
  await host.started(1);
  await fanOutFrom(world, itemOf(host, 0));
  await chats.publish('a', 'two');
  await collected(2, trigger);
  host.runs[0]?.end(failure());
  await host.started(2);
  expect(itemOf(host, 1)).toMatchObject({ data: { text: 'one' }, swarm: { attempt: 2 } });
});
