import type * as source from '../../../../src/server/server';
import { useServers } from '../../../support/engine/world';

// Large requests are handled in a worker thread, which can only load compiled code.
const { startServer } = jest.requireActual<typeof source>('../../../../dist/src/server/server');

const API_KEY = 'key-of-the-shop-0123456789abcdefghij';

const world = useServers();

test('updates to one task ID in an HTTP batch are queued in the order sent, whatever their size', async () => {
  await world.plain.declare('work');
  const server = await startServer({
    broker: world.broker,
    redis: world.redis,
    intake: { queues: { work: {} }, clients: { shop: { key_env: 'API_KEY' } } },
    env: { API_KEY },
    listen: { host: '127.0.0.1', port: 0 },
    log: () => undefined,
  });
  try {
    const updates = [100_000, 1, 200_000, 70_000, 2].map((size) => ({
      task_id: 'row',
      intent: `update-${size}`,
      data: { text: 'x'.repeat(size) },
    }));
    const response = await fetch(`${server.url}/tasks/work`, {
      method: 'POST',
      headers: { authorization: `Bearer ${API_KEY}` },
      body: JSON.stringify(updates),
    });
    expect(response.status).toBe(202);
    const messages = await world.plain.take('work', updates.length);
    expect(messages.map(({ body }) => (body as { intent: string }).intent)).toEqual(
      updates.map(({ intent }) => intent),
    );
  } finally {
    await server.close();
  }
});
