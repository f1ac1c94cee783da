/**
 * Measures how long one execution takes to dispatch 10,000 tasks. The compiled node runs in n8n-core's execution
 * engine. As a baseline, plain amqplib publishes the same message bodies. All tasks go to a quorum queue on a single
 * RabbitMQ server. The variants below take turns, and medians are reported.
 *
 * - plain: amqplib alone; publishes everything on a confirm channel, then waits for the confirms
 * - engine: `dispatch` from `src`, without n8n
 * - node: the node, with Ref and Task ID as expressions that only read a field of the item. It also signs its messages
 * - computed: the node, with a Ref that n8n's expression engine has to evaluate
 * - expression: only the expression evaluation of `computed`, once per item; nothing is published
 *
 * Arguments: --items 10000 --rounds 3 --json (print only the result)
 */
import { createRequire } from 'node:module';
import { performance } from 'node:perf_hooks';

import { connect } from 'amqplib';
import type { IDataObject } from 'n8n-workflow';

import type * as engineFace from '../src';
import { swarmForm } from '../test/support/nodes/credentials';
import { startEngine } from '../test/support/nodes/nodeRunner';
import { COMPUTED } from '../test/support/nodes/nodeRunnerNodes';
import { median } from '../test/support/time/median';
import { startRabbitMq } from '../test/support/servers/rabbitMq';
import { startRedis } from '../test/support/servers/redis';
import { runMain } from '../test/support/process/runMain';
import { machine, readOptions, rounded } from './shared/benchmark';

const load = createRequire(__filename);
// Load the compiled build, as the node does. The same code is slower when transpiled on the fly.
const pack = load('../dist/src/index.js') as typeof engineFace;

const { items: count, rounds, say } = readOptions({ items: 10_000, rounds: 3 });
const QUEUE = 'bench';

const items = Array.from({ length: count }, (_, index) => ({
  json: { id: `task-${index}`, ref: `pg:documents/task-${index}` },
}));
const bodies = items.map(({ json }) =>
  Buffer.from(JSON.stringify({ task_id: json.id, intent: 'extract', ref: json.ref })),
);

const VARIANTS = ['plain', 'engine', 'node', 'computed', 'expression'] as const;
type Variant = (typeof VARIANTS)[number];
interface Taken {
  readonly ms: number;
  /** CPU time of this process per item, in µs. Unlike elapsed time, it does not depend on other load on the machine. */
  readonly cpu: number;
}

async function main(): Promise<void> {
  const [rabbit, redis] = await Promise.all([startRabbitMq(), startRedis()]);
  try {
    const connection = await connect(rabbit.url);
    const channel = await connection.createConfirmChannel();
    await channel.assertQueue(QUEUE, { durable: true, arguments: { 'x-queue-type': 'quorum' } });
    const settings = pack.brokerSchema.parse({ hosts: [{ host: '127.0.0.1', port: rabbit.port }] });
    const n8n = await startEngine();
    const credentials = {
      agentSwarmApi: swarmForm(
        { host: '127.0.0.1', port: redis.port },
        { hosts: `127.0.0.1:${rabbit.port}` },
      ),
    };

    const runNode = async (ref: string) => {
      const options = { taskId: '={{ $json.id }}' };
      const task = { resource: 'task', operation: 'dispatch', destination: 'queue', queue: QUEUE };
      const parameters: IDataObject = { ...task, intent: 'extract', data: '{}', ref, options };
      const ran = await n8n.run({ parameters, items, credentials });
      if (ran.items.length !== count) throw new Error(ran.error?.message ?? 'too few items');
    };
    const run: Record<Variant, () => Promise<unknown>> = {
      async plain() {
        for (const body of bodies) {
          channel.publish('', QUEUE, body, { persistent: true, contentType: 'application/json' });
        }
        await channel.waitForConfirms();
      },
      engine: () =>
        pack.withPublisher(settings, async (publisher) => {
          const request = (index: number) => ({
            to: { kind: 'queue' as const, queue: QUEUE },
            intent: 'extract',
            ref: items[index]?.json.ref,
            taskId: items[index]?.json.id,
          });
          const results = await pack.dispatch({ count, publisher, request });
          if (!results.every(({ ok }) => ok)) throw new Error('some tasks were not dispatched');
        }),
      node: () => runNode('={{ $json.ref }}'),
      computed: () => runNode(COMPUTED),
      expression: () =>
        n8n.run({
          parameters: { resource: 'payload', operation: 'store' },
          items,
          credentials: {},
          between: 'test.evaluate',
        }),
    };

    const taken = new Map<Variant, Taken[]>(VARIANTS.map((variant) => [variant, []]));
    // Round 0 is a warm-up and is not recorded: it opens connections, warms the JIT and lets the queue allocate its
    // files.
    for (let round = 0; round <= rounds; round += 1) {
      for (const [variant, all] of taken) {
        const [began, before] = [performance.now(), process.cpuUsage()];
        await run[variant]();
        const ms = performance.now() - began;
        const { user, system } = process.cpuUsage(before);
        const { messageCount } = await channel.purgeQueue(QUEUE);
        if (variant !== 'expression' && messageCount !== count) {
          throw new Error(`${variant}: ${messageCount} of ${count} messages are in the queue`);
        }
        if (round > 0) all.push({ ms, cpu: (user + system) / count });
      }
    }
    await n8n.stop();
    await connection.close();
    report(taken, rabbit.version);
  } finally {
    await Promise.all([rabbit.stop(), redis.stop()]);
  }
}

function report(taken: ReadonlyMap<Variant, readonly Taken[]>, rabbitmq: string): void {
  const each = (figure: (all: readonly Taken[]) => number) =>
    Object.fromEntries(
      [...taken].map(([variant, all]) => [variant, Math.round(figure(all))]),
    ) as Record<Variant, number>;
  const rates = each((all) => (count / median(all.map(({ ms }) => ms))) * 1000);
  const ratio = (variant: Variant) => rounded(rates[variant] / rates.plain, 2);
  const settings = {
    items: count,
    rounds,
    queue: 'quorum',
    body_bytes: bodies[0]?.length,
    rabbitmq,
    n8n_core: (load('n8n-core/package.json') as { version: string }).version,
    ...machine(),
  };
  say(JSON.stringify(settings));
  for (const [variant, all] of taken) {
    const times = all.map(({ ms }) => ms.toFixed(0)).join(' ');
    say(`${variant.padEnd(11)}${String(rates[variant]).padStart(8)}/s   ms: ${times}`);
  }
  const result = {
    bench: 'dispatch',
    settings,
    rates,
    cpu_us_per_item: each((all) => median(all.map(({ cpu }) => cpu))),
    ratios: {
      node_vs_plain: ratio('node'),
      engine_vs_plain: ratio('engine'),
      computed_vs_plain: ratio('computed'),
    },
  };
  console.log(JSON.stringify(result));
}

runMain(main);
