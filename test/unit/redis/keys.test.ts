import { Keys } from '../../../src/redis/keys';

test('one node of a Cluster has all costs of a day, because one script changes them', () => {
  const keys = new Keys('swarm');
  const tags = [...Object.values(keys.costs('2026-12-24')), keys.costTotals()].map(
    (key) => /\{(.*?)\}/.exec(key)?.[1],
  );
  expect(new Set(tags)).toEqual(new Set(['costs']));
});
