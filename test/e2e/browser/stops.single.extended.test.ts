import type { Page } from 'playwright-core';

import { useDashboard } from '../../support/browser/dashboard';

let release = (): void => undefined;
const slow = new Promise<number>((resolve) => (release = () => resolve(200)));

const { world, loggedIn } = useDashboard({
  witness: { answer: (key) => (key === 'research' ? slow : 200) },
});
const { node, line, send, reaches, runs } = world;
let page: Page;
beforeAll(() => void (page = loggedIn()));

const open = (path: string) => page.goto(new URL(path, page.url()).href);

test('Cancel task during the second attempt also stops the attempt that timed out', async () => {
  const research = { ...node.effect('research'), name: 'Research' };
  const trigger = node.trigger('slow', { taskTimeoutMinutes: 0.2 });
  const { id: workflowId } = await line('slow', [trigger, research, node.effect('mail')]);
  await send('slow', 'a');
  await world.witness.waitFor(() => runs('research') === 2);
  await open('task?queue=slow&key=a');
  await page.click('text=Cancel task…');
  await page.getByRole('button', { name: 'Cancel task', exact: true }).click();
  await page.getByText('The task was canceled.').waitFor();
  release();
  await world.n8n.api.recorded(2, { workflowId, status: 'canceled' });
  await reaches('slow', 'a', 'canceled');
  expect(runs('mail')).toBe(0);
});

test('Discard warns that an execution continues for the other task of its batch, and Cancel by ID then stops it', async () => {
  const options = { batchSize: 2, batchWaitMs: 30_000, maxWaitHours: 0.001 };
  const { id: workflowId } = await line('batch', [node.trigger('batch', options), node.wait()]);
  for (const key of ['a', 'b']) await send('batch', key);
  await world.plain.waitForDepth('batch.dead', 2);
  await open('task?queue=batch&key=a');
  await page.getByRole('link', { name: 'Discard' }).click();
  await page.locator('form[action=act] button').click();
  await page.getByText('The execution continues, because its batch has other tasks.').waitFor();
  await open('cancel-by-id?queue=batch');
  await page.fill('main input[name=key]', 'b');
  await page.getByRole('button', { name: 'Cancel task' }).click();
  await page.waitForURL(/\/tasks\?/);
  expect(await page.innerText('#notice')).toContain('ended, and its execution was stopped.');
  await world.n8n.api.recorded(1, { workflowId, status: 'canceled' });
});
