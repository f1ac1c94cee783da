import { readFileSync } from 'node:fs';
import { join } from 'node:path';

import { type INode, type INodeTypeDescription, NodeHelpers } from 'n8n-workflow';

import { LEGACY_VERSIONS } from '../../../nodes/lib/forms/versions';
import { type Editor, openEditor } from '../../support/browser/editor';
import type { SavedWorkflow, WorkflowDraft } from '../../support/n8n/n8nRecords';
import { triggerParameters } from '../../support/nodes/nodeParameters';
import { RELEASES, releasesSince, unpackRelease } from '../../support/releases/release';
import { listFolder } from '../../support/data/repositoryFiles';
import { ACTION, TRIGGER } from '../../support/n8n/swarmWorld';
import { draft, inTurn, type NodeDraft, nodesOf } from '../../support/nodes/workflowNodes';
import { closeForm, ndvOf, openNode, openTab, rename } from '../../support/browser/editorSteps';
import { useSharedN8n } from '../../support/n8n/useSharedN8n';

type Stored = SavedWorkflow & WorkflowDraft;

const PREFIX = 'n8n-nodes-agent-swarm.';
const SPARE = { name: 'Spare', type: 'n8n-nodes-base.noOp', typeVersion: 1, parameters: {} };

let editor: Editor;
let released: INodeTypeDescription[];
const world = useSharedN8n();
beforeAll(async () => {
  editor = await openEditor(world.n8n);
  const folders = await Promise.all(releasesSince('1.1.0').map((one) => unpackRelease(one)));
  released = folders.flatMap((one) => readJson(one, 'dist/types/nodes.json') as typeof released);
});
afterAll(async () => {
  await editor?.stop();
});

const readJson = (...path: string[]): unknown => JSON.parse(readFileSync(join(...path), 'utf8'));

/**
 * Returns this package's nodes with their parameters, including the defaults that n8n does not save. They are resolved
 * by release 1.1.0, or by the later release that introduced the node's version.
 */
const asReleased = (nodes: readonly INode[]) =>
  nodes.flatMap((node) => {
    const description = released.find(
      ({ name, version }) =>
        PREFIX + name === node.type && [version].flat().includes(node.typeVersion),
    );
    if (!description) return [];
    const { name, typeVersion, credentials } = node;
    const parameters = NodeHelpers.getNodeParameters(
      description.properties,
      node.parameters,
      true,
      false,
      node,
      description,
    );
    return { name, typeVersion, credentials, parameters };
  });

/**
 * Checks that saving a workflow in the editor changes no parameters. First opens the Parameters and Settings tabs of
 * each node in `opened`. Then renames a spare node, which makes the editor save.
 */
async function openAndSave(
  workflow: WorkflowDraft,
  opened: readonly string[],
): Promise<SavedWorkflow> {
  const { page } = editor;
  const before = (await world.n8n.api.createWorkflow(workflow)) as Stored;
  await page.goto(`/workflow/${before.id}`);
  for (const name of opened) {
    await openNode(page, name);
    await ndvOf(page).getByTestId('node-credentials-select').first().waitFor();
    await openTab(page, 'settings');
    await closeForm(page);
  }
  await openNode(page, SPARE.name);
  const saved = page.waitForResponse(
    (response) =>
      response.request().method() === 'PATCH' &&
      !!response.request().postData()?.includes('"Renamed"'),
  );
  await rename(page, 'Renamed');
  const { data: after } = (await (await saved).json()) as { data: Stored };
  await closeForm(page);
  expect(asReleased(before.nodes).length).toBeGreaterThan(1);
  // Accept any credential on nodes that had none, because the editor selects one when such a node is opened.
  const withoutUnset = asReleased(before.nodes).map((node) => ({
    ...node,
    credentials: node.credentials ?? expect.anything(),
  }));
  expect(
    asReleased(after.nodes).map((node) => ({ ...node, credentials: node.credentials ?? {} })),
  ).toEqual(withoutUnset);
  return after;
}

test.each([...LEGACY_VERSIONS, 3])(
  'nodes of version %d behave the same after their workflow is saved in the editor',
  async (typeVersion) => {
    const { n8n, plain, witness, credentials } = world;
    const node = nodesOf(credentials, witness.url);
    const name = `legacy-${typeVersion * 10}`;
    const queue = { __rl: true, mode: 'name', value: name };
    const retries = { maxAttempts: 2, initialBackoffSeconds: 0.1 };
    const leasesAndTimeouts = { maxHoldSeconds: 20 };
    const deadLetters = { deadQueue: `${name}-failed` };
    const isLegacy = LEGACY_VERSIONS.includes(typeVersion);
    const trigger = isLegacy
      ? {
          queue,
          ...(typeVersion < 2.1 ? { retries } : { options: retries }),
          leasesAndTimeouts,
          deadLetters,
        }
      : triggerParameters({ queue, ...retries, ...deadLetters }, typeVersion);
    const options = { tenant: 'acme', groupId: 'g' };
    const dispatch = isLegacy
      ? { queue, ref: 'row/1', options: { ...options, taskId: name } }
      : { queue, ref: 'row/1', deduplicateBy: 'task_id', taskId: name, options };
    const nodes: NodeDraft[] = [
      { name: 'Trigger', type: TRIGGER, typeVersion, parameters: trigger, credentials },
      node.effect(),
      node.stop(),
      node.webhook(name),
      { name: 'Dispatch', type: ACTION, typeVersion, parameters: dispatch, credentials },
      SPARE,
    ];
    const links = [...inTurn('Trigger', 'Effect', 'Break'), ...inTurn('Webhook', 'Dispatch')];
    await n8n.api.activate(await openAndSave(draft(name, nodes, links), ['Trigger', 'Dispatch']));

    await fetch(`${n8n.url}/webhook/${name}`, { method: 'POST' });
    await plain.take(`${name}-failed`, 1);
    const task = { ref: 'row/1', tenant: 'acme', swarm: { group: 'g' } };
    expect(witness.bodies(name).map((body) => JSON.parse(body) as unknown)).toMatchObject([
      task,
      task,
    ]);
  },
);

test.each(RELEASES)(
  "saving the example workflows of release %s in the editor leaves this package's nodes unchanged",
  async (release) => {
    const folder = join(await unpackRelease(release), 'examples');
    const nodes = listFolder(folder)
      .flatMap((file) => (readJson(folder, file) as WorkflowDraft).nodes)
      .filter(({ type }) => type.startsWith(PREFIX))
      .map((node, index) => ({ ...node, name: `Node ${index}` }));
    const workflow = draft(`examples ${release}`, [SPARE, ...nodes], []);
    const opened = [...new Map(nodes.map(({ type, name }) => [type, name])).values()];
    // Give the clicked nodes the last column, because a trigger's Execute button can cover the node to its left.
    workflow.nodes.forEach((node, index) => {
      const row = [SPARE.name, ...opened].indexOf(node.name);
      node.position =
        row < 0 ? [(index % 10) * 240, Math.floor(index / 10) * 200] : [10 * 240, row * 200];
    });
    await openAndSave(workflow, opened);
  },
);
