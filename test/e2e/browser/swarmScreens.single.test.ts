import { join } from 'node:path';

import axe from 'axe-core';
import type { Page } from 'playwright-core';

import { useDashboard } from '../../support/browser/dashboard';
import { NEWEST_VERSION } from '../../support/nodes/nodeVersions';
import {
  draft,
  inTurn,
  type Link,
  type NodeDraft,
  publish,
} from '../../support/nodes/workflowNodes';
import { chainRoot, openAiModel } from '../../support/workflows/agentWorld';

const { world, errors, loggedIn } = useDashboard({
  provider: {
    usage: () => ({ input: 100, output: 1000 }),
    faults: [{ kind: 'hang', tasks: ['Italy'] }],
  },
});
let page: Page;
beforeAll(() => void (page = loggedIn()));

/** Publishes a workflow that makes one LLM request for $0.10 after its trigger. */
function publishAgent(name: string, trigger: NodeDraft, ...rest: NodeDraft[]) {
  const root = chainRoot();
  const ask = {
    ...root,
    name: 'Ask',
    parameters: { ...root.parameters, text: '=task_id: {{ $json.data?.topic }}' },
  };
  const line = [trigger, ask, ...rest];
  const models = [
    world.node.limitedModel('swarm', { prices: { input: 0, output: 100 } }),
    openAiModel(world, 'swarm', 1.3),
  ];
  const links: Link[] = [
    { from: 'Model', to: 'Limited Model', as: 'ai_languageModel' },
    { from: 'Limited Model', to: 'Ask', as: 'ai_languageModel' },
  ];
  return publish(
    world.n8n,
    draft(name, [...line, ...models], [...inTurn(...line.map((node) => node.name)), ...links]),
  );
}

/**
 * Builds a Run in Parallel node that sends one task per topic.
 *
 * @param plan maps each topic to the queue for its task
 */
const parallel = (plan: Record<string, string>): NodeDraft => ({
  name: 'Run in Parallel',
  type: 'n8n-nodes-agent-swarm.runInParallel',
  typeVersion: NEWEST_VERSION,
  parameters: {
    childrenFrom: 'list',
    children: JSON.stringify(Object.entries(plan).map(([topic, queue]) => ({ topic, queue }))),
    queue: 'research',
    options: { childQueues: Object.values(plan).join(',') },
  },
  credentials: world.credentials,
});

const webhook = (path: string): NodeDraft => ({
  ...world.node.webhook(path),
  parameters: { httpMethod: 'POST', path },
});

/** Calls the webhook that starts a swarm, and opens the swarm's screen. */
async function startSwarm(path: string, topic: string): Promise<void> {
  await page.click('nav a[href=swarms]');
  await fetch(`${world.n8n.url}/webhook/${path}`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ topic }),
  });
  await page.click(`text=${topic}`);
}

const fails = (errorMessage: string): NodeDraft => ({
  name: 'Fetch Page',
  type: 'n8n-nodes-base.stopAndError',
  typeVersion: 1,
  parameters: { errorMessage },
});

/**
 * Checks that the page passes axe and fits the viewport, in both colour schemes and at two widths. If
 * `AGENT_SWARM_SCREENS` names a folder, also saves screenshots there.
 */
async function expectAccessible(name: string): Promise<void> {
  for (const [colorScheme, width] of [
    ['light', 320],
    ['dark', 1440],
    ['light', 1440],
  ] as const) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize({ width, height: 900 });
    const folder = process.env.AGENT_SWARM_SCREENS;
    if (folder)
      await page.screenshot({
        path: join(folder, `${name}-${colorScheme}-${width}.png`),
        fullPage: true,
        caret: 'initial',
      });
    const { violations } = await page.evaluate<axe.AxeResults>(
      `${axe.source}; axe.run({ preload: false })`,
    );
    expect(violations.map(({ id, nodes }) => [name, id, nodes[0]?.html])).toEqual([]);
    expect([name, await page.evaluate('document.documentElement.scrollWidth')]).toEqual([
      name,
      width,
    ]);
  }
}

