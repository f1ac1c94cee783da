import type { Page } from 'playwright-core';

import { personalise, readExample } from '../../../scripts/demo/workflows';
import { type Editor, openEditor } from '../../support/browser/editor';
import { sizeForTier } from '../../support/jest/seed';
import type { PublicationStatus, SavedWorkflow } from '../../support/n8n/n8nRecords';
import { eventually, eventuallyWithBackoff } from '../../support/time/until';
import {
  closeForm,
  execute,
  nodeCalled,
  openNode,
  output,
  publish,
  typeInto,
} from '../../support/browser/editorSteps';
import { useSharedN8n } from '../../support/n8n/useSharedN8n';

// Follows docs/list-job.md with a list in which seven rows have notes that the provider rejects as too long.

const START = 'Manual Trigger';
const PARALLEL = 'Run in Parallel';
/** Even in the gate, this is more than the 50 rows that a Data Table node returns by default. */
const ROWS = sizeForTier(300);
const FAILING = [3, 13, 23, 33, 43, 53, 63];
const DONE = ROWS - FAILING.length;

interface Row {
  readonly company: string;
  readonly notes: string;
  readonly summary: string | null;
  readonly error: string | null;
}

/** The mock provider aims its faults at the task ID in a prompt, which here is at the end of the long notes. */
const LONG_NOTES = `${'We talked at length. '.repeat(20)}task_id: too-long`;
const OPEN = Array.from({ length: ROWS }, (_, at): Row => ({
  company: `Company ${at + 1}`,
  notes: FAILING.includes(at + 1) ? LONG_NOTES : 'Wants a quote.',
  // A cell that was cleared holds an empty string.
  summary: at % 2 === 0 ? null : '',
  error: null,
}));
const WRITTEN: Row[] = [{ company: 'Acme', notes: 'Signed.', summary: 'Keep this.', error: null }];
const summarised = (row: Row): Row => ({ ...row, summary: `About ${row.company}` });

let editor: Editor;
let page: Page;
let workflowId: string;
let table: string;
/** The company of each request that the provider answered, and therefore charged. */
const paid: string[] = [];

const world = useSharedN8n({
  provider: {
    currentModels: true,
    faults: [{ kind: 'status', status: 400, tasks: ['too-long'] }],
    answer({ text }) {
      paid.push(/Company \d+/.exec(text)?.[0] ?? text);
      return `About ${paid.at(-1)}`;
    },
  },
});
beforeAll(async () => {
  const { api } = world.n8n;
  const project = await api.rest<{ id: string }>('GET', '/projects/personal');
  const tables = `/projects/${project.id}/data-tables`;
  const columns = ['company', 'notes', 'summary', 'error'].map((name) => ({
    name,
    type: 'string',
  }));
  const { id } = await api.rest<{ id: string }>('POST', tables, { name: 'leads', columns });
  table = `${tables}/${id}`;
  await api.rest('POST', `${table}/insert`, { data: [...WRITTEN, ...OPEN], returnType: 'count' });
  const credentials = { ...world.credentials, openAiApi: world.openAi };
  const example = personalise(await readExample('summarise-leads.json'), credentials, {});
  workflowId = (await api.createWorkflow(example)).id;
  editor = await openEditor(world.n8n);
  ({ page } = editor);
});
afterAll(async () => {
  await editor?.stop();
  if (table) await world.n8n.api.rest('DELETE', table);
});

async function readRows(): Promise<Row[]> {
  const read = (skip: number) =>
    world.n8n.api.rest<{ data: Row[] }>('GET', `${table}/rows?sortBy=id:asc&take=200&skip=${skip}`);
  return [await read(0), await read(200)]
    .flatMap(({ data }) => data)
    .map(({ company, notes, summary, error }) => ({ company, notes, summary, error }));
}

async function run(): Promise<void> {
  await nodeCalled(page, START).hover();
  await page.getByTestId(`execute-workflow-button-${START}`).click();
}

/** Runs the workflow until `total` rows are paid for and it has ended. Checks the summary that Run in Parallel shows. */
async function runUntil(total: number, summary: RegExp): Promise<void> {
  await run();
  // A busy machine can exceed the time limit for the whole list, so wait for one row at a time.
  while (paid.length < total) {
    const before = paid.length;
    await eventually(() => expect(paid.length).toBeGreaterThan(before));
  }
  await page.getByText('Workflow executed successfully').waitFor();
  await openNode(page, PARALLEL);
  await output(page).getByText(summary).waitFor();
  // The worker is published as it is on the canvas, and has no mistake.
  expect(
    await output(page)
      .getByText(/not published| reads /)
      .count(),
  ).toBe(0);
  await closeForm(page);
}

/** Publishes the workflow, and waits until its trigger runs the new version. */
async function publishWorker(): Promise<void> {
  const { api } = world.n8n;
  await publish(page);
  await eventuallyWithBackoff(async () => {
    const { versionId } = await api.rest<SavedWorkflow>('GET', `/workflows/${workflowId}`);
    const now = await api.rest<PublicationStatus>(
      'GET',
      `/workflows/${workflowId}/publication-status`,
    );
    expect(now.status).toBe('published');
    expect(now.liveVersionId).toBe(versionId);
  });
}

test('a list job erases no cell when it is tested too early or rows fail, and a second run pays only for those rows', async () => {
  await page.goto(`/workflow/${workflowId}`);
  await run();
  await page.getByText("Publish the worker's workflow first").first().waitFor();
  expect(await readRows()).toEqual([...WRITTEN, ...OPEN]);

  await openNode(page, 'Agent Swarm Trigger');
  await execute(page);
  await output(page).getByText('Company 1', { exact: true }).first().waitFor();
  await closeForm(page);
  // When its form opens, a Data Table node adds the columns that it does not know yet, and then overwrites them.
  for (const name of ['Save Summary', 'Save Error']) {
    await openNode(page, name);
    await page.getByText('Values to update').waitFor();
    await closeForm(page);
  }

  await publishWorker();
  await page.getByRole('button', { name: 'Got it' }).click();
  // Dismiss the checklist that n8n shows after the first publication.
  await page.keyboard.press('Escape');
  await runUntil(DONE, new RegExp(`^${DONE} done, 7 failed, \\$0\\.\\d+$`));
  const failed = (row: Row) => ({ ...row, error: expect.stringContaining('Bad request') });
  expect(await readRows()).toEqual([
    ...WRITTEN,
    ...OPEN.map((row) => (row.notes === LONG_NOTES ? failed(row) : summarised(row))),
  ]);
  expect(paid).toHaveLength(DONE);

  // Remove the first run's notification, which would be taken for that of the second.
  await page.reload();
  await openNode(page, 'AI Agent');
  const prompt = '{{ $json.company }}: {{ $json.notes.slice(0, 200) }}';
  const field = page.getByTestId('parameter-input-text').locator('.cm-content').first();
  // If part of the old expression remains, every task fails with a syntax error.
  await eventually(async () => {
    await typeInto(page, 'text', prompt);
    expect(await field.textContent()).toBe(prompt);
  });
  await closeForm(page);
  await publishWorker();
  await runUntil(ROWS, /^7 done, \$0\.\d+$/);
  expect(await readRows()).toEqual([...WRITTEN, ...OPEN.map(summarised)]);
  expect(paid.sort()).toEqual(OPEN.map(({ company }) => company).sort());
});
