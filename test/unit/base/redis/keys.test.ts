import { Keys } from '../../../../src/base/redis/keys';

test("a day's cost keys share one Redis Cluster hash tag, so that a single script can update them", () => {
  const keys = new Keys('swarm');
  const tags = [...Object.values(keys.costs('2026-12-24')), keys.costTotals()].map(
    (key) => /\{(.*?)\}/.exec(key)?.[1],
  );
  expect(new Set(tags)).toEqual(new Set(['costs']));
});

test('no two tenants share a Redis key, even with names that resemble key suffixes or hashes', () => {
  const keys = new Keys('swarm');
  const long = 'x'.repeat(300);
  const hashed = keys.tenant('q', long).permits.split(':').at(-1) ?? '';
  const names = ['a', 'a:starts', 'a:waiting', 'a%3Astarts', 'a:starts:waiting', '{a}', long];
  const tenants = [...names, hashed, `${hashed}:starts`, `%${hashed}`];
  const all = tenants.flatMap((tenant) => Object.values(keys.tenant('q', tenant)));
  expect(new Set(all).size).toBe(3 * tenants.length);
});
