import type { Redis } from 'ioredis';

import { withRedis } from '../../../../src/base/redis/client';
import { useServers } from '../../../support/engine/world';

const world = useServers({ per: 'file' });

test('the commands of one event loop turn share a write on a pooled connection', async () => {
  await withRedis(world.redis, async (redis) => {
    const { stream } = await redis.ask((client) => Promise.resolve(client as Redis));
    const writes = [jest.spyOn(stream, '_write'), jest.spyOn(stream, '_writev')];
    const words = ['one', 'two', 'three'];

    const replies = words.map((word) => redis.ask((client) => client.echo(word)));

    expect(await Promise.all(replies)).toEqual(words);
    expect(writes.flatMap(({ mock }) => mock.calls as unknown[])).toHaveLength(1);
  });
});
