/**
 * Regenerates the screenshots in the README and the docs: example workflows and running swarms in n8n's editor, node
 * forms, and the dashboard. To regenerate only some, pass `dashboard`, `forms`, or the names of examples.
 */
import type { Page } from 'playwright-core';

import { SUMMARISE_DOCUMENTS } from '../scripts/demo/imported';
import type { Credentials } from '../scripts/demo/workflows';
import { ndvOf, openNode, openRan, output } from './e2e/editorSteps';
import { answerAboutBees, buildParallelLine, runParallelLine } from './e2e/parallelSteps';
import { drawCanvas, drawNodes, drawPart, drawShown } from './pictures/camera';
import { agentWithTools, fanOutAndJoin, withoutNotes } from './pictures/drawn';
import { drawDashboard } from './pictures/dashboard';
import { drawForms } from './pictures/forms';
import { openEditor } from './support/editor';
import type { WorkflowDraft } from './support/n8nRecords';
import { startOwning } from './support/owned';
import { startProvider } from './support/provider';
import { startSwarmWorld, type SwarmWorld } from './support/swarmWorld';
import { watchTasks } from './support/watchTasks';
import { publish } from './support/workflowNodes';
import { runMain } from './support/runMain';

const SIZE = { width: 1240, height: 760 };
/** A viewport tall enough for a whole node form, and wide enough for all columns of an output table. */
const LARGE = { width: 2200, height: 1400 };

/** The example workflows that get a screenshot of all their nodes. */
const EXAMPLES = [
  'first-swarm',
  'summarise-leads',
  'first-agent',
  'research-swarm',
  'document-pipeline',
  's3-files',
  'signup',
  'approval',
  'two-providers',
  'agent-batches',
  'nightly-bulk',
  'customer-budgets',
];

const SOURCES = ['https://example.com/wind', 'https://example.com/solar'];
const PLAN = SOURCES.flatMap((ref) => ['extract', 'analyse'].map((intent) => ({ intent, ref })));

function answer({ text }: { text: string }): string {
  if (text.includes('Plan the research')) return JSON.stringify(PLAN);
  if (text.includes('Write a report')) return 'Both grew; solar grew faster.';
  const what = text.includes('wind') ? 'wind' : 'solar';
  return text.includes('extract')
    ? `The share of ${what} grew in each of the years named.`
    : `${what}: 7.8 % to 8.1 % of all power`;
}

/** Captures the README's screenshot in the light and dark themes. */
async function drawSummarise({ n8n }: SwarmWorld, known: Credentials): Promise<void> {
  const made = await withoutNotes(SUMMARISE_DOCUMENTS, known);
  const { id } = await n8n.api.createWorkflow(made);
  for (const theme of ['light', 'dark'] as const) {
    const editor = await openEditor(n8n, { theme, ...SIZE });
    await drawCanvas(editor.page, id, made.nodes.length, `summarise-${theme}`);
    await editor.stop();
  }
}

async function drawWorkflow(page: Page, { n8n }: SwarmWorld, made: WorkflowDraft, name: string) {
  const { id } = await n8n.api.createWorkflow(made);
  await drawNodes(page, id, made.nodes.length, name);
}

/** Captures the Fan Out form, and the output of Group: Get in the execution of the join task. */
async function drawResearch(page: Page, world: SwarmWorld, made: WorkflowDraft): Promise<void> {
  const { n8n, keys, plain } = world;
  const workflow = await publish(n8n, made);
  const tasks = await watchTasks(keys);
  const data = { question: 'Which grew faster?', sources: SOURCES };
  await plain.publish('research', { task_id: 'r1', intent: 'research', data });
  await tasks.named(':task:join-', 'done', 120_000);
  tasks.stop();
  const runs = await n8n.api.recorded(2, { workflowId: workflow.id });
  const join = runs.find(({ data }) => data?.resultData.runData.Findings);

  await page.goto(`/workflow/${workflow.id}`);
  await openNode(page, 'Fan Out');
  const form = ndvOf(page).getByTestId('node-parameters');
  const options = form.getByTestId('collection-parameter-add').filter({ visible: true });
  await drawPart(page, form, options, 'swarm-fan-out');
  await page.goto(`/workflow/${workflow.id}/executions/${join?.id}`);
  await openRan(page, 'Findings');
  const table = output(page).getByRole('table');
  // Hide the group ID, task ID and idempotency key columns, which would take up most of the width.
  const ids = [1, 3, 4].map((at) => `th:nth-child(${at}), td:nth-child(${at})`);
  await page.addStyleTag({ content: `${ids.join(', ')} { display: none; }` });
  await drawPart(page, output(page), table, 'swarm-results');
}

async function main(): Promise<void> {
  const only = process.argv.slice(2);
  if (only.length === 0 || only[0] === 'dashboard') await drawDashboard();
  if (only.length === 0 || only[0] === 'forms') await drawForms(only.slice(1));
  if (only[0] === 'dashboard' || only[0] === 'forms') return;
  const running = await startOwning(async ({ own, stop }) => {
    const provider = await own(startProvider({ answer }));
    const world = await own(
      startSwarmWorld({ mode: 'single', env: { EXECUTIONS_DATA_SAVE_ON_SUCCESS: 'all' } }),
    );
    const { n8n } = world;
    const named = (name: string, type: string, data: Record<string, unknown>) =>
      n8n.api.createCredential({ name, type, data });
    const login = { apiKey: 'any', url: provider.url };
    const openAiApi = await named('OpenAI', 'openAiApi', login);
    const anthropicApi = await named('Anthropic', 'anthropicApi', login);
    // These two credentials are never used. They only prevent the red warning on nodes that lack a credential.
    const postgres = await named('Postgres', 'postgres', { host: 'localhost' });
    const s3 = await named('S3', 's3', { endpoint: 'http://localhost', region: 'any' });
    const known = { ...world.credentials, openAiApi, anthropicApi, postgres, s3 };
    if (only.length === 0) await drawSummarise(world, known);

    const { page } = await own(openEditor(n8n, SIZE));
    for (const name of only.length > 0 ? only : EXAMPLES) {
      const made = await withoutNotes(`${name}.json`, known);
      await drawWorkflow(page, world, made, `example-${name}`);
    }
    if (only.length > 0) return { stop };
    provider.configure({ answer: answerAboutBees });
    // Use a wider window, because n8n places new nodes closer together in a small one.
    const wide = await own(openEditor(n8n));
    await buildParallelLine(wide.page, world.credentials, openAiApi);
    await runParallelLine(wide.page, world);
    await drawShown(wide.page, 'run-in-parallel');
    provider.configure({ answer });
    const { parent, worker } = fanOutAndJoin(known);
    await publish(n8n, worker);
    await drawWorkflow(page, world, parent, 'swarm-master');
    await drawWorkflow(page, world, agentWithTools(known), 'swarm-tools');
    const large = await own(openEditor(n8n, LARGE));
    await drawResearch(large.page, world, parent);
    return { stop };
  });
  await running.stop();
}

runMain(main);
