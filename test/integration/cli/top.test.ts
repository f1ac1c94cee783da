import type { agentSwarm } from '../../../src/cli/program';
import { RateLimits } from '../../../src/rateLimiter/rateLimits';
import type { Snapshot } from '../../../src/monitoring/snapshot';
import { withRedis } from '../../../src/redis/client';
import { redisOf, runCli } from '../../support/cli';
import { freePort } from '../../support/freePort';
import { worldForEachTest } from '../../support/world';

const world = worldForEachTest();

const top = (flags: readonly string[], more: Partial<Parameters<typeof agentSwarm>[0]> = {}) =>
  runCli(['top', ...redisOf(world), ...flags], { env: { RABBITMQ_URL: world.vhostUrl }, ...more });

const row = (screen: string, name: string): string[] =>
  screen
    .split('\n')
    .find((line) => line.startsWith(name))
    ?.trim()
    .split(/ {2,}/) ?? [];

test('--once prints one snapshot, as text or as JSON', async () => {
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
  expect(row(out, 'documents')).toEqual([
    'documents',
    '0',
    '-',
    '1',
    '-',
    '-',
    '-',
    '0',
    '0s',
    expect.stringMatching(/^[01]$/),
    '0',
  ]);
  expect(row(out, 'gpt')).toEqual(['gpt', '0', '0', '0/500', '0/90000', '-', 'paused']);
  const look = async () => JSON.parse((await top(['--once', '--json'])).out) as Snapshot;
  // Counts are written once a second.
  let json = await look();
  while (json.queues[0]?.counts.received !== 1) json = await look();
  expect(json).toMatchObject({
    queues: [{ queue: 'documents', ready: 0, consumers: 1, counts: { received: 1, done: 1 } }],
    rateLimits: [{ name: 'gpt', state: { paused: true } }],
  });
  // Only figures, not the settings of the triggers.
  expect(json.sources).toEqual({ redis: { ok: true }, rabbitmq: { ok: true } });
  expect(json.queues[0]).not.toHaveProperty('consumer');
});

test('the screen shows rates, and names a server that is unavailable', async () => {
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
      if (Number(row(screen, 'documents')[5]) > 0) stop.abort();
    },
  });
  expect(row(screens[0] ?? '', 'documents')[5]).toBe('-');
  const address = `127.0.0.1:${await freePort()}`;
  const vhost = encodeURIComponent(world.broker.vhost);
  const away = await top(['--once', '--rabbitmq', `amqp://${address}/${vhost}`]);
  expect(away.out).toContain('rabbitmq UNAVAILABLE');
  expect(away.out).toContain(address);
  expect(row(away.out, 'documents')).toEqual([
    'documents',
    '-',
    '-',
    '-',
    '-',
    '-',
    '-',
    '-',
    '-',
    expect.stringMatching(/^\d+$/),
    '0',
  ]);
});
