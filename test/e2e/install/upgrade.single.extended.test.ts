import { rm } from 'node:fs/promises';
import { join } from 'node:path';

import { getTask, queueIdOfQueue, withRedis } from '../../../src';
import { runCli } from '../../support/clients/cli';
import { installPack } from '../../support/n8n/n8nPack';
import { startOwning } from '../../support/process/owned';
import { unpackRelease } from '../../support/releases/release';
import { startOwnN8n } from '../../support/n8n/sharedWorld';
import { ACTION, chain, effectNode, REPOSITORY, ROWS, TRIGGER } from '../../support/n8n/swarmWorld';
import { temporaryFolder } from '../../support/process/temporaryFolder';
import { eventually, untilWithBackoff } from '../../support/time/until';
import { atVersion } from '../../support/nodes/nodeParameters';
import {
  builtIn,
  draft,
  inTurn,
  type NodeDraft,
  nodesOf,
  publish,
} from '../../support/nodes/workflowNodes';
import { parallelNode, readRun } from '../../support/workflows/editorRuns';
import { formOf, publishLine, publishUpload, upload } from '../../support/workflows/files';
import { readTask } from '../../support/workflows/shapes/publishedShape';

const PAGES = ['a', 'b', 'c'];

/** The HTTP status of the first request for these keys of the witness. */
const FIRST_STATUS: Readonly<Record<string, number>> = { 'down-once': 503, 'rejected-once': 400 };

/** Starts n8n with a release. `upgrade` stops n8n, installs the current build, and starts n8n again. */
const startWithRelease = (version: string) =>
  startOwning(async ({ own, onStop, stop }) => {
    const folder = await temporaryFolder('n8n');
    onStop(() => folder.remove());
    const main = join(folder.path, 'main');
    const installed = await installPack(await unpackRelease(version), main);
    const world = await own(
      startOwnN8n({
        mode: 'single',
        headless: true,
        userFolder: folder.path,
        packDist: undefined,
        witness: { answer: (key, count) => (count === 1 && FIRST_STATUS[key]) || 200 },
      }),
    );
    const upgrade = async () => {
      await world.n8n.stopProcess('main');
      await rm(installed, { recursive: true });
      await installPack(REPOSITORY, main);
      await world.n8n.restartMain();
    };
    return { ...world, upgrade, stop };
  });

let world: Awaited<ReturnType<typeof startWithRelease>>;
afterEach(() => world?.stop());

const queue = (value: string) => ({ __rl: true, mode: 'name', value });

/** A trigger's settings under which a retry waits until the test releases it. */
const LONG_BACKOFF = { initialBackoffSeconds: 86_400, maxBackoffMinutes: 1440 };

/** Runs a command of the CLI on the servers of n8n. */
async function cli(...command: string[]): Promise<void> {
  const redis = ['--prefix', world.keys.prefix, '--redis', world.redisServer.url];
  expect(await runCli([...command, ...redis])).toMatchObject({ code: 0 });
}

const reaches = (state: string, name: string, key: string) =>
  eventually(async () => expect(await readTask(world, name, key)).toMatchObject({ state }));

/** Resumes the execution that has sent its resume URL in the `nth` request for a key of the witness. */
async function finish(key: string, nth = 1): Promise<void> {
  const { url } = JSON.parse(world.witness.bodies(key)[nth - 1] ?? '') as { url: string };
  expect((await fetch(url)).status).toBe(200);
}

/** The releases whose Run in Parallel outputs reports by default, each with its newest node version. */
const REPORTING = [
  { from: '1.1.0', typeVersion: 2.1 },
  { from: '1.2.0', typeVersion: 3 },
  { from: '1.3.0', typeVersion: 4 },
];

