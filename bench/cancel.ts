/**
 * Measures Cancel All on a backlog in a real n8n. Timing starts when the CLI command is called. The start of an execution
 * is the time of its first side effect, so it includes executions that had just begun.
 *
 * Arguments: --tasks 100000 --workers 1 (0 for regular mode) --tenantAtOnce 0 (above 0, the backlog is in an overflow
 * queue) --json (print only the result)
 */
import { brokerSchema, dispatch, withPublisher } from '../src';
import { closeIdlePublishers } from '../src/base/rabbitmq/publisher';
import { closeIdleRedisClients, withRedisOf } from '../src/base/redis/client';
import { runCli } from '../test/support/clients/cli';
import { n8nVersion } from '../test/support/process/programs';
import { runMain } from '../test/support/process/runMain';
import { chain, REDIS_PREFIX, startSwarmWorld } from '../test/support/n8n/swarmWorld';
import { nodesOf, publish } from '../test/support/nodes/workflowNodes';
import { machine, readOptions } from './shared/benchmark';

const {
  say,
  json: _json,
  ...options
} = readOptions({ tasks: 100_000, workers: 1, tenantAtOnce: 0 });

const QUEUE = 'list';
const PREFETCH = 20;
const LIMIT_MS = 1_800_000;

async function main(): Promise<void> {
  const { tasks, workers, tenantAtOnce } = options;
  const starts: number[] = [];
  const answer = (key: string) => {
    if (key === 'wrong') starts.push(Date.now());
    return 200;
  };
  const mode = workers > 0 ? ({ mode: 'queue', workers } as const) : ({ mode: 'single' } as const);
  const world = await startSwarmWorld({ ...mode, headless: true, witness: { answer } });
  try {
    const { n8n, plain, witness } = world;
    const node = nodesOf(world.credentials, witness.url);
    const trigger = node.trigger(QUEUE, {
      prefetch: PREFETCH,
      ...(tenantAtOnce > 0 && { tenantAtOnce }),
    });
    await publish(n8n, chain(QUEUE, [trigger, node.effect('{{ $json.intent }}')]));
    const broker = brokerSchema.parse({ hosts: [{ host: '127.0.0.1', port: world.broker.port }] });
    const send = (intent: string, count: number) =>
      withPublisher(broker, (publisher) =>
        dispatch({
          ...{ count, publisher, withRedis: withRedisOf(world.redis) },
          request: (row) => ({
            to: { kind: 'queue', queue: QUEUE },
            intent,
            tenant: 'acme',
            data: { row },
          }),
        }),
      );
    const servers = [
      '--redis',
      world.redisServer.url,
      '--prefix',
      REDIS_PREFIX,
      '--rabbitmq',
      world.broker.url,
    ];
    await plain.waitForConsumers(QUEUE, 1);
    await send('wrong', tasks);
    await witness.waitFor(({ total }) => total >= PREFETCH, LIMIT_MS);
    if (tenantAtOnce > 0) await plain.waitForDepth(QUEUE, 0, LIMIT_MS);

    const canceledAt = Date.now();
    const { out } = await runCli(['queue', 'cancel-all', QUEUE, '--yes', '--json', ...servers]);
    say(out);
    await send('right', 1);
    await witness.waitFor(() => witness.counts().has('right'), LIMIT_MS);
    const laterMs = Date.now() - canceledAt;
    await plain.waitForUnacked(QUEUE, 0, LIMIT_MS);
    const after = starts.filter((at) => at >= canceledAt);
    const result = {
      waiting: tasks - (starts.length - after.length),
      reported: (JSON.parse(out) as { queued: number }).queued,
      executions_after: after.length,
      last_execution_ms: Math.max(0, ...after.map((at) => at - canceledAt)),
      later_task_ms: laterMs,
    };
    const settings = { n8n: n8nVersion(), ...options, prefetch: PREFETCH, ...machine() };
    console.log(JSON.stringify({ bench: 'cancel', settings, ...result }));
  } finally {
    await Promise.all([closeIdlePublishers(), closeIdleRedisClients()]);
    await world.stop();
  }
}

runMain(main);
