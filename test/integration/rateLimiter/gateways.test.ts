import { rateLimitSchema } from '../../../src/domain/rateLimits';
import { nameAtGateway } from '../../../src/rateLimiter/gateways';
import { rateLimiterFor } from '../../../src/rateLimiter/waitForCapacity';
import { freePort } from '../../support/freePort';
import { worldForEachTest } from '../../support/world';

const world = worldForEachTest();
const AUTOMATIC = 'openai_compatible:m:0123456789ab';
const workflow = { id: 'w', name: 'Setup' };

const nameAt = (gateway: string) => nameAtGateway(world.redis, AUTOMATIC, gateway);

test('of gateways that are first used at the same time, one keeps the name and the others get their own', async () => {
  const names = await Promise.all(['a', 'b', 'c', 'a', 'b', 'c'].map(nameAt));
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

test('while Redis is unavailable, a gateway has the automatic name', async () => {
  const redis = { ...world.redis, port: await freePort() };
  expect(await nameAtGateway(redis, AUTOMATIC, 'a')).toBe(AUTOMATIC);
});
