import { reserveBudgets } from '../../../src/llm/spending/budgets';
import { DOLLAR } from '../../../src/base/domain/usage';
import { checkAlertsNow } from '../../../src/operations/monitoring/monitor';
import { ALERT_TYPES } from '../../../src/operations/monitoring/problems/catalog';
import { monitorSchema } from '../../../src/operations/monitoring/settings';
import { recordStartFailure } from '../../../src/engine/queues/startFailures';
import { withRedis, withRedisOf } from '../../../src/base/redis/client';
import { startServer } from '../../../src/server/server';
import { redisOf, runCli, serveCli } from '../../support/clients/cli';
import { askBudget, payFor } from '../../support/engine/costs';
import { useRateLimit } from '../../support/data/everyMetric';
import { startRedis } from '../../support/servers/redis';
import { useServers } from '../../support/engine/world';
import { ENV, login, unescaped } from '../../support/clients/dashboardVisitor';

const world = useServers();
const stops: (() => Promise<unknown>)[] = [];
afterEach(() => Promise.all(stops.splice(0).map((stop) => stop())));

const OF_QUEUES = /\b(tasks?|queue[sd]?|dead.letter\w*|replay|trigger|payloads?)\b/i;
const env = { ...ENV, RABBITMQ_URL: '' };
const print = async (...args: string[]) =>
  (await runCli([...args, ...redisOf(world)], { env })).out;

async function open(flags = redisOf(world)) {
  const { url, stop } = await serveCli(flags, env);
  stops.push(stop);
  return await login(url);
}

/** Returns what the overview, `top`, the doctor and the monitor say. */
async function reports(): Promise<string[]> {
  const settings = monitorSchema.parse({ watch: ALERT_TYPES });
  const { alerts } = await checkAlertsNow(settings, { redis: world.redis, broker: undefined });
  return [
    await (await open()).read(''),
    await print('top', '--once'),
    await print('doctor'),
    alerts.map(({ text, hint }) => `${text} ${hint}`).join(' '),
  ];
}

async function spend(): Promise<void> {
  for (const [tenant, cost] of Object.entries({ low: 1, near: 9, over: 10 })) {
    await payFor(world.redis, { tenant, cost });
    await askBudget(world.redis, { tenant, limit: 10 });
  }
  await useRateLimit(world, 'gpt');
}

test('with only Redis, every interface shows costs, budgets and rate limits, and none mentions tasks', async () => {
  await spend();
  const all = await reports();
  for (const text of all) {
    expect(text).toContain('is exhausted: $10.00 of $10.00');
    expect(text).not.toMatch(OF_QUEUES);
  }
  for (const text of all.slice(0, 3))
    for (const fact of ['$20.00', '$1.00 of $10.00', 'Blocked for']) expect(text).toContain(fact);
  await reserveBudgets(withRedisOf(world.redis), [{ name: 'w1', limit: DOLLAR }], 1, { maxMs: 0 });
  const metrics = await print('metrics');
  expect(metrics).toMatch(/budget_spent_dollars\{.*workflow_id="w1",period="day"\} 20\n/);
  expect(metrics).toMatch(/budget_exhausted\{.*\} 1\n/);
  expect(metrics).not.toContain('rabbitmq');
});

test('every link of a dashboard without RabbitMQ works, and the screens of tasks are refused with the remedy', async () => {
  await spend();
  const ada = await open();
  await ada.send('pause', { rate_limit: 'gpt' });
  const links = new Set(['healthz']);
  for (const path of ['', 'costs', 'costs?day=today', 'rate-limits', 'log'])
    for (const [, href = ''] of (await ada.html(path)).matchAll(/<a [^>]*href="([^"#]+)"/g))
      links.add(unescaped(href));
  expect(links.size).toBeGreaterThan(15);
  for (const path of links) {
    expect([path, (await ada.get(path)).status]).toEqual([path, 200]);
    expect(await ada.read(path)).not.toMatch(OF_QUEUES);
  }
  for (const path of ['tasks', 'task?key=a', 'swarms', 'dead-letters'])
    expect(await ada.read(path)).toContain('Set RABBITMQ_URL');
  for (const path of ['pause', 'act', 'cancel-all'])
    expect(await ada.refused(path, { queue: 'work' })).toEqual([
      404,
      expect.stringContaining('Set RABBITMQ_URL'),
    ]);
});

test('--intake and --management are refused without RabbitMQ', async () => {
  const listen = { host: '127.0.0.1', port: 0 };
  await expect(
    startServer({
      broker: undefined,
      redis: world.redis,
      listen,
      intake: {},
      env,
      log: () => undefined,
    }),
  ).rejects.toThrow('--intake needs RabbitMQ');
  const { error } = await runCli(['metrics', '--management', 'any', ...redisOf(world)]);
  expect(error).toContain('--rabbitmq is missing');
});

test('an unused key prefix is not called healthy', async () => {
  const [overview, , doctor] = await reports();
  for (const text of [overview, doctor]) expect(text).toContain(`prefix "${world.redis.prefix}"`);
  expect(overview).not.toContain('Everything works');
});

test('every interface reports a failed trigger without RabbitMQ, and the missing URL once Redis knows a queue', async () => {
  const failure = {
    ...{ workflow: { id: 'w', name: 'Worker' }, node: 'Trigger', queue: 'other' },
    ...{
      vhost: world.broker.vhost,
      reason: 'No login',
      hint: 'Fix it.',
      since: new Date().toISOString(),
    },
  };
  await withRedis(world.redis, (redis) => recordStartFailure(redis, 'w/1', failure));
  for (const text of await reports()) expect(text).toContain('No login');
  await world.consume({});
  for (const text of await reports())
    expect(text).toMatch(/RabbitMQ is not configured.*1 queue, "work".*RABBITMQ_URL.*No login/s);
  expect(await print('metrics')).toContain('source_up{source="rabbitmq"} 0');
});

test('an unusable RabbitMQ gets the advice to use only Redis, unless there are queues', async () => {
  const top = () => print('top', '--once', '--rabbitmq', world.vhostUrl.replace('@', 'wrong@'));
  expect(await top()).toContain('set only REDIS_URL');
  await world.consume({});
  expect(await top()).toContain('Queued tasks are kept');
});

test('the advice for a Redis that evicts, is full or is down does not mention tasks', async () => {
  const server = await startRedis({
    args: ['--maxmemory', '1', '--maxmemory-policy', 'volatile-lru'],
  });
  stops.push(() => server.stop());
  const flags = ['--redis', server.url];
  const { code, out } = await runCli(['doctor', ...flags]);
  expect([code, out]).toEqual([
    1,
    expect.stringMatching(/evicts recorded costs.*start again at \$0.*At 100%, LLM/s),
  ]);
  expect((await runCli(['top', '--once', ...flags])).out).toMatch(
    /CRITICAL Redis uses .*Raise maxmemory\./s,
  );
  await server.kill();
  const overview = await (await open(flags)).read('');
  expect(overview).toMatch(/Redis is unavailable.*LLM requests wait/);
  expect(out + overview).not.toMatch(OF_QUEUES);
});
