import type { Locator, Page } from 'playwright-core';

import type { CredentialReference } from '../support/n8nRecords';
import type { Credentials } from '../support/swarmWorld';
import { until } from '../support/until';

/** Steps of a person in n8n's editor. They use the attributes that n8n has for its own tests. */
export const ENTRY = 'Agent Swarm';
export const ON_EVENT = 'On new task';

export const ndvOf = (page: Page): Locator => page.getByTestId('ndv');

/** Opens an empty canvas and the panel of nodes. */
export async function openPanel(page: Page): Promise<void> {
  await page.goto('/workflow/new');
  await page.getByTestId('canvas-plus-button').click();
  await page.getByTestId('node-creator-search-bar').waitFor();
}

/** Searches in the panel, and returns the names that it offers. */
export async function search(page: Page, text: string): Promise<Locator> {
  await page.getByTestId('node-creator-search-bar').fill(text);
  return page.getByTestId('node-creator-item-name');
}

/** Adds an action of the entry to the canvas; its form opens. */
export async function add(page: Page, action: string): Promise<void> {
  const found = await search(page, ENTRY);
  await found.getByText(ENTRY, { exact: true }).click();
  await page.getByTestId('node-creator-item-name').getByText(action, { exact: true }).click();
  await ndvOf(page).waitFor();
}

/**
 * Selects an item of a list. A key opens the list and leaves an open one as it is, whereas a click would close it. n8n closes
 * the list when it renders the form again, so this may take several attempts.
 */
const pick = (select: Locator, item: Locator): Promise<boolean> =>
  until(`The choice of ${String(item)}`, async () => {
    await select.locator('input').press('ArrowDown');
    return await item.click({ timeout: 2000 }).then(
      () => true,
      () => false,
    );
  });

/** Selects the node's credential, unless n8n has selected it by itself. */
export async function chooseCredentials(
  page: Page,
  chosen: Credentials | { readonly openAiApi: CredentialReference },
): Promise<void> {
  const { name } = 'openAiApi' in chosen ? chosen.openAiApi : chosen.agentSwarmApi;
  const select = ndvOf(page).getByTestId('node-credentials-select');
  if ((await select.locator('input').inputValue()) === name) return;
  const items = page.getByTestId(/^node-credentials-select-item-/).filter({ visible: true });
  await pick(select, items.getByText(name, { exact: true }));
}

export const openTab = (page: Page, tab: 'params' | 'settings'): Promise<void> =>
  ndvOf(page).getByTestId(`tab-${tab}`).click();

/** Adds an option of one of the collections in the form. */
export async function addOption(
  page: Page,
  collection: string,
  name: string | RegExp,
): Promise<void> {
  const options = ndvOf(page).getByTestId('parameter-item').filter({ hasText: collection });
  // The other tab may have a part of the same collection.
  await options.getByTestId('collection-parameter-add').filter({ visible: true }).click();
  await page.getByTestId('collection-parameter-option').getByText(name, { exact: true }).click();
}

export async function choose(page: Page, field: string, value: string): Promise<void> {
  const items = page.getByTestId('parameter-input-item').filter({ visible: true });
  const select = ndvOf(page).getByTestId(`parameter-input-${field}`);
  await pick(select, items.getByText(value, { exact: true }));
}

/** Types into a field that can also be chosen from a list. */
export async function typeName(page: Page, field: string, value: string): Promise<void> {
  const locator = ndvOf(page).getByTestId(`parameter-input-${field}`);
  const mode = locator.getByTestId('rlc-mode-selector');
  if ((await mode.locator('input').inputValue()) !== 'By Name') {
    await pick(mode, page.getByTestId('mode-name').filter({ visible: true }));
  }
  await locator.getByTestId('rlc-input').fill(value);
}

/** The form's own button: runs this node alone, or the trigger. */
export const execute = (page: Page): Promise<void> =>
  ndvOf(page).getByTestId('node-execute-button').click();

export const output = (page: Page): Locator => ndvOf(page).getByTestId('output-panel');

const tableOf = (page: Page): Locator =>
  output(page).getByTestId('ndv-data-container').getByRole('table');

/** A new rate limit grants no call until Redis has run for a minute. */
const RUN_PATIENCE_MS = 120_000;

export async function closeForm(page: Page): Promise<void> {
  await page.getByTestId('ndv-close-button').first().click();
  await ndvOf(page).waitFor({ state: 'detached' });
}

/** Presses both buttons that n8n has for publishing. The caller checks the result. */
export async function publish(page: Page): Promise<void> {
  await page.getByTestId('workflow-open-publish-modal-button').click();
  await page.getByTestId('workflow-publish-button').click();
}

/** Opens a node of the execution that is shown, and waits for its output. */
export async function openRan(page: Page, name: string): Promise<void> {
  await page.getByTestId('canvas-node').filter({ hasText: name }).first().dblclick();
  await tableOf(page).waitFor({ timeout: RUN_PATIENCE_MS });
}

