/**
 * Sends a long list through Run in Parallel and back, in a real n8n in regular mode. Each list gets a new n8n. Rows and
 * results have 2 KB each, and every result is checked against its row.
 *
 * - longest_stall_ms: the longest time that n8n took to answer a health check, which includes its own work on the list
 * - cpu_seconds: n8n's CPU time until all rows are back; `cpu_growth` divides that of the two lists
 * - bystander: another workflow's task runs all the time, and must keep its lease and its connection
 *
 * The worker is the engine without n8n, so that the CPU time is that of the list alone. With `--worker n8n`, it is a
 * workflow in the same n8n. Every missed target is listed in `misses` and sets the exit code to 1.
 *
 * Arguments: --few 5000 --many 50000 (rows) --worker engine --json (print only the result)
 */
import { setTimeout } from 'node:timers/promises';

import { HOUR_MS } from '../src/base/core/time';
import { workerOf } from '../test/support/engine/lists';
import { startConsumer } from '../test/support/engine/world';
import { type OwnSwarmWorld, ROWS, startSwarmWorld } from '../test/support/n8n/swarmWorld';
import { builtIn, draft, inTurn, nodesOf, publish } from '../test/support/nodes/workflowNodes';
import { cpuMsOf, peakMemory } from '../test/support/process/childProcess';
import { listenOnLoopback, sendJson } from '../test/support/process/loopback';
import { startOwning } from '../test/support/process/owned';
import { n8nVersion } from '../test/support/process/programs';
import { runMain } from '../test/support/process/runMain';
import { untilWithBackoff } from '../test/support/time/until';
import { parallelNode } from '../test/support/workflows/editorRuns';
import { Gates } from '../test/support/workflows/parallelCallers';
import { machine, readOptions, rounded, settingsFor } from './shared/benchmark';

const { few, many, worker, say } = readOptions({ few: 5000, many: 50_000, worker: 'engine' });

const MAX_STALL_MS = 1000;
const MAX_GROWTH = 1.2;
const QUEUE = 'rows';
const HELD = 'held-bystander';
const PING_EVERY_MS = 50;

/** A row of ten columns, each with a text of its own. n8n stores a repeated text only once. */
const rowAt = (id: number) => ({
  id,
  ...Object.fromEntries(
    'a b c d e f g h i'.split(' ').map((name) => [name, `${name}${id} `.padEnd(215, name)]),
  ),
});

const setUp = (rows: number) =>
  startOwning(async ({ own, stop }) => {
    const gates = new Gates();
    const options = { mode: 'single', headless: true, witness: gates } as const;
    const world = await own(startSwarmWorld(options));
    const all = Array.from({ length: rows }, (_, id) => rowAt(id));
    const table = await own(listenOnLoopback(async (_, response) => sendJson(response, 200, all)));
    return { world, gates, table, stop };
  });

/** @returns a function that stops the worker */
async function startWorker(world: OwnSwarmWorld): Promise<() => Promise<void>> {
  if (worker === 'engine') {
    const { broker } = settingsFor({ rabbit: world.broker, redisServer: world.redisServer });
    const host = workerOf(world, ({ id }) => ({
      id: id ?? null,
      text: `${JSON.stringify(id)} `.padEnd(2000, 'x'),
    }));
    const options = { queue: QUEUE, prefetch: 100 };
    const servers = { broker, redis: world.redis };
    return (await startConsumer(servers, options, host, { storesInput: true })).close;
  }
  const { trigger } = nodesOf(world.credentials, world.witness.url);
  const jsonOutput = "={{ { id: $json.id, text: ($json.id + ' ').padEnd(2000, 'x') } }}";
  const answer = builtIn('Answer', 'set', 3.4, { mode: 'raw', jsonOutput });
  const nodes = [trigger(QUEUE, { ...ROWS, prefetch: undefined }), answer];
  await publish(world.n8n, draft('Worker', nodes, inTurn('Trigger', 'Answer')));
  return async () => undefined;
}

/** Publishes the list's workflow, which reports how many results are in the place of their row. */
async function publishList(world: OwnSwarmWorld, url: string, rows: number): Promise<string> {
  const node = nodesOf(world.credentials, world.witness.url);
  const start = node.webhook('start');
  start.parameters.responseMode = 'onReceived';
  const count =
    "={{ $input.all().filter(({ json }, at) => json.id === at && json.text.startsWith(at + ' ')).length }}";
  const nodes = [
    start,
    node.http('Rows', url),
    parallelNode(world.credentials, QUEUE, { options: { maxChildren: rows } }),
    builtIn('Count', 'set', 3.4, {
      assignments: { assignments: [{ id: 'rows', name: 'rows', type: 'number', value: count }] },
    }),
    node.effect('report'),
  ].map((one) => (one.name === 'Count' ? { ...one, executeOnce: true } : one));
  const links = inTurn(...nodes.map(({ name }) => name));
  return (await publish(world.n8n, draft('List', nodes, links))).id;
}

