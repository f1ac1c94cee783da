import type { FoundTask } from '../../../src/cli/task';
import type { RunEnd } from '../../../src/base/domain/outcome';
import { readAuditLog } from '../../../src/operations/actions/auditLog';
import { withRedis } from '../../../src/base/redis/client';
import { redisOf, runCli } from '../../support/clients/cli';
import { TestHost, useServers } from '../../support/engine/world';
import { makeDeadLetters, replayed, runAll } from '../../support/engine/deadLetters';
import { CHILDREN, fanOutFrom, PARENTS, report } from '../../support/engine/groups';

const world = useServers();

const program = (...args: string[]) => runCli([...args, ...redisOf(world)]);

async function readHistory(key: string): Promise<FoundTask[]> {
  const { code, out } = await program('task', key, '--json');
  expect(code).toBe(0);
  return JSON.parse(out) as FoundTask[];
}

const failed = (message: string): RunEnd => ({ kind: 'failed', error: { name: 'Error', message } });
const SOON = { retry: { baseMs: 100, capMs: 100 } };
const anyTime = expect.stringMatching(/^\d{4}-.*Z$/) as string;

test('the task history shows a failed attempt, a fan-out and the completion', async () => {
  const host = new TestHost(([item]) => {
    if (item?.intent === 'join') return { kind: 'succeeded' };
    return item?.swarm.attempt === 1 ? failed('no model') : undefined;
  });
  const { settled } = await world.consume({ queue: PARENTS, ...SOON }, host);
  const agents = await world.consume({ queue: CHILDREN });
  const sent = { messageId: 'm', timestamp: Math.floor(Date.now() / 1000) };
  await world.plain.publish(PARENTS, { task_id: 'm', intent: 'plan' }, sent);
  await host.started(2);
  const { group_id: id } = await fanOutFrom(world, host.runs[1]?.items[0], { count: 2 });
  await agents.settled(2);
  host.runs[1]?.end({ kind: 'succeeded' });
  await settled(3);
  const [task, ...others] = await readHistory('m');
  expect(others).toEqual([]);
  expect(task).toMatchObject({ key: 'm', queue: PARENTS, state: 'done', failed_attempts: 1 });
  expect(task?.history).toEqual([
    { at: anyTime, event: 'dispatched' },
    { at: anyTime, event: 'delivered', attempt: 1 },
    { at: anyTime, event: 'failed', error: 'no model', due_at: anyTime },
    { at: anyTime, event: 'delivered', attempt: 2 },
    { event: 'fanned_out', group: expect.objectContaining({ group_id: id, total: 2, done: 2 }) },
    { at: anyTime, event: 'done' },
  ]);
  const { out } = await program('task', 'm');
  expect(out).toMatch(/^m in queue parents of \S+: done \(failed 1, snoozed 0, crashed 0\)$/m);
  expect(out).toMatch(/^ {2}\S+Z +\S+ {2}failed, no model, until \S+Z$/m);
  expect(out).toContain(`fanned out, group ${id} (closed): 2 subtasks, 2 done`);
  expect(out).toMatch(/done\n$/);
});

test('the task command shows a pause at a Wait node, the result of a task, and why a task was dead-lettered', async () => {
  const host = new TestHost(([item]) =>
    item?.task_id === 'w' ? { kind: 'waiting' } : failed('not found'),
  );
  const { settled } = await world.consume({ retry: { ifRunFails: 'dead_letter' } }, host);
  for (const id of ['w', 'd']) {
    await world.plain.publish('work', { task_id: id, intent: 'x' }, { messageId: id });
  }
  await settled(2);
  const waiting = host.runs.find(({ items }) => items[0]?.task_id === 'w')?.items[0];
  const { out } = await program('task', 'w');
  expect(out).toMatch(/ {2}waiting, until \S+\n {2}waiting for an outcome until \S+\n$/);
  if (!waiting) throw new Error('no run');
  const result = { approved: true };
  await report(world, waiting, { kind: 'complete', result });
  const [done] = await readHistory('w');
  expect(done).toMatchObject({ state: 'done', result });
  expect(done?.history.map(({ event }) => event)).toEqual(['delivered', 'retry_scheduled', 'done']);
  const [dead] = await readHistory('d');
  expect(dead).toMatchObject({
    state: 'dead_lettered',
    reason: 'execution_failed',
    message: 'not found',
  });
  expect(dead?.history.at(-1)).toEqual({
    at: anyTime,
    event: 'dead_lettered',
    reason: 'execution_failed',
    error: 'not found',
  });
});

