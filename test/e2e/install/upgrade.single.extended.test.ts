import { rm } from 'node:fs/promises';
import { join } from 'node:path';

import { getTask, queueIdOfQueue, withRedis } from '../../../src';
import { runCli } from '../../support/clients/cli';
import { startProvider } from '../../support/llm/provider';
import { installPack } from '../../support/n8n/n8nPack';
import { startOwning } from '../../support/process/owned';
import { LAST_RELEASE, unpackRelease } from '../../support/releases/release';
import { startOwnN8n } from '../../support/n8n/sharedWorld';
import { ACTION, chain, effectNode, REPOSITORY, ROWS, TRIGGER } from '../../support/n8n/swarmWorld';
import { temporaryFolder } from '../../support/process/temporaryFolder';
import { eventually } from '../../support/time/until';
import { atVersion } from '../../support/nodes/nodeParameters';
import { draft, inTurn, type NodeDraft, nodesOf, publish } from '../../support/nodes/workflowNodes';
import { chainRoot } from '../../support/workflows/agentWorld';
import { readTask } from '../../support/workflows/shapes/publishedShape';

const MODEL_LINK = { from: 'Model', to: 'Root', as: 'ai_languageModel' } as const;
const PAGES = ['a', 'b', 'c'];

const CURRENT = 'the current build';
const packageOf = async (version: string) =>
  version === CURRENT ? REPOSITORY : await unpackRelease(version);

/**
 * Starts n8n with one version of the package. `install` replaces its files with another, and `changeTo` also restarts.
 */
const startWithRelease = (version: string) =>
  startOwning(async ({ own, onStop, stop }) => {
    const folder = await temporaryFolder('n8n');
    onStop(() => folder.remove());
    const main = join(folder.path, 'main');
    const installed = await installPack(await packageOf(version), main);
    const world = await own(
      startOwnN8n({
        mode: 'single',
        headless: true,
        userFolder: folder.path,
        packDist: undefined,
        witness: {
          answer: (key, count) => (key.startsWith('down-once') && count === 1 ? 503 : 200),
        },
      }),
    );
    const install = async (next: string) => {
      await rm(installed, { recursive: true });
      await installPack(await packageOf(next), main);
    };
    const changeTo = async (next: string) => {
      await world.n8n.stopProcess('main');
      await install(next);
      await world.n8n.restartMain();
    };
    return { ...world, install, changeTo, onStop, stop };
  });

let world: Awaited<ReturnType<typeof startWithRelease>>;
afterEach(() => world?.stop());

const queue = (value: string) => ({ __rl: true, mode: 'name', value });

/** Builds a trigger as the last release saves it. That release has neither Output nor Quick Retries. */
const releasedTrigger = (node: ReturnType<typeof nodesOf>, name: string, form: object) =>
  atVersion(node.trigger(name, { ...ROWS, quickRetries: undefined, ...form }), 4);

/** An upgrade from each release that has Run in Parallel, and a rollback, each with the release's newest node version. */
const CHANGES = [
  { from: '1.1.0', to: CURRENT, typeVersion: 2.1 },
  { from: '1.2.0', to: CURRENT, typeVersion: 3 },
  { from: '1.3.0', to: CURRENT, typeVersion: 4 },
  { from: CURRENT, to: LAST_RELEASE, typeVersion: 4 },
];

test.each(CHANGES)(
  'an execution that waits at Run in Parallel under $from continues with all results under $to',
  async ({ from, to, typeVersion }) => {
    world = await startWithRelease(from);
    const swarmNode = (name: string, type: string, parameters: NodeDraft['parameters']) => ({
      ...{ name, type, typeVersion, parameters, credentials: world.credentials },
    });
    const complete = (result: string) =>
      swarmNode('Complete', ACTION, { resource: 'task', operation: 'complete', result });
    const { n8n, plain, witness } = world;
    // Each child task pauses at a Wait node, so that the test can finish it before or after the upgrade.
    const agents = chain('agents', [
      swarmNode('Trigger', TRIGGER, { queue: queue('pages') }),
      effectNode(
        witness,
        '{{ $json.ref }}',
        '={{ JSON.stringify({ url: $execution.resumeUrl }) }}',
      ),
      nodesOf(world.credentials, witness.url).wait(),
      complete("={{ { read: $('Trigger').item.json.ref } }}"),
    ]);
    const planner = chain('planner', [
      swarmNode('Trigger', TRIGGER, { queue: queue('plans') }),
      swarmNode('Run in Parallel', 'n8n-nodes-agent-swarm.runInParallel', {
        childrenFrom: 'list',
        children: `={{ ${JSON.stringify(PAGES)} }}`,
        queue: queue('pages'),
      }),
      effectNode(witness, 'result-{{ $json.ref }}'),
    ]);
    const { id: agentsId } = await publish(n8n, agents);
    const { id: workflowId } = await publish(n8n, planner);
    const finish = async (page: string) => {
      const { url } = JSON.parse(witness.bodies(page)[0] ?? '') as { url: string };
      expect((await fetch(url)).status).toBe(200);
    };

    await plain.publish('plans', { task_id: 'plan', intent: 'research' });
    const [waiting] = await n8n.api.recorded(1, { workflowId, status: 'waiting' });
    await n8n.api.recorded(PAGES.length, { workflowId: agentsId, status: 'waiting' });
    await finish('a');
    await n8n.api.recorded(1, { workflowId: agentsId, status: 'success' });

    await world.changeTo(to);
    await plain.waitForConsumers('pages', 1);
    await finish('b');
    await finish('c');

    await n8n.api.recorded(1, { workflowId, status: 'success' });
    const results = PAGES.flatMap((page) => witness.bodies(`result-${page}`));
    expect(results.map((body) => JSON.parse(body) as unknown)).toMatchObject(
      PAGES.map((page, index) => ({ index, state: 'done', result: { read: page } })),
    );
    expect(PAGES.map((page) => witness.counts().get(page))).toEqual([1, 1, 1]);
    expect(await n8n.api.executions({ workflowId })).toMatchObject([{ id: waiting?.id }]);
    await eventually(() =>
      withRedis(world.redis, async (redis) => {
        const queueId = await queueIdOfQueue(redis, 'plans');
        expect(await getTask(redis, { queueId, key: 'plan' })).toMatchObject({ state: 'done' });
      }),
    );
  },
);

