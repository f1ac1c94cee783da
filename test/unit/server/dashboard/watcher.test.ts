import type { Observation } from '../../../../src/server/dashboard/observation';
import { Watcher } from '../../../../src/server/dashboard/watcher';

/**
 * Creates a `Watcher` with a mock status query. Each query stays pending until the test calls `finish`. It then returns
 * its sequence number as `runningSwarms`, so that tests can tell the queries apart.
 */
function watched() {
  const reads: (() => void)[] = [];
  const sources = { redis: { ok: true }, rabbitmq: { ok: false, error: 'RabbitMQ is down.' } };
  const snapshot = { at: new Date(), sources, queues: [], rateLimits: [], budgets: [] };
  const watcher = new Watcher(() => {
    const observation = { snapshot, runningSwarms: reads.length };
    return new Promise((resolve) =>
      reads.push(() => resolve(observation as unknown as Observation)),
    );
  });
  return { watcher, finish: () => reads.forEach((end) => end()) };
}

test('concurrent dashboard requests share one status query until invalidate() is called', async () => {
  const { watcher, finish } = watched();
  const statuses = [watcher.status(), watcher.status()];
  watcher.invalidate();
  statuses.push(watcher.status());
  finish();
  expect((await Promise.all(statuses)).map(({ runningSwarms }) => runningSwarms)).toEqual([
    0, 0, 1,
  ]);
});

test('the sidebar gets the last known status instead of waiting for an unresponsive server', async () => {
  const { watcher, finish } = watched();
  expect(await watcher.recent()).toBeUndefined();
  finish();
  await watcher.status();
  watcher.invalidate();
  expect(await watcher.recent()).toMatchObject({ runningSwarms: 0 });
});

test('a screen that needs an unavailable server fails instead of looking empty', async () => {
  const { watcher, finish } = watched();
  const status = watcher.requireStatus('redis', 'rabbitmq');
  finish();
  await expect(status).rejects.toThrow('RabbitMQ is down.');
});
