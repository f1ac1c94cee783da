import { useDashboard } from '../../support/browser/dashboard';
import { openEditor } from '../../support/browser/editor';
import { closeForm, nodeCalled, openNode, output } from '../../support/browser/editorSteps';
import { ROWS } from '../../support/n8n/swarmWorld';
import { builtIn, draft, inTurn, publish } from '../../support/nodes/workflowNodes';
import { parallelNode, rowsNode } from '../../support/workflows/editorRuns';

let release: (status: number) => void;
const released = new Promise<number>((resolve) => (release = resolve));
const { world, loggedIn } = useDashboard({ witness: { answer: () => released } });
afterAll(() => release(200));

test('a running list shows its tasks, its unpublished changes and a link, and the dashboard shows its mistakes', async () => {
  const { node, n8n } = world;
  const parallel = parallelNode(world.credentials, 'running');
  const workflowWith = (body: string) =>
    draft(
      'Running list',
      [
        node.start(),
        rowsNode([{ n: 1 }, { n: 2 }, { n: 3 }]),
        parallel,
        builtIn('Next', 'noOp', 1),
        node.trigger('running', ROWS),
        node.effect('work', body),
        node.when('Never', 'a', 'b'),
        builtIn('Rare', 'set', 3.4, { mode: 'raw', jsonOutput: "={{ $('Rows').item.json }}" }),
      ],
      [
        ...inTurn('Start', 'Rows', parallel.name, 'Next'),
        ...inTurn('Trigger', 'Effect', 'Never', 'Rare'),
      ],
    );
  const { id } = await publish(n8n, workflowWith('{"version": 1}'));
  await world.plain.waitForConsumers('running', 1);
  await n8n.api.updateWorkflow(id, workflowWith('{"version": 2}'));

  const editor = await openEditor(n8n);
  world.onStop(() => editor.stop());
  const { page } = editor;
  await page.goto(`/workflow/${id}`);
  await nodeCalled(page, 'Start').hover();
  await page.getByTestId('execute-workflow-button-Start').click();
  await world.witness.waitFor(({ total }) => total === 3);
  await openNode(page, parallel.name);
  await output(page).getByText('Running 3 tasks.').waitFor();
  await output(page).getByText('The tasks are running').waitFor();
  await output(page).getByText('Your changes to "Effect" are not published').waitFor();
  await output(page).getByText('"Rare" reads "Rows"').waitFor();
  const link = await output(page)
    .getByRole('link', { name: 'Follow this swarm' })
    .getAttribute('href');
  await closeForm(page);
  // Only the connection into Run in Parallel has items so far.
  expect(await page.getByText('3 items', { exact: true }).count()).toBe(1);

  const dashboard = loggedIn();
  await dashboard.goto(link ?? '');
  await dashboard.getByText('0 of 3').first().waitFor();
  await dashboard.goto(new URL('.', link ?? '').href);
  await dashboard.getByText('"Rare" reads "Rows"').waitFor();

  release(200);
  await page.getByText('Workflow executed successfully').waitFor();
  await openNode(page, parallel.name);
  await output(page).getByText('3 done').waitFor();
  expect(await output(page).getByText('Running 3 tasks.').count()).toBe(0);
  expect(await output(page).getByText('are not published').count()).toBe(1);
});
