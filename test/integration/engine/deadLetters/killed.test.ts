import { join } from 'node:path';

import { startChild } from '../../../support/process/childProcess';
import { node24 } from '../../../support/process/programs';
import { NO_RETRY, TestHost, useServers } from '../../../support/engine/world';
import {
  DEAD,
  queueOf,
  QUEUE,
  replayed,
  runAll,
  timesOf,
} from '../../../support/engine/deadLetters';
import { WITH_TYPESCRIPT } from '../../../support/process/forked';

const COUNT = 1000;

const world = useServers();

test('every task runs exactly once if a replay of 1,000 dead letters is killed halfway and then repeated', async () => {
  const host = new TestHost(() => ({
    kind: 'failed',
    error: { name: 'Error', message: 'no such page', httpStatus: 404 },
  }));
  const failing = await world.consume({ queue: QUEUE, prefetch: 1000, ...NO_RETRY }, host);
  const names = Array.from({ length: COUNT }, (_, at) => `t${at}`);
  await Promise.all(
    names.map((task_id) =>
      world.plain.publish(QUEUE, { task_id, intent: 'summarise' }, { messageId: task_id }),
    ),
  );
  await failing.settled(COUNT);
  await failing.close();
  await world.plain.waitForDepth(DEAD, COUNT);

  const child = await startChild({
    name: 'replay',
    command: node24(),
    args: [
      ...WITH_TYPESCRIPT,
      join(__dirname, 'replayHost.ts'),
      JSON.stringify([queueOf(world), world.redis, COUNT / 2]),
    ],
  });
  expect([await child.exited, child.log()]).toEqual([{ code: null, signal: 'SIGKILL' }, '']);
  const sent = async () => (await world.plain.depth(QUEUE)).ready;
  expect(await sent()).toBeLessThan(COUNT);

  // Wait until RabbitMQ has requeued the unacked messages of the killed process.
  await world.plain.waitForUnacked(DEAD, 0);
  const again = await replayed(world, {});
  expect(again.failed).toBe(0);
  await world.plain.waitForDepth(DEAD, 0);
  // Duplicates are expected: a task is sent twice if the process died between publishing it and acking its dead letter.
  const all = await sent();
  expect(all).toBeGreaterThanOrEqual(COUNT);
  const { settled, items } = await runAll(world);
  await settled(all);
  const times = timesOf(items().map(({ task_id: id }) => id));
  expect(Object.keys(times)).toHaveLength(COUNT);
  expect(Object.values(times).filter((count) => count !== 1)).toEqual([]);
});
