import { withRedisOf } from '../../../../src/base/redis/client';
import type { Holder } from '../../../../src/engine/groups/slotDeadlock';
import { Waiters } from '../../../../src/engine/groups/waiters';
import { useServers } from '../../../support/engine/world';

const world = useServers();

const waiters = () => new Waiters(withRedisOf(world.redis), 'this n8n');
const holder = (id: string, ancestors: string[] = [], since = 1): Holder => ({
  id,
  names: [id],
  ancestors,
  since,
});
const ask = (slots: number, ...of: Parameters<typeof holder>) =>
  waiters().addIfRoom({ holder: holder(...of), slots });

test.each([
  [2, 1],
  [3, 1],
  [10, 5],
])('with %i slots, %i of a burst of parents may wait', async (slots, share) => {
  const answers = await Promise.all(Array.from({ length: 12 }, (_, at) => ask(slots, `${at}`)));
  expect(answers.filter(Boolean)).toHaveLength(share);
  await waiters().remove(`${answers.indexOf(true)}`);
  expect([await ask(slots, 'next'), await ask(slots, 'last')]).toEqual([true, false]);
});

test('when roots have used up the share, each deeper level of a swarm gets one more slot', async () => {
  for (const root of ['a', 'b', 'c']) await ask(6, root);
  expect(await ask(6, 'a1', ['a'])).toBe(true);
  expect([await ask(6, 'a2', ['a']), await ask(6, 'b1', ['b'])]).toEqual([false, false]);
  expect(await ask(6, 'a1x', ['a', 'a1'])).toBe(true);
});

test('a task exceeds the share if every holder needs a task that has no slot', async () => {
  const chats = ['a', 'b', 'c', 'd'];
  for (const chat of chats) await waiters().add({ holder: holder(chat), slots: 6 });
  const answers = [];
  for (const chat of chats) answers.push(await ask(6, `${chat}1`, [chat]));
  expect(answers).toEqual([false, false, false, true]);
});

test('in a deadlock, only the younger root is told to give up its slot', async () => {
  const [a, b] = [holder('a', [], 1), holder('b', [], 2)];
  for (const one of [a, b, holder('a1', ['a'])]) await waiters().add({ holder: one, slots: 4 });
  const isEvicted = () => Promise.all([a, b].map((one) => waiters().renew({ holder: one })));
  const deepest = { holder: holder('a1x', ['a', 'a1']) };
  expect(await waiters().refuse(deepest)).toBe('wait');
  expect(await isEvicted()).toEqual([false, false]);
  expect(await ask(4, 'b1', ['b'])).toBe(false);
  expect(await waiters().refuse(deepest)).toBe('wait');
  expect(await isEvicted()).toEqual([false, true]);
});

test('an execution takes over its reservation although the share is used up', async () => {
  const reservation = { holder: { id: 'task', names: [], ancestors: [] } };
  await waiters().addIfRoom(reservation);
  await waiters().add({ holder: holder('chat'), slots: 2 });
  expect(await waiters().addIfRoom({ holder: holder('run'), reservations: ['task'] })).toBe(true);
  await waiters().renew(reservation);
  expect(await waiters().remove('task')).toBe(false);
});

test('the slot of a holder whose process has died becomes free when its entry expires', async () => {
  await ask(2, 'dead');
  const key = (await world.keys.keys()).find((one) => one.endsWith(':waiters')) ?? '';
  await world.keys.client.hset(key, 'holder dead', `1 ${JSON.stringify(holder('dead'))}`);
  expect(await ask(2, 'next')).toBe(true);
});
