import { DAY_MS } from '../../../../src/base/core/time';
import type { DeliveryItem } from '../../../../src/base/domain/host';
import { Keys } from '../../../../src/base/redis/keys';
import {
  CHILDREN,
  declareQueue,
  fanOutFrom,
  handOffFrom,
  hostOf,
  report,
  SUCCEEDED,
} from '../../../support/engine/groups';
import { TestHost, useServers } from '../../../support/engine/world';
import { type ScriptedReceiver, sendersIn } from './senders';

const world = useServers();
const senders = sendersIn(world);
let receiver: ScriptedReceiver;
beforeEach(async () => {
  receiver = await senders.receiver(() => 200);
  await declareQueue(world, CHILDREN);
});

const send = (sender: string) => senders.dispatch(sender, receiver.url, { key: 'same' });

async function finish(item: DeliveryItem) {
  await report(world, item, { kind: 'complete', result: 'the report' });
  return SUCCEEDED;
}

async function expectResultFor(...names: string[]): Promise<void> {
  await receiver.until(() => receiver.requests.length >= names.length);
  const told = receiver.requests.map(({ json }) => [json.task_id, json.state, json.result]);
  expect(told.sort()).toEqual(names.map((name) => [name, 'done', 'the report']));
}

const fanOut = (item: DeliveryItem) => fanOutFrom(world, item, { count: 1 });
const handOff = (item: DeliveryItem) => handOffFrom(world, item, CHILDREN, 'your turn');

describe.each([
  ['fanned out', fanOut],
  ['handed off', handOff],
])('a task that has %s', (_how, passOn) => {
  /** Starts a consumer that fans out or hands off each task. The new tasks stay queued until the test calls `goOn`. */
  async function start(afterwards: () => Promise<void> = async () => undefined) {
    const host = hostOf(async (item) => {
      if (item.intent === 'join') return await finish(item);
      await passOn(item);
      await afterwards();
      return SUCCEEDED;
    });
    return await world.consume({}, host, senders.allowing(receiver));
  }
  const goOn = () => world.consume({ queue: CHILDREN }, hostOf(finish), senders.allowing(receiver));

  test('also sends its final result to the callback URL of each duplicate, including late duplicates', async () => {
    const { settled } = await start();
    await send('a');
    await settled(1);
    await send('b');
    await settled(2);
    await goOn();
    await expectResultFor('a', 'b');
    await send('b');
    await send('c');
    await expectResultFor('a', 'b', 'c');
  });

  test("sends its final result to a duplicate's callback URL, even if version 1.1 ran the task", async () => {
    const { settled } = await start();
    await send('a');
    await settled(1);
    // Simulate version 1.1, which writes the same task record except for `successor`.
    for (const task of await world.keys.tasks()) await world.keys.client.hdel(task, 'successor');
    await send('b');
    await settled(2);
    await goOn();
    await expectResultFor('a', 'b');
  });

  test("sends its final result to a duplicate's callback URL, even if it has no callback URL of its own", async () => {
    const { settled } = await start(async () => {
      await send('b');
      await settled(1);
    });
    await senders.dispatch('a', undefined, { key: 'same' });
    await settled(2);
    await goOn();
    await expectResultFor('b');
  });
});

test('if a task is handed off and then fanned out, a duplicate of the task still gets the final result', async () => {
  const allowing = senders.allowing(receiver);
  const first = hostOf((item) => handOffFrom(world, item, 'next', '').then(() => SUCCEEDED));
  const next = hostOf((item) =>
    item.intent === 'join' ? finish(item) : fanOut(item).then(() => SUCCEEDED),
  );
  const agent = await world.consume({ queue: 'next' }, next, allowing);
  const { settled } = await world.consume({}, first, allowing);
  await send('a');
  await agent.settled(1);
  await send('b');
  await settled(2);
  await world.consume({ queue: CHILDREN });
  await expectResultFor('a', 'b');
});

test("if a task is handed off to a conversation, a duplicate of the task gets the conversation's result", async () => {
  const allowing = senders.allowing(receiver);
  const first = hostOf(async (item) => {
    await handOffFrom(world, item, CHILDREN, '', { data: { chat: '7', text: 'hello' } });
    return SUCCEEDED;
  });
  const { settled } = await world.consume({}, first, allowing);
  await send('a');
  await settled(1);
  await send('b');
  await settled(2);
  const conversation = { from: 'data.chat', maxMessages: 1 };
  await world.consume({ queue: CHILDREN, conversation }, hostOf(finish), allowing);
  await expectResultFor('a', 'b');
});

test('a callback fails with an alert after waiting three days for a missing follow-up task', async () => {
  const { event } = await world.consume({}, undefined, senders.allowing(receiver));
  const key = new Keys(world.redis.prefix).callbackFollowers(await senders.queueId());
  const since = String(Date.now() - 4 * DAY_MS);
  const follower = { to: `${receiver.url} b`, successor: 'handed-lost', since };
  await world.keys.client.zadd(key, since, JSON.stringify(follower));
  await world.keys.client.publish(`${key}-due`, '');
  expect(await event('callback_failed')).toMatchObject({ task: 'b' });
  expect(await senders.alerts()).toHaveLength(1);
});

test('if a duplicate arrives while the original task is at a Wait node, both senders get the final result', async () => {
  const host = new TestHost(() => ({ kind: 'waiting' }));
  const { settled } = await world.consume({}, host, senders.allowing(receiver));
  await send('a');
  await settled(1);
  await send('b');
  await settled(2);
  await finish(host.runs[0]?.items[0] as DeliveryItem);
  await expectResultFor('a', 'b');
});
