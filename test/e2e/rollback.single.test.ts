import { rm } from 'node:fs/promises';
import { join } from 'node:path';

import { openEditor } from '../support/editor';
import { installPack } from '../support/n8nPack';
import { type Resources, startOwning } from '../support/owned';
import { unpackRelease } from '../support/release';
import { startN8nWorld } from '../support/sharedWorld';
import { REPOSITORY, type SwarmWorld } from '../support/swarmWorld';
import { temporaryFolder } from '../support/temporaryFolder';
import { draft, inTurn, nodesOf, publish, type NodeDraft } from '../support/workflowNodes';
import { closeForm, ndvOf, openNode } from './editorSteps';

let world: SwarmWorld;
let node: ReturnType<typeof nodesOf>;
let resources: Resources;
// Start n8n with the current build, create the credentials, and then roll back to release 1.1.0. Version 3 nodes need a
// type of credential that cannot be created with 1.1.0.
beforeAll(async () => {
  resources = await startOwning(async (all) => {
    const folder = await temporaryFolder('n8n');
    all.onStop(() => folder.remove());
    const main = join(folder.path, 'main');
    const installed = await installPack(REPOSITORY, main);
    const own = await all.own(
      startN8nWorld({ mode: 'single', userFolder: folder.path, packDist: undefined }),
    );
    await own.n8n.stopProcess('main');
    await rm(installed, { recursive: true });
    await installPack(await unpackRelease('1.1.0'), main);
    await own.n8n.restartMain();
    world = own;
    return all;
  });
  node = nodesOf(world.credentials, world.witness.url);
});
afterAll(() => resources?.stop());

const dispatch = (name: string, typeVersion: number): NodeDraft => ({
  ...node.task(name, 'dispatch', { queue: 'work', intent: 'book', data: '{}' }),
  typeVersion,
  credentials: world.credentials,
});

test('with release 1.1.0, a trigger of version 3 cannot be published, and Dispatch of version 3 fails', async () => {
  const { n8n, plain } = world;
  await expect(publish(n8n, draft('consumer', [node.trigger('new')], []))).rejects.toThrow(
    /credential/i,
  );

  await plain.declare('work');
  const producer = draft(
    'producer',
    [node.start(), dispatch('Dispatch', 3)],
    inTurn('Start', 'Dispatch'),
  );
  const { id } = await n8n.api.createWorkflow(producer);
  const { executionId } = await n8n.api.runManually(id, 'Start');
  const { status, data } = await n8n.api.executionEnd(String(executionId));
  expect([status, data?.resultData.error?.message]).toEqual([
    'error',
    expect.stringMatching(/does not have any credentials set/),
  ]);
  expect(await plain.depth('work')).toMatchObject({ ready: 0 });
});

test('with release 1.1.0, the editor opens a version 2.1 node and shows a version 3 node as not installed', async () => {
  const nodes = [dispatch('Newer', 3), dispatch('Known', 2.1)];
  const { id } = await world.n8n.api.createWorkflow(draft('both', nodes, []));
  const { page, stop } = await openEditor(world.n8n);
  try {
    await page.goto(`/workflow/${id}`);
    await openNode(page, 'Known');
    await ndvOf(page).getByTestId('parameter-input-intent').waitFor();
    await closeForm(page);
    await openNode(page, 'Newer');
    await ndvOf(page).getByText('Install this node to use it').waitFor();
  } finally {
    await stop();
  }
});
