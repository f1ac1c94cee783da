import type { DeliveryItem } from '../../../../../src/base/domain/host';
import { itemsOf } from '../../../../support/engine/engineClient';
import { report } from '../../../../support/engine/groups';
import { TestHost, useServers } from '../../../../support/engine/world';

const world = useServers();

test('a backlog of outcomes from Wait nodes is settled without waiting for the next poll', async () => {
  const count = 250;
  // With this lease, the job polls less often than any test lasts.
  const options = { leaseMs: 600_000, prefetch: 50 };
  const first = await world.consume(options, new TestHost(() => ({ kind: 'waiting' })));
  const tasks = Array.from({ length: count }, (_, at) => ({ task_id: `t${at}`, intent: 'ask' }));
  await Promise.all(tasks.map((task) => world.plain.publish('work', task)));
  await first.settled(count);
  await first.close();
  const reject = (item: DeliveryItem) =>
    report(world, item, { kind: 'dead_letter', message: 'no' });
  await Promise.all(itemsOf(first.host).map(reject));

  // One more task ends its wait, so that the new trigger gets a single notification.
  const second = await world.consume(options, new TestHost(() => ({ kind: 'waiting' })));
  await world.plain.publish('work', { task_id: 'last', intent: 'ask' });
  await second.settled(1);
  await Promise.all(itemsOf(second.host).map(reject));
  await world.plain.waitForDepth('work.dead', count + 1);
  expect(second.host.runs).toHaveLength(1);
});
