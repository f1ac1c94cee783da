import type { Page } from 'playwright-core';

import { OPERATIONS } from '../../../nodes/AgentSwarm/operations';
import { withRedis } from '../../../src';
import { readCurrentBudgets } from '../../../src/llm/costReports/today';
import { openEditor, type Editor } from '../../support/browser/editor';
import type { WorkflowDraft } from '../../support/n8n/n8nRecords';
import { NEWEST_VERSION } from '../../support/nodes/nodeVersions';
import { startProvider } from '../../support/llm/provider';
import { ACTION, REPOSITORY } from '../../support/n8n/swarmWorld';
import { draft, nodesOf } from '../../support/nodes/workflowNodes';
import { buildBudgetedList, runBudgetedList } from '../../support/browser/budgetedList';
import {
  add,
  addNode,
  addOption,
  choose,
  chooseCredentials,
  closeForm,
  ENTRY,
  execute,
  goOnFrom,
  ndvOf,
  ON_EVENT,
  openNode,
  openPanel,
  openRan,
  output,
  publish,
  rename,
  rows,
  search,
  typeName,
} from '../../support/browser/editorSteps';
import {
  answerAboutBees,
  buildParallelLine,
  runParallelLine,
  START,
} from '../../support/browser/parallelSteps';
import { useSharedN8n } from '../../support/n8n/useSharedN8n';

let editor: Editor;
let page: Page;
const world = useSharedN8n();
beforeAll(async () => {
  // Add a second credential: with only one, n8n would select it automatically.
  await world.n8n.api.createCredential({ ...world.swarmDraft(), name: 'another swarm' });
  editor = await openEditor(world.n8n);
  ({ page } = editor);
});
afterAll(async () => {
  await editor?.stop();
});

test('the node search finds the nodes by keywords such as "rabbitmq" and "retry"', async () => {
  await openPanel(page);
  for (const [name, texts] of Object.entries({
    [ENTRY]: ['rabbitmq', 'amqp', 'queue', 'retry', 'dead letter', 'rate limit', 'redis'],
    'Swarm Monitor Trigger': ['alert'],
    'Rate-Limited Chat Model': ['rate limited', 'swarm'],
  })) {
    for (const text of texts) {
      await (await search(page, text)).getByText(name, { exact: true }).waitFor();
    }
  }
});

test('searching for a keyword such as "budget" lists the relevant node in the top three results', async () => {
  await openPanel(page);
  await page.getByTestId('node-creator-item-name').getByText('Trigger manually').click();
  await goOnFrom(page, START);
  for (const [name, texts] of Object.entries({
    [ENTRY]: ['budget', 'cost', 'rate limit', 'queue', 'debounce', 'retry'],
    'Rate-Limited Chat Model': ['budget', 'cost', 'rate limit'],
    'Run in Parallel': ['parallel', 'queue'],
  })) {
    for (const text of texts) {
      // Clears the results of the previous search, which may contain the same node.
      await (await search(page, 'postgres')).first().filter({ hasText: 'Postgres' }).waitFor();
      const found = await search(page, text);
      await found.getByText(name, { exact: true }).waitFor();
      const top = (await found.allInnerTexts()).slice(0, 3);
      expect({ text, top }).toEqual({ text, top: expect.arrayContaining([name]) });
    }
  }
  const actions = await search(page, ENTRY);
  await actions.getByText(ENTRY, { exact: true }).click();
  await actions.getByText('Dispatch task').waitFor();
  const ofTasks = (await actions.allInnerTexts()).filter((name) => name.endsWith(' task'));
  expect(ofTasks.slice(0, 3)).toEqual(['Dispatch task', 'Get task', 'Cancel task']);
});

test('in an imported example, the main Execute button starts the sender, and a search for the trigger offers no other trigger', async () => {
  await page.goto('/workflow/new');
  await page.getByTestId('canvas-plus-button').waitFor();
  await page
    .getByTestId('workflow-import-input')
    .setInputFiles(`${REPOSITORY}/examples/first-swarm.json`);
  const button = page.getByTestId('execute-workflow-button').filter({ hasText: 'from' });
  expect(await button.innerText()).toContain('Manual Trigger');

  await page.getByTestId('node-creator-plus-button').click();
  const found = await search(page, 'Agent Swarm Trigger');
  await found.first().filter({ hasText: ENTRY }).waitFor();
  expect((await found.allInnerTexts()).filter((name) => !name.endsWith(' Tool'))).toEqual([ENTRY]);
  await page.getByText(`For Agent Swarm Trigger, choose "${ON_EVENT}" under Triggers.`).waitFor();
});

test('a trigger can be added in the editor, tested with custom JSON and with a queued message, and published', async () => {
  const { plain } = world;
  await plain.declare('documents');
  await plain.publish('documents', { task_id: 'seen-in-the-queue', intent: 'extract' });
  await openPanel(page);
  await add(page, ON_EVENT);
  await chooseCredentials(page, world.credentials);
  await typeName(page, 'queue', 'documents');
  await addOption(page, 'Broker Tuning', 'Topology');
  await choose(page, 'topology', 'Use Existing Queue');
  await choose(page, 'testData', 'Custom JSON');
  await execute(page);
  await output(page).getByText('Hello').first().waitFor();

  await choose(page, 'testData', 'Next Queue Message');
  await execute(page);
  await output(page).getByText('seen-in-the-queue').first().waitFor();
  await plain.waitForDepth('documents', 1);

  await closeForm(page);
  await publish(page);
  await page.getByText('Tasks in the queue will now start this workflow.').waitFor();
  await plain.waitForDepth('documents', 0);
});

