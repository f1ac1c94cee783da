import { randomBytes } from 'node:crypto';

import { cancelTask } from '../../../../../src';
import { DAY_MS } from '../../../../../src/base/core/time';
import type { TaskName } from '../../../../../src/base/domain/task';
import { type RedisClient, withRedis } from '../../../../../src/base/redis/client';
import { reserveMemory } from '../../../../../src/base/redis/memory';
import { decryptJournal, MAX_JOURNAL_BYTES } from '../../../../../src/engine/tasks/steps/journal';
import { readJournal, type StoredJournal } from '../../../../../src/engine/tasks/steps/storage';
import { liveToken, report, SUCCEEDED } from '../../../../support/engine/groups';
import {
  deadLetterWithSteps,
  openJournal,
  readStoredNodes,
  SECRET,
  startJournaledQueue,
  write,
} from '../../../../support/engine/journals';
import { failure } from '../../../../support/engine/failingRuns';
import { TestHost, useServers, type World } from '../../../../support/engine/world';
import { eventually } from '../../../../support/time/until';
import { controlsOf, LATE, untilSettled } from '../../consumer/controls';
import { rejectByBudget } from '../../consumer/holds';

const MIB = 1024 * 1024;

/** Returns text that takes about `bytes` when it is compressed. */
const noise = (bytes: number) => randomBytes(bytes).toString('base64');

function storageOf(world: World) {
  const onRedis = <T>(use: (redis: RedisClient) => Promise<T>) => withRedis(world.redis, use);
  const journalKeys = async () =>
    (await world.keys.keys()).filter((key) => key.includes(':steps:'));
  return {
    onRedis,
    journalKeys,
    stored: async (task: TaskName) =>
      (await onRedis((redis) => readJournal(redis, task))) as StoredJournal,
    ttl: async () => world.keys.client.pttl((await journalKeys())[0] ?? ''),
  };
}

