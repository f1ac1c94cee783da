import { withRedisOf } from '../../src/redis/client';
import { until } from './until';
import type { World } from './world';

/** Makes it look as if the HTTP API had accepted a task `ms` earlier. */
export async function backdate(world: World, queue: string, key: string, ms: number) {
  await withRedisOf(world.redis)(async ({ client, keys }) => {
    const mark = keys.accepted(queue, key);
    await until('The task is marked', async () => (await client.exists(mark)) === 1);
    await client.decrby(mark, ms);
  });
}
