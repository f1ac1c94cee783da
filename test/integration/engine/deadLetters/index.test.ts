import { gzipSync } from 'node:zlib';

import { redisSchema } from '../../../../src/base/domain/settings';
import { browse, browseWhole, getDeadLetter } from '../../../../src/engine/deadLetters/browse';
import { discard } from '../../../../src';
import type { DeadLetterQueue } from '../../../../src/engine/deadLetters/deadLetter';
import { withRedisOf } from '../../../../src/base/redis/client';
import { freePort } from '../../../support/process/freePort';
import { useServers } from '../../../support/engine/world';
import {
  DEAD,
  makeDeadLetters,
  QUEUE,
  queueOf,
  replayed,
  type FailingTask,
} from '../../../support/engine/deadLetters';

const world = useServers();
let queue: DeadLetterQueue;
beforeEach(async () => {
  queue = { ...queueOf(world), withRedis: withRedisOf(world.redis) };
});

const TASKS: FailingTask[] = [
  { task_id: 'a', tenant: 'red', error: 'try again in 4.77s' },
  { task_id: 'b', error: 'no such page' },
  { task_id: 'unreadable' },
  { task_id: 'c', error: 'try again in 3.1s' },
];
const CAUSE = 'HTTP 404: try again in …';

test('browsing dead letters through the Redis index gives the same results as reading the queue', async () => {
  await makeDeadLetters(world, TASKS);
  // A partial match, because RabbitMQ adds an `x-delivery-count` header to messages read from the queue.
  expect(await browseWhole(queueOf(world), {})).toMatchObject(await browseWhole(queue, {}));
  const read = async (from: DeadLetterQueue) => [
    await browse(from, {}),
    await browse(from, { limit: 1, untilLimit: true }),
    await browse(from, { filter: { cause: CAUSE } }),
  ];
  const fromIndex = await read(queue);
  expect(fromIndex).toEqual(await read(queueOf(world)));
  expect(fromIndex[2]).toMatchObject({ looked_at: 4, matched: 2 });
  expect(fromIndex[0]?.groups.causes[0]).toEqual({
    example: 'HTTP 404: try again in 3.1s',
    cause: CAUSE,
    count: 2,
    first: fromIndex[0]?.deadLetters[0]?.failed_at,
    last: fromIndex[0]?.deadLetters[3]?.failed_at,
  });
});

test('browsing through the index does not consume messages, so concurrent readers all see every dead letter', async () => {
  await makeDeadLetters(world, TASKS);
  await browse(queue, {});
  const looks = await Promise.all([browse(queue, {}), browseWhole(queue, {}), browse(queue, {})]);
  expect(looks.map(({ matched }) => matched)).toEqual([4, 4, 4]);
  const message = await world.plain.channel.get(DEAD, { noAck: false });
  expect(message && message.fields.redelivered).toBe(false);
});

test('the index picks up messages that RabbitMQ itself dead-lettered, and drops purged messages', async () => {
  await makeDeadLetters(world, TASKS.slice(0, 1));
  const expired = { messageId: 'twice', expiration: '1' };
  for (let copy = 0; copy < 2; copy += 1) await world.plain.publish(QUEUE, { copy }, expired);
  await world.plain.waitForDepth(DEAD, 3);
  const found = await browse(queue, {});
  expect(found.groups.reason).toEqual({ execution_failed: 1, expired: 2 });
  // A second browse must use the index, even though two messages share an ID. Scanning the queue again would raise
  // their delivery count.
  await browse(queue, {});
  const message = await world.plain.channel.get(DEAD, { noAck: false });
  expect(message && message.properties.headers?.['x-delivery-count']).toBe(1);
  await world.plain.channel.purgeQueue(DEAD);
  expect(await browse(queue, {})).toMatchObject({ looked_at: 0, deadLetters: [] });
});

