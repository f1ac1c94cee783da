import { connect } from 'amqplib';

import { eventually } from '../../support/time/until';
import { TestHost, useServers } from '../../support/engine/world';
import { HOUR_MS } from '../../../src/base/core/time';
import { LONG_LEASE } from '../../support/engine/leases';

const world = useServers();

/** Builds a minimal task body, which any producer can send without headers, properties or a message ID. */
const task = (id = 'a', more: object = {}) => ({ task_id: id, intent: 'extract', ...more });
const endless = () => new TestHost(() => undefined);
const keyOfTask = async () => (await world.keys.tasks())[0] ?? '';
const hash = async () => await world.keys.hash(await keyOfTask());
const write = async (fields: object) => await world.keys.client.hset(await keyOfTask(), fields);

test('300 tasks, each sent three times, run exactly once while one of three triggers closes', async () => {
  const ids = Array.from({ length: 300 }, (_, index) => `task ${index}`);
  const leaving = await world.consume({ prefetch: 20 });
  const staying = [await world.consume({ prefetch: 20 }), await world.consume({ prefetch: 20 })];
  const sent = Promise.all(
    ids.flatMap((id) =>
      [1, 2, 3].map((time) =>
        world.plain.publish('work', task(id), { messageId: `${id}, ${time}` }),
      ),
    ),
  );
  await leaving.settled(50);
  await leaving.close();
  await sent;
  await world.plain.waitForDepth('work', 0);
  await world.plain.waitForUnacked('work', 0);
  const runs = [leaving, ...staying].flatMap(({ host }) => host.runs);
  expect(runs.map(({ items }) => items[0]?.task_id).sort()).toEqual([...ids].sort());
});

test("a task's fields reach the workflow item, and the task is then recorded as done and acked", async () => {
  const { host, settled } = await world.consume({});
  const sent = task('a', { ref: 'pg:documents/1', extra: { id: 7 } });
  await world.plain.publish('work', sent, { messageId: 'm1' });
  await settled(1);
  expect(host.runs.map(({ items }) => items)).toEqual([
    [
      {
        ...sent,
        tenant: null,
        deadline: null,
        data: {},
        swarm: {
          delivery: expect.any(String),
          queue: 'work',
          attempt: 1,
          last_attempt: false,
          message: { exchange: '', routing_key: 'work', redelivered: false },
        },
      },
    ],
  ]);
  expect(await hash()).toMatchObject({ state: 'done', attempts: '0' });
  await world.plain.waitForUnacked('work', 0);
  expect((await world.plain.depth('work')).ready).toBe(0);
});

test.each([
  ['with different message IDs', ['m1', 'm2', 'm3'], { kind: 'dropped', state: 'running' }],
  // Without an ID, the duplicate could be a redelivery of the running task's message, so it must not be dropped.
  ['without message IDs', [], { kind: 'requeued' }],
])('a task that is sent again %s runs once', async (_how, ids, whileRunning) => {
  const { host, settled } = await world.consume({}, endless());
  const publish = (at: number) => world.plain.publish('work', task(), { messageId: ids[at] });
  await publish(0);
  await host.started(1);
  await publish(1);
  expect((await settled(1))[0]?.result).toMatchObject(whileRunning);
  host.runs[0]?.end({ kind: 'succeeded' });
  await settled(2);
  await publish(2);
  expect((await settled(3))[2]?.result).toEqual({ kind: 'dropped', state: 'done' });
  expect(host.runs).toHaveLength(1);
});

test('a redelivered message without an ID runs if no trigger had started its task', async () => {
  await (await world.consume({})).close();
  await world.plain.publish('work', task());
  // Receive the message and disconnect without acking it.
  const connection = await connect(world.vhostUrl);
  const channel = await connection.createChannel();
  await new Promise<void>((resolve) => void channel.consume('work', () => resolve()));
  await connection.close();
  const { host, settled } = await world.consume({});
  expect((await settled(1))[0]?.result).toEqual({ kind: 'done' });
  expect(host.runs).toHaveLength(1);
});

test("if a running task's message is redelivered, the message is held until the task is done and then dropped", async () => {
  const first = await world.consume({ drainMs: 0 }, endless());
  await world.plain.publish('work', task());
  await first.host.started(1);
  await first.close();
  const second = await world.consume({});
  await second.event('waiting_for_lease');
  first.host.runs[0]?.end({ kind: 'succeeded' });
  expect((await second.settled(1))[0]?.result).toEqual({ kind: 'dropped', state: 'done' });
  expect(second.host.runs).toHaveLength(0);
  await world.plain.waitForUnacked('work', 0);
});

test('after a crash, another process runs the task with a higher fencing token once the lease has expired', async () => {
  const crashed = await world.consume({ ...LONG_LEASE, drainMs: 0 }, endless());
  await world.plain.publish('work', task(), { messageId: 'm1' });
  await crashed.host.started(1);
  const before = Number((await hash()).fence);
  // Assign the lease to a dead process, so that it is never renewed.
  await write({ owner: 'gone', fence: before + 1, lease_until: 0 });
  await crashed.close();
  const next = await world.consume({});
  expect(await next.event('lease_expired')).toEqual({ key: 'a', crashes: 1 });
  await next.settled(1);
  expect(next.host.runs).toHaveLength(1);
  const { fence, ...after } = await hash();
  expect(after).toMatchObject({ state: 'done', crashes: '1' });
  expect(Number(fence)).toBeGreaterThan(before);
});

test('a task that was completed before its process crashed does not run again', async () => {
  const first = await world.consume({ drainMs: 0 }, endless());
  await world.plain.publish('work', task(), { messageId: 'm1' });
  await first.host.started(1);
  await write({ owner: 'gone', fence: 99, outcome: 'complete' });
  await first.close();
  const second = await world.consume({});
  expect((await second.settled(1))[0]?.result).toEqual({ kind: 'done' });
  expect(second.host.runs).toHaveLength(0);
});

test('a closing trigger releases tasks that have not started, without counting a crash', async () => {
  const first = await world.consume({ batchSize: 10, batchWaitMs: HOUR_MS, ...LONG_LEASE });
  await world.plain.publish('work', task());
  await eventually(async () => expect(await world.keys.tasks()).not.toHaveLength(0));
  await first.close();
  const second = await world.consume({});
  expect((await second.settled(1))[0]?.result).toEqual({ kind: 'done' });
  expect(await hash()).toMatchObject({ crashes: '0' });
});
