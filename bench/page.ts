/**
 * Benchmarks the dashboard. The test data is 100,000 tasks, 10,000 dead letters and a swarm of 1,000 subtasks, all run
 * through the engine.
 *
 * The benchmark measures:
 *
 * - each screen's HTTP response time, the download size of a first visit, and the server's memory
 * - how fast dead letters can be browsed through their Redis index, with one reader and with two
 * - the side effects of browsing on RabbitMQ, and the Redis memory per dead letter
 * - how long it takes to replay all dead letters that share a cause
 * - how long it takes to abort a discard, to rebuild the index, and to browse without Redis
 *
 * Arguments: --tasks 100000 --letters 10000 --json (print only the result)
 */
import { execFileSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';

import { Redis } from 'ioredis';

import { chunksOf } from '../src/base/core/chunks';
import { browse, type BrowseOptions } from '../src/engine/deadLetters/browse';
import { discard } from '../src';
import { replay } from '../src/engine/deadLetters/replay';
import { readQueueSnapshots } from '../src/base/rabbitmq/brokerState';
import { withPublisher } from '../src/base/rabbitmq/publisher';
import { withRedisOf } from '../src/base/redis/client';
import { peakMemory } from '../test/support/process/childProcess';
import { runLargeSwarm } from '../test/support/engine/largeSwarm';
import { median } from '../test/support/time/median';
import { quantile } from '../test/support/time/quantile';
import { startRabbitMq } from '../test/support/servers/rabbitMq';
import { startRedis } from '../test/support/servers/redis';
import { runMain } from '../test/support/process/runMain';
import { until } from '../test/support/time/until';
import { newWorld, NO_RETRY, TestHost, type World } from '../test/support/engine/world';
import { machine, readOptions, startServe } from './shared/benchmark';

const { tasks, letters, json } = readOptions({ tasks: 100_000, letters: 10_000 });
const ROUNDS = 9;
const VISITS = 200;
const DEAD = 'work.dead';
const TARGETS = { tasks_first_50_ms: 200, swarm_1000_ms: 500, dead_letters_first_50_ms: 200 };

async function timed<T>(act: () => Promise<T>): Promise<{ ms: number; value: T }> {
  const began = performance.now();
  const value = await act();
  return { ms: Math.round(performance.now() - began), value };
}

/**
 * Uses the dashboard as a browser would: logs in with the login link, loads the overview and its assets, then times
 * repeated requests for each screen.
 */
async function measurePage(
  servers: Parameters<typeof startServe>[0],
  prefix: string,
  group: string,
) {
  const { child, line } = await startServe(servers, /login\?token=/, ['--prefix', prefix]);
  const link = new URL(/http\S+/.exec(line)?.[0] ?? '');
  const { headers } = await fetch(new URL('login', link), {
    method: 'POST',
    redirect: 'manual',
    headers: { origin: link.origin },
    body: new URLSearchParams({ name: 'bench', secret: link.searchParams.get('token') ?? '' }),
  });
  const cookie = headers.get('set-cookie')?.split(';')[0] ?? '';
  const get = (path: string, expected = '') =>
    timed(async () => {
      const answer = await fetch(new URL(path, link), { headers: { cookie } });
      const text = await answer.text();
      if (!answer.ok || !text.includes(expected)) throw new Error(`${path} lacks "${expected}"`);
      return Buffer.byteLength(text);
    });
  const files = await Promise.all(['/', '/style.css', '/browser.js'].map((path) => get(path)));
  const timesOf = async (path: string, count: number, expected?: string) => {
    const times: number[] = [];
    while (times.length < count) times.push((await get(path, expected)).ms);
    return times;
  };
  const slowest: Record<string, number> = {};
  const screen = async (name: string, path: string, expected: string) => {
    const times = await timesOf(path, ROUNDS, expected);
    slowest[name] = Math.max(...times);
    return median(times);
  };
  const figures = {
    tasks_first_50_ms: await screen('tasks', '/tasks?state=done', '1–50 of'),
    swarm_1000_ms: await screen('swarm', `/swarm?id=${group}`, 'of 1,000 tasks'),
    dead_letters_first_50_ms: await screen('dead_letters', '/dead-letters?queue=work', '1–50 of'),
    tasks_filtered_ms: await screen('filtered', '/tasks?state=done&text=invoice+9', '1–50 of'),
    // Search for the oldest task, which has been trimmed from the lists of recent tasks.
    search_ms: await screen('search', '/task?key=invoice-0', 'Succeeded'),
    costs_ms: await screen('costs', '/costs', '$10.00'),
    slowest_ms: slowest,
    first_visit_kb: Math.round(files.reduce((sum, { value }) => sum + value, 0) / 1024),
    answer_p95_ms: quantile(await timesOf('/', VISITS), 0.95),
    peak_memory_mb: await peakMemory(child.pid),
  };
  await child.stop();
  return figures;
}

/**
 * Runs successful tasks for 100 tenants in two queues. Every task has an ID, an idempotency key and a `ref`, and its
 * input is stored.
 */
async function runTasks(world: World) {
  const queues = ['invoices', 'invoices.eu'];
  const start = (queue: string) =>
    world.consume({ queue, prefetch: 500 }, new TestHost(), { storesInput: true });
  const consumers = await Promise.all(queues.map(start));
  const send = (at: number) =>
    world.plain.publish(queues[at % 2] ?? '', {
      ...{ task_id: `invoice-${at}`, idempotency_key: randomUUID(), ref: `pg:invoices/${at}` },
      ...{ intent: 'book', tenant: `tenant-${at % 100}`, data: { title: `Invoice ${at}` } },
    });
  for (const chunk of chunksOf([...Array(tasks).keys()], 1000)) await Promise.all(chunk.map(send));
  await until(
    'all tasks',
    async () => consumers.reduce((sum, { host }) => sum + host.runs.length, 0) >= tasks,
    600_000,
  );
  await Promise.all(consumers.map((consumer) => consumer.close()));
}

/** Creates dead letters by failing every task. Every tenth task fails with a different error from the rest. */
async function makeDeadLetters({ plain, consume }: World) {
  const host = new TestHost(([item]) => {
    const isLost = Number(item?.task_id) % 10 === 0;
    const message = isLost ? 'no such page' : `try again in ${Math.random()}s`;
    return { kind: 'failed', error: { name: 'ApiError', message, node: 'HTTP' } };
  });
  const options = { queue: 'work', prefetch: 500, ...NO_RETRY };
  const consumer = await consume(options, host);
  for (let task = 0; task < letters; task += 1) {
    await plain.publish('work', { task_id: String(task), intent: 'read', data: { task } });
  }
  await consumer.settled(letters);
  await consumer.close();
  await plain.waitForDepth(DEAD, letters);
}

async function main(): Promise<void> {
  const [rabbit, redisServer] = await Promise.all([startRabbitMq(), startRedis()]);
  const plainRedis = new Redis(redisServer.url);
  const address = { kind: 'standalone', host: '127.0.0.1', port: redisServer.port } as const;
  const world = await newWorld(
    address,
    { url: `amqp://127.0.0.1:${rabbit.port}/%2F`, giveBack: () => undefined },
    rabbit.node,
  );
  const { broker, redis, plain } = world;
  try {
    await runTasks(world);
    await makeDeadLetters(world);
    const group = await runLargeSwarm(world);

    const queue = { broker, queue: DEAD, withRedis: withRedisOf(redis) };
    const look = async (more: BrowseOptions) => {
      const times: number[] = [];
      for (let round = 0; round < ROUNDS; round += 1) {
        const { ms, value } = await timed(() => browse(queue, more));
        if (!more.untilLimit && value.matched !== letters)
          throw new Error('some dead letters are missing');
        times.push(ms);
      }
      return { ms: median(times), fastest_ms: Math.min(...times), slowest_ms: Math.max(...times) };
    };
    const folder = rabbit.node.env.RABBITMQ_MNESIA_BASE ?? '';
    const state = async () => ({
      disk: Number(/^\d+/.exec(execFileSync('du', ['-sb', folder]).toString())?.[0]),
      ready: (await plain.depth(DEAD)).ready,
    });
    const before = await state();
    const first50 = await look({ limit: 50, untilLimit: true });
    const withCounts = await look({ limit: 50 });
    const getMany1 = await look({ limit: 1, untilLimit: true });
    const [one, other, meanwhile] = await Promise.all([
      browse(queue, {}),
      browse(queue, {}),
      plain.depth(DEAD),
    ]);
    const after = await state();
    const page = await measurePage({ rabbit, redisServer }, redis.prefix, group);
    const keys = await plainRedis.keys(`*${DEAD}}:dead-letters*`);
    const sizes = await Promise.all(
      keys.map(async (key) => {
        const size = Number(await plainRedis.memory('USAGE', key, 'SAMPLES', 0));
        return [key.replace(/.*\}/, ''), Math.round(size / letters)] as const;
      }),
    );
    const filter = { cause: 'HTTP: no such page' };
    const replayed = await timed(() =>
      withPublisher(broker, (publisher) => replay(queue, publisher, queue.withRedis, { filter })),
    );
    const left = await browse(queue, {});
    const stopping = new AbortController();
    let stoppedAt = 0;
    await discard(queue, { filter: {} }, () => undefined, {
      signal: stopping.signal,
      onProgress({ looked_at: count }) {
        if (count !== letters / 2) return;
        stoppedAt = performance.now();
        stopping.abort();
      },
    });
    const stopMs = Math.round(performance.now() - stoppedAt);
    await plain.waitForDepth(DEAD, left.matched);
    await plainRedis.del(...keys);
    const rebuilt = await timed(() => browse(queue, { limit: 1 }));
    const scanned = await timed(() =>
      browse({ broker, queue: DEAD }, { limit: 1, untilLimit: true }),
    );
    const { queues } = await readQueueSnapshots(broker, [DEAD]);
    const versions = { rabbitmq: rabbit.version, redis: await redisServer.version() };
    const misses = Object.entries(TARGETS).flatMap(([name, max]) =>
      page[name as keyof typeof TARGETS] > max ? [`${name} exceeds ${max}`] : [],
    );
    if (misses.length > 0) process.exitCode = 1;
    const result = {
      bench: 'page',
      ...page,
      misses,
      settings: { tasks, letters, rounds: ROUNDS, ...versions, ...machine() },
      first_50: first50,
      first_50_and_counts_of_all: withCounts,
      get_many_1: getMany1,
      seen_by_two: [one.matched, other.matched],
      ready_meanwhile: meanwhile.ready,
      disk_grew_bytes: after.disk - before.disk,
      depth: [before.ready, after.ready],
      redis_bytes_per_letter: Object.fromEntries(sizes),
      most: one.groups.causes[0],
      replay: {
        ms: replayed.ms,
        replayed: replayed.value.replayed,
        left: left.matched,
        causes: left.groups.causes.length,
      },
      stop_ms: stopMs,
      rebuild_ms: rebuilt.ms,
      without_redis_ms: scanned.ms,
      ready: queues.get(DEAD)?.ready,
    };
    if (!json) console.dir(result, { depth: 5 });
    console.log(JSON.stringify(result));
  } finally {
    await world.end();
    plainRedis.disconnect();
    await Promise.all([rabbit.stop(), redisServer.stop()]);
  }
}

runMain(main);
