import type { ModelOwner } from '../../../src/domain/limitOwners';
import { type RateLimitOptions, rateLimitSchema } from '../../../src/domain/rateLimits';
import type { RateLimits } from '../../../src/rateLimiter/rateLimits';
import { SimulatedTime } from '../../support/simulatedTime';

// Which limits apply after any sequence of changes is tested in `model.test.ts`, with `ownersModel.ts`.

const NAME = 'gpt';

let time: SimulatedTime;
let rateLimits: RateLimits;
beforeEach(async () => {
  time = await SimulatedTime.open();
  rateLimits = time.rateLimits();
});
afterEach(() => time.close());

const ownerNamed = (node: string): ModelOwner => ({
  via: 'model',
  workflow: { name: 'Support' },
  node,
  model: { id: 'node', setup: 'first', isTest: false, keepMs: 60_000 },
});

/** Makes a request as a model node does. */
async function request(id: string, limits: RateLimitOptions, owner = ownerNamed('Model')) {
  await rateLimits.declare(NAME, rateLimitSchema.parse(limits), owner);
  return await rateLimits.reserveOrCreate(NAME, { id }, limits, owner);
}

test('the limits with which a node created a rate limit end when the node moves to another', async () => {
  await request('a', { calls: 1 });
  const { model, ...owner } = ownerNamed('Model');
  await rateLimits.declare('other', undefined, { ...owner, model: { ...model, setup: 'edited' } });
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
  const owner = ownerNamed(`🙂 \\ud83d ${'🙂'.slice(0, 1)}`);
  expect(await request('a', { calls: 1 }, owner)).toMatchObject({ kind: 'granted' });
  expect(await rateLimits.owners(NAME)).toMatchObject([{ owner: { node: '🙂 \\ud83d �' } }]);
});
