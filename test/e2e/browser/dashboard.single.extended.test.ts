import axe from 'axe-core';
import type { Browser, BrowserContextOptions, Page } from 'playwright-core';

import { brokerSchema, type BrokerSettings } from '../../../src/base/domain/settings';
import { startServer, type Server } from '../../../src/server/server';
import { type Scene, startScene } from '../../support/engine/dashboardScene';
import { launchBrowser } from '../../support/browser/editor';
import { FAILED, SUCCEEDED } from '../../support/engine/groups';
import { OLD_RELEASE } from '../../support/releases/oldReleases';
import { draft, inTurn, publish } from '../../support/nodes/workflowNodes';
import { startConsumer, TestHost, type RunningConsumer } from '../../support/engine/world';
import { useSharedN8n } from '../../support/n8n/useSharedN8n';
import { WAIT_LIMIT_MS } from '../../support/time/waitLimit';

const MARKUP = ' <script>alert(1)</script>"\'><img src=x onerror=alert(1)>';
const PASSWORD = 'correct horse';
const API_KEY = 'the-right-key';

let broker: BrokerSettings;
let browser: Browser;
let server: Server;
const running: RunningConsumer[] = [];
/** Errors that the browser reported, such as CSP violations. */
const errors: string[] = [];

// Hooks run in order, so the dashboard closes before its vhost is deleted.
afterAll(async () => {
  await browser?.close();
  await server?.close();
});
const world = useSharedN8n({ provider: { apiKey: API_KEY } });
beforeAll(async () => {
  const { vhost } = world.brokerDraft().data as { vhost: string };
  broker = brokerSchema.parse({ hosts: [{ host: '127.0.0.1', port: world.broker.port }], vhost });
  browser = await launchBrowser();
  server = await startServer({
    ...{ broker, redis: world.redis, env: { AGENT_SWARM_PASSWORD: PASSWORD } },
    listen: { host: '127.0.0.1', port: 0 },
    page: { name: 'test', editorUrl: world.n8n.url, readOnly: false, logAct: () => undefined },
    log: () => undefined,
  });
});
afterEach(async () => {
  for (const context of browser.contexts()) await context.close();
  for (const consumer of running.splice(0)) await consumer.close();
  expect(errors.splice(0)).toEqual([]);
});

/** Logs in to the dashboard in a new browser context, and opens `path`. */
async function open(path = './', options: BrowserContextOptions = {}): Promise<Page> {
  const context = await browser.newContext({ baseURL: `${server.url}/`, ...options });
  context.setDefaultTimeout(WAIT_LIMIT_MS);
  const page = await context.newPage();
  const report = (text: string) => void errors.push(text);
  page.on('dialog', (dialog) => report(`dialog ${dialog.message()}`));
  page.on('pageerror', (error) => report(String(error)));
  page.on('console', (message) => message.type() === 'error' && report(message.text()));
  await page.goto(path);
  await page.getByLabel('Your name').fill('ada');
  await page.getByLabel('Password').fill(PASSWORD);
  await page.click('text=Open dashboard');
  await page.waitForURL(path);
  return page;
}

/**
 * Lists the elements that overflow horizontally. Cards are checked individually: they clip their content, so their
 * overflow does not widen the document.
 */
const overflowing = (page: Page) =>
  page.evaluate<string[]>(
    `[...document.querySelectorAll('html, .card')].filter((one) => one.scrollWidth > one.clientWidth + 1).map((one) => one.innerText.slice(0, 40))`,
  );

async function consume(queue: string, host: TestHost): Promise<RunningConsumer> {
  const consumer = await startConsumer(
    { broker, redis: world.redis },
    { queue, prefetch: 50 },
    host,
  );
  running.push(consumer);
  return consumer;
}

const send = (queue: string, name: string, count: number) =>
  Promise.all(
    Array.from({ length: count }, (_, at) =>
      world.plain.publish(queue, {
        task_id: `${name}-${at}`,
        intent: 'x',
        data: { subject: `Mail ${at}` },
      }),
    ),
  );

