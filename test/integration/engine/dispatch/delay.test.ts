import type { DispatchRequest } from '../../../../src/engine/dispatch/request';
import { dispatchAll } from '../../../support/engine/dispatchAll';
import { useServers } from '../../../support/engine/world';

const world = useServers();

const task: DispatchRequest = { to: { kind: 'queue', queue: 'later' }, intent: 'remind' };

const send = (requests: readonly DispatchRequest[]) => dispatchAll(world.broker, requests);

test('a delayed task runs when it is due, even if an earlier task has a longer delay', async () => {
  const { host, settled } = await world.consume({ queue: 'later' });
  const began = Date.now();
  const delays = [409_600, 500, 0];
  const results = await send(
    delays.map((delayMs) => ({ ...task, taskId: `in ${delayMs}`, delayMs })),
  );
  const sent = Date.now();
  for (const [index, result] of results.entries()) {
    const due =
      result.ok && result.due_at ? Date.parse(result.due_at) - (delays[index] ?? 0) : began;
    expect(due).toBeGreaterThanOrEqual(began);
    expect(due).toBeLessThanOrEqual(sent);
  }
  await settled(2);
  expect(Date.now() - began).toBeGreaterThanOrEqual(450);
  const ran = host.runs.flatMap(({ items }) => items.map(({ task_id }) => task_id));
  expect(ran.sort()).toEqual(['in 0', 'in 500']);
});

test('a delayed task keeps its priority, even after its delay queue was deleted and redeclared', async () => {
  await world.plain.declare('later');
  const urgent = { ...task, delayMs: 300, priority: 9 };
  await send([{ ...urgent, taskId: 'first' }]);
  const [first] = await world.plain.take('later', 1);
  for (const queue of ['swarm.wait.urgent.01', 'swarm.return.later']) {
    await world.plain.channel.deleteQueue(queue);
  }
  const [result] = await send([{ ...urgent, taskId: 'second' }]);
  expect(result).toMatchObject({ ok: true });
  const [second] = await world.plain.take('later', 1);
  expect(first?.properties.priority).toBe(9);
  expect(second?.properties.priority).toBe(9);
});

test.each<[string, DispatchRequest, RegExp]>([
  ['a missing queue', { ...task, delayMs: 300 }, /The queue "later" does not exist/],
  [
    'an exchange',
    { ...task, to: { kind: 'exchange', exchange: 'amq.topic' }, delayMs: 300 },
    /Delay cannot be used with an exchange/,
  ],
  ['ten days', { ...task, delayMs: 864_000_000 }, /Delay exceeds 9 days/],
])('Dispatch rejects a delay for %s', async (_what, request, message) => {
  const [result] = await send([request]);
  expect(result).toMatchObject({ ok: false, error: { message: expect.stringMatching(message) } });
});
