import { metricsText } from '../../../../src/operations/monitoring/metrics';
import { checkAlertsNow } from '../../../../src/operations/monitoring/monitor';
import { monitorSchema } from '../../../../src/operations/monitoring/settings';
import { collectSnapshot, waitingIn } from '../../../../src/operations/monitoring/snapshot';
import { redisOf, runCli } from '../../../support/clients/cli';
import { until } from '../../../support/time/until';
import { TestHost, useServers } from '../../../support/engine/world';

const world = useServers();

async function send(tenant: string, count: number, agoSeconds = 0): Promise<void> {
  const timestamp = Math.floor(Date.now() / 1000) - agoSeconds;
  for (let at = 0; at < count; at += 1) {
    const id = `${tenant}-${at}`;
    await world.plain.publish(
      'work',
      { task_id: id, intent: 'x', tenant },
      { messageId: id, timestamp },
    );
  }
}

const start = (spillLanes: number) => {
  const host = new TestHost(([item]) =>
    item?.tenant === 'small' ? { kind: 'succeeded' } : undefined,
  );
  return world.consume({ tenantAtOnce: 1, prefetch: 4 }, host, { spillLanes, backlogCapacity: 4 });
};

const snapshotWith = (waiting: number) =>
  until(`${waiting} waiting tasks`, async () => {
    const snapshot = await collectSnapshot(world.redis, world.broker);
    return (
      snapshot.queues.some((queue) => waitingIn(queue) === waiting && queue.counts.done) && snapshot
    );
  });

const alertsFor = async (watch: string[]) =>
  (await checkAlertsNow(monitorSchema.parse({ watch, depth: 15 }), world)).alerts;

test('tasks in an overflow queue count towards the queue length and age alerts, even when newer tasks overtake them', async () => {
  await start(1);
  await send('big', 20, 7200);
  await send('small', 1);
  const metrics = metricsText(await snapshotWith(19));
  expect(metrics).toMatch(/queue_waiting\{.*\} 19\n/);
  expect(metrics).toMatch(/queue_spilled\{.*\} 1[78]\n/);
  expect(metrics).toMatch(/queue_lanes_exhausted\{.*\} 0\n/);
  const [length, age, ...others] = await alertsFor([
    'too_many_tasks',
    'tasks_too_old',
    'no_consumers',
    'lanes_exhausted',
  ]);
  expect(length).toMatchObject({ value: 19, hint: expect.stringContaining('tenant limits') });
  expect(age?.value).toBeGreaterThanOrEqual(7200);
  expect(others).toEqual([]);
});

test('the lanes_exhausted alert fires when no overflow queue is free for a busy tenant', async () => {
  await start(0);
  await send('big', 20);
  await send('small', 1);
  expect(metricsText(await snapshotWith(19))).toMatch(/queue_lanes_exhausted\{.*\} 1\n/);
  // The deferred tasks keep returning from the delay queues, and no count includes a message that is on the wire.
  const top = ['top', '--once', '--rabbitmq', world.vhostUrl, ...redisOf(world)];
  const screen = await until('top shows 19 queued tasks', async () => {
    const { out } = await runCli(top);
    return /^work +\w+ +19 /m.test(out) && out;
  });
  expect(screen).toMatch(/Queue "work" has no spill lane.*^work +Problem /ms);
  expect(await alertsFor(['lanes_exhausted'])).toMatchObject([
    { name: 'work', hint: expect.stringContaining('raise Spill Lanes') },
  ]);
});
