import {
  readMissingInternals,
  recordMissingInternals,
} from '../../../../src/operations/monitoring/missingInternals';
import { withRedis } from '../../../../src/base/redis/client';
import { eventually } from '../../../support/time/until';
import { useServers } from '../../../support/engine/world';

const world = useServers();
const report = (internal: string) => ({ internal, message: `n8n lacks ${internal}.`, hint: '' });

test('identical reports of missing n8n internals are stored once, and expire unless renewed', async () => {
  await withRedis(world.redis, async (redis) => {
    expect(await readMissingInternals(redis)).toEqual([]);
    expect(await world.keys.keys()).toEqual([]);
    await recordMissingInternals(redis, [report('b'), report('a')]);
    await recordMissingInternals(redis, [report('b')]);
    expect(await readMissingInternals(redis)).toEqual([report('a'), report('b')]);

    await recordMissingInternals(redis, [report('a')], 50);
    await eventually(async () => expect(await readMissingInternals(redis)).toHaveLength(1));
    expect(await readMissingInternals(redis)).toEqual([report('b')]);
    expect(await world.keys.client.pttl(redis.keys.missingInternals())).toBeGreaterThan(0);
  });
});
