/**
 * A webhook that takes tasks: how long its caller waits for 202, at a constant rate, in one real n8n (single mode,
 * SQLite).
 *
 * - dispatch: Webhook -> Agent Swarm Dispatch -> Respond to Webhook. Answered when RabbitMQ has confirmed the message.
 * - bounded: the same with Max Queue Length, which asks RabbitMQ for the depth of the queue each time
 * - builtin: Webhook -> n8n's own RabbitMQ node -> Respond to Webhook. Not confirmed: the message may be lost after the
 *   answer.
 * - empty: Webhook -> Respond to Webhook, what n8n itself takes
 *
 * Requests leave at their time whether or not the ones before were answered, and a latency counts from the time a
 * request was due. The ways take turns, `rounds` times, after a round that counts for nobody: an n8n that has just
 * started answers for seconds.
 *
 * Arguments: --rate 20 (a second) --seconds 20 (a turn) --rounds 3 --json (the last line alone)
 */
import { performance } from 'node:perf_hooks';

import { median } from '../support/median';
import { n8nVersion } from '../support/programs';
import { quantile } from '../support/quantile';
import { runMain } from '../support/runMain';
import { startSwarmWorld, type SwarmWorld } from '../support/swarmWorld';
import { machine, readOptions, rounded } from './shared/benchmark';
import { atConstantRate } from './shared/constantRate';
import { publishWebhooks } from './shared/webhooks';

const { rate, seconds, rounds, say } = readOptions({ rate: 20, seconds: 20, rounds: 3 });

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

/** Latencies of one turn, ms. */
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