test.each([
  ['a few tasks wait for their retry', 4, /The last \d+ attempts in/, 'Fix the credential in n8n'],
  // Ten failures make an outage. An eleventh task would become its trial, and end it without Retry now.
  ['the failures amount to an outage', 10, /keep failing/, 'correct the credential "mails-10"'],
])(
  'after a wrong API key is fixed, Retry now finishes all tasks when %s',
  async (_when, count, title, advice) => {
    const { node, n8n, provider } = world;
    const queue = `mails-${count}`;
    const withKey = (apiKey: string) => ({
      name: queue,
      type: 'openAiApi',
      data: { apiKey, url: provider.url },
    });
    const credential = await n8n.api.createCredential(withKey('wrong'));
    // Without Retry now, the tasks would wait for up to a day.
    const nodes = [
      node.trigger(queue, { initialBackoffSeconds: 86_400, maxBackoffMinutes: 1440 }),
      node.chain(),
      node.model(credential),
    ];
    await publish(
      n8n,
      draft(queue, nodes, [
        ...inTurn('Trigger', 'Chain'),
        { from: 'Model', to: 'Chain', as: 'ai_languageModel' },
      ]),
    );
    await send(queue, queue, count);

    const page = await open();
    const problem = page.locator('.problem', { hasText: title });
    const retrying = page.locator('tr', { hasText: queue }).locator('[data-title=Retrying]');
    await retrying.getByText(String(count)).waitFor();
    expect(await problem.innerText()).toMatch(new RegExp(`401.*${advice}`, 's'));
    const execution = await problem.getByRole('link', { name: 'Execution' }).getAttribute('href');
    expect((await n8n.api.executionEnd(execution?.split('/').at(-1) ?? '')).status).toBe('error');

    await n8n.api.rest('PATCH', `/credentials/${credential.id}`, withKey(API_KEY));
    const answered = () =>
      provider.calls.filter(({ status, taskId }) => status === 200 && taskId?.startsWith(queue));
    await page.getByRole('button', { name: 'Retry now' }).click();
    await page.getByRole('link', { name: 'Tasks', exact: true }).click();
    await page.locator('.tabs').getByText('Done').click();
    await page.waitForURL(/state=done/);
    await page.selectOption('[name=queue]', queue);
    await page.click('text=Apply');
    await page.waitForURL(/queue=/);
    await page.getByText(`1–${count} of ${count}`).waitFor();
    expect(answered()).toHaveLength(count);

    await page.waitForLoadState();
    await page.keyboard.type(`/${queue}-0\n`);
    await page.getByRole('heading', { name: 'Mail 0' }).waitFor();
    expect(await page.innerText('main')).toMatch(
      /401.*Succeeded.*"subject": "Mail 0".*Result.*"text"/s,
    );
    await page.goto('./');
    await page.getByText('Everything works').waitFor();
    // Check for overflow while a cost such as $0.000060, the widest figure, is displayed.
    expect(await overflowing(page)).toEqual([]);
  },
);

test('a user can inspect and replay dead letters with the keyboard alone', async () => {
  let end = FAILED;
  const { settled, host } = await consume('pages', new TestHost(() => end));
  await send('pages', 'page', 5);
  await settled(5);
  const page = await open();
  await page
    .getByText('Queue "pages" has 5 dead letters. HTTP 404: there is no such page')
    .waitFor();
  end = SUCCEEDED;
  const activate = async (text: string) => {
    const target = page.getByText(text, { exact: true }).first();
    await target.waitFor();
    const isFocused = async () => (await target.and(page.locator(':focus')).count()) === 1;
    for (let tabs = 0; tabs < 40 && !(await isFocused()); tabs += 1)
      await page.keyboard.press('Tab');
    expect([text, await isFocused()]).toEqual([text, true]);
    await page.keyboard.press('Enter');
  };
  for (const text of [
    'View dead letters',
    'Replay…',
    'Try one first',
    'Replay the others…',
    'Replay 4',
  ])
    await activate(text);
  await page.getByText('Current state: 4 done').waitFor();
  await settled(10);
  expect(host.runs).toHaveLength(10);
  await page.goto('./');
  await page.getByText('Everything works').waitFor();
});

test('live updates do not interrupt a user who is typing or selecting rows', async () => {
  const { host, settled } = await consume('live', new TestHost(() => undefined));
  const page = await open('tasks?state=running&queue=live');
  const filter = page.getByPlaceholder('Filter by name');
  await filter.fill('half a wo');
  await send('live', 'live', 3);
  await page.getByText('1–3 of 3').waitFor();
  await page.keyboard.type('rd');
  expect(await filter.inputValue()).toBe('half a word');

  await page.getByLabel('Select all 3').check();
  await page.getByLabel('Select live-1').uncheck();
  expect(await page.innerText('#live')).toContain('Updates paused');
  await page.click('text=Cancel selected…');
  await page.getByRole('button', { name: 'Cancel 2 tasks' }).click();
  await page.getByText('Canceled 2 tasks.').waitFor();
  expect(await page.locator('tbody th a').allInnerTexts()).toEqual(['live-1']);
  for (const run of host.runs) run.end(SUCCEEDED);
  await settled(3);
  await page.getByText('No running tasks').waitFor();
  expect(await page.innerText('#notice')).toContain('Canceled 2 tasks.');

  page.removeAllListeners('console');
  await page.context().setOffline(true);
  await page.getByText('Update failed').waitFor();
  await page.context().setOffline(false);
  await page.locator('#live').getByText('Live').waitFor();
});

