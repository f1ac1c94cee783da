import { execFileSync, spawnSync } from 'node:child_process';
import { readdir, readFile, rename, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import { runtimePackages } from '../../../scripts/docs/runtimePackages';
import { messageOf } from '../../../src/base/core/errors';
import { buildImage } from '../../support/compose/image';
import type { N8nHost } from '../../support/n8n/n8n';
import { NEWEST_VERSION } from '../../support/nodes/nodeVersions';
import { startNpmRegistry, type NpmRegistry } from '../../support/mocks/npmRegistry';
import { startOwning, type Resources } from '../../support/process/owned';
import { pack, packALaterVersion } from '../../support/releases/packedPackages';
import { installByManual, installFromGit } from '../../support/releases/manualInstall';
import { startOwnN8n } from '../../support/n8n/sharedWorld';
import {
  ACTION,
  chain,
  completeNode,
  effectNode,
  triggerNode,
  type SwarmWorld,
} from '../../support/n8n/swarmWorld';
import { temporaryFolder } from '../../support/process/temporaryFolder';
import { watchTasks, type Tasks } from '../../support/clients/watchTasks';
import { publish } from '../../support/nodes/workflowNodes';
import { expectFirstSwarmToRun } from '../../support/workflows/firstSwarm';

const NAME = 'n8n-nodes-agent-swarm';
const QUEUE = 'installed';
const LOGIN = 'login-of-the-clone';
const REMOTE = `https://${LOGIN}@git.example.com/some/where.git`;
const NODES = {
  agentSwarm: 'Agent Swarm',
  agentSwarmMonitorTrigger: 'Swarm Monitor Trigger',
  agentSwarmTrigger: 'Agent Swarm Trigger',
  rateLimitedChatModel: 'Rate-Limited Chat Model',
  runInParallel: 'Run in Parallel',
};

interface InstalledPackage {
  packageName: string;
  installedVersion: string;
  installedNodes: { type: string }[];
}

let resources: Resources;
let world: SwarmWorld & { readonly n8n: N8nHost };
let n8n: N8nHost;
let registry: NpmRegistry;
let tasks: Tasks;
/** The ID of the workflow with the trigger. */
let consuming: string;

beforeAll(async () => {
  resources = await startOwning(async (all) => {
    registry = await all.own(startNpmRegistry());
    registry.publish(...(await pack(runtimePackages().map(({ folder }) => folder))));
    const folder = await temporaryFolder('installed');
    all.onStop(() => folder.remove());
    await installByManual(join(folder.path, 'main'), registry.env, REMOTE);
    const options = { userFolder: folder.path, packDist: undefined, env: registry.env };
    world = await all.own(startOwnN8n({ mode: 'single', ...options }));
    ({ n8n } = world);
    tasks = await watchTasks(world.keys);
    all.onStop(async () => tasks.stop());
    return all;
  });
});
afterAll(() => resources?.stop());

/** `install` and `uninstall` send the same requests as the buttons on the community nodes page. */
const install = () => n8n.api.rest<InstalledPackage>('POST', '/community-packages', { name: NAME });
const uninstall = () => n8n.api.rest('DELETE', `/community-packages?name=${NAME}`);

/** Returns the display names of this package's nodes that n8n has loaded. */
async function knownNodes(): Promise<string[]> {
  const nodeInfos = Object.keys(NODES).map((type) => ({
    name: `${NAME}.${type}`,
    version: NEWEST_VERSION,
  }));
  const found = await n8n.api
    .rest<{ displayName: string }[]>('POST', '/node-types', { nodeInfos })
    .catch((error: unknown) => {
      if (!messageOf(error).includes('Unrecognized node type')) throw error;
      return [];
    });
  return found.map(({ displayName }) => displayName);
}

const nodesFolder = () => join(n8n.folderOf('main'), '.n8n', 'nodes', 'node_modules');

/** Names of the packages below a node_modules folder, at all levels. */
async function packagesIn(folder: string): Promise<string[]> {
  const entries = await readdir(folder, { recursive: true, withFileTypes: true });
  const manifests = entries.filter(
    ({ name, parentPath }) =>
      name === 'package.json' && /node_modules\/(@[^/]+\/)?[^/]+$/.test(parentPath),
  );
  const read = ({ parentPath }: { parentPath: string }) =>
    readFile(join(parentPath, 'package.json'), 'utf8');
  const texts = await Promise.all(manifests.map(read));
  return texts.map((text) => (JSON.parse(text) as { name: string }).name).sort();
}

/** Calls the webhook that dispatches a task, and waits until the task has run once. */
async function runTask(id: string): Promise<void> {
  const answer = await fetch(`${n8n.url}/webhook/tasks`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ id }),
  });
  expect(await answer.text()).toContain(id);
  await tasks.named(`:${id}`, 'done');
  expect(world.witness.counts().get(id)).toBe(1);
}

// These tests depend on their order: each starts with the installation that the previous test left.
test('the commands in docs/install.md install the package, its runtime dependencies and nothing else', async () => {
  expect(await knownNodes()).toEqual(Object.values(NODES));
  const needed = runtimePackages().map(({ name }) => name);
  expect(await packagesIn(nodesFolder())).toEqual([...needed, NAME].sort());
});

