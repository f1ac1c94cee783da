import { retriedTasksForEachTest } from '../../../support/engine/retriedTask';

const LIMIT = 8 * 1024 * 1024;

const tasks = retriedTasksForEachTest(['--maxmemory', String(LIMIT)]);

test('the response cache stops growing at about 80% of the Redis memory limit, so tasks keep running', async () => {
  const task = await tasks.start('long');
  const ask = (page: number, word: string) =>
    task.request([{ role: 'user', content: `Page ${page}` }], () => word.repeat(8000));
  for (let page = 0; page < 250; page += 10) {
    await Promise.all(Array.from({ length: 10 }, (_, at) => ask(page + at, 'paid ')));
  }
  const used = Number(/used_memory:(\d+)/.exec(await tasks.world.keys.client.info('memory'))?.[1]);
  expect(used / LIMIT).toBeLessThan(0.85);
  await task.retry();
  expect(await ask(0, 'again')).toMatch(/^paid/);
  expect(await ask(249, 'again')).toMatch(/^again/);
  expect((await tasks.start('small')).item().task_id).toBe('small');
});
