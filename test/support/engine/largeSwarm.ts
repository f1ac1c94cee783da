import type { DeliveryItem } from '../../../src/base/domain/host';
import { payFor } from './costs';
import { childIn, hostOf, FAILED, fanOutFrom, groupOf, liveToken, SUCCEEDED } from './groups';
import { until } from '../time/until';
import type { World } from './world';

/**
 * Fans out `count` child tasks, and runs them all to the end. Each child costs one cent, and every 50th is
 * dead-lettered.
 *
 * @returns the ID of the fan-out group
 */
export async function runLargeSwarm(world: World, count = 1000): Promise<string> {
  const work = async (item: DeliveryItem) => {
    await payFor(world.redis, { task: liveToken(item), tenant: '', cost: 0.01 });
    return (item.data as { number: number }).number % 50 === 0 ? FAILED : SUCCEEDED;
  };
  let group: string | undefined;
  const plan = async (item: DeliveryItem) => {
    if (item.intent === 'join') return SUCCEEDED;
    const sent = await fanOutFrom(world, item, {
      count,
      settings: { maxChildren: count },
      request: (index) => ({
        ...childIn('large.agents', index),
        data: { title: `Document ${index + 1}`, number: index + 1 },
      }),
      more: {
        source: { workflow: { name: 'Archive' }, titles: { input: 'Summarize the archive' } },
      },
    });
    group = sent.group_id;
    return SUCCEEDED;
  };
  await world.consume({ queue: 'large.agents', prefetch: 100 }, hostOf(work), {
    storesInput: true,
  });
  const parents = await world.consume({ queue: 'large' }, hostOf(plan), { storesInput: true });
  await world.plain.publish('large', { task_id: 'archive', intent: 'plan' });
  await until(
    'the swarm',
    async () => group && (await groupOf(world, group)).closed_by,
    60_000 + 20 * count,
  );
  await parents.settled(2);
  return group ?? '';
}
