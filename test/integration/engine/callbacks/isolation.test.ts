import { eventually } from '../../../support/time/until';
import { useServers } from '../../../support/engine/world';
import { sendersIn } from './senders';

const world = useServers();
const senders = sendersIn(world);

const called = (task: string) =>
  eventually(async () => expect(await senders.statusOf(task)).toMatchObject({ state: 'called' }));

const inLetters = (index: number) =>
  `${index}`.replace(/\d/g, (digit) => 'abcdefghij'[+digit] ?? '');

/**
 * In these paths, `N` is replaced by the task's index, such as 102. `L` is the same index in letters, such as `bac`.
 */
test.each([
  ['/hangs', '/works'],
  ['/hangs?task=N', '/works?task=1'],
  ['/hooks/hangs/N', '/hooks/works/1'],
  ['/hangs/L', '/works/a'],
  ['/tasks/N/hangs', '/tasks/1/works'],
  ['/hook?to=hangs&task=N', '/hook?to=works&task=1'],
  ['/hook?customer=1', '/hook?customer=2'],
  ['/v1/webhook/7f3a/N', '/v1/webhook/9c1e/1'],
  ['/catch/12/34', '/catch/12/35'],
])('300 hanging callbacks to %s do not delay callbacks to %s', async (hangs, works) => {
  const receiver = await senders.receiver((path) => (path === works ? 200 : undefined));
  await world.consume({}, undefined, senders.allowing(receiver));
  const pathOf = (index: number) => hangs.replace('N', `${index}`).replace('L', inLetters(index));
  await senders.makeDue(300, (index) => receiver.url + pathOf(index));
  await receiver.until(() => receiver.open.size >= 8);
  for (const task of ['a', 'b']) {
    await senders.dispatch(task, receiver.url + works);
    await called(task);
  }
  // No hanging request has timed out yet, so the callbacks did not wait for that.
  expect(receiver.requests.filter(({ path }) => path !== works)).toHaveLength(receiver.open.size);
  expect(receiver.open.size).toBeLessThanOrEqual(16);
});

test("callback URLs that return 502 do not slow down another customer's callbacks on the same route", async () => {
  const receiver = await senders.receiver((path) => (path.startsWith('/hook/c1/') ? 502 : 200));
  await world.consume({}, undefined, senders.allowing(receiver));
  await senders.makeDue(300, (index) => `${receiver.url}/hook/c1/${index}`);
  await receiver.until(() => receiver.requests.length >= 10);
  await senders.makeDue(50, (index) => `${receiver.url}/hook/c2/${index}`);
  const countOf = (customer: string) =>
    receiver.requests.filter(({ path }) => path.includes(customer)).length;
  await receiver.until(() => countOf('c2') === 50);
  expect(countOf('c1')).toBeLessThan(30);
});

test('5,000 callbacks to an unresponsive receiver do not block a callback to another receiver', async () => {
  const silent = await senders.receiver(() => undefined);
  const healthy = await senders.receiver(() => 200);
  await world.consume({}, undefined, senders.allowing(silent, healthy));
  await senders.makeDue(5000, (index) => `${silent.url}/tasks/${index}`);
  await senders.dispatch('a', healthy.url);
  await called('a');
  expect(silent.requests).toHaveLength(silent.open.size);
  expect(silent.requests.length).toBeLessThanOrEqual(16);
});
