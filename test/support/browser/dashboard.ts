import type { Browser, Page } from 'playwright-core';

import { brokerSchema } from '../../../src/base/domain/settings';
import { type Server, startServer } from '../../../src/server/server';
import { useSharedN8n } from '../n8n/useSharedN8n';
import { WAIT_LIMIT_MS } from '../time/waitLimit';
import { launchBrowser } from './editor';

/** Calls `useSharedN8n`, serves the dashboard of its queues, and logs in to it in a browser. */
export function useDashboard(options?: Parameters<typeof useSharedN8n>[0]) {
  let browser: Browser;
  let server: Server;
  let page: Page;
  /** The errors in the browser's console. */
  const errors: string[] = [];

  // Hooks run in order, so the dashboard closes before its vhost is deleted.
  afterAll(async () => {
    await browser?.close();
    await server?.close();
  });
  const world = useSharedN8n(options);
  beforeAll(async () => {
    const { vhost } = world.brokerDraft().data as { vhost: string };
    const hosts = [{ host: '127.0.0.1', port: world.broker.port }];
    browser = await launchBrowser();
    server = await startServer({
      broker: brokerSchema.parse({ hosts, vhost }),
      redis: world.redis,
      env: {},
      listen: { host: '127.0.0.1', port: 0 },
      page: { name: 'test', editorUrl: world.n8n.url, readOnly: false, logAct: () => undefined },
      log: () => undefined,
    });
    page = await browser.newPage();
    page.on('console', (message) => message.type() === 'error' && errors.push(message.text()));
    page.setDefaultTimeout(WAIT_LIMIT_MS);
    await page.goto(server.loginUrl ?? '');
    await page.fill('input[name=name]', 'ada');
    await page.press('input[name=name]', 'Enter');
  });
  return { world, errors, loggedIn: () => page };
}