/** Pings n8n until the returned function is called, which resolves with the longest response time in ms. */
function watchStalls({ n8n }: OwnSwarmWorld): () => Promise<number> {
  const stopped = new AbortController();
  const watching = (async () => {
    let longest = 0;
    while (!stopped.signal.aborted) {
      const sentAt = performance.now();
      // A stall can outlast the keep-alive of the connection, which n8n then resets.
      await fetch(`${n8n.url}/healthz`).then((response) => response.text(), String);
      longest = Math.max(longest, performance.now() - sentAt);
      await setTimeout(PING_EVERY_MS);
    }
    return Math.round(longest);
  })();
  return () => {
    stopped.abort();
    return watching;
  };
}

async function measure(rows: number) {
  const { world, gates, table, stop } = await setUp(rows);
  const { n8n, witness, plain, keys } = world;
  const stopWorker = await startWorker(world);
  try {
    const node = nodesOf(world.credentials, witness.url);
    const other = [node.trigger('other'), node.effect(HELD)];
    Object.assign(other[1]?.parameters ?? {}, { options: { timeout: HOUR_MS } });
    await publish(n8n, draft('Bystander', other, inTurn('Trigger', 'Effect')));
    await plain.publish('other', { task_id: 'other', intent: 'wait' });
    await witness.waitFor(({ counts }) => counts().has(HELD));
    const [task = ''] = await keys.tasks();
    const { fence } = await keys.hash(task);
    const workflowId = await publishList(world, table.url, rows);

    const [pid, logged] = [n8n.pid('main'), n8n.logs().length];
    const [startedAt, cpuBefore, longestStall] = [
      Date.now(),
      await cpuMsOf(pid),
      watchStalls(world),
    ];
    await fetch(`${n8n.url}/webhook/start`, { method: 'POST' });
    await witness.waitFor(({ counts }) => counts().has('report'), HOUR_MS);
    await untilWithBackoff(
      'The execution is saved',
      async () => (await n8n.api.executions({ workflowId, status: 'success' }))[0],
    );
    const lease = await keys.hash(task);
    const warnings = n8n
      .logs()
      .slice(logged)
      .split('\n')
      .filter((line) => /Agent Swarm: (?!.*prefetch)/.test(line));
    for (const line of warnings) say(line);
    return {
      rows,
      rows_back: (JSON.parse(witness.bodies('report')[0] ?? '') as { rows: number }).rows,
      seconds: rounded((Date.now() - startedAt) / 1000),
      cpu_seconds: rounded(((await cpuMsOf(pid)) - cpuBefore) / 1000),
      longest_stall_ms: await longestStall(),
      peak_memory_mb: await peakMemory(pid),
      redis_mb: Math.round(
        Number(/used_memory:(\d+)/.exec(await keys.client.info('memory'))?.[1]) / 2 ** 20,
      ),
      warnings: warnings.length,
      bystander: {
        kept_lease: lease.fence === fence && lease.state === 'running' && lease.crashes === '0',
        kept_connection: !warnings.some((line) => line.includes('"other"')),
      },
    };
  } finally {
    gates.openAll();
    await stopWorker();
    await stop();
  }
}

async function main(): Promise<void> {
  if (!['engine', 'n8n'].includes(worker)) throw new Error('--worker takes engine or n8n');
  const short = await measure(few);
  say(JSON.stringify(short));
  const long = await measure(many);
  const growth = rounded(long.cpu_seconds / short.cpu_seconds);
  const misses = [
    short.longest_stall_ms > MAX_STALL_MS &&
      `n8n stalled for ${short.longest_stall_ms} ms at ${few} rows`,
    growth > (MAX_GROWTH * many) / few && `the CPU time grew ${growth} times`,
    ...[short, long].flatMap(({ rows, rows_back, bystander }) => [
      rows_back < rows && `${rows_back} of ${rows} rows came back`,
      !bystander.kept_lease && `another trigger lost its lease at ${rows} rows`,
      !bystander.kept_connection && `another trigger lost its connection at ${rows} rows`,
    ]),
  ].filter(Boolean);
  const settings = { n8n: n8nVersion(), worker, ...machine() };
  const figures = { longest_stall_ms: short.longest_stall_ms, cpu_growth: growth };
  console.log(
    JSON.stringify({ bench: 'rows', settings, ...figures, lists: [short, long], misses }),
  );
  if (misses.length > 0) process.exitCode = 1;
}

runMain(main);