export const nodeCalled = (page: Page, name: string): Locator =>
  page.locator(`[data-test-id="canvas-node"][data-node-name="${name}"]`);

export async function openNode(page: Page, name: string): Promise<void> {
  await nodeCalled(page, name).dblclick();
  await ndvOf(page).waitFor();
}

/** Presses the plus of an output without a connection. The node that is added next is connected to it. */
export async function goOnFrom(page: Page, name: string, plus = 0): Promise<void> {
  await page.getByTestId('zoom-to-fit').click();
  await nodeCalled(page, name).getByTestId('canvas-handle-plus').nth(plus).click();
  await page.getByTestId('node-creator-search-bar').waitFor();
}

/**
 * Types into a field, also into one with a code editor. n8n saves some of them a second later, and forgets the text if the
 * form is closed before, so this waits until it is saved.
 */
export async function typeInto(page: Page, field: string, value: string): Promise<void> {
  const written = JSON.stringify(value).slice(1, -1);
  const saved = page.waitForRequest((request) => !!request.postData()?.includes(written));
  const input = ndvOf(page).getByTestId(`parameter-input-${field}`);
  await input.locator('input, textarea, .cm-content').first().fill(value);
  await saved;
}

/** Adds another trigger. The panel hides triggers when the canvas has one. */
export async function addTrigger(page: Page): Promise<void> {
  await page.getByTestId('node-creator-plus-button').click();
  await (await search(page, ENTRY)).getByText(ENTRY, { exact: true }).click();
  await page.getByTestId('node-creator-category-item').filter({ hasText: 'Triggers' }).click();
  await page
    .getByTestId('node-creator-item-name')
    .getByText(/^On new /)
    .click();
  await ndvOf(page).waitFor();
}

/** The rows of the output table, by column. */
export async function rows(page: Page): Promise<Record<string, string>[]> {
  const table = tableOf(page);
  await table.waitFor({ timeout: RUN_PATIENCE_MS });
  const names = (await table.locator('thead th').allInnerTexts()).map((name) => name.trim());
  const lines = await table.locator('tbody tr').all();
  return await Promise.all(
    lines.map(async (line) => {
      const cells = await line.locator('td').allInnerTexts();
      const pairs = names.map((name, at) => [name, cells[at]?.trim() ?? '']);
      return Object.fromEntries(pairs.filter(([name]) => name !== '')) as Record<string, string>;
    }),
  );
}

/** Adds a node that has no list of actions; its form opens. n8n first describes a node that does not come with it. */
export async function addNode(page: Page, name: string, isOurs = false): Promise<void> {
  await (await search(page, name)).getByText(name, { exact: true }).first().click();
  if (isOurs) await page.getByRole('button', { name: 'Add to workflow' }).click();
  await ndvOf(page).waitFor();
}

/** Changes the name of the node whose form is open. */
export async function rename(page: Page, name: string): Promise<void> {
  const title = ndvOf(page).getByTestId('node-title-container');
  await title.getByTestId('inline-edit-preview').click();
  await title.getByTestId('inline-edit-input').fill(name);
  await page.keyboard.press('Enter');
}

const modelInput = (page: Page, name: string): Locator =>
  nodeCalled(page, name).locator(
    '[data-test-id="canvas-node-input-handle"][data-connection-type="ai_languageModel"]',
  );

/** Presses the plus below a node. */
export async function openModelPanel(page: Page, to: string): Promise<void> {
  await page.getByTestId('zoom-to-fit').click();
  // Otherwise the Execute workflow button may cover the plus of the lowest node.
  await page.getByTestId('zoom-out-button').click();
  await modelInput(page, to).getByTestId('canvas-handle-plus').click();
}

export async function addModel(
  page: Page,
  to: string,
  model: string,
  openAiApi: CredentialReference,
): Promise<void> {
  await openModelPanel(page, to);
  await addNode(page, model);
  await chooseCredentials(page, { openAiApi });
  await closeForm(page);
}

/** Draws a line from a model to another node that is to use it, too. */
export async function shareModel(page: Page, model: string, to: string): Promise<void> {
  await page.getByTestId('zoom-to-fit').click();
  const from = nodeCalled(page, model).getByTestId('canvas-node-output-handle');
  await from.dragTo(modelInput(page, to));
}

/** Moves a node below another one, where a second line has room. */
export async function moveBelow(page: Page, name: string, above: string): Promise<void> {
  await page.getByTestId('zoom-to-fit').click();
  const target = await nodeCalled(page, above).boundingBox();
  if (!target) throw new Error(`${above} is not on the canvas`);
  const { x, y, width, height } = target;
  await nodeCalled(page, name).hover();
  // The first step only starts to move it, so there are many.
  await page.mouse.down();
  await page.mouse.move(x + width / 2, y + height * 4, { steps: 50 });
  await page.mouse.up();
}
