import * as engine from '../../../src';
import { clientOf, itemsOf, runOf } from '../../support/engine/engineClient';
import { loadRelease } from '../../support/releases/release';
import { TestHost, useServers } from '../../support/engine/world';

/* Release 1.1.0 ran a conversation as one task, keyed by the chat ID. These states of it are not in the fixtures. */

const world = useServers();

const CHATS = { conversation: { from: 'data.chat', quietMs: 0 } };
const say = (chat: string, text: string) =>
  world.plain.publish(
    'work',
    { task_id: text, intent: 'chat', data: { chat, text } },
    { messageId: text },
  );

describe('a conversation that release 1.1.0 left unfinished', () => {
  test('does not process new messages while the retry of a failed run is waiting to be published', async () => {
    const { host, event } = await world.consume({
      conversation: { from: 'data.chat', quietMs: 0 },
    });
    const key = await engine.withRedis(world.redis, async (redis) =>
      redis.keys.task(await engine.queueIdOfQueue(redis, 'work'), 'a'),
    );
    const retry = { state: 'retrying', published: 0, retry_at: Date.now() + 60_000 };
    await world.keys.client.hset(key, { ...retry, lines: 'one' });
    await say('a', 'two');
    await event('message_collected', ({ key }) => key === 'two');
    await say('b', 'other');
    await runOf(host, 'b');
    expect(itemsOf(host)).toMatchObject([{ data: { text: 'other' } }]);
    await world.keys.client.hset(key, { state: 'done' });
    await runOf(host, 'a');
  });

  test('can be cancelled by chat ID after the upgrade, along with its pending messages', async () => {
    const release = await loadRelease('1.1.0');
    const host = new TestHost(() => undefined);
    const leaving = await world.consume({ drainMs: 0, ...CHATS }, host, { engine: release.engine });
    await say('a', 'one');
    await host.started(1);
    await leaving.close();
    const { event } = await world.consume(CHATS, host);
    await say('a', 'two');
    await event('message_collected', ({ key }) => key === 'two');
    const { nameOf, withRedis } = clientOf(engine, world);
    const chat = await nameOf('work', 'a');
    await withRedis((redis) => engine.cancelTask(redis, chat));
    expect(await clientOf(engine, world).task('work', 'a')).toMatchObject({ state: 'canceled' });
    expect(await clientOf(engine, world).task('work', 'two')).toMatchObject({ state: 'canceled' });
  });
});
