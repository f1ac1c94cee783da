import { setImmediate } from 'node:timers/promises';

import { type RateLimitOptions, rateLimitSchema } from '../../../../src/base/domain/rateLimits';
import type { ModelNode, ModelOwner } from '../../../../src/llm/rateLimiter/limitOwners';
import type { RateLimits } from '../../../../src/llm/rateLimiter/rateLimits';
import { SimulatedTime } from '../../../support/time/simulatedTime';

// Which limits apply after any sequence of changes is tested in test/model/rateLimits.

const NAME = 'gpt';

let time: SimulatedTime;
let rateLimits: RateLimits;
beforeEach(async () => {
  time = await SimulatedTime.open();
  rateLimits = time.rateLimits();
});
afterEach(() => time.close());

const ownerWith = (model: Partial<ModelNode> = {}): ModelOwner => ({
  via: 'model',
  workflow: { name: 'Support' },
  node: 'Model',
  model: { id: 'node', setup: 'first', isTest: false, keepMs: 60_000, ...model },
});

/** Makes a request as a model node does. */
async function request(id: string, limits: RateLimitOptions, owner = ownerWith()) {
  await rateLimits.declare(NAME, rateLimitSchema.parse(limits), owner);
  return await rateLimits.reserveOrCreate(NAME, { id }, limits, owner);
}

test('the limits of a node that is edited twice within seconds end when it moves to another rate limit', async () => {
  await request('a', { calls: 5 });
  await request('b', { calls: 5 }, ownerWith({ setup: 'second' }));
  await rateLimits.declare('other', undefined, ownerWith({ setup: 'third' }));
  expect(await rateLimits.owners(NAME)).toEqual([]);
});

test("a node's limits apply to its first request, even if another request creates the rate limit", async () => {
  await rateLimits.declare(NAME, rateLimitSchema.parse({ day: { input: 10 } }), ownerWith());
  const result = await rateLimits.reserveOrCreate(NAME, { id: 'a', input: 11 }, {});
  expect(result).toMatchObject({ kind: 'oversized' });
});

test("a node's limits end even if it drops them while they are on their way to Redis", async () => {
  await request('a', { calls: 5 });
  const sent = rateLimits.declare(NAME, rateLimitSchema.parse({ calls: 6 }), ownerWith());
  const reserved = rateLimits.reserve(NAME, { id: 'b' });
  // Reservations are sent at the end of the event loop turn.
  await setImmediate();
  await Promise.all([sent, reserved, rateLimits.declare(NAME, undefined, ownerWith())]);
  await rateLimits.reserve(NAME, { id: 'c' });
  expect(await rateLimits.owners(NAME)).toEqual([]);
});

test('what was learned from a 429 is kept while the limits stay the same, and forgotten when they change', async () => {
  await rateLimits.create(NAME, {}, { ifThere: 'keep' });
  await request('a', { minute: { requests: 100 } });
  await rateLimits.block(NAME, 1000, 'a');
  time.now += 20_000;
  expect(await request('b', { minute: { requests: 100 } })).toMatchObject({
    constraint: 'adaptive',
  });
  expect(await request('b', { minute: { requests: 200 } })).toMatchObject({ kind: 'granted' });
});

test("a node's name may end in half an emoji, which Redis cannot parse as JSON", async () => {
  const owner = { ...ownerWith(), node: `🙂 \\ud83d ${'🙂'.slice(0, 1)}` };
  expect(await request('a', { calls: 1 }, owner)).toMatchObject({ kind: 'granted' });
  expect(await rateLimits.owners(NAME)).toMatchObject([{ owner: { node: '🙂 \\ud83d �' } }]);
});
