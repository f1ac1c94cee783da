import type { agentSwarm } from '../../../src/cli/program';
import { RateLimits } from '../../../src/llm/rateLimiter/rateLimits';
import type { Snapshot } from '../../../src/operations/monitoring/snapshot';
import { withRedis } from '../../../src/base/redis/client';
import { startServer } from '../../../src/server/server';
import { redisOf, runCli } from '../../support/clients/cli';
import { failure } from '../../support/engine/failingRuns';
import { freePort } from '../../support/process/freePort';
import { eventually, until } from '../../support/time/until';
import { TestHost, useServers } from '../../support/engine/world';
import { ENV, login } from '../../support/clients/dashboardVisitor';

const world = useServers();

const top = (flags: readonly string[], more: Partial<Parameters<typeof agentSwarm>[0]> = {}) =>
  runCli(['top', ...redisOf(world), ...flags], { env: { RABBITMQ_URL: world.vhostUrl }, ...more });

const row = (screen: string, name: string): string[] =>
  screen
    .split('\n')
    .find((line) => line.startsWith(name))
    ?.trim()
    .split(/ {2,}/) ?? [];

const cells = (screen: string, queue: string) =>
  Object.fromEntries(row(screen, 'QUEUE').map((title, at) => [title, row(screen, queue)[at]]));

test('top --once prints a single snapshot, as text or as JSON', async () => {
  const { settled } = await world.consume({ queue: 'documents' });
  await world.plain.publish('documents', { task_id: 'a', intent: 'x' });
  await settled(1);
  await withRedis(world.redis, async (redis) => {
    const rateLimits = new RateLimits(redis);
    const limits = { minute: { requests: 500, total: 90_000 }, adaptive: null };
    await rateLimits.create('gpt', limits, { ifThere: 'update', skipWarmUp: true });
    await rateLimits.setPaused('gpt', 'pause');
  });
  const { code, out } = await top(['--once']);
  expect(code).toBe(0);
  expect(out).toMatch(
    /^agent-swarm top {2}\S+Z {2}redis ok, rabbitmq ok, management not configured$/m,
  );
  expect(cells(out, 'documents')).toMatchObject({
    STATUS: 'Healthy',
    CONSUMERS: '1',
    OLDEST: '0s',
  });
  expect(row(out, 'gpt')).toEqual(['gpt', 'Paused', '0', '0', '0/500', '0/90000', '-']);
  const look = async () => JSON.parse((await top(['--once', '--json'])).out) as Snapshot;
  // Poll, because consumers flush their counters only once a second.
  await eventually(async () => expect((await look()).queues[0]?.counts.received).toBe(1));
  const json = await look();
  expect(json).toMatchObject({
    queues: [{ queue: 'documents', ready: 0, consumers: 1, counts: { received: 1, done: 1 } }],
    rateLimits: [{ name: 'gpt', state: { paused: true } }],
  });
  // The JSON output contains statistics only, not the trigger settings.
  expect(json.sources).toEqual({ redis: { ok: true }, rabbitmq: { ok: true } });
  expect(json.queues[0]).not.toHaveProperty('consumer');
});

test('top shows throughput after a refresh, and reports an unavailable server with its address', async () => {
  await world.consume({ queue: 'documents' });
  const screens: string[] = [];
  const stop = new AbortController();
  await top(['--every', '0.5'], {
    stop: () => stop.signal,
    draw(screen) {
      screens.push(screen);
      if (screens.length === 1) {
        void world.plain.publish('documents', { task_id: 'a', intent: 'x' });
      }
      if (Number(cells(screen, 'documents')['DONE/s']) > 0) stop.abort();
    },
  });
  expect(screens[0]).not.toContain('DONE/s');
  const address = `127.0.0.1:${await freePort()}`;
  const vhost = encodeURIComponent(world.broker.vhost);
  const away = await top(['--once', '--rabbitmq', `amqp://${address}/${vhost}`]);
  expect(away.out).toContain('rabbitmq UNAVAILABLE');
  expect(away.out).toContain(address);
  expect(cells(away.out, 'documents')).toMatchObject({
    STATUS: 'Unknown',
    QUEUED: '-',
    RETRYING: '0',
    'DEAD LETTERS': '-',
  });
});

test('top, doctor and the dashboard show the same counts for a busy, failing queue without the management API', async () => {
  const failed = failure({ message: 'no such field', retryAfterMs: 600_000 });
  const host = new TestHost(([item]) => (item?.intent === 'fail' ? failed : undefined));
  const { settled } = await world.consume({ prefetch: 2, retry: { baseMs: 600_000 } }, host);
  const send = async (intent: string, count: number) => {
    for (let at = 0; at < count; at += 1)
      await world.plain.publish('work', { task_id: `${intent} ${at}`, intent });
  };
  await send('fail', 3);
  await settled(3);
  await send('run', 7);
  const failing = 'The last 3 attempts in "work" failed. Last error: no such field.';
  const [head, values] = [
    'Status Queued Running Retrying Waiting Dead letters Done (last hour)',
    'Failing 5 2 3 0 0 0',
  ];
  const screen = await until('the counts', async () => {
    const { out } = await top(['--once']);
    return out.includes(failing) && row(out, 'work').join(' ').includes(values) && out;
  });
  expect(row(screen, 'QUEUE').join(' ')).toContain(head.toUpperCase());
  expect(JSON.parse((await top(['--once', '--json'])).out)).toMatchObject({
    queues: [{ status: 'Failing', tasks: { queued: 5, running: 2, retrying: 3 } }],
  });

  const { out } = await runCli(['doctor', '--rabbitmq', world.vhostUrl, ...redisOf(world)]);
  expect(out).toContain(`WARNING  queue_failing: ${failing}`);
  expect(out).toContain(
    'Queued 5, Running 2, Retrying 3, Waiting 0, Dead letters 0, Done (last hour) 0.',
  );

  const server = await startServer({
    ...{ broker: world.broker, redis: world.redis, env: ENV, log: () => undefined },
    listen: { host: '127.0.0.1', port: 0 },
    page: { name: '', editorUrl: '', readOnly: false, logAct: () => undefined },
  });
  const overview = await login(server.url)
    .then(({ read }) => read(''))
    .finally(() => server.close());
  expect(overview).toContain(head);
  expect(overview).toContain(values);
});
