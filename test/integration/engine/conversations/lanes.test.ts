import { SUCCEEDED } from '../../../support/engine/groups';
import { eventually } from '../../../support/time/until';
import { TestHost, useServers } from '../../../support/engine/world';
import { chatsIn, collected, conversation, endless, inRunsOf, textsOf } from './chats';

const world = useServers();
const chats = chatsIn(world);

/**
 * Keeps the consumer busy until a task is queued for each chat in `backlog`. Then lets the tasks run, and returns their
 * texts in execution order.
 */
async function orderAfterBacklog(options: object, backlog: [chat: string, more: object][]) {
  const host: TestHost = new TestHost(() => (host.runs.length === 0 ? undefined : SUCCEEDED));
  const trigger = await world.consume({ conversation: inRunsOf(2), prefetch: 1, ...options }, host);
  await chats.dispatch('', 'busy');
  await host.started(1);
  const ready = async () => {
    const lanes = Array.from({ length: 8 }, (_, lane) => `work.lane.${lane}`);
    const depths = lanes.map(async (lane) =>
      (await world.plain.exists(lane)) ? (await world.plain.depth(lane)).ready : 0,
    );
    return (await Promise.all(depths)).reduce((sum, depth) => sum + depth);
  };
  for (const [chat, more] of backlog) {
    await chats.dispatch(chat, `${chat} 1`, more);
    await chats.dispatch(chat, `${chat} 2`, { ...more, priority: undefined });
  }
  await eventually(async () => expect(await ready()).toBe(backlog.length));
  // A lane queue shows a message before the trigger has its publisher confirm, and so knows that the queue has work.
  await trigger.holds(0, { stage: 'routing' });
  host.runs[0]?.end(SUCCEEDED);
  await host.started(backlog.length + 1);
  return textsOf(host).slice(1);
}

const many = (more: object) =>
  Array.from({ length: 10 }, (_, at): [string, object] => [`bulk ${at}`, more]);

test('a batch of chat messages that contains one urgent message overtakes the waiting batches', async () => {
  const order = await orderAfterBacklog({ priorities: true }, [
    ...many({}),
    ['urgent', { priority: 9 }],
  ]);
  expect(order.slice(0, 2)).toContain('urgent 1\nurgent 2');
});

test("with Fair Queues, a small tenant's chat task overtakes a large tenant's backlog", async () => {
  const order = await orderAfterBacklog({ lanes: 8 }, [
    ...many({ tenant: 'large' }),
    ['small', { tenant: 'small' }],
  ]);
  expect(order.slice(0, 2)).toContain('small 1\nsmall 2');
});

test('in Verify Only mode, a busy trigger still collects chat messages if <queue>.lane.0 is missing', async () => {
  await (await world.consume({})).close();
  const topology = { queue: 'work', mode: 'verify' } as const;
  const trigger = await world.consume({ topology, conversation, prefetch: 1 }, endless());
  const { host } = trigger;
  await chats.publish('a', 'one');
  await host.started(1);
  await chats.publish('a', 'two', 'three');
  await collected(3, trigger);
  host.runs[0]?.end(SUCCEEDED);
  await host.started(2);
  expect(textsOf(host)).toEqual(['one', 'two\nthree']);
  expect(await world.plain.exists('work.lane.0')).toBe(false);
});

test('chat messages that have no timestamp are answered in queue order, even with two triggers', async () => {
  const host = new TestHost();
  const options = { conversation: { ...conversation, quietMs: 0, maxMessages: 7 }, prefetch: 1 };
  await Promise.all([world.consume(options, host), world.consume(options, host)]);
  const texts = Array.from({ length: 100 }, (_, at) => String(at));
  await Promise.all(texts.map((text) => chats.publish('a', text)));
  const answered = () => textsOf(host).flatMap((text) => text.split('\n'));
  await eventually(() => expect(answered().length).toBeGreaterThanOrEqual(texts.length));
  expect(answered()).toEqual(texts);
});

test('a task that was awaiting a retry when conversations were enabled finishes as an ordinary task', async () => {
  const failed = { kind: 'failed', error: { name: 'Error', message: 'no' } } as const;
  const before = await world.consume({ retry: { baseMs: 3000 } }, new TestHost(() => failed));
  await chats.dispatch('a', 'one');
  await before.settled(1);
  await before.close();
  const { host, settled } = await world.consume({ conversation });
  await settled(1);
  expect(host.runs[0]?.items).toMatchObject([{ task_id: 'one', swarm: { attempt: 2 } }]);
  expect(await chats.get('one')).toMatchObject({ state: 'done' });
});