test.each(REPORTING)(
  'an execution that waits at Run in Parallel under $from continues with all results under the current build',
  async ({ from, typeVersion }) => {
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

    await plain.publish('plans', { task_id: 'plan', intent: 'research' });
    const [waiting] = await n8n.api.recorded(1, { workflowId, status: 'waiting' });
    await n8n.api.recorded(PAGES.length, { workflowId: agentsId, status: 'waiting' });
    await finish('a');
    await n8n.api.recorded(1, { workflowId: agentsId, status: 'success' });

    await world.upgrade();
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

test('an attempt that fails under 1.3.0, which has no journal, continues at its failed node under the current build', async () => {
  world = await startWithRelease('1.3.0');
  const node = nodesOf(world.credentials, world.witness.url);
  // That release has neither Output nor Quick Retries.
  const form = { ...ROWS, quickRetries: undefined, ...LONG_BACKOFF };
  await publishLine(world, 'orders', [
    atVersion(node.trigger('orders', form), 4),
    { ...node.effect('mail'), name: 'Mail' },
    { ...node.effect('down-once', "={{ $('Mail').first().json }}"), name: 'Store' },
  ]);
  await world.plain.publish('orders', { task_id: 'a', intent: 'order' });
  await reaches('retrying', 'orders', 'a');

  await world.upgrade();
  await world.plain.waitForConsumers('orders', 1);
  await cli('queue', 'retry-now', 'orders', 'a');
  await reaches('done', 'orders', 'a');
  const { history } = await readTask(world, 'orders', 'a');
  const starts = history.flatMap(({ start }) => start ?? []);
  expect(starts).toMatchObject([{ from: 'failed_node', node: 'Store' }]);
  const [first, ...later] = world.witness.bodies('down-once');
  expect([world.witness.counts().get('mail'), later]).toEqual([1, [first]]);
});

/*
 * Each of the following functions leaves unfinished work in nodes of version 5. It returns a function that finishes and
 * checks that work after the upgrade.
 */

type Check = () => Promise<void>;

/** Builds the nodes that output these rows. The last is named Rows. Unlike a Code node, they need no task runner. */
const rowNodes = (rows: readonly object[]): NodeDraft[] => [
  builtIn('List', 'set', 3.4, { mode: 'raw', jsonOutput: JSON.stringify({ rows }) }),
  builtIn('Rows', 'splitOut', 1, { fieldToSplitOut: 'rows', options: {} }),
];

const defaultTrigger = (name: string): NodeDraft => ({
  name: 'Trigger',
  type: TRIGGER,
  typeVersion: 5,
  parameters: { queue: queue(name) },
  credentials: world.credentials,
});

const received = (key: string) =>
  world.witness.bodies(key).map((body) => JSON.parse(body) as unknown);

/** Publishes a worker that answers a row's `page`, after a Wait node if the row has `waits`. Returns its ID. */
async function publishReader(name: string): Promise<string> {
  const node = nodesOf(world.credentials, world.witness.url);
  const nodes = [
    defaultTrigger(name),
    node.effect('{{ $json.page }}', '={{ JSON.stringify({ url: $execution.resumeUrl }) }}'),
    node.when('Waits?', "={{ $('Trigger').item.json.waits ? 1 : 0 }}", 1),
    node.wait(),
    builtIn('Answer', 'set', 3.4, {
      mode: 'raw',
      jsonOutput: "={{ { read: $('Trigger').item.json.page } }}",
    }),
  ];
  const links = [
    ...inTurn(...nodes.map((one) => one.name)),
    { from: 'Waits?', to: 'Answer', output: 1 },
  ];
  const { id } = await publish(world.n8n, draft(name, nodes, links));
  await world.plain.waitForConsumers(name, 1);
  return id;
}

/** Builds the nodes that send these rows to a reader, and write each result to the witness under the queue's name. */
const listOf = (name: string, rows: readonly object[]): NodeDraft[] => [
  ...rowNodes(rows),
  parallelNode(world.credentials, name, {}, 5),
  effectNode(world.witness, name, '={{ JSON.stringify([$("Rows").item.json.page, $json.read]) }}'),
];

/** Leaves a task that waits at Run in Parallel. One child is done, and two wait at a Wait node. */
async function leaveWaitingTasks(): Promise<Check> {
  const { n8n, plain, witness } = world;
  const readerId = await publishReader('pages');
  const rows = PAGES.map((page) => ({ page, waits: true }));
  const planner = [defaultTrigger('plans'), ...listOf('pages', rows)];
  const { id: workflowId } = await publishLine(world, 'planner', planner);
  await plain.publish('plans', { task_id: 'plan', intent: 'research' });
  const [waiting] = await n8n.api.recorded(1, { workflowId, status: 'waiting' });
  await n8n.api.recorded(PAGES.length, { workflowId: readerId, status: 'waiting' });
  await finish('a');
  await n8n.api.recorded(1, { workflowId: readerId, status: 'success' });

  return async () => {
    await plain.waitForConsumers('pages', 1);
    await finish('b');
    await finish('c');
    await n8n.api.recorded(1, { workflowId, status: 'success' });
    await reaches('done', 'plans', 'plan');
    expect(received('pages').sort()).toEqual(PAGES.map((page) => [page, page]));
    expect(PAGES.map((page) => witness.counts().get(page))).toEqual([1, 1, 1]);
    expect(await n8n.api.executions({ workflowId })).toMatchObject([{ id: waiting?.id }]);
  };
}

/** Leaves a list that was stopped in the editor, after two of its three rows. */
async function leaveStoppedList(): Promise<Check> {
  const { n8n, plain, witness } = world;
  const readerId = await publishReader('rows');
  const rows = [{ page: 'x' }, { page: 'y' }, { page: 'z', waits: true }];
  const nodes = [nodesOf(world.credentials, witness.url).start(), ...listOf('rows', rows)];
  const { id } = await n8n.api.createWorkflow(chain('list', nodes));
  const start = async () => String((await n8n.api.runManually(id, 'Start')).executionId);
  const first = await start();
  await n8n.api.recorded(2, { workflowId: readerId, status: 'success' });
  await n8n.api.recorded(1, { workflowId: readerId, status: 'waiting' });
  expect(await n8n.api.executionEnd(first)).toMatchObject({ status: 'waiting' });
  await n8n.api.stopExecution(first);

  return async () => {
    await plain.waitForConsumers('rows', 1);
    const second = await start();
    await eventually(() => expect(witness.counts().get('z')).toBe(2));
    const { url } = received('z')[1] as { url: string };
    await n8n.api.executionEnd(/webhook-waiting\/(\d+)/.exec(url)?.[1] ?? '');
    await finish('z', 2);
    const run = await untilWithBackoff('The end of the second run', async () => {
      const execution = await n8n.api.executionEnd(second);
      return execution.status !== 'waiting' && readRun(execution);
    });
    expect(run).toMatchObject({ status: 'success' });
    expect(run.hints('Run in Parallel')).toContain(
      `Took 2 results from execution ${first}, at no new cost.`,
    );
    expect(received('rows').sort()).toEqual(rows.map(({ page }) => [page, page]));
    expect(rows.map(({ page }) => witness.counts().get(page))).toEqual([1, 1, 2]);
  };
}

/**
 * Leaves the retrying task `down` and the dead letter `rejected`. Each came with a file, has got a file in return for a
 * mail, and has charged two of three items.
 */
async function leaveJournals(): Promise<Check> {
  const { plain, witness } = world;
  const node = nodesOf(world.credentials, witness.url);
  const task = "$('Trigger').first().json.body.task";
  const post = (name: string, key: string, parameters: object): NodeDraft =>
    builtIn(name, 'httpRequest', 4.2, {
      method: 'POST',
      url: `=${witness.url}/effects/{{ ${task} }}-${key}`,
      options: {},
      ...parameters,
    });
  const sendFile = (name: string, key: string, file: string): NodeDraft => ({
    ...post(name, key, { sendBody: true, contentType: 'binaryData', inputDataFieldName: file }),
    executeOnce: true,
  });
  const asFile = { response: { responseFormat: 'file', outputPropertyName: 'receipt' } };
  const parts = ['first', 'once', 'last'];
  await publishLine(world, 'orders', [
    node.trigger('orders', { ...ROWS, prefetch: undefined, ...LONG_BACKOFF }),
    post('Mail', 'mail', { options: { response: asFile } }),
    ...rowNodes(parts.map((part) => ({ part }))),
    post('Charge', '{{ $json.part }}', {}),
    { ...node.effect(`{{ ${task} }}-charged-{{ $('Rows').item.json.part }}`), name: 'Report' },
    sendFile('Receipt', 'receipt', "={{ $('Mail').first().binary.receipt }}"),
    sendFile('Input', 'input', "={{ $('Trigger').first().binary.data }}"),
  ]);
  const byId = { queue: 'orders', deduplicateBy: 'task_id', taskId: '={{ $json.body.task }}' };
  const sender = await publishUpload(world, 'orders', [node.task('Dispatch', 'dispatch', byId)]);
  const states = { down: 'retrying', rejected: 'dead_lettered' };
  for (const [key, state] of Object.entries(states)) {
    await sender.send({ body: formOf([upload('order.pdf', `order ${key}`)], { task: key }) });
    await reaches(state, 'orders', key);
    expect(parts.map((part) => witness.counts().get(`${key}-${part}`))).toEqual([1, 1, 1]);
  }

  return async () => {
    await plain.waitForConsumers('orders', 1);
    await cli('queue', 'retry-now', 'orders', 'down');
    const rabbitmq = `amqp://guest:guest@127.0.0.1:${world.broker.port}/${world.keys.prefix}`;
    await cli('dead-letters', 'replay', 'orders', '--all', '--rabbitmq', rabbitmq);
    for (const key of Object.keys(states)) {
      await reaches('done', 'orders', key);
      const counts = ['mail', ...parts].map((name) => witness.counts().get(`${key}-${name}`));
      expect(counts).toEqual([1, 1, 2, 1]);
      expect(parts.map((part) => received(`${key}-charged-${part}`))).toEqual(
        parts.map((part) => [{ key: `${key}-${part}`, count: part === 'once' ? 2 : 1 }]),
      );
      expect(received(`${key}-receipt`)).toEqual([{ key: `${key}-mail`, count: 1 }]);
      expect(witness.bodies(`${key}-input`)).toEqual([`order ${key}`]);
    }
  };
}

test('the waiting executions, stopped list and journals of 1.4.0 continue under the current build, and no finished work is repeated', async () => {
  world = await startWithRelease('1.4.0');
  const checks = [await leaveWaitingTasks(), await leaveStoppedList(), await leaveJournals()];
  await world.upgrade();
  for (const check of checks) await check();
});