test('the task history keeps the events from before a replay', async () => {
  await makeDeadLetters(world, [{ task_id: 'r', error: 'no such page' }]);
  await replayed(world, {});
  const broken = await world.consume(
    { retry: { ...SOON.retry, attempts: 2 } },
    new TestHost(() => failed('still gone')),
  );
  await broken.settled(2);
  await broken.close();
  await replayed(world, { edit: { intent: 'extract' } });
  await (await runAll(world)).settled(1);
  const [task] = await readHistory('r');
  expect(task?.history.map(({ event, error }) => [event, error])).toEqual([
    ['dispatched', undefined],
    ['delivered', undefined],
    ['dead_lettered', 'no such page'],
    ['delivered', undefined],
    ['failed', 'still gone'],
    ['delivered', undefined],
    ['dead_lettered', 'still gone (attempt 2 of 2)'],
    ['delivered', undefined],
    ['done', undefined],
  ]);
});

test('the task history records the crash of the process that ran the task', async () => {
  const host = new TestHost(() => undefined);
  await world.consume({ leaseMs: 600_000 }, host);
  const body = { task_id: 'v', intent: 'x' };
  await world.plain.publish('work', body, { messageId: 'one' });
  await host.started(1);
  const [key] = await world.keys.tasks();
  await world.keys.client.hset(key as string, 'lease_until', '1');
  await world.plain.publish('work', body, { messageId: 'two' });
  await host.started(2);
  const [task] = await readHistory('v');
  expect(task).toMatchObject({ state: 'running', crashes: 1 });
  expect(task?.history.slice(1)).toEqual([
    { at: anyTime, event: 'retry_scheduled', error: 'its process vanished' },
    { at: anyTime, event: 'delivered', attempt: 1 },
  ]);
  expect((await program('task', 'v')).out).toContain('  running, lease expires at ');
});

test('a task key that exists in two queues yields both tasks, unless --queue selects one', async () => {
  const one = await world.consume({ queue: 'one' });
  const two = await world.consume({ queue: 'two' });
  for (const queue of ['one', 'two']) {
    await world.plain.publish(queue, { task_id: 'both', intent: 'x' }, { messageId: queue });
  }
  await Promise.all([one.settled(1), two.settled(1)]);
  expect((await readHistory('both')).map(({ queue }) => queue)).toEqual(['one', 'two']);
  const { out } = await program('task', 'both', '--queue', 'two', '--json');
  expect(JSON.parse(out)).toMatchObject([{ queue: 'two', vhost: world.broker.vhost }]);
});

test('the task command exits with code 1 for an unknown task', async () => {
  const { code, out } = await program('task', 'nothing');
  expect(code).toBe(1);
  expect(out).toContain('Task "nothing" not found.');
});

test('--cancel cancels a task, and --stop also asks its running execution to stop', async () => {
  const consumer = await world.consume({}, new TestHost(() => undefined));
  for (const id of ['a', 'b']) await world.plain.publish('work', { task_id: id, intent: 'x' });
  await consumer.host.started(2);
  const stops = async (key: string) => {
    const task = (await world.keys.tasks()).find((one) => one.endsWith(`:${key}`)) ?? '';
    return (await world.keys.hash(task)).stop;
  };
  expect((await program('task', 'a', '--cancel')).out).toMatch(/^a in queue work of \S+: canceled/);
  expect((await program('task', 'b', '--stop', '--by', 'ada')).out).toContain(': canceled');
  expect([await stops('a'), await stops('b')]).toEqual([undefined, '1']);
  expect(await withRedis(world.redis, (redis) => readAuditLog(redis, 1))).toMatchObject([
    { act: { act: 'cancel', by: 'ada', key: 'b', stop: true } },
  ]);
});
