import { readFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { join } from 'node:path';

import type { Page } from 'playwright-core';

import { personalise, readExample } from '../../../scripts/demo/workflows';
import { type Editor, openEditor } from '../../support/browser/editor';
import { closeForm, execute, openNode, output, publish } from '../../support/browser/editorSteps';
import { useSharedN8n } from '../../support/n8n/useSharedN8n';
import { n8nFolder } from '../../support/process/programs';

// Follows docs/guides/files.md with examples/summarise-pdfs.json.

const { unzipSync } = createRequire(join(n8nFolder(), 'index.js'))('fflate') as {
  unzipSync: (zip: Buffer) => Record<string, Uint8Array>;
};

function pdf(name: string, text: string) {
  const content = `BT /F1 12 Tf 72 720 Td (${text}) Tj ET`;
  const objects = [
    '<</Type/Catalog/Pages 2 0 R>>',
    '<</Type/Pages/Kids[3 0 R]/Count 1>>',
    '<</Type/Page/Parent 2 0 R/MediaBox[0 0 612 792]/Contents 4 0 R/Resources<</Font<</F1 5 0 R>>>>>>',
    `<</Length ${content.length}>>\nstream\n${content}\nendstream`,
    '<</Type/Font/Subtype/Type1/BaseFont/Helvetica>>',
  ].map((object, at) => `${at + 1} 0 obj\n${object}\nendobj\n`);
  const buffer = Buffer.from(`%PDF-1.4\n${objects.join('')}trailer\n<</Root 1 0 R>>\n%%EOF\n`);
  return { name, mimeType: 'application/pdf', buffer };
}

let editor: Editor;
let page: Page;
let workflowId: string;
const paid: string[] = [];

const world = useSharedN8n({
  provider: {
    currentModels: true,
    answer({ text }) {
      paid.push(/<document>\s*(.*?)\s*<\/document>/s.exec(text)?.[1] ?? text);
      return `About ${paid.at(-1)}`;
    },
  },
});
beforeAll(async () => {
  const credentials = { ...world.credentials, openAiApi: world.openAi };
  const example = personalise(await readExample('summarise-pdfs.json'), credentials, {});
  workflowId = (await world.n8n.api.createWorkflow(example)).id;
  editor = await openEditor(world.n8n);
  ({ page } = editor);
});
afterAll(() => editor?.stop());

/** Uploads files in the form that the editor opens, and returns the texts in the ZIP file that comes back. */
async function submit(...files: ReturnType<typeof pdf>[]): Promise<Record<string, string>> {
  const [form] = await Promise.all([
    page.context().waitForEvent('page'),
    page.getByTestId('execute-workflow-button').click(),
  ]);
  await form.locator('input[type=file]').setInputFiles(files);
  const [download] = await Promise.all([
    form.waitForEvent('download'),
    form.getByRole('button', { name: 'Submit' }).click(),
  ]);
  const entries = Object.entries(unzipSync(await readFile(await download.path())));
  await form.close();
  return Object.fromEntries(entries.map(([name, text]) => [name, Buffer.from(text).toString()]));
}

test('a form takes PDFs, and returns a summary of each or the reason why it has none', async () => {
  await page.goto(`/workflow/${workflowId}`);
  await publish(page);
  await page.getByRole('button', { name: 'Got it' }).click();
  await page.keyboard.press('Escape');
  const broken = { ...pdf('broken.pdf', ''), buffer: Buffer.from('not a PDF') };
  // The editor shows this message for a few seconds only, so it may be gone when the download has been read.
  const succeeded = page.getByText('Workflow executed successfully').waitFor();
  expect(await submit(pdf('März.pdf', 'rent'), broken, pdf('b.pdf', 'tax'))).toEqual({
    'März.pdf.txt': 'About rent',
    'b.pdf.txt': 'About tax',
    'broken.pdf.error.txt': expect.stringContaining('Invalid PDF'),
  });
  await succeeded;
  await openNode(page, 'Run in Parallel');
  await output(page).getByText('b.pdf.txt').first().waitFor();
  await closeForm(page);

  await page.reload();
  expect(await submit(pdf('broken.pdf', 'repaired'))).toEqual({
    'broken.pdf.txt': 'About repaired',
  });
  expect(paid.sort()).toEqual(['rent', 'repaired', 'tax']);

  await openNode(page, 'Agent Swarm Trigger');
  await execute(page);
  await output(page).getByText('broken.pdf').first().waitFor();
});