test('the dashboard shows a nested swarm as a live, collapsible tree with costs, and can cancel the swarm', async () => {
  const { trigger } = world.node;
  const later = world.node.task('Later', 'retryLater', {
    reason: 'The register is closed',
    countsAsAttempt: true,
    options: { delayMinutes: 15 },
  });
  await publishAgent('Research', trigger('research', { prefetch: 2 }));
  await publishAgent('Registers', trigger('registers'), later);
  await publishAgent(
    'Patents',
    trigger('patents', { maxAttempts: 2 }),
    fails('The patent office is unavailable'),
  );
  await publishAgent(
    'Countries',
    trigger('countries'),
    parallel({ Germany: 'research', Poland: 'registers', Italy: 'research' }),
  );
  await publishAgent(
    'Brands',
    trigger('brands'),
    parallel({ 'Nordic brands': 'research', 'Asian brands': 'research' }),
  );
  const { id: workflowId } = await publishAgent(
    'Market research',
    webhook('swarm-screens'),
    parallel({
      'Market size and growth': 'research',
      'Subsidies by country': 'countries',
      'Manufacturer profiles': 'brands',
      'Patent filings': 'patents',
    }),
  );

  await startSwarm('swarm-screens', 'EU heat pump market');
  for (const text of ['5 of 9 tasks done', '1 retrying', '1 running', '1 waiting'])
    await page.getByLabel('Totals').getByText(text).waitFor();
  const rows = async () => {
    const column = (selector: string) =>
      page.locator(`.waterfall tbody ${selector}`).allTextContents();
    const [names = [], ...others] = await Promise.all(
      ['.label', '.status', 'td:last-child'].map(column),
    );
    return names.map((name, at) => [name, ...others.map((cells) => cells[at])].join(', '));
  };
  await page.getByText('Poland has failed once').waitFor();
  await page
    .getByLabel('Totals')
    .getByText(/^in 1[45]m/)
    .waitFor();
  await expectAccessible('swarm');
  expect(await rows()).toEqual([
    'Market research, Waiting, $1.000',
    'Market size and growth, Done, $0.100',
    'Subsidies by country, Waiting, $0.300',
    'Germany, Done, $0.100',
    'Poland, Retrying, $0.100',
    'Italy, Running, –',
    'Manufacturer profiles, Done, $0.300',
    'Nordic brands, Done, $0.100',
    'Asian brands, Done, $0.100',
    'Patent filings, Dead letter, $0.200',
    'Workflow continues, Not started, –',
  ]);

  await page.click('button:has-text("Retry now")');
  await page.getByText('Poland has failed twice').waitFor();
  await page.getByLabel('1/3 subtasks of Subsidies by country finished').click();
  await page.waitForURL(/fold=/);
  expect(await rows()).toHaveLength(8);
  await page.click('.waterfall a:text("Patent filings")');
  await page.getByText('Parent: Market research').waitFor();
  await page.click('.relatives >> text=EU heat pump market');
  await page.click('text=Cancel swarm…');
  await page.waitForURL(/cancel-swarm/);
  await expectAccessible('cancel');
  await page.click('button:has-text("Cancel swarm")');
  await page.waitForSelector('.pill:has-text("Canceled")');
  await world.n8n.api.recorded(1, { workflowId, status: 'error' });
  expect(errors).toEqual([]);
});

test('Retry failed tasks gives a suspended execution the result of a task that had failed', async () => {
  let release!: () => void;
  const released = new Promise<void>((resolve) => (release = resolve));
  world.provider.configure({
    faults: [{ kind: 'status', status: 400, tasks: ['Spain'] }],
    hold: ({ taskId }) => (taskId === 'Portugal' ? released : Promise.resolve()),
  });
  await publishAgent('Coasts', world.node.trigger('coasts'));
  const plan = parallel({ Spain: 'coasts', Portugal: 'coasts' });
  const { id: workflowId } = await publishAgent('Travel', webhook('swarm-retry'), plan);
  await startSwarm('swarm-retry', 'Iberian beaches');
  await page.getByText('Spain is a dead letter').waitFor();

  world.provider.configure({ faults: [] });
  await page.click('text=Retry failed tasks…');
  await page.click('button:has-text("Replay 1")');
  await page.getByText('1 of 1 replayed').waitFor();
  release();
  const [ended] = await world.n8n.api.recorded(1, { workflowId, status: 'success' });
  const [done, failed] = ended?.data?.resultData.runData[plan.name]?.[0]?.data?.main ?? [];
  expect(failed).toEqual([]);
  expect(done).toMatchObject(
    ['Spain', 'Portugal'].map((topic) => ({
      json: { data: { topic }, result: { text: expect.any(String) } },
    })),
  );
});
