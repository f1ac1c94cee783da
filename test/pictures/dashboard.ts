import { join } from 'node:path';

import { closeIdlePublishers } from '../../src/rabbitmq/publisher';
import { closeIdleRedisClients } from '../../src/redis/client';
import { startServer } from '../../src/server/server';
import { settingsFor } from '../bench/shared/benchmark';
import { startScene } from '../support/dashboardScene';
import { launchBrowser } from '../support/editor';
import { startOwning } from '../support/owned';
import { connectPlainBroker } from '../support/plainRabbitmq';
import { startRabbitMq } from '../support/rabbitMq';
import { startRedis } from '../support/redis';

const IMAGES = join(__dirname, '../../docs/images');
const SCREENS = ['swarm', 'overview', 'tasks-retrying', 'task', 'costs'];

/** Captures the screenshots for docs/reference/operations/dashboard.md. */
export async function drawDashboard(): Promise<void> {
  const running = await startOwning(async ({ own, onStop, stop }) => {
    const [rabbit, redisServer] = await Promise.all([own(startRabbitMq()), own(startRedis())]);
    const servers = settingsFor({ rabbit, redisServer });
    const plain = await connectPlainBroker(rabbit.url, rabbit.node);
    for (const close of [closeIdlePublishers, closeIdleRedisClients, () => plain.close()])
      onStop(close);
    const server = await startServer({
      ...servers,
      env: {},
      listen: { host: '127.0.0.1', port: 0 },
      log: () => undefined,
      page: {
        name: 'production',
        editorUrl: 'https://n8n.example.com',
        readOnly: false,
        logAct: () => undefined,
      },
    });
    onStop(() => server.close());
    const browser = await launchBrowser();
    onStop(() => browser.close());
    const { screens } = await own(startScene({ ...servers, plain }, { paceMs: 8000 }));
    const page = await browser.newPage({
      baseURL: server.url,
      viewport: { width: 1440, height: 800 },
    });
    await page.goto(server.loginUrl ?? '');
    await page.getByLabel('Your name').fill('operator');
    await page.getByText('Open dashboard').click();
    await page.waitForSelector('#queues');
    for (const name of SCREENS) {
      await page.setViewportSize({ width: 1440, height: 800 });
      await page.goto(screens[name] ?? '');
      // Resize the viewport to the page height, because the sidebar is only as tall as the viewport.
      await page.setViewportSize({
        width: 1440,
        height: await page.evaluate<number>('document.body.scrollHeight'),
      });
      await page.screenshot({ path: join(IMAGES, `dashboard-${name}.png`) });
    }
    return { stop };
  });
  await running.stop();
}