test('the editor lists the output fields of a new Task: Get node before the node has run', async () => {
  await openPanel(page);
  await page.getByTestId('node-creator-item-name').getByText('Trigger manually').click();
  await goOnFrom(page, START);
  await add(page, 'Get task');
  const saved = page.waitForRequest(
    (request) =>
      request.url().includes('/rest/workflows') && !!request.postData()?.includes('"Look Up"'),
  );
  await rename(page, 'Look Up');
  await ndvOf(page).getByTestId('parameter-input-operation').waitFor();
  await closeForm(page);
  const { nodes } = (await saved).postDataJSON() as WorkflowDraft;
  expect(nodes.at(-1)).toMatchObject({ type: ACTION, typeVersion: NEWEST_VERSION });

  await goOnFrom(page, 'Look Up');
  await addNode(page, 'No Operation, do nothing');
  const fields = ndvOf(page).getByTestId('run-data-schema-item');
  await fields.getByText('failed_attempts', { exact: true }).waitFor();
  await closeForm(page);
});

test('when nodes are executed one step at a time, Task: Get finds the task that Dispatch sent', async () => {
  const { n8n, credentials, witness, plain } = world;
  const node = nodesOf(credentials, witness.url);
  const queue = 'stepwise';
  await n8n.api.activate(await n8n.api.createWorkflow(draft(queue, [node.trigger(queue)], [])));
  await plain.waitForConsumers(queue, 1);
  const parameters = {
    queue: { __rl: true, mode: 'name', value: queue },
    options: { delaySeconds: 3600 },
  };
  const nodes = [node.start(), node.task('Send', 'dispatch', parameters)];
  const { id } = await n8n.api.createWorkflow(
    draft('sender', nodes, [{ from: 'Start', to: 'Send' }]),
  );
  await page.goto(`/workflow/${id}`);
  await openNode(page, 'Send');
  await execute(page);
  const [sent] = await rows(page);
  await closeForm(page);
  await goOnFrom(page, 'Send');
  await add(page, 'Get task');
  await chooseCredentials(page, credentials);
  await execute(page);
  expect(await rows(page)).toMatchObject([{ key: sent?.key, state: 'queued', queue }]);
  await closeForm(page);
});

test('a user can build a workflow with five parallel agents, starting from an empty canvas', async () => {
  const provider = await startProvider({ answer: answerAboutBees });
  try {
    const data = { apiKey: 'any', url: provider.url };
    const named = { name: 'bees', type: 'openAiApi', data };
    const openAiApi = await world.n8n.api.createCredential(named);
    await buildParallelLine(page, world.credentials, openAiApi);
    await runParallelLine(page, world);
    await openRan(page, 'Report');
    const [report] = await rows(page);
    expect(report?.text).toBe('A report with 5 answers');
    // Count only LLM requests: the editor also fetches the model list, one or more times.
    expect(provider.calls.filter(({ model }) => model)).toHaveLength(7);
  } finally {
    await provider.stop();
  }
});

test('with defaults, an agent processes a list under a daily budget, and the results return with their cost', async () => {
  const provider = await startProvider({ answer: ({ text }) => text.replace('Greet', 'Hello,') });
  try {
    const data = { apiKey: 'any', url: provider.url };
    const openAiApi = await world.n8n.api.createCredential({
      name: 'greetings',
      type: 'openAiApi',
      data,
    });
    await buildBudgetedList(page, () => chooseCredentials(page, world.credentials), openAiApi);
    const results = await runBudgetedList(page, world);
    expect(results).toHaveLength(5);
    expect(results[0]).toEqual({ output: 'Hello, Jay Gatsby' });
    const summary = await output(page)
      .getByText(/^5 done, \$/)
      .innerText();
    const cost = Number(/\$([\d.]+\d)/.exec(summary)?.[1]);
    expect(cost).toBeGreaterThan(0);
    const spent = expect.closeTo(cost, 4);
    const budgets = await withRedis(world.redis, (redis) => readCurrentBudgets(redis, 0));
    expect(budgets).toContainEqual(expect.objectContaining({ limit_usd: 10, spent_usd: spent }));
  } finally {
    await provider.stop();
  }
});

test("as an agent's tool, Agent Swarm lets the model fill in Data, Ref, Intent and Task List by default", async () => {
  const { n8n, credentials, witness } = world;
  const node = nodesOf(credentials, witness.url);
  const tool = { ...node.taskTool('Hand Out', 'dispatch'), type: `${ACTION}Tool`, credentials };
  const links = [{ from: 'Hand Out', to: 'Agent', as: 'ai_tool' } as const];
  const { id } = await n8n.api.createWorkflow(draft('tools', [node.agent(), tool], links));
  await page.goto(`/workflow/${id}`);
  await openNode(page, 'Hand Out');
  const form = ndvOf(page);
  const description = form.getByTestId('parameter-input-toolDescription').locator('textarea');
  const left = form
    .getByTestId('parameter-item')
    .filter({ has: page.getByTestId('fromAI-override-field') })
    .locator('label:not([for="description"])');
  await left.nth(2).waitFor();
  expect(await left.allInnerTexts()).toEqual(['Data', 'Ref', 'Intent']);
  expect(await description.inputValue()).toBe(OPERATIONS.task.dispatch.toolDescription);

  await choose(page, 'operation', 'Fan Out');
  await left.filter({ hasText: 'Task List' }).waitFor();
  expect(await left.allInnerTexts()).toEqual(['Task List']);
  expect(await description.inputValue()).toBe(OPERATIONS.task.fanOut.toolDescription);
});