test('the body of a dead letter that is too large for the index is fetched from the queue', async () => {
  await makeDeadLetters(world, [{ task_id: 'a', intent: 'x'.repeat(200), error: 'no' }]);
  const data = { text: 'x'.repeat(20_000) };
  await world.plain.publish(QUEUE, { task_id: 'large', data }, { messageId: 'm', expiration: '1' });
  await world.plain.waitForDepth(DEAD, 2);
  expect(await getDeadLetter(queue, 'm')).toMatchObject({ body: { task_id: 'large', data } });
});

test('a small gzipped dead letter that expands to 15 MB uses little memory in Redis', async () => {
  const { settled } = await world.consume({ queue: QUEUE });
  const bomb = gzipSync(JSON.stringify({ task_id: 'a'.repeat(15_000_000), intent: 'x' }));
  await world.plain.publish(QUEUE, bomb);
  expect((await settled(1))[0]?.result).toMatchObject({ reason: 'too_large' });
  expect(await browse(queue, {})).toMatchObject({ matched: 1 });
  const keys = (await world.keys.keys()).filter((key) => key.includes('dead-letters'));
  const sizes = await Promise.all(keys.map((key) => world.keys.client.memory('USAGE', key)));
  expect(Math.max(...sizes.map(Number))).toBeLessThan(bomb.length * 2);
});

test('replaying and discarding by cause removes only the matching dead letters from the queue and the index', async () => {
  await makeDeadLetters(world, TASKS);
  const progress: number[] = [];
  const filter = { cause: CAUSE };
  expect(await replayed(world, { filter, limit: 1 }, queue)).toMatchObject({ replayed: 1 });
  const result = await discard(queue, { filter }, () => undefined, {
    onProgress: ({ looked_at: count }) => progress.push(count),
  });
  expect(result.discarded).toBe(1);
  expect(progress).toEqual([1, 2, 3]);
  await world.plain.waitForDepth(DEAD, 2);
  const { deadLetters } = await browse(queue, {});
  expect(deadLetters.map(({ key }) => key)).toEqual(['b', null]);
  const left = await world.plain.drain(DEAD);
  expect(left.map(({ properties }) => properties.messageId as string).sort()).toEqual(
    deadLetters.map(({ id }) => id).sort(),
  );
});

test('the remaining dead letters can be browsed during a replay, and stay in the queue if it is aborted', async () => {
  await makeDeadLetters(world, TASKS);
  // The slowest rate pauses for 100 s, which the test could wait out.
  const later = setTimeout;
  jest
    .spyOn(globalThis, 'setTimeout')
    .mockImplementation((run, ms = 0, ...args) =>
      later(run, ms > 60_000 ? 3_600_000 : ms, ...args),
    );
  const stop = new AbortController();
  const replaying = replayed(world, { perSecond: 0.01 }, queue, {
    signal: stop.signal,
    onProgress: ({ replayed: count }) => (count === 1 ? first() : undefined),
  });
  let first: () => void = () => undefined;
  await new Promise<void>((resolve) => (first = resolve));
  expect(await browse(queue, {})).toMatchObject({ matched: 3 });
  stop.abort();
  expect(await replaying).toMatchObject({ replayed: 1 });
  await world.plain.waitForDepth(DEAD, 3);
  expect(await browse(queue, {})).toMatchObject({ matched: 3 });
});

test('dead letters are read from the queue while Redis is unavailable', async () => {
  await makeDeadLetters(world, TASKS);
  const redis = redisSchema.parse({
    kind: 'standalone',
    host: '127.0.0.1',
    port: await freePort(),
  });
  expect(await browse({ ...queue, withRedis: withRedisOf(redis) }, {})).toMatchObject({
    matched: 4,
  });
});

test('discarding hundreds of dead letters leaves the queue empty', async () => {
  await makeDeadLetters(world, TASKS.slice(0, 1));
  for (const count of [400, 60, 2, 1]) {
    for (let at = 0; at < count; at += 1) await world.plain.publish(DEAD, { at });
    const { ready } = await world.plain.depth(DEAD);
    const discarded = await discard(queue, {}, () => undefined);
    expect(discarded).toMatchObject({ matched: ready, discarded: ready });
    await world.plain.waitForDepth(DEAD, 0);
    expect(await browse(queueOf(world), {})).toMatchObject({ looked_at: 0 });
  }
});
