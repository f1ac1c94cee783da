import { HEADER } from '../../../../src/base/domain/names';
import type { DeliveryItem } from '../../../../src/base/domain/host';
import { Driver } from '../../../../src/engine/consumer/admission/driver';
import { eventually } from '../../../support/time/until';
import { LONG_HOLD, NO_RETRY, TestHost, useServers } from '../../../support/engine/world';
import { LONG_LEASE } from '../../../support/engine/leases';

const HOUR_MS = 3_600_000;

const world = useServers();

/** Builds a task that updates one customer's plan. All updates share the same idempotency key. */
const update = (plan: string) => ({ task_id: 'customer-7', intent: 'sync', data: { plan } });
const endless = () => new TestHost(() => undefined);
const plansOf = ({ runs }: TestHost) =>
  runs.map(({ items }) => (items[0]?.data as { plan: string }).plan);

const publish = (plan: string, messageId?: string, sentAt?: number) =>
  sentAt === undefined
    ? world.plain.publish('work', update(plan), { messageId })
    : world.publishSigned(
        'work',
        update(plan),
        { [HEADER.firstSeen]: new Date(sentAt).toISOString() },
        messageId,
      );

/** Moves the task's recorded end time `ms` into the past. */
async function age(ms: number): Promise<void> {
  const [key = ''] = await world.keys.tasks();
  const { ended } = await world.keys.hash(key);
  await world.keys.client.hset(key, 'ended', Number(ended) - ms);
}

test('updates with the same key run one after the other, in the order in which they were sent', async () => {
  const { host, holds } = await world.consume({}, endless());
  await publish('free', 'm1', Date.now() - 3000);
  await host.started(1);
  // The newest update (`team`) arrives before the second update (`pro`).
  await publish('team', 'm3', Date.now() - 1000);
  await holds(1, { waitsFor: 'key' });
  await publish('pro', 'm2', Date.now() - 2000);
  await holds(2, { waitsFor: 'key' });
  for (const count of [1, 2, 3]) {
    await host.started(count);
    expect(plansOf(host)).toEqual(['free', 'pro', 'team'].slice(0, count));
    host.runs[count - 1]?.end({ kind: 'succeeded' });
  }
  await world.plain.waitForUnacked('work', 0);
});

/** Disables the two-second fallback poll, so that only a notification can wake a waiting task. */
const disablePoll = () => jest.spyOn(Driver.prototype, 'tick').mockReturnValue();

test('a task that is waiting for its key does not block tasks with other keys, and starts as soon as its key is free', async () => {
  disablePoll();
  const { host } = await world.consume({ prefetch: 2, ...LONG_HOLD }, endless());
  for (const [at, plan] of ['free', 'pro', 'team'].entries()) await publish(plan, `m${at}`);
  await host.started(1);
  const other = { task_id: 'customer-8', intent: 'sync', data: { plan: 'other' } };
  await world.plain.publish('work', other, { messageId: 'other' });
  for (const [next, ended] of [
    ['other', undefined],
    ['pro', 0],
    ['team', 2],
  ] as const) {
    if (ended !== undefined) host.runs[ended]?.end({ kind: 'succeeded' });
    await host.started(host.runs.length + 1);
    expect(plansOf(host).at(-1)).toBe(next);
  }
});

test('two consumers run the tasks of each key one at a time and in order', async () => {
  const keys = Array.from({ length: 10 }, (_, at) => `chat-${at}`);
  const began = new Map(keys.map((key) => [key, [] as number[]]));
  const running = new Set<string>();
  const faults: string[] = [];
  let ended = 0;
  const firstSentAt = Date.now() - 1000;
  // Redis can only order updates that have already requested the lease, so each task keeps running until the next
  // update has done so.
  const untilNextIs = async (key: string, at: number) => {
    const record = (await world.keys.tasks()).find((name) => name.endsWith(key)) ?? '';
    await eventually(async () =>
      expect(Number((await world.keys.hash(record)).ahead_sent)).toBe(firstSentAt + at),
    );
  };
  const host = () =>
    Object.assign(new TestHost(), {
      async start([item]: readonly DeliveryItem[]) {
        const { task_id: key = '', data } = item ?? {};
        const { at } = data as { at: number };
        if (running.has(key)) faults.push(`two tasks of ${key}`);
        running.add(key);
        began.get(key)?.push(at);
        if (at < 9) await untilNextIs(key, at + 1);
        running.delete(key);
        ended += 1;
        return { kind: 'succeeded' } as const;
      },
    });
  for (let processes = 0; processes < 2; processes += 1) {
    await world.consume({ prefetch: keys.length + 1 }, host());
  }
  for (let at = 0; at < 10; at += 1) {
    for (const key of keys) {
      const body = { task_id: key, intent: 'answer', data: { at } };
      const headers = { [HEADER.firstSeen]: new Date(firstSentAt + at).toISOString() };
      await world.publishSigned('work', body, headers, `${key}-${at}`);
    }
    if (at === 0) await eventually(() => expect(running.size).toBe(keys.length));
  }
  await eventually(() => expect(ended).toBe(100));
  expect(faults).toEqual([]);
  expect([...began.values()]).toEqual(keys.map(() => Array.from({ length: 10 }, (_, at) => at)));
});

test('an update starts without a poll when another trigger frees its key', async () => {
  disablePoll();
  const host = new TestHost(() => undefined);
  // Two queues with one ID share their keys, so the test can choose the trigger of each update.
  const options = { queueId: 'q', ...LONG_LEASE, ...LONG_HOLD };
  await world.consume({ queue: 'first', ...options }, host);
  const second = await world.consume({ queue: 'second', ...options });
  await world.plain.publish('first', { task_id: 'k', intent: 'create' });
  await host.started(1);
  await world.plain.publish('second', { task_id: 'k', intent: 'update' });
  await second.event('waiting_for_lease');
  host.runs[0]?.end({ kind: 'succeeded' });
  expect(await second.settled(1)).toMatchObject([{ result: { kind: 'done' } }]);
});

