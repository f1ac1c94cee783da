import { eventually, until } from '../../../support/time/until';
import { useServers } from '../../../support/engine/world';
import { sendersIn } from './senders';
import { HOUR_MS } from '../../../../src/base/core/time';

const world = useServers();
const senders = sendersIn(world);

const inSeconds = (seconds: number) => new Date(Date.now() + seconds * 1000).toUTCString();

test.each([
  [429, 'seconds', () => '120'],
  [503, 'an HTTP date', () => inSeconds(120)],
])(
  'status %i with Retry-After (%s) pauses all callbacks to the receiver across queues, and Task: Get shows why',
  async (status, _format, retryAfter) => {
    const busy = await senders.receiver(() => [status, { 'retry-after': retryAfter() }]);
    const other = await senders.receiver(() => 200);
    for (const queue of ['work', 'work', 'mails']) {
      await world.consume({ queue }, undefined, senders.allowing(busy, other));
    }
    const errorOf = (task: string, queue?: string) =>
      until(`the reason of ${task}`, async () => (await senders.statusOf(task, queue))?.error);
    // Read the callback status twice. While a failed callback is still being recorded, its status may briefly say "held
    // back" (the receiver is paused) instead of showing the HTTP error.
    const expectFailure = async (task: string, queue?: string) => {
      await errorOf(task, queue);
      expect(await errorOf(task, queue)).toBe(`HTTP status ${status}`);
    };
    await senders.dispatch('first', `${busy.url}/a`);
    await expectFailure('first');
    await senders.dispatch('second', `${busy.url}/b`);
    await senders.dispatch('third', `${busy.url}/c`, { queue: 'mails' });
    expect(await errorOf('second')).toMatch(
      new RegExp(`^held back for 1\\d\\d s after another callback failed: HTTP status ${status}$`),
    );
    await expectFailure('third', 'mails');
    await senders.dispatch('other', other.url);
    await other.until(() => other.requests.length === 1);
    expect(busy.requests).toHaveLength(1);
  },
);

test('after Retry-After expires, a single request probes the receiver before the remaining callbacks are sent', async () => {
  const receiver = await senders.receiver((_path, count) => {
    if (count === 1) return [429, { 'retry-after': '1' }];
    return count === 2 ? undefined : 200;
  });
  await world.consume({}, undefined, senders.allowing(receiver));
  await senders.dispatch('first', receiver.url);
  await eventually(async () =>
    expect(await senders.statusOf('first')).toHaveProperty('error', expect.any(String)),
  );
  await senders.makeDue(30, (index) => `${receiver.url}/${index}`);
  await receiver.until(() => receiver.open.size === 1);
  await senders.dispatch('last', receiver.url);
  await eventually(async () =>
    expect(await senders.statusOf('last')).toHaveProperty('error', expect.any(String)),
  );
  const [first, probe] = receiver.requests;
  expect(receiver.requests).toHaveLength(2);
  expect(Number(probe?.at) - Number(first?.at)).toBeGreaterThanOrEqual(1000);
  for (const response of receiver.open) response.end();
  await eventually(async () => expect(await senders.pending()).toBe(0));
  expect(receiver.requests).toHaveLength(33);
});

test.each([
  [429, 'one URL', () => '/hook'],
  [502, 'one URL', () => '/hook'],
  [504, 'a URL for each task', (index: number) => `/hook/${index}`],
])(
  'status %i without Retry-After throttles a backlog of 500 callbacks that use %s',
  async (status, _urls, pathOf) => {
    const receiver = await senders.receiver(() => status);
    await world.consume({}, undefined, senders.allowing(receiver));
    await senders.makeDue(500, (index) => receiver.url + pathOf(index));
    const { requests } = receiver;
    await receiver.until(() => Number(requests.at(-1)?.at) - Number(requests[0]?.at) > 900);
    expect(requests.length).toBeLessThan(30);
  },
);

test('two triggers share the limit of concurrent requests to a receiver, and deliver each callback once', async () => {
  let isSlow = true;
  const receiver = await senders.receiver(() => (isSlow ? undefined : 200));
  await world.consume({}, undefined, senders.allowing(receiver));
  await world.consume({}, undefined, senders.allowing(receiver));
  await senders.makeDue(200, () => `${receiver.url}/`);
  await receiver.until(() => receiver.open.size >= 8);
  await senders.dispatch('last', receiver.url);
  expect(await until('the reason', async () => (await senders.statusOf('last'))?.error)).toBe(
    'held back: the receiver has not responded to 8 earlier callbacks yet',
  );
  expect(receiver.open.size).toBe(8);
  isSlow = false;
  for (const response of receiver.open) response.end();
  await eventually(async () => expect(await senders.pending()).toBe(0));
  expect(new Set(receiver.requests.map(({ json }) => json.task_id)).size).toBe(201);
  expect(receiver.requests).toHaveLength(201);
});

test('a closing trigger frees its slots for callback requests, so the next trigger need not wait for them to expire', async () => {
  const receiver = await senders.receiver((_path, count) => (count <= 8 ? undefined : 200));
  const first = await world.consume({}, undefined, senders.allowing(receiver));
  await senders.makeDue(8, () => receiver.url);
  await receiver.until(() => receiver.open.size === 8);
  const inFlight = await until('The permits', async () =>
    (await world.keys.keys()).find((key) => key.endsWith(':in-flight')),
  );
  await first.close();
  // The permits would otherwise expire while the test waits.
  const { client } = world.keys;
  for (const permit of await client.zrange(inFlight, 0, -1)) {
    await client.zadd(inFlight, 'XX', Date.now() + HOUR_MS, permit);
  }
  await world.consume({}, undefined, senders.allowing(receiver));
  await eventually(async () => expect(await senders.pending()).toBe(0));
});