test("the help links lead to the clone's remote, and the package has neither its login nor a local path", async () => {
  const nodeInfos = [{ name: ACTION, version: NEWEST_VERSION }];
  const manual = 'https://git.example.com/some/where/blob/HEAD/docs';
  expect(await n8n.api.rest('POST', '/node-types', { nodeInfos })).toMatchObject([
    { documentationUrl: `${manual}/reference/nodes/agent-swarm.md` },
  ]);
  const texts = [LOGIN, join(tmpdir(), 'agent-swarm'), join(__dirname, '../../../node_modules')];
  const search = ['-rlF', ...texts.flatMap((text) => ['-e', text]), join(nodesFolder(), NAME)];
  expect(spawnSync('grep', search, { encoding: 'utf8' })).toMatchObject({ status: 1, stdout: '' });
});

test('after installation, the credential tests pass and a task dispatched by a webhook completes', async () => {
  const { credentials, witness } = world;
  for (const draft of [world.swarmDraft(), world.brokerDraft(), world.redisDraft()]) {
    const { id } = await n8n.api.createCredential(draft);
    expect(await n8n.api.testCredential(id, draft)).toMatchObject({ status: 'OK' });
  }
  // Retry many times with a short delay, because tasks fail while a later test has the package uninstalled.
  const retries = { backoffMultiplier: 1, maxAttempts: 1000 };
  const trigger = triggerNode(credentials, QUEUE, retries);
  const nodes = [trigger, effectNode(witness), completeNode(credentials)];
  consuming = (await publish(n8n, chain('consume', nodes))).id;
  const webhook = {
    name: 'Webhook',
    type: 'n8n-nodes-base.webhook',
    typeVersion: 2,
    webhookId: 'tasks',
    parameters: { httpMethod: 'POST', path: 'tasks', responseMode: 'lastNode', options: {} },
  };
  const dispatch = {
    name: 'Dispatch',
    type: ACTION,
    typeVersion: NEWEST_VERSION,
    credentials,
    parameters: {
      resource: 'task',
      operation: 'dispatch',
      queue: QUEUE,
      intent: 'extract',
      data: '{}',
      options: { taskId: '={{ $json.body.id }}' },
    },
  };
  await publish(n8n, chain('dispatch', [webhook, dispatch]));
  await runTask('first');
});

test("the package from the packed file runs the quickstart's workflow", async () => {
  await expectFirstSwarmToRun(n8n, world.credentials);
});

test('a published trigger keeps working after a later version is installed from the editor', async () => {
  const change = {
    file: 'dist/nodes/AgentSwarmTrigger/description.js',
    from: 'Agent Swarm Trigger',
    to: 'Agent Swarm Trigger Of Tomorrow',
  };
  registry.publish(await packALaterVersion('99.0.0', change));
  const listed = () => n8n.api.rest<InstalledPackage[]>('GET', '/community-packages');
  expect(await listed()).toEqual([]);
  const { installedVersion, installedNodes } = await install();
  expect([installedVersion, installedNodes.length]).toEqual(['99.0.0', Object.keys(NODES).length]);
  expect(await listed()).toMatchObject([{ packageName: NAME, installedVersion }]);
  expect(await knownNodes()).toContain(change.to);
  const packages = await packagesIn(join(nodesFolder(), NAME, 'node_modules'));
  expect(packages).toEqual(runtimePackages().map(({ name }) => name));
  await runTask('second');
});

test('tasks sent while the package is uninstalled run exactly once when it is reinstalled', async () => {
  const { plain, witness } = world;
  await uninstall();
  expect(await knownNodes()).toEqual([]);
  expect(await readdir(nodesFolder())).not.toContain(NAME);
  // The trigger keeps consuming after the uninstall, but this task fails because n8n cannot load the package's nodes.
  await plain.publish(QUEUE, { task_id: 'caught', intent: 'extract' });
  await tasks.named(':caught', 'retrying');
  await n8n.restartMain();
  await plain.waitForConsumers(QUEUE, 0);
  await plain.publish(QUEUE, { task_id: 'waiting', intent: 'extract' });
  await plain.waitForDepth(QUEUE, 2);

  await install();
  const { versionId } = await n8n.api.rest<{ versionId: string }>('GET', `/workflows/${consuming}`);
  await n8n.api.activate({ id: consuming, versionId });
  for (const id of ['caught', 'waiting']) {
    await tasks.named(`:${id}`, 'done');
    expect(witness.counts().get(id)).toBe(1);
  }
});

async function installByDockerfile(home: string): Promise<void> {
  const { root } = await buildImage('examples/deploy/Dockerfile', join(home, 'image'));
  await rename(join(root, 'home/node/.n8n/nodes'), join(home, '.n8n/nodes'));
}

test.each([
  ['a git URL', installFromGit],
  ['the example Dockerfile', installByDockerfile],
])(
  "the package from %s has the CLI and runs the quickstart's workflow",
  async (_source, installIn) => {
    await n8n.stopProcess('main');
    await rm(join(nodesFolder(), '..'), { recursive: true });
    await installIn(n8n.folderOf('main'), registry.env);
    const cli = join(nodesFolder(), '.bin/agent-swarm');
    expect(execFileSync(cli, ['--help'], { encoding: 'utf8' })).toContain('doctor');
    await n8n.restartMain();
    await expectFirstSwarmToRun(n8n, world.credentials);
  },
);