test('an update waits while the previous update of the same key is retried', async () => {
  let attempts = 0;
  const host = new TestHost(() =>
    attempts++ === 0
      ? { kind: 'failed', error: { name: 'Error', message: 'try again' } }
      : { kind: 'succeeded' },
  );
  // Keep the first update's retry delay well below 5 s. The second update waits for that retry, and would be requeued
  // after waiting for 5 s.
  const { event } = await world.consume({ retry: { baseMs: 1000, factor: 1 } }, host);
  await publish('free', 'm1');
  await event('settled');
  await publish('pro', 'm2');
  await host.started(3);
  expect(plansOf(host)).toEqual(['free', 'free', 'pro']);
});

test('tasks with one key and the contents A, B, A all run, but redelivered copies are dropped', async () => {
  const { host, settled } = await world.consume({});
  for (const [at, plan] of ['free', 'pro', 'free'].entries()) {
    await publish(plan, `m${at}`);
    await settled(at + 1);
  }
  expect(plansOf(host)).toEqual(['free', 'pro', 'free']);
  await publish('pro', 'm1');
  await publish('free', 'm0');
  const results = (await settled(5)).slice(3).map(({ result }) => result);
  expect(results).toEqual([
    { kind: 'dropped', state: 'done' },
    { kind: 'dropped', state: 'done' },
  ]);
  expect(host.runs).toHaveLength(3);
});

test('with Fair Queues and no message IDs, tasks with the contents A, B, A all run, but a further A is dropped', async () => {
  const { host, settled } = await world.consume({ lanes: 2 });
  for (const [at, plan] of ['free', 'pro', 'free'].entries()) {
    await publish(plan);
    await settled(at + 1);
  }
  expect(plansOf(host)).toEqual(['free', 'pro', 'free']);
  await publish('free');
  expect((await settled(4))[3]?.result).toEqual({ kind: 'dropped', state: 'done' });
  await age(25 * HOUR_MS);
  await publish('free');
  expect((await settled(5))[4]?.result).toEqual({ kind: 'done' });
  await age(25 * HOUR_MS);
  // Simulate a message that was requeued because a process crashed before handling it.
  await world.publishSigned('work', update('free'), {
    [HEADER.requeued]: 1,
    [HEADER.firstSeen]: new Date().toISOString(),
  });
  expect((await settled(6))[5]?.result).toEqual({ kind: 'done' });
});

test('messages with the same message ID but different content both run', async () => {
  const { host, settled } = await world.consume({});
  await publish('free', 'customer-7');
  await settled(1);
  await publish('pro', 'customer-7');
  await settled(2);
  expect(plansOf(host)).toEqual(['free', 'pro']);
});

test('identical content is dropped as a duplicate for 24 hours after its task ends, and runs again after that', async () => {
  const { host, settled } = await world.consume({});
  await publish('free', 'm1');
  await settled(1);
  await age(23 * HOUR_MS);
  await publish('free', 'm2');
  expect((await settled(2))[1]?.result).toEqual({ kind: 'dropped', state: 'done' });
  await age(2 * HOUR_MS);
  await publish('free', 'm3');
  expect((await settled(3))[2]?.result).toEqual({ kind: 'done' });
  expect(host.runs).toHaveLength(2);
  await publish('free', 'm1');
  expect((await settled(4))[3]?.result).toEqual({ kind: 'dropped', state: 'done' });
});

test('a duplicate sent within the deduplication window is dropped, even if it arrives after the window', async () => {
  const { host, settled } = await world.consume({});
  await publish('free', 'm1');
  await settled(1);
  await age(30 * HOUR_MS);
  await publish('free', 'm2', Date.now() - 28 * HOUR_MS);
  expect((await settled(2))[1]?.result).toEqual({ kind: 'dropped', state: 'done' });
  expect(host.runs).toHaveLength(1);
});

test('a dead letter can be replayed after its key was used for another update', async () => {
  let ends = 0;
  const failed = { kind: 'failed', error: { name: 'Error', message: 'no' } } as const;
  const host = new TestHost(() => (ends++ === 0 ? failed : { kind: 'succeeded' }));
  const { settled } = await world.consume(NO_RETRY, host);
  await publish('free', 'm1');
  await settled(1);
  await publish('pro', 'm2');
  await settled(2);
  const [deadLetter] = await world.plain.take('work.dead', 1);
  const replays = { [HEADER.replays]: deadLetter?.properties.messageId as string };
  await world.publishSigned('work', deadLetter?.body as object, {
    ...deadLetter?.headers,
    ...replays,
  });
  expect((await settled(3))[2]?.result).toEqual({ kind: 'done' });
  expect(plansOf(host)).toEqual(['free', 'pro', 'free']);
});

test('with If Key Is Reused set to Dead-Letter, a conflicting task is dead-lettered and the first task continues', async () => {
  const { host, settled } = await world.consume({ ifKeyReused: 'dead_letter' }, endless());
  await publish('free', 'm1');
  await host.started(1);
  await publish('pro', 'm2');
  expect((await settled(1))[0]?.result).toEqual({
    kind: 'dead_lettered',
    reason: 'idempotency_key_conflict',
  });
  host.runs[0]?.end({ kind: 'succeeded' });
  expect((await settled(2))[1]?.result).toEqual({ kind: 'done' });
  const [deadLetter] = await world.plain.take('work.dead', 1);
  expect(deadLetter?.body).toMatchObject({ data: { plan: 'pro' } });
});
