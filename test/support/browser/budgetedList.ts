import type { Page } from 'playwright-core';

import type { CredentialReference } from '../n8n/n8nRecords';
import type { SwarmWorld } from '../n8n/swarmWorld';
import {
  add,
  addModel,
  addNode,
  addOption,
  addTrigger,
  choose,
  closeForm,
  goOnFrom,
  moveBelow,
  ndvOf,
  openModelPanel,
  openPanel,
  openRan,
  rows,
  search,
  typeInto,
  typeName,
} from './editorSteps';
import { publishAndRun, START } from './parallelSteps';

/*
 * Builds a beginner's workflow by clicking through the editor: an agent processes a list under a daily budget, and the
 * output shows the results with their cost.
 */

const QUEUE = 'customers';
const LIST = 'Customer Datastore (n8n training)';
const TRIGGER = 'Agent Swarm Trigger';
const AGENT = 'AI Agent';
const MODEL = 'OpenAI Chat Model';
const LIMITER = 'Rate-Limited Chat Model';

/** Selects the credentials that n8n has not filled in on the open form. */
type Select = () => Promise<void>;

/** @param name where the release's trigger outputs a row's name */
export async function buildBudgetedList(
  page: Page,
  selectCredentials: Select,
  openAiApi: CredentialReference,
  name = '$json.name',
): Promise<void> {
  await addListAndRunInParallel(page, selectCredentials);
  await addTrigger(page);
  await selectCredentials();
  await addOption(page, 'Budget', /^Max Cost per Day/);
  await typeName(page, 'queue', QUEUE);
  await closeForm(page);
  await addAgent(page, name);
  await addModel(page, AGENT, MODEL, openAiApi);
}

/**
 * Builds the workflow of `buildBudgetedList` with release 1.1.0 (node version 2.1), which needs two extra nodes: one
 * for the budget and one for the result.
 */
export async function buildWithVersion21(
  page: Page,
  selectCredentials: Select,
  openAiApi: CredentialReference,
): Promise<void> {
  await addListAndRunInParallel(page, selectCredentials);
  await addTrigger(page);
  await selectCredentials();
  await typeName(page, 'queue', QUEUE);
  await closeForm(page);
  await addAgent(page, '$json.data.name');
  await openModelPanel(page, AGENT);
  await addNode(page, LIMITER, true);
  await addOption(page, 'Budget', /^Max Cost per Day/);
  await closeForm(page);
  await addModel(page, LIMITER, MODEL, openAiApi);
  await goOnFrom(page, AGENT);
  await add(page, 'Complete task');
  await typeInto(page, 'result', '={{ $json.output }}');
  await closeForm(page);
}

async function addListAndRunInParallel(page: Page, selectCredentials: Select): Promise<void> {
  await openPanel(page);
  const entries = page.getByTestId('node-creator-item-name');
  await entries.getByText('Trigger manually').click();
  await goOnFrom(page, START);
  await (await search(page, LIST)).getByText(LIST).click();
  await entries.getByText(/^Get all people$/i).click();
  await ndvOf(page).waitFor();
  await closeForm(page);
  await goOnFrom(page, LIST);
  await addNode(page, 'Run in Parallel', true);
  await selectCredentials();
  await typeName(page, 'queue', QUEUE);
  await closeForm(page);
}

async function addAgent(page: Page, name: string): Promise<void> {
  await moveBelow(page, TRIGGER, START);
  await goOnFrom(page, TRIGGER);
  await addNode(page, AGENT);
  await choose(page, 'promptType', 'Define below');
  await typeInto(page, 'text', `Greet {{ ${name} }}`);
  await closeForm(page);
}

/** Publishes and runs the workflow, and returns the output table of Run in Parallel. */
export async function runBudgetedList(
  page: Page,
  world: SwarmWorld,
): Promise<Record<string, string>[]> {
  await publishAndRun(page, world, QUEUE, 'Run in Parallel');
  await openRan(page, 'Run in Parallel');
  return await rows(page);
}
