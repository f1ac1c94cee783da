import { useDashboard } from '../../support/browser/dashboard';
import { openEditor } from '../../support/browser/editor';
import {
  addOption,
  closeForm,
  ndvOf,
  nodeCalled,
  openNode,
  output,
  publish as publishInEditor,
  typeInto,
} from '../../support/browser/editorSteps';
import { ROWS } from '../../support/n8n/swarmWorld';
import { draft, inTurn, publish } from '../../support/nodes/workflowNodes';
import { chainRoot, openAiModel } from '../../support/workflows/agentWorld';
import { parallelNode, rowsNode } from '../../support/workflows/editorRuns';

let release: (status: number) => void;
const released = new Promise<number>((resolve) => (release = resolve));
const { world, loggedIn } = useDashboard({
  witness: { answer: () => released },
  provider: { rateHeaders: false },
});
afterAll(() => release(200));

test('the dashboard says that a silent model limits a list, and the editor takes its limits', async () => {
  const { node, n8n } = world;
  const parallel = parallelNode(world.credentials, 'silent');
  const nodes = [
    ...[node.start(), rowsNode(Array.from({ length: 14 }, (_, n) => ({ n }))), parallel],
    node.trigger('silent', { ...ROWS, prefetch: undefined }),
    ...[chainRoot(), openAiModel(world, 'own-model'), node.effect('work', '{}')],
  ];
  const { id } = await publish(
    n8n,
    draft('Silent model', nodes, [
      ...inTurn('Start', 'Rows', parallel.name),
      ...inTurn('Trigger', 'Root', 'Effect'),
      { from: 'Model', to: 'Root', as: 'ai_languageModel' },
    ]),
  );
  const editor = await openEditor(n8n);
  world.onStop(() => editor.stop());
  const { page } = editor;
  const runList = async () => {
    await nodeCalled(page, 'Start').hover();
    await page.getByTestId('execute-workflow-button-Start').click();
  };
  await page.goto(`/workflow/${id}`);
  await runList();
  await openNode(page, parallel.name);
  const link = output(page).getByRole('link', { name: 'Follow this swarm' });
  const url = (await link.getAttribute('href')) ?? '';
  await closeForm(page);

  const dashboard = loggedIn();
  for (const screen of [url, new URL('.', url).href]) {
    await dashboard.goto(screen);
    await dashboard.getByText('Queue "silent" runs 10 tasks at a time.').waitFor();
    await dashboard.getByText('own-model reports no rate limit.').waitFor();
  }
  release(200);
  await page.getByText('Workflow executed successfully').waitFor();

  await openNode(page, 'Trigger');
  await ndvOf(page).getByPlaceholder('Automatic').waitFor();
  await addOption(page, 'Options', 'Model Limits');
  await ndvOf(page).getByRole('button', { name: 'Add model' }).click();
  await ndvOf(page).getByPlaceholder('Add rate limit').click();
  await page.getByText('Requests per Minute', { exact: true }).filter({ visible: true }).click();
  await typeInto(page, 'model', 'own-modle');
  await ndvOf(page).getByTestId('node-execute-button').click();
  await output(page).getByText('names "own-modle", which no node has chosen').waitFor();
  await typeInto(page, 'model', 'own-model');
  await closeForm(page);
  await publishInEditor(page);
  await runList();
  await world.witness.waitFor(({ total }) => total === 28);
  await dashboard.goto(new URL('rate-limits', url).href);
  await dashboard.getByText('Trigger · Limits').waitFor();
  const [name = ''] = await world.rateLimits.names();
  expect((await world.rateLimits.state(name))?.limits.minute).toEqual({ requests: 60 });
});
