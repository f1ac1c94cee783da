import type { IDataObject } from 'n8n-workflow';

import type { DeliveryItem } from '../../../src/base/domain/host';
import type { Ran, Task } from '../../support/nodes/nodeRunner';
import { useNodeRunner } from '../../support/nodes/useNodeRunner';
import { TestHost } from '../../support/engine/world';

const EXCHANGE = { destination: 'exchange', exchange: 'ring' };
const VERSION_1 = { typeVersion: 1 };
const FIRST = { task_id: 'first', intent: 'x', data: { topic: 'a' } };

const { world, n8n } = useNodeRunner();

const send = (
  item: DeliveryItem | undefined,
  parameters: IDataObject,
  more: Partial<Task> = {},
): Promise<Ran> =>
  n8n.run({
    parameters: {
      resource: 'task',
      operation: 'dispatch',
      queue: item?.swarm.queue,
      intent: 'x',
      data: '={{ $json.data }}',
      ...parameters,
    },
    items: [{ json: item as unknown as IDataObject }],
    ...more,
  });

test('workflows that dispatch tasks to each other in a loop are stopped after 20 rounds, not counting retries', async () => {
  const [a, b] = [new TestHost(() => undefined), new TestHost(() => undefined)];
  const exchange = { name: 'ring', bindings: [{ routingKey: 'x' }] };
  await world.consume({ topology: { queue: 'a', exchange }, retry: { baseMs: 100 } }, a);
  await world.consume({ topology: { queue: 'b' } }, b);
  await world.plain.publish('a', FIRST);
  await a.started(1);
  a.runs[0]?.end({ kind: 'failed', error: { name: 'Error', message: 'lost its connection' } });
  let stopped: Ran['error'];
  let rounds = 0;
  for (; !stopped && rounds < 30; rounds += 1) {
    const [host, count, to] =
      rounds % 2 === 0 ? [a, 2 + rounds / 2, { queue: 'b' }] : [b, (1 + rounds) / 2, EXCHANGE];
    await host.started(count);
    const run = host.runs[count - 1];
    const ran = await send(run?.items[0], to);
    stopped = ran.error;
    run?.end({ kind: 'succeeded' });
  }
  expect(rounds).toBe(21);
  expect(stopped?.message).toBe(
    'Max Rounds is 20, and this would be round 21 in a chain of tasks that dispatch tasks',
  );
  expect(stopped?.description).toContain('raise Max Rounds');
});

test('by default, node version 1 warns about a dispatch loop instead of stopping it', async () => {
  const host = new TestHost(() => undefined);
  const headers = (round: number) => ({ 'x-swarm-round': [round] });
  await world.consume({ queue: 'circle' }, host);
  await world.plain.publish('circle', { ...FIRST, task_id: 'foreign' }, { headers: headers(99) });
  await host.started(1);
  await world.publishSigned('circle', { ...FIRST, task_id: 'ours' }, headers(20));
  await host.started(2);
  const [foreign, ours] = host.runs.map(({ items: [item] }) => item);
  expect(await send(foreign, {}, VERSION_1)).toMatchObject({ status: 'success', hints: [] });
  const hints = [expect.stringMatching(/^This is round 21 in a chain .* Max Rounds/)];
  expect(await send(ours, {}, VERSION_1)).toMatchObject({ status: 'success', hints });
  const limited = await send(ours, { options: { maxRounds: 20 } }, VERSION_1);
  expect(limited.error?.message).toMatch(/^Max Rounds is 20/);
  expect(await send(ours, { options: { maxRounds: 21 } })).toMatchObject({
    status: 'success',
    hints: [],
  });
});

test('a fan-out and its join task together count as one round towards Max Rounds', async () => {
  const host = new TestHost(() => undefined);
  await world.consume({ queue: 'swarm' }, host);
  await world.publishSigned('swarm', FIRST, { 'x-swarm-round': [18] });
  const fanOut = { operation: 'fanOut', intent: 'child' };
  // The three runs are the parent, its child, and the join task, which fans out again.
  for (const count of [1, 2, 3]) {
    await host.started(count);
    const run = host.runs[count - 1];
    if (count !== 2) expect((await send(run?.items[0], fanOut)).error).toBe(undefined);
    run?.end({ kind: 'succeeded' });
  }
  await host.started(4);
  const { error } = await send(host.runs[3]?.items[0], fanOut);
  expect(error?.message).toMatch(/^Max Rounds is 20, and this would be round 21/);
});
