/**
 * Measures the latency of a webhook that enqueues a task and responds with 202, at a constant request rate, in one real
 * n8n (single mode, SQLite).
 *
 * - dispatch: Webhook -> Agent Swarm Dispatch -> Respond to Webhook. Responds after RabbitMQ has confirmed the message.
 * - bounded: `dispatch` with Max Queue Length, which queries the queue depth for every request
 * - builtin: Webhook -> n8n's built-in RabbitMQ node -> Respond to Webhook. There is no publisher confirm, so the
 *   message can be lost after the response.
 * - empty: Webhook -> Respond to Webhook, which shows n8n's own overhead
 *
 * Requests are sent on schedule without waiting for earlier responses, and latency is measured from the scheduled time.
 * The variants alternate for `rounds` rounds. One warm-up round comes first, because a freshly started n8n takes
 * seconds to respond. A run fails if even `empty` takes longer than the interval between requests, because it would
 * measure a backlog.
 *
 * Arguments: --rate 5 (per second) --seconds 20 (per variant and round) --rounds 3 --json (print only the result)
 */
import { performance } from 'node:perf_hooks';

import { median } from '../test/support/time/median';
import { n8nVersion } from '../test/support/process/programs';
import { quantile } from '../test/support/time/quantile';
import { runMain } from '../test/support/process/runMain';
import { startSwarmWorld, type SwarmWorld } from '../test/support/n8n/swarmWorld';
import { machine, readOptions, rounded } from './shared/benchmark';
import { atConstantRate } from './shared/constantRate';
import { publishWebhooks } from './shared/webhooks';

const { rate, seconds, rounds, say } = readOptions({ rate: 5, seconds: 20, rounds: 3 });

const VARIANTS = ['dispatch', 'bounded', 'builtin', 'empty'] as const;
type Variant = (typeof VARIANTS)[number];

let sent = 0;

async function post(world: SwarmWorld, variant: Variant, due: number): Promise<number> {
  sent += 1;
  const task = { task_id: `task-${sent}`, intent: 'extract', ref: `pg:documents/${sent}` };
  const answer = await fetch(`${world.n8n.url}/webhook/${variant}`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(task),
  });
  await answer.arrayBuffer();
  if (answer.status !== 202) throw new Error(`${variant} answered ${answer.status}`);
  return performance.now() - due;
}

/** Sends one round of requests to the given variant of the webhook workflow, and returns their latencies in ms. */
async function turn(world: SwarmWorld, variant: Variant): Promise<number[]> {
  const taken = await atConstantRate(rate, seconds, (due) => post(world, variant, due));
  const { messageCount } = await world.plain.channel.purgeQueue('tasks');
  const wanted = variant === 'empty' ? 0 : taken.length;
  if (messageCount !== wanted)
    throw new Error(`${variant}: ${messageCount} of ${wanted} in the queue`);
  return taken;
}

async function main(): Promise<void> {
  const world = await startSwarmWorld({ mode: 'single' });
  try {
    await publishWebhooks(world, VARIANTS);
    const versions = { n8n: n8nVersion(), rabbitmq: world.broker.version, ...machine() };
    const settings = { rate, seconds, rounds, queue: 'quorum', ...versions };
    say(JSON.stringify(settings));
    const taken: Record<Variant, number[][]> = {
      dispatch: [],
      bounded: [],
      builtin: [],
      empty: [],
    };
    for (let round = 0; round <= rounds; round += 1) {
      for (const variant of VARIANTS) {
        const latencies = await turn(world, variant);
        if (round > 0) taken[variant].push(latencies);
        const [p50, p99] = [quantile(latencies, 0.5), quantile(latencies, 0.99)];
        say(`${variant.padEnd(9)} p50 ${p50.toFixed(1)} ms, p99 ${p99.toFixed(1)} ms`);
      }
    }
    const of = (variant: Variant, share: number) =>
      rounded(median(taken[variant].map((latencies) => quantile(latencies, share))));
    if (of('empty', 0.5) > 1000 / rate) {
      throw new Error(`n8n cannot keep up with ${rate} requests per second. Lower --rate.`);
    }
    const ratio = (variant: Variant, share: number) =>
      rounded(of(variant, share) / of('builtin', share), 2);
    const latencies = VARIANTS.map((variant) => [
      variant,
      { p50_ms: of(variant, 0.5), p99_ms: of(variant, 0.99) },
    ]);
    const result = {
      bench: 'webhook',
      settings,
      latencies: Object.fromEntries(latencies) as object,
      ratios: {
        dispatch_vs_builtin_p50: ratio('dispatch', 0.5),
        dispatch_vs_builtin_p99: ratio('dispatch', 0.99),
        bounded_vs_builtin_p50: ratio('bounded', 0.5),
      },
    };
    console.log(JSON.stringify(result));
  } finally {
    await world.stop();
  }
}

runMain(main);