test.each([
  { from: LAST_RELEASE, to: CURRENT },
  { from: CURRENT, to: LAST_RELEASE },
])(
  'an attempt that fails under $from continues at its failed node under $to',
  async ({ from, to }) => {
    world = await startWithRelease(from);
    const node = nodesOf(world.credentials, world.witness.url);
    const backoff = { initialBackoffSeconds: 86_400, maxBackoffMinutes: 1440 };
    const nodes = [
      releasedTrigger(node, 'orders', backoff),
      { ...node.effect('mail'), name: 'Mail' },
      { ...node.effect('down-once', "={{ $('Mail').first().json }}"), name: 'Store' },
    ];
    await publish(world.n8n, draft('orders', nodes, inTurn('Trigger', 'Mail', 'Store')));
    const task = () => readTask(world, 'orders', 'a');
    await world.plain.publish('orders', { task_id: 'a', intent: 'order' });
    await eventually(async () => expect(await task()).toMatchObject({ state: 'retrying' }));

    await world.changeTo(to);
    await world.plain.waitForConsumers('orders', 1);
    const server = ['--prefix', world.keys.prefix, '--redis', world.redisServer.url];
    await runCli(['queue', 'retry-now', 'orders', 'a', ...server]);
    await eventually(async () => expect(await task()).toMatchObject({ state: 'done' }));
    const starts = (await task()).history.flatMap(({ start }) => start ?? []);
    expect(starts).toMatchObject([{ from: 'failed_node', node: 'Store' }]);
    const [first, ...later] = world.witness.bodies('down-once');
    expect([world.witness.counts().get('mail'), later]).toEqual([1, [first]]);
  },
);

test.each(['no node', 'only the trigger', 'only Agent Swarm', 'all its nodes'])(
  'the previous release, which has loaded %s, meters each request once between the installation and its restart',
  async (loaded) => {
    world = await startWithRelease(LAST_RELEASE);
    const { n8n, plain } = world;
    const provider = await startProvider();
    world.onStop(() => provider.stop());
    const data = { apiKey: 'any', url: provider.url };
    const openAi = await n8n.api.createCredential({ name: 'model', type: 'openAiApi', data });
    const node = nodesOf(world.credentials, world.witness.url);
    const released = (one: NodeDraft) => ({ ...one, typeVersion: 4 });
    const trigger = (name: string, more = {}) => releasedTrigger(node, name, more);
    const progress = released(node.task('Progress', 'reportProgress', { message: 'Working' }));
    /** Publishes the nodes in sequence, with a model for the node named Root. */
    const publishLine = (name: string, nodes: NodeDraft[]) => {
      const links = [...inTurn(...nodes.map((one) => one.name)), MODEL_LINK];
      return publish(n8n, draft(name, [...nodes, node.model(openAi)], links));
    };
    const publishWorker = async () => {
      const inner = await publishLine('inner', [node.called(), chainRoot()]);
      const outer = await publishLine('outer', [node.called(), chainRoot(), node.call(inner.id)]);
      const first = trigger('work', { dataSchema: '{"required":["text"]}' });
      await publishLine('worker', [first, node.call(outer.id), progress, chainRoot()]);
    };

    if (loaded === 'only the trigger') await publishLine('idle', [trigger('idle'), chainRoot()]);
    if (loaded === 'only Agent Swarm') {
      await publishLine('idle', [node.webhook('idle'), progress, chainRoot()]);
    }
    if (loaded === 'all its nodes') await publishWorker();
    await world.install(CURRENT);
    if (loaded !== 'all its nodes') await publishWorker();

    // The first task may start on the previous release. The second starts after the current build has taken over.
    for (const key of ['first', 'second']) {
      await plain.publish('work', { task_id: key, intent: 'work', data: { text: key } });
      await eventually(async () =>
        expect(await readTask(world, 'work', key)).toMatchObject({ state: 'done' }),
      );
      const task = await readTask(world, 'work', key);
      expect(task).toMatchObject({ key, failed_attempts: 0, usage: { calls: 3 } });
      expect(task?.usage).not.toHaveProperty('unmetered_nodes');
    }
    expect(provider.calls).toHaveLength(6);
  },
);
