import { readFile } from 'node:fs/promises';
import { join } from 'node:path';

import type { Page } from 'playwright-core';

import { personalise, readExample } from '../../../scripts/demo/workflows';
import { useDashboard } from '../../support/browser/dashboard';
import { openEditor } from '../../support/browser/editor';
import { closeForm, nodeCalled, openNode, output } from '../../support/browser/editorSteps';
import { draft, inTurn, type Link, publish } from '../../support/nodes/workflowNodes';
import { eventuallyWithBackoff } from '../../support/time/until';
import {
  createTable,
  parallelNode,
  rowsNode,
  runInEditor,
} from '../../support/workflows/editorRuns';

/* Interrupts the list of the tutorial in the editor and on the dashboard, and finishes it. */

const PARALLEL = 'Run in Parallel';
const ROWS = Array.from({ length: 12 }, (_, at) => ({
  company: `Company ${at + 1}`,
  notes: '=1+1',
}));

/** The provider answers this many requests, and holds the others. */
let allowed = 0;
let arrived = 0;

const { world, errors, loggedIn } = useDashboard({
  provider: {
    hold: () => ((arrived += 1) <= allowed ? Promise.resolve() : new Promise(() => undefined)),
    answer: ({ text }) => `About ${/Company \d+/.exec(text)?.[0] ?? text}`,
  },
});

async function picture(page: Page, name: string): Promise<void> {
  const folder = process.env.AGENT_SWARM_SCREENS;
  if (folder) await page.screenshot({ path: join(folder, `${name}.png`) });
}

test('a list is stopped in the editor, downloaded, continued, and stopped with its results on the dashboard', async () => {
  const { api } = world.n8n;
  // n8n finds a table by part of its name, so "leads" here would catch the tutorial of another test.
  const name = `companies ${world.keys.prefix}`;
  const table = await createTable(world.n8n, name, ['company', 'notes', 'summary', 'error']);
  await table.insert(ROWS);
  const example = personalise(
    await readExample('summarise-leads.json'),
    {
      ...world.credentials,
      openAiApi: world.openAi,
    },
    {},
  );
  for (const { name: node, parameters } of example.nodes) {
    if (parameters.dataTableId)
      parameters.dataTableId = { __rl: true, mode: 'id', value: table.id };
    if (node === 'Agent Swarm Trigger') parameters.prefetch = 2;
  }
  const saved = await api.createWorkflow(example);
  await api.activate(saved);
  await world.plain.waitForConsumers('leads', 1);
  const editor = await openEditor(world.n8n);
  world.onStop(() => editor.stop());
  const { page } = editor;
  const dashboard = loggedIn();
  await dashboard.setViewportSize({ width: 1440, height: 900 });
  const execute = async (more: number) => {
    allowed = arrived + more;
    await nodeCalled(page, 'Manual Trigger').hover();
    await page.getByTestId('execute-workflow-button-Manual Trigger').click();
  };
  const follow = async (done: number) => {
    await openNode(page, PARALLEL);
    const link = await output(page)
      .getByRole('link', { name: 'Follow this swarm' })
      .getAttribute('href');
    await dashboard.goto(link ?? '');
    await dashboard.getByLabel('Totals').getByText(`${done} of 12 tasks done`).waitFor();
    // The next two tasks may still be starting. An interruption would then abort fewer than two requests.
    await eventuallyWithBackoff(() => expect(arrived).toBe(allowed + 2));
  };

  await page.goto(`/workflow/${saved.id}`);
  await execute(4);
  await follow(4);
  await dashboard.locator('td.result', { hasText: 'About Company 1' }).waitFor();
  await dashboard.getByText('Expected end').waitFor();
  await picture(dashboard, 'list-running');
  await closeForm(page);
  await page.getByTestId('stop-execution-button').click();
  await api.recorded(1, { workflowId: saved.id, status: 'canceled' });

  const downloading = dashboard.waitForEvent('download');
  await dashboard.getByRole('link', { name: 'Download the rows and results as CSV' }).click();
  const csv = await readFile(await (await downloading).path(), 'utf8');
  expect(csv.match(/"done".*"'=1\+1".*"About Company \d+"/g)).toHaveLength(4);

  await page.reload();
  await execute(3);
  await follow(7);
  await output(page).getByText('Took 4 results from execution').waitFor();
  await picture(page, 'list-continued');
  await closeForm(page);
  await dashboard.getByRole('link', { name: 'Stop and keep the results…' }).click();
  await picture(dashboard, 'list-stop');
  await dashboard.getByRole('button', { name: 'Stop and keep the results' }).click();
  await page.getByText('Workflow executed successfully').waitFor();
  await dashboard.getByText('Resumed', { exact: true }).waitFor();
  await picture(dashboard, 'list-stopped');
  // Two aborted requests count like the three that have ended, and not with their limit of 4,000 tokens.
  await eventuallyWithBackoff(async () =>
    expect(await dashboard.getByLabel('Totals').innerText()).toMatch(/^5 requests · \d+ tokens/m),
  );
  expect((await table.read()).filter(({ summary }) => summary)).toHaveLength(7);

  await execute(Infinity);
  await eventuallyWithBackoff(async () =>
    expect((await table.read()).map(({ summary }) => summary)).toEqual(
      ROWS.map(({ company }) => `About ${company}`),
    ),
  );
  // Each of the two interruptions has aborted the two requests that were in flight.
  expect(arrived).toBe(ROWS.length + 4);
  expect(errors).toEqual([]);
});

test('a cap that lets one request run at a time is named with its remedy, and a cancel reports no reservation', async () => {
  const { node } = world;
  const parallel = parallelNode(world.credentials, 'capped', { maxCostPerSwarm: 0.05 });
  const nodes = [
    node.start(),
    rowsNode(ROWS),
    parallel,
    node.trigger('capped'),
    node.chain(),
    node.model(world.openAi),
  ];
  const links: Link[] = [
    ...inTurn('Start', 'Rows', PARALLEL),
    ...inTurn('Trigger', 'Chain'),
    { from: 'Model', to: 'Chain', as: 'ai_languageModel' },
  ];
  const { id } = await publish(world.n8n, draft('Capped', nodes, links));
  await world.plain.waitForConsumers('capped', 1);
  allowed = arrived;
  const running = runInEditor(world.n8n, id);
  const dashboard = loggedIn();
  await dashboard.getByRole('link', { name: 'Overview' }).click();
  await dashboard.getByRole('link', { name: /^Capped #/ }).waitFor();
  await picture(dashboard, 'overview');
  await dashboard.getByRole('link', { name: /^Capped #/ }).click();
  const warning = 'Max Cost per Swarm ($0.050) lets only 1 LLM request run at a time.';
  await dashboard.getByText(warning).waitFor();
  await dashboard.getByText('Set Maximum Number of Tokens').waitFor();
  await picture(dashboard, 'list-capped');
  await dashboard.getByRole('link', { name: 'Stop and keep the results…' }).click();
  await dashboard.getByRole('button', { name: 'Stop and keep the results' }).click();
  expect((await running).hints(PARALLEL).join()).toContain(warning);
  await dashboard
    .getByLabel('Totals')
    .getByText(/about \$0\.00\d/)
    .waitFor();
});
