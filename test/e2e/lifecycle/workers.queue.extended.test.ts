import { readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { runInNewContext } from 'node:vm';

import { parseAllDocuments } from 'yaml';

import { freePort } from '../../support/process/freePort';
import { startOwning, type Resources } from '../../support/process/owned';
import { connectPlainRedis, type PlainRedis } from '../../support/clients/plainRedis';
import { startRedis } from '../../support/servers/redis';
import { FOLLOWED, publishShape, startStage } from '../../support/workflows/shapes';
import { startOwnN8n, type OwnN8n } from '../../support/n8n/sharedWorld';
import { chain, effectNode, triggerNode } from '../../support/n8n/swarmWorld';
import { eventually } from '../../support/time/until';
import { publish } from '../../support/nodes/workflowNodes';

/**
 * How many seconds the restart test waits while executions are running. It waits once while the main process is down,
 * and once after the last restart. Each wait is longer than two lease durations.
 *
 * To reproduce the scenario in docs/reference/behaviour/guarantees.md, set `AGENT_SWARM_RUN_SECONDS=180`. Setting this variable
 * also selects the default lease duration.
 */
const RUN_SECONDS = Number(process.env.AGENT_SWARM_RUN_SECONDS ?? 12);
const LEASE = process.env.AGENT_SWARM_RUN_SECONDS ? {} : { leaseDurationSeconds: 5 };
/** How many tasks one n8n worker runs concurrently. */
const CONCURRENCY = 10;

let resources: Resources;
let world: OwnN8n;
let inspector: number;
/** A client for the Redis that holds n8n's own execution queue (Bull). */
let bull: PlainRedis;
/** One latch per queue. The queue's executions block until a test calls `release`. */
const held = new Map<string, { readonly released: Promise<void>; release(): void }>();

// These tests depend on their order: each starts with the workers that the previous test left running.
beforeAll(async () => {
  resources = await startOwning(async (all) => {
    const redisServer = await all.own(startRedis());
    bull = await connectPlainRedis(redisServer.url, 'bull');
    all.onStop(() => bull.close());
    inspector = await freePort();
    // Do not shorten n8n's locks or its interval between checks for stalled jobs. A worker locks a job only after it has
    // taken it, and on a busy machine it may first spend ten seconds loading the nodes of another job.
    const env = { NODE_OPTIONS: `--inspect-port=127.0.0.1:${inspector}` };
    const answer = async (key: string) => {
      await held.get(key.replace(/-\d+$/, ''))?.released;
      return 200;
    };
    const workers = { workers: 2, spareWorkers: 1 };
    const witness = { answer };
    world = await all.own(
      startOwnN8n({ mode: 'queue', headless: true, ...workers, env, redisServer, witness }),
    );
    return all;
  });
});
afterAll(async () => {
  for (const { release } of held.values()) release();
  await resources?.stop();
});

/** Publishes a workflow whose executions block until released, sends it tasks, and returns their IDs. */
async function start(queue: string, tasks: number): Promise<string[]> {
  const { n8n, credentials, witness, plain } = world;
  let release: () => void = () => undefined;
  const released = new Promise<void>((resolve) => (release = resolve));
  held.set(queue, { released, release });
  const trigger = triggerNode(credentials, queue, { prefetch: 50, ...LEASE });
  await publish(n8n, chain(queue, [trigger, effectNode(witness)]));
  const ids = Array.from({ length: tasks }, (_, index) => `${queue}-${index}`);
  await Promise.all(ids.map((task_id) => plain.publish(queue, { task_id, intent: 'x' })));
  return ids;
}

const begun = (ids: readonly string[]) => ids.filter((id) => world.witness.counts().has(id));

/** Reads the Redis records of all tasks in a queue. */
const tasksOf = async (queue: string) => {
  const { keys } = world;
  const own = (await keys.tasks()).filter((key) => key.includes(`|${queue}}`));
  return await Promise.all(own.map((key) => keys.hash(key)));
};

/** Waits until this many executions wait for a worker in n8n's own queue. */
const untilEnqueued = (count: number) =>
  eventually(async () =>
    expect(await bull.client.llen('bull:jobs:wait')).toBeGreaterThanOrEqual(count),
  );

/** Lets the executions end, and expects that each task ran once, without a failure or a crash. */
async function endOnce(queue: string, ids: readonly string[]): Promise<void> {
  const { witness, plain } = world;
  held.get(queue)?.release();
  await witness.waitFor(() => begun(ids).length === ids.length);
  await plain.waitForUnacked(queue, 0);
  expect((await plain.depth(queue)).ready).toBe(0);
  expect(ids.map((id) => witness.counts().get(id))).toEqual(ids.map(() => 1));
  const tasks = await tasksOf(queue);
  expect(tasks.map(({ state }) => state)).toEqual(ids.map(() => 'done'));
  const failed = tasks.filter(({ attempts, crashes }) => attempts !== '0' || crashes !== '0');
  expect(failed.map(({ history }) => history ?? 'no history')).toEqual([]);
}

test('the main process is killed, and later restarted: executions continue in the workers, and each task runs once', async () => {
  const { n8n, plain } = world;
  const ids = await start('main', 2 * CONCURRENCY + 10);
  await world.witness.waitFor(() => begun(ids).length === 2 * CONCURRENCY);
  await untilEnqueued(10);
  await n8n.kill('main');
  await delay(RUN_SECONDS * 1000);
  await n8n.restart('main');
  await plain.waitForUnacked('main', ids.length);
  // The ten tasks that no worker had started get new executions. Wait until these are enqueued: a shutdown while n8n is
  // creating an execution would fail it and use an attempt.
  await untilEnqueued(20);
  const stopped = n8n.stopProcess('main');
  // On shutdown, n8n closes its triggers at once and then waits for running executions until a timeout. Kill it once
  // the triggers have closed.
  await plain.waitForConsumers('main', 0);
  await n8n.kill('main');
  await stopped;
  await n8n.restart('main');
  await plain.waitForUnacked('main', ids.length);
  await delay(RUN_SECONDS * 1000);
  await endOnce('main', ids);
});

test('the tasks of a killed worker run again once n8n detects the stall, and are not counted as crashes', async () => {
  const { n8n, plain, witness } = world;
  const ids = await start('stalled', 2 * CONCURRENCY);
  await witness.waitFor(() => begun(ids).length === ids.length);
  await n8n.kill('worker1');
  held.get('stalled')?.release();
  // Once the other worker has finished, delete the killed worker's locks, which would take a minute to expire.
  const activeJobs = () => bull.client.lrange('bull:jobs:active', 0, -1);
  await eventually(async () => expect(await activeJobs()).toHaveLength(CONCURRENCY));
  await bull.client.del((await activeJobs()).map((job) => `bull:jobs:${job}:lock`));
  const times = () => ids.map((id) => witness.counts().get(id) ?? 0);
  const repeated = () => times().filter((count) => count === 2).length;
  await witness.waitFor(() => repeated() === CONCURRENCY);
  await plain.waitForUnacked('stalled', 0);
  const ends = (await tasksOf('stalled')).map(({ state, crashes }) => [state, crashes]);
  expect(ends).toEqual(ids.map(() => ['done', '0']));
  expect(times().sort()).toEqual(ids.map((_id, at) => (at < CONCURRENCY ? 1 : 2)));
});

test("a new worker, which has run no node of this package, applies the budget to a task's resumed sub-workflow", async () => {
  const stage = await startStage(world, 'moved');
  resources.onStop(() => stage.provider.stop());
  const flow = await publishShape(stage, FOLLOWED.waitInSubWorkflow);
  const run = await flow.run({ budget: 0.1, whileWaiting: () => world.n8n.restart('worker0') });
  expect(run).toMatchObject({
    task: { reason: 'budget_exceeded', usage: { calls: 1 } },
    effects: 0,
  });
  expect(run.calls).toHaveLength(1);
});

test('when the last worker shuts down gracefully, its running tasks finish exactly once', async () => {
  const ids = await start('stopped', 8);
  await world.witness.waitFor(() => begun(ids).length === ids.length);
  const stopped = world.n8n.stopProcess('worker0');
  held.get('stopped')?.release();
  await stopped;
  await endOnce('stopped', ids);
});

describe('examples/deploy/keda.yaml', () => {
  interface ScaledObject {
    readonly kind: string;
    readonly spec: {
      readonly minReplicaCount: number;
      readonly maxReplicaCount: number;
      readonly advanced: {
        readonly scalingModifiers: Record<'formula' | 'target' | 'activationTarget', string>;
      };
      readonly triggers: readonly { name: string; metadata: Record<string, string> }[];
    };
  }
  const FILE = join(__dirname, '../../../examples/deploy/keda.yaml');
  const { spec } = parseAllDocuments(readFileSync(FILE, 'utf8'))
    .map((document) => document.toJS() as ScaledObject)
    .find(({ kind }) => kind === 'ScaledObject') as ScaledObject;
  const QUEUE = 'documents';

  /** Reads the metric of a KEDA trigger from the server that KEDA would query. */
  async function valueOf({ listName, queueName = '' }: Record<string, string>): Promise<number> {
    if (listName) return await bull.client.llen(listName);
    expect(QUEUE).toMatch(new RegExp(queueName));
    const { ready } = await world.plain.depth(QUEUE);
    return ready + (await world.plain.unacked(QUEUE));
  }

  /**
   * Reads all metrics until two readings agree. The metrics are read one by one, so a single reading could count a task
   * twice if it moves between queues.
   */
  async function stableValues(): Promise<Record<string, number>> {
    let previous: Record<string, number> | undefined;
    for (;;) {
      const values: Record<string, number> = {};
      for (const { name, metadata } of spec.triggers) values[name] = await valueOf(metadata);
      if (isDeepStrictEqual(values, previous)) return values;
      previous = values;
    }
  }

  /** The number of workers that KEDA and Kubernetes would want now. */
  async function wantedWorkers(): Promise<number> {
    const { formula, target, activationTarget } = spec.advanced.scalingModifiers;
    const values = await stableValues();
    const value = Number(runInNewContext(formula, { max: Math.max, ...values }));
    if (value <= Number(activationTarget)) return spec.minReplicaCount;
    return Math.min(Math.ceil(value / Number(target)), spec.maxReplicaCount);
  }

  test('the scaling formula starts three workers for 30 tasks and then scales to zero, and each task runs once', async () => {
    const { n8n, witness } = world;
    const ids = await start(QUEUE, 3 * CONCURRENCY);
    let running = 0;
    const seen = [running];
    const scale = async () => {
      const wanted = await wantedWorkers();
      const changed = Array.from({ length: Math.abs(wanted - running) }, (_, index) =>
        wanted > running
          ? n8n.restart(`worker${running + index}`)
          : n8n.stopProcess(`worker${wanted + index}`),
      );
      await Promise.all(changed);
      if (changed.length > 0) seen.push(wanted);
      running = wanted;
      // All 30 tasks can be running at once only after scaling up to three workers.
      const allBegan = begun(ids).length === ids.length;
      if (allBegan) held.get(QUEUE)?.release();
      return { running, allBegan };
    };
    await eventually(async () => expect(await scale()).toEqual({ running: 0, allBegan: true }));
    expect([Math.max(...seen), seen.at(-1)]).toEqual([3, 0]);
    expect(ids.map((id) => witness.counts().get(id))).toEqual(ids.map(() => 1));
  });
});

describe('without a worker', () => {
  const WAITING = 4000;
  const DATA = { text: 'x'.repeat(25_000) };
  const PREFETCH = 100;

  /** Forces a garbage collection in the main process, which holds hundreds of MB of garbage after startup. */
  async function collectGarbage(): Promise<void> {
    const found = await fetch(`http://127.0.0.1:${inspector}/json`);
    const [target] = (await found.json()) as { webSocketDebuggerUrl: string }[];
    const socket = new WebSocket(target?.webSocketDebuggerUrl ?? '');
    await new Promise((resolve, reject) => {
      socket.onerror = () => reject(new Error('the inspector cannot be reached'));
      socket.onmessage = resolve;
      socket.onopen = () =>
        socket.send(JSON.stringify({ id: 1, method: 'HeapProfiler.collectGarbage' }));
    });
    socket.close();
  }

  /**
   * Returns the main process's resident memory in MB: the lowest of four samples, each taken after a garbage
   * collection.
   */
  async function residentMemory(): Promise<number> {
    const values: number[] = [];
    while (values.length < 4) {
      await collectGarbage();
      const status = await readFile(`/proc/${world.n8n.pid('main')}/status`, 'utf8');
      values.push(Number(/VmRSS:\s+(\d+) kB/.exec(status)?.[1]) / 1024);
      await delay(1000);
    }
    return Math.min(...values);
  }

  test('100 MB of tasks wait in RabbitMQ, and the main process needs less than 50 MB for them', async () => {
    const { n8n, plain, credentials } = world;
    const queue = 'memory';
    const noOp = { name: 'No-Op', type: 'n8n-nodes-base.noOp', typeVersion: 1, parameters: {} };
    const trigger = triggerNode(credentials, queue, { prefetch: PREFETCH });
    await publish(n8n, chain(queue, [trigger, noOp]));
    // Opens the inspector of the main process.
    process.kill(n8n.pid('main'), 'SIGUSR1');
    await n8n.logged('main', /Debugger listening/);
    const idle = await residentMemory();
    for (let first = 0; first < WAITING; first += 400) {
      const tasks = Array.from({ length: 400 }, (_, index) => `task-${first + index}`);
      await Promise.all(
        tasks.map((task_id) => plain.publish(queue, { task_id, intent: 'extract', data: DATA })),
      );
    }
    await plain.waitForUnacked(queue, PREFETCH);
    const full = await residentMemory();
    expect((await plain.depth(queue)).ready).toBe(WAITING - PREFETCH);
    expect(full - idle).toBeLessThan(50);
  });
});
