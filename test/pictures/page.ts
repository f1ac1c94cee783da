import { join } from 'node:path';

import { brokerSchema } from '../../src/domain/settings';
import { RateLimits } from '../../src/rateLimiter/rateLimits';
import { type RedisClient, withRedis } from '../../src/redis/client';
import { startServer } from '../../src/server/server';
import { registeredQueues } from '../../src/queues/queues';
import { launchBrowser } from '../support/editor';
import type { SwarmWorld } from '../support/swarmWorld';
import { startConsumer, TestHost } from '../support/world';

const IMAGES = join(__dirname, '../../docs/images');
const LIMIT = 'openai:gpt-5-mini:0123456789ab';

const TITLES = ['Terms of delivery', 'Minutes of the board, October', 'Offer 2026-118'];

/** Counts of the last hour, so that the charts have something to show. */
async function writeHour(redis: RedisClient): Promise<void> {
  const { keys, client } = redis;
  const ids = new Map((await registeredQueues(redis)).map((one) => [one.queue, one.queueId]));
  for (let ago = 59; ago > 0; ago -= 1) {
    const at = Date.now() - ago * 60_000;
    const minute = Math.floor(at / 60_000);
    const wave = 30 + Math.round(10 * Math.sin(ago / 6)) + (ago % 5);
    const isBroken = ago < 12;
    const add = (key: string, counts: Record<string, number>) =>
      Promise.all(
        Object.entries(counts).map(([name, count]) =>
          client.hincrby(key, `${minute}:${name}`, count),
        ),
      );
    await add(keys.queueMinutes(ids.get('documents') ?? '', at), {
      done: isBroken ? 4 : wave,
      retried: isBroken ? wave : 1,
    });
    await add(keys.queueMinutes(ids.get('invoices') ?? '', at), { done: 5 + (ago % 3) });
    await add(keys.rateLimitMinutes(LIMIT, at), {
      granted: isBroken ? 40 : 9 * wave,
      'used:i': isBroken ? 20_000 : 4500 * wave,
    });
  }
}

/** The page of `agent-swarm serve`: the overview, dead letters by cause, and a task. */
export async function drawPage({ broker: { port }, redis, plain }: SwarmWorld): Promise<void> {
  const broker = brokerSchema.parse({ hosts: [{ host: '127.0.0.1', port }] });
  let count = 0;
  const host = new TestHost(() => {
    count += 1;
    const message =
      count % 20 === 0
        ? 'value too long for column "title"'
        : 'relation "summaries" does not exist';
    const error = { name: 'Error', message, node: 'Store Summary', httpStatus: 400 };
    return { kind: 'failed', error };
  });
  const retry = { ifRunFails: 'dead_letter' } as const;
  const workflow = { name: 'Summarise documents', id: 'documents' };
  const start = (queue: string, runs: TestHost) =>
    startConsumer({ broker, redis }, { queue, prefetch: 50, retry }, runs, { workflow });
  const consumers = await Promise.all([
    start('documents', host),
    start('invoices', new TestHost()),
  ]);
  for (let at = 0; at < 214; at += 1) {
    const data = { title: TITLES[at % TITLES.length] };
    const task = { task_id: `doc-${8800 + at}`, intent: 'summarise', tenant: 'acme', data };
    await plain.publish('documents', task);
  }
  await consumers[0].settled(214);
  await withRedis(redis, async (client) => {
    const limits = { minute: { requests: 500, total: 200_000 } };
    await new RateLimits(client).create(LIMIT, limits, { ifThere: 'update', skipWarmUp: true });
    await writeHour(client);
  });
  const server = await startServer({
    broker,
    redis,
    env: {},
    listen: { host: '127.0.0.1', port: 0 },
    log: () => undefined,
    page: { name: 'production', editorUrl: '', readOnly: false, logAct: () => undefined },
  });
  const browser = await launchBrowser();
  const page = await browser.newPage({ viewport: { width: 1160, height: 640 } });
  await page.goto(server.loginUrl ?? '');
  await page.fill('input[name=name]', 'ada');
  await page.click('text=Open');
  await page.waitForSelector('.verdict');
  const draw = (name: string) => page.screenshot({ path: join(IMAGES, `page-${name}.png`) });
  await draw('overview');
  await page.click('text=see and replay them');
  await page.waitForSelector('h1:text("Dead letters")');
  await draw('dead-letters');
  await page.click('text=doc-8800');
  await page.waitForSelector('h1:text("Task")');
  await page.click('text=Content');
  await draw('task');
  await browser.close();
  await server.close();
  for (const consumer of consumers) await consumer.close();
}
