import { queueIdOfQueue, withRedis } from '../../../src';
import { readJournalFacts } from '../../../src/engine/tasks/steps/storage';
import { connectPlainRedis } from '../../support/clients/plainRedis';
import type { Provider } from '../../support/llm/provider';
import { MODE } from '../../support/n8n/mode';
import { useOwnN8n } from '../../support/n8n/useOwnN8n';
import { type RedisServer, startRedis } from '../../support/servers/redis';
import { eventually } from '../../support/time/until';
import { Flow, readTask, startStage } from '../../support/workflows/shapes';
import { core } from '../../support/workflows/shapes/flow';
import { call, chain } from '../../support/workflows/shapes/steps';

const NEVER = new Promise<number>(() => undefined);

let provider: Provider;
let redisServer: RedisServer;
const world = useOwnN8n(async () => ({
  workers: 1,
  redisServer: (redisServer = await startRedis()),
  env: { QUEUE_WORKER_STALLED_INTERVAL: '5000' },
  witness: { answer: (key, count) => (key === 'hangs' && count === 1 ? NEVER : 200) },
}));
afterAll(() => Promise.all([redisServer?.stop(), provider?.stop()]));

/** Kills the process that runs the executions, and starts it again. */
async function crash(): Promise<void> {
  const name = MODE === 'queue' ? 'worker0' : 'main';
  await world.n8n.kill(name);
  // The lock of a killed worker would take a minute to expire.
  const bull = await connectPlainRedis(redisServer.url, 'bull');
  for (const job of await bull.client.lrange('bull:jobs:active', 0, -1))
    await bull.client.del(`bull:jobs:${job}:lock`);
  await bull.close();
  await world.n8n.restart(name);
}

test('after a kill, only the request that was in flight is repeated, and with the same key', async () => {
  const stage = await startStage(world, 'killed');
  ({ provider } = stage);
  const flow = new Flow(stage, 'Book a table');
  chain(flow);
  flow.append(flow.node.effect('mail'));
  const rows = "={{ { row: ['a', 'hangs', 'c'].map((id) => ({ id, key: Math.random() })) } }}";
  await call(flow, (inner) => [
    inner.append(inner.node.effect('inner')),
    inner.append(core('List', 'set', 3.4, { mode: 'raw', jsonOutput: rows })),
    inner.append(core('Split', 'splitOut', 1, { fieldToSplitOut: 'row' })),
    inner.append(inner.node.effect('{{ $json.id }}', '={{ [$json.key] }}')),
  ]);
  const fields = { initialBackoffSeconds: 0.1, leaseDurationSeconds: 5 };
  await flow.publish(flow.node.trigger('killed', fields));
  await world.plain.publish('killed', { task_id: 'a', intent: 'book' });
  const task = () => readTask(world, 'killed', 'a');
  const { bodies } = world.witness;
  await world.witness.waitFor(() => bodies('hangs').length === 1);
  await eventually(async () => {
    const { summary } = await withRedis(world.redis, async (redis) =>
      readJournalFacts(redis, { queueId: await queueIdOfQueue(redis, 'killed'), key: 'a' }),
    );
    expect(summary?.nodes).toContainEqual(expect.objectContaining({ items: 2 }));
  });

  await crash();
  await eventually(async () => expect(await task()).toMatchObject({ state: 'done' }));
  expect({
    requests: ['mail', 'inner', 'a', 'hangs', 'c'].map((key) => bodies(key).length),
    keys: new Set(bodies('hangs')).size,
    paid: provider.calls.length,
    charged: (await task()).usage?.calls,
  }).toEqual({ requests: [1, 1, 1, 2, 1], keys: 1, paid: 1, charged: 1 });
});
