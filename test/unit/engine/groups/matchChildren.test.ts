import * as fc from 'fast-check';

import { matchContents } from '../../../../src/engine/groups/matchChildren';

const contents = fc.array(fc.constantFrom('a', 'b', 'c', 'd'));
const countIn = (all: readonly unknown[], content: string) =>
  all.filter((one) => one === content).length;

test("no row gets another row's child or shares one, and no matching child is left over", async () => {
  await fc.assert(
    fc.property(contents, contents, (sent, current) => {
      const pairs = [...matchContents(sent, current).entries()].filter(
        ([, at]) => at !== undefined,
      );
      expect(pairs.map(([, at = 0]) => current[at])).toEqual(pairs.map(([index]) => sent[index]));
      expect(new Set(pairs.map(([, at]) => at)).size).toBe(pairs.length);
      const possible = [...new Set(sent)].map((one) =>
        Math.min(countIn(sent, one), countIn(current, one)),
      );
      expect(pairs).toHaveLength(possible.reduce((sum, count) => sum + count, 0));
    }),
  );
});

test('identical rows keep the order of their children', () => {
  expect(matchContents(['a', 'b', 'a'], ['b', 'a', 'a', 'a'])).toEqual([1, 0, 2]);
});

test('a child that release 1.3.0 has registered without its content matches no row', () => {
  expect(matchContents([undefined, 'a'], ['a', 'b'])).toEqual([undefined, 0]);
});
