import { rateLimitSchema } from '../../../../src/base/domain/rateLimits';
import { redisSchema } from '../../../../src/base/domain/settings';
import { nameAtGateway } from '../../../../src/llm/rateLimiter/gateways';
import { rateLimiterFor } from '../../../../src/llm/rateLimiter/waitForCapacity';
import { startFaultProxy } from '../../../support/network/faultProxy';
import { freePort } from '../../../support/process/freePort';
import { startRedis } from '../../../support/servers/redis';
import { eventually } from '../../../support/time/until';
import { useServers } from '../../../support/engine/world';

const world = useServers();
const AUTOMATIC = 'openai_compatible:m:0123456789ab';
const workflow = { id: 'w', name: 'Setup' };

const nameAt = (gateway: string, redis = world.redis) =>
  nameAtGateway(redis, AUTOMATIC, gateway, { limitMs: 3_600_000 });

function letAnHourPass(): void {
  const now = performance.now.bind(performance);
  jest.spyOn(performance, 'now').mockImplementation(() => now() + 3_600_000);
}
afterEach(() => jest.restoreAllMocks());

test('of gateways that are first used at the same time, one keeps the name and the others get their own', async () => {
  const names = await Promise.all(['a', 'b', 'c', 'a', 'b', 'c'].map((one) => nameAt(one)));
  expect(names.slice(3)).toEqual(names.slice(0, 3));
  expect(new Set(names).size).toBe(3);
  expect(names).toContain(AUTOMATIC);
  for (const name of names) expect(name).toMatch(/^openai_compatible:m:[0-9a-f]{12}$/);
});

test("a further gateway starts with the pause and the lasting limits, but not with a block or a node's limits", async () => {
  const { rateLimits } = rateLimiterFor(world.redis);
  const owner = { via: 'create_or_update', workflow, node: 'Set' } as const;
  await rateLimits.create(AUTOMATIC, { day: { requests: 7 } }, { ifThere: 'keep', owner });
  const model = { id: 'n', setup: 's', isTest: false, keepMs: 60_000 };
  const ofNode = rateLimitSchema.parse({ calls: 1 });
  await rateLimits.declare(AUTOMATIC, ofNode, { via: 'model', workflow, node: 'Model', model });
  await rateLimits.reserve(AUTOMATIC, { id: 'a' });
  await rateLimits.block(AUTOMATIC, 3_600_000);
  await rateLimits.setPaused(AUTOMATIC, 'pause');
  expect(await nameAt('first')).toBe(AUTOMATIC);
  const name = await nameAt('second');
  expect(await rateLimits.state(name)).toMatchObject({ paused: true, blockedMs: 0, calls: 0 });
  expect(await rateLimits.owners(name)).toMatchObject([
    { limits: { day: { requests: 7 } }, owner },
  ]);
});

test('a further gateway starts paused even if there are no limits to copy', async () => {
  const { rateLimits } = rateLimiterFor(world.redis);
  await rateLimits.create(AUTOMATIC, {}, { ifThere: 'keep', paused: true });
  await nameAt('first');
  expect(await rateLimits.state(await nameAt('second'))).toMatchObject({ paused: true });
});

test('after Redis has lost its data, a gateway gives up a name that another one has claimed', async () => {
  expect(await nameAt('first')).toBe(AUTOMATIC);
  await world.keys.clear();
  expect(await nameAt('second')).toBe(AUTOMATIC);
  letAnHourPass();
  expect(await nameAt('first')).not.toBe(AUTOMATIC);
});

describe('while Redis is unavailable', () => {
  const at = ({ port }: { port: number }) =>
    redisSchema.parse({ kind: 'standalone', host: '127.0.0.1', port });

  test("a new gateway waits for its name instead of taking another gateway's, and a known one keeps its name", async () => {
    const server = await startRedis();
    const proxy = await startFaultProxy(server);
    try {
      expect(await nameAt('first', at(server))).toBe(AUTOMATIC);
      proxy.halfOpen();
      const waiting = nameAt('second', at(proxy));
      await eventually(() => expect(proxy.accepted()).toBeGreaterThan(0));
      await proxy.open();
      proxy.cut();
      const name = await waiting;
      expect(name).not.toBe(AUTOMATIC);

      await server.kill();
      letAnHourPass();
      expect(await nameAt('second', at(proxy))).toBe(name);
    } finally {
      await Promise.all([proxy.stop(), server.stop()]);
    }
  });

  test.each([
    ['its time is up', { limitMs: 0 }],
    ['its request is stopped', { limitMs: Infinity, signal: AbortSignal.abort() }],
  ])('a new gateway stops waiting when %s', async (_when, wait) => {
    const redis = at({ port: await freePort() });
    expect(await nameAtGateway(redis, AUTOMATIC, 'a', wait)).toBe(AUTOMATIC);
  });
});
