import { openEditor } from '../support/editor';
import { unpackRelease } from '../support/release';
import { startN8nWorld } from '../support/sharedWorld';
import type { SwarmWorld } from '../support/swarmWorld';
import { draft, inTurn, nodesOf, publish, type NodeDraft } from '../support/workflowNodes';
import { closeForm, ndvOf, openNode } from './editorSteps';

let world: SwarmWorld;
let node: ReturnType<typeof nodesOf>;
beforeAll(async () => {
  world = await startN8nWorld({ mode: 'single', packDist: await unpackRelease('1.1.0') });
  node = nodesOf(world.credentials, world.witness.url);
});
afterAll(() => world?.stop());

const dispatch = (name: string, typeVersion: number): NodeDraft => ({
  ...node.task(name, 'dispatch', { queue: 'work', intent: 'book', data: '{}' }),
  typeVersion,
  credentials: world.credentials,
});

test('release 1.1.0 runs nodes of version 3, with the options of version 2.1', async () => {
  const { n8n, plain, witness } = world;
  // The trigger's `options` collection exists from node version 2.1 on.
  const trigger = { ...node.trigger('work', { options: { maxAttempts: 2 } }), typeVersion: 3 };
  const consumer = [trigger, node.effect('work'), node.stop()];
  await publish(n8n, draft('consumer', consumer, inTurn('Trigger', 'Effect', 'Break')));
  const producer = [node.webhook('work'), dispatch('Dispatch', 3)];
  await publish(n8n, draft('producer', producer, inTurn('Webhook', 'Dispatch')));

  expect((await fetch(`${n8n.url}/webhook/work`, { method: 'POST' })).status).toBe(200);
  await plain.take('work.dead', 1, 60_000);
  expect(witness.counts().get('work')).toBe(2);
});

test('with release 1.1.0, the editor shows a node of version 3 as not installed, and the form of version 2.1', async () => {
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