describe('every dashboard screen, with HTML in names and errors', () => {
  let scene: Scene;
  beforeAll(async () => {
    scene = await startScene({ ...world, broker }, { text: MARKUP });
  });
  afterAll(() => scene?.stop());

  test('mentions no earlier release or node version', async () => {
    const page = await open('./');
    const lines: string[] = [];
    for (const path of Object.values(scene.screens)) {
      await page.goto(path);
      lines.push(...(await page.locator('body').innerText()).split('\n'));
    }
    expect(lines.filter((line) => OLD_RELEASE.test(line))).toEqual([]);
  });

  test.each([
    ['light', 1440],
    ['dark', 1024],
    ['light', 320],
  ] as const)(
    'passes the axe accessibility checks in %s mode and fits a width of %i px',
    async (colorScheme, width) => {
      const page = await open('./', { colorScheme, viewport: { width, height: 900 } });
      const found: unknown[] = [];
      for (const path of [...Object.values(scene.screens), 'login']) {
        await page.goto(path);
        // Pause live updates first, so that the page does not change while axe examines it.
        const script = `document.getElementById('live')?.click(); ${axe.source}; axe.run({ resultTypes: ['violations'] })`;
        const { violations } = await page.evaluate<axe.AxeResults>(script);
        found.push(...violations.map(({ id, nodes }) => [path, id, nodes[0]?.html]));
        found.push(...(await overflowing(page)).map((text) => [path, 'overflow', text]));
      }
      expect(found).toEqual([]);
    },
  );

  test('shows tasks and lets a user cancel them with JavaScript disabled', async () => {
    const page = await open('tasks?state=waiting', { javaScriptEnabled: false });
    await page.getByLabel('Select Approve: Terms of delivery').check();
    await page.click('text=Cancel selected…');
    await page.getByRole('button', { name: 'Cancel 1 task' }).click();
    await page.getByText('Canceled 1 task.').waitFor();
    await page.goto(scene.screens['task-retrying'] ?? '');
    expect(await page.innerText('h1')).toContain('Refund for order 88213 <script>');
    await page.click('text=Cancel task…');
    await page.getByRole('button', { name: 'Cancel task', exact: true }).click();
    await page.getByText('The task was canceled.').waitFor();
  });

  test('records the actions of its buttons in the audit log', async () => {
    const page = await open('./', { viewport: { width: 1440, height: 900 } });
    const press = async (path: string, button: string, notice: string) => {
      await page.goto(path);
      // The overview folds its list after four problems, and their number varies between runs.
      await page.evaluate(`document.querySelector('#problems details')?.setAttribute('open', '')`);
      await page.locator(`${button}:visible`).first().click();
      await page.getByText(notice).first().waitFor();
    };
    const form = (action: string, value: string) =>
      `form[action="${action}"]:has([value^="${value}"]) button`;
    await press('./', form('pause', 'documents'), 'Paused on 1 of 1 trigger.');
    await press('./', form('resume', 'documents'), 'Queue "documents" resumed.');
    await press('./', form('retry-queue', 'support-replies'), 'Retrying');
    await press('rate-limits', form('pause', 'openai'), 'You paused rate limit');
    await press(
      scene.screens['remove-limits'] ?? '',
      form('remove-limits', 'openai'),
      'You removed',
    );
    await press(scene.screens.replay ?? '', 'button[name="count"]', 'Done:');
    await press(
      `cancel-${scene.screens.swarm}`,
      'form[action="cancel-swarm"] button',
      'was canceled',
    );
    await page.goto('log');
    expect((await page.locator('tbody b').allInnerTexts()).slice(0, 7)).toEqual([
      ...['cancel swarm', 'replay', 'remove limits', 'pause rate limit'],
      ...['retry now', 'resume', 'pause'],
    ]);
    expect(await page.innerText('tbody')).not.toContain('status: started');
  });
});
