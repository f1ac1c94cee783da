import type { Page } from 'playwright-core';

import {
  buildBudgetedList,
  buildWithVersion21,
  runBudgetedList,
} from '../test/support/browser/budgetedList';
import { closeForm, ndvOf, output } from '../test/support/browser/editorSteps';
import { openEditor } from '../test/support/browser/editor';
import { startOwning } from '../test/support/process/owned';
import { n8nVersion } from '../test/support/process/programs';
import { startProvider } from '../test/support/llm/provider';
import { unpackRelease } from '../test/support/releases/release';
import { runMain } from '../test/support/process/runMain';
import { REPOSITORY, startSwarmWorld } from '../test/support/n8n/swarmWorld';
import { readOptions } from './shared/benchmark';
import { measureConversion } from './steps/conversion';
import { enterCredential, type Forms, setLimits } from './steps/setUp';

/*
 * Counts how many editor interactions ("steps") it takes to build and run a sample workflow. In that workflow, an agent
 * processes a list under a daily budget. The canvas starts empty, but the credentials already exist. The steps that
 * then limit its cost and attempts, and that create a credential, are counted separately.
 *
 * Compares the current build with releases 1.2.0 and 1.1.0. `--beside <folder>` adds a build with the forms of 1.2.0.
 *
 * Also counts the edits that convert a loop, and reports what happens if each of them is forgotten.
 */

const { beside, json } = readOptions({ beside: '' });

/**
 * Browser script that counts steps. A click, a double click, a key press that opens or closes something, and a text
 * entry are one step each. Zooming is not counted.
 */
const COUNT_STEPS = `
  const on = (name, counts) =>
    addEventListener(name, (event) => event.isTrusted && counts(event) && countStep(), true);
  on('mousedown', ({ detail, target }) => detail < 2 && !target.closest('[data-test-id^="zoom-"]'));
  on('keydown', () => true);
  on('beforeinput', () => true);
`;

/** Fills each empty credential field with the first dropdown entry. Only one credential of each type exists. */
async function selectMissingCredentials(page: Page): Promise<void> {
  const selects = ndvOf(page).getByTestId('node-credentials-select');
  await selects.first().waitFor();
  for (const select of await selects.all()) {
    if ((await select.locator('input').inputValue()) !== '') continue;
    await select.click();
    await page
      .getByTestId(/^node-credentials-select-item-/)
      .filter({ visible: true })
      .first()
      .click();
  }
}

async function measure(packDist: string, build: typeof buildBudgetedList, forms?: Forms) {
  const { stop, ...figures } = await startOwning(async ({ own, stop }) => {
    const world = await own(startSwarmWorld({ mode: 'single', packDist }));
    const { url } = await own(startProvider());
    const data = { apiKey: 'any', url };
    const openAiApi = await world.n8n.api.createCredential({
      name: 'LLM',
      type: 'openAiApi',
      data,
    });
    const { page } = await own(openEditor(world.n8n));
    let steps = 0;
    await page.exposeFunction('countStep', () => (steps += 1));
    await page.addInitScript(COUNT_STEPS);
    await build(page, () => selectMissingCredentials(page), openAiApi);
    const rows = await runBudgetedList(page, world);
    // The current build shows the cost of all rows above them.
    const hasTotal =
      (await output(page)
        .getByText(/^\d+ done, \$/)
        .count()) > 0;
    const priced = rows.filter((row) =>
      hasTotal && row.output ? true : row.result && row.usage?.includes('cost_usd'),
    );
    const nodes = await page.getByTestId('canvas-node').count();
    const built = { steps, nodes, results_with_cost: priced.length, stop };
    if (!forms) return built;
    await closeForm(page);
    const stepsOf = async (job: () => Promise<void>) => {
      steps = 0;
      await job();
      return steps;
    };
    return {
      ...built,
      limit_steps: await stepsOf(() => setLimits(page, forms)),
      credential_steps: await stepsOf(() => enterCredential(page, world, forms)),
    };
  });
  await stop();
  return figures;
}

const buildWithData: typeof buildBudgetedList = (page, select, openAiApi) =>
  buildBudgetedList(page, select, openAiApi, '$json.data.name');

runMain(async () => {
  const result = {
    current: await measure(REPOSITORY, buildBudgetedList, 'current'),
    previous: await measure(await unpackRelease('1.2.0'), buildWithData, '1.2.0'),
    release: await measure(await unpackRelease('1.1.0'), buildWithVersion21),
    ...(beside && { beside: await measure(beside, buildWithData, '1.2.0') }),
  };
  const conversion = await measureConversion();
  if (!json) console.table(result);
  if (!json) console.table(conversion.forgotten);
  console.log(
    JSON.stringify({ bench: 'steps', settings: { n8n: n8nVersion() }, ...result, conversion }),
  );
});