describe('a journal', () => {
  const world = useServers();
  const { onRedis, journalKeys, stored, ttl } = storageOf(world);

  test('is encrypted, and only its secret and its own task decrypt it', async () => {
    const { journal, token } = await (await startJournaledQueue(world)).start();
    // A short segment is not compressed, so only the encryption can hide this text.
    await write(journal, 'Send Mail', 'ada@example.com');
    const [key = ''] = await journalKeys();
    const values = await world.keys.client.hvalsBuffer(key);
    expect(Buffer.concat(values).includes('ada@example.com')).toBe(false);

    const found = await stored(token);
    expect(decryptJournal(found, token, SECRET)?.steps.childrenOf(0)).toMatchObject([
      { node: 'Send Mail', result: 'ada@example.com' },
    ]);
    expect(decryptJournal(found, token, 'another secret')).toBeUndefined();
    expect(decryptJournal(found, { ...token, key: 'b' }, SECRET)).toBeUndefined();
    expect(decryptJournal(found, { ...token, queueId: 'other' }, SECRET)).toBeUndefined();
  });

  test('stops growing at its size limit, keeps its earlier steps, and records the gap', async () => {
    const { journal, token } = await (await startJournaledQueue(world)).start();
    await write(journal, 'First', noise(0.6 * MAX_JOURNAL_BYTES));
    expect((await stored(token)).gap).toBeUndefined();
    await write(journal, 'Second', noise(0.6 * MAX_JOURNAL_BYTES));
    await write(journal, 'Third');
    const { gap, segments } = await stored(token);
    expect(gap).toBe('full');
    expect(Buffer.concat(segments as Buffer[]).length).toBeLessThan(MAX_JOURNAL_BYTES);
    expect(await readStoredNodes(world, token)).toEqual(['First']);
  });

  test('is read by the next attempt, with how the previous attempt has ended', async () => {
    const queue = await startJournaledQueue(world);
    const first = await queue.start();
    await write(first.journal, 'Create Order');
    await first.fail({ httpStatus: 503 });
    const { past, journal } = await queue.next();
    expect(past).toMatchObject({
      isLost: false,
      stored: { writer: first.token.fence },
      attempts: [{ obstacle: 'unavailable', execution: '1' }],
    });
    expect(journal.steps.childrenOf(0)).toMatchObject([{ node: 'Create Order' }]);
  });

  test('that Redis has lost is reported as lost to the next attempt', async () => {
    const queue = await startJournaledQueue(world);
    const first = await queue.start();
    await write(first.journal, 'Create Order');
    await world.keys.client.del(...(await journalKeys()));
    await first.fail();
    expect((await queue.next()).past).toMatchObject({ stored: undefined, isLost: true });
  });

  test.each(['succeeds', 'reports Complete'])(
    'is deleted when its execution %s, and a later step does not bring it back',
    async (how) => {
      const queue = await startJournaledQueue(world);
      const { journal, item, end } = await queue.start();
      await write(journal, 'Create Order');
      expect(await journalKeys()).toHaveLength(1);
      if (how === 'reports Complete') await report(world, item, { kind: 'complete' });
      await end(SUCCEEDED);
      await untilSettled(queue, 'done');
      await write(journal, 'Send Mail');
      expect(await journalKeys()).toEqual([]);
    },
  );

  test.each(['running', 'retrying'])('is deleted when its %s task is canceled', async (state) => {
    const queue = await startJournaledQueue(world, LATE);
    const { journal, token, fail } = await queue.start();
    await write(journal, 'Create Order');
    if (state === 'retrying') {
      await fail();
      await untilSettled(queue, 'retried');
    }
    expect(await journalKeys()).toHaveLength(1);
    await onRedis((redis) => cancelTask(redis, token));
    await write(journal, 'Send Mail');
    await eventually(async () => expect(await journalKeys()).toEqual([]));
  });

  test('outlasts the delay of a retry', async () => {
    const queue = await startJournaledQueue(world);
    const { journal, item, end } = await queue.start();
    await write(journal, 'Create Order');
    expect(await ttl()).toBeLessThan(5 * DAY_MS);
    const later = { afterMs: 5 * DAY_MS, counts: false, message: 'later' };
    await report(world, item, { kind: 'retry_later', ...later });
    await end(SUCCEEDED);
    await untilSettled(queue, 'retried');
    expect(await ttl()).toBeGreaterThan(5 * DAY_MS);
  });

  test('outlasts the hold of a spent budget', async () => {
    const { journal, item, end } = await (await startJournaledQueue(world)).start();
    await write(journal, 'Create Order');
    await end(await rejectByBudget(world, item, { until: Date.now() + 30 * DAY_MS }));
    await eventually(async () => expect(await ttl()).toBeGreaterThan(30 * DAY_MS));
  });

  test.each([
    ['has a record', false],
    ['has no record any more', true],
  ])(
    'of a dead letter that %s is never read by a later task with the same key',
    async (_has, isExpired) => {
      const queue = await startJournaledQueue(world);
      await deadLetterWithSteps(world, queue);
      if (isExpired) await world.keys.client.del(...(await world.keys.tasks()));
      const first = await queue.start('a', {}, { corrected: true });
      await first.fail();
      const second = await queue.next();
      expect(await journalKeys()).toHaveLength(1);
      expect([first.past.stored, second.past.stored]).toEqual([undefined, undefined]);

      await write(second.journal, 'Own Step');
      expect(await readStoredNodes(world, second.token)).toEqual(['Own Step']);
      expect((await stored(second.token)).deadId).toBeUndefined();
    },
  );

  test('keeps its task out of a batch', async () => {
    const { send, retryAll } = controlsOf(world);
    const host = new TestHost(() => undefined);
    const single = await world.consume(LATE, host);
    for (const id of ['a', 'b', 'c']) await send(id);
    await host.started(3);
    for (const { items, end } of host.runs) {
      for (const item of items.filter(({ task_id: id }) => id === 'a'))
        await write(openJournal(world, liveToken(item)), 'Create Order');
      end(failure());
    }
    await untilSettled(single, 'retried', 3);
    await single.close();

    const batching = await world.consume({ batchSize: 2, batchWaitMs: 3_600_000 });
    await retryAll();
    await batching.host.started(2);
    const batches = batching.host.runs.map(({ items }) => items.map(({ task_id: id }) => id));
    expect(batches.map((ids) => ids.sort().join()).sort()).toEqual(['a', 'b,c']);
  });
});

describe('in a Redis with a memory limit, a journal', () => {
  const world = useServers({ ownRedis: { args: ['--maxmemory', '200mb'] } });
  const { onRedis, stored } = storageOf(world);

  test('counts as used memory at once', async () => {
    const { journal } = await (await startJournaledQueue(world)).start();
    await onRedis(async (redis) => {
      const readUsed = async () =>
        ((await reserveMemory(redis, Infinity)) as { used: number }).used;
      const before = await readUsed();
      await write(journal, 'Create Order', noise(MIB));
      expect((await readUsed()) - before).toBeGreaterThan(0.9 * MIB);
    });
  });

  test('leaves out a step for which Redis has no room, and records the gap', async () => {
    const { journal, token } = await (await startJournaledQueue(world)).start();
    await write(journal, 'First');
    await world.keys.client.config('SET', 'maxmemory', '8mb');
    // A reservation of this size makes the process read the new limit.
    await onRedis((redis) => reserveMemory(redis, 3 * MIB));
    await write(journal, 'Second', noise(6 * MIB));
    expect((await stored(token)).gap).toBe('full');
    expect(await readStoredNodes(world, token)).toEqual(['First']);
  });
});
