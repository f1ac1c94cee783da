import type { Page } from 'playwright-core';

import type { CredentialReference } from '../n8n/n8nRecords';
import type { Credentials, SwarmWorld } from '../n8n/swarmWorld';
import {
  addModel,
  addNode,
  addTrigger,
  choose,
  chooseCredentials,
  closeForm,
  goOnFrom,
  moveBelow,
  nodeCalled,
  openPanel,
  publish,
  rename,
  shareModel,
  typeInto,
  typeName,
} from './editorSteps';

export const START = 'When clicking ‘Execute workflow’';
const QUEUE = 'questions';
const MODEL = 'OpenAI Chat Model';

const QUESTIONS = [
  'What do bees eat?',
  'Who is the queen?',
  'Why do they dance?',
  'Who sleeps?',
  'Who stings?',
];

/** Returns the mock LLM responses for the workflow that `buildParallelLine` builds. */
export function answerAboutBees({ text }: { text: string }): string {
  if (text.startsWith('Plan')) return JSON.stringify(QUESTIONS);
  if (!text.startsWith('Write a report')) return `The answer to ${text}`;
  return `A report with ${QUESTIONS.filter((one) => text.includes(`The answer to Answer: ${one}`)).length} answers`;
}

/**
 * Builds a swarm workflow on an empty canvas. One branch plans, runs tasks in parallel and writes a report; a second
 * branch, with Agent Swarm Trigger, processes the tasks.
 */
export async function buildParallelLine(
  page: Page,
  credentials: Credentials,
  openAiApi: CredentialReference,
): Promise<void> {
  const chain = async (after: string, name: string, prompt: string) => {
    await goOnFrom(page, after);
    await addNode(page, 'Basic LLM Chain');
    await rename(page, name);
    await choose(page, 'promptType', 'Define below');
    await typeInto(page, 'text', prompt);
    await closeForm(page);
  };
  await openPanel(page);
  await page.getByTestId('node-creator-item-name').getByText('Trigger manually').click();
  await chain(START, 'Plan', 'Plan five questions about bees, as a JSON list of texts.');
  await addModel(page, 'Plan', MODEL, openAiApi);

  await goOnFrom(page, 'Plan');
  await addNode(page, 'Run in Parallel', true);
  await chooseCredentials(page, credentials);
  await choose(page, 'childrenFrom', 'List');
  await typeName(page, 'queue', QUEUE);
  await closeForm(page);

  await goOnFrom(page, 'Run in Parallel');
  await addNode(page, 'Aggregate');
  await choose(page, 'aggregate', 'All Item Data (Into a Single List)');
  await closeForm(page);
  await chain('Aggregate', 'Report', 'Write a report: {{ JSON.stringify($json.data) }}');
  await shareModel(page, MODEL, 'Report');

  await addTrigger(page);
  await chooseCredentials(page, credentials);
  await typeName(page, 'queue', QUEUE);
  await closeForm(page);
  await moveBelow(page, 'Agent Swarm Trigger', START);
  await chain('Agent Swarm Trigger', 'Agent', 'Answer: {{ $json.text }}');
  await addModel(page, 'Agent', MODEL, openAiApi);
}

export const runParallelLine = (page: Page, world: SwarmWorld): Promise<void> =>
  publishAndRun(page, world, QUEUE, 'Report');

/** Publishes the workflow, runs it from its manual trigger, and waits until the last node has succeeded. */
export async function publishAndRun(
  page: Page,
  { plain }: SwarmWorld,
  queue: string,
  last: string,
): Promise<void> {
  await publish(page);
  await page.getByRole('button', { name: 'Got it' }).click();
  await plain.waitForConsumers(queue, 1);
  // Dismiss the checklist that n8n shows after publishing.
  await page.keyboard.press('Escape');
  await nodeCalled(page, START).hover();
  await page.getByTestId(`execute-workflow-button-${START}`).click();
  const done = nodeCalled(page, last).getByTestId('canvas-node-status-success');
  await done.waitFor();
}
