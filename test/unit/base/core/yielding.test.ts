import { sha256, sha256OfList } from '../../../../src/base/core/sha256';
import { mapYielding } from '../../../../src/base/core/yielding';

afterEach(() => jest.restoreAllMocks());

test('other work runs between the time slices of a long list, and not after each item', async () => {
  let now = 0;
  jest.spyOn(performance, 'now').mockImplementation(() => now);
  const order: unknown[] = [];
  setImmediate(() => order.push('other'));
  const doubled = await mapYielding([1, 2, 3, 4], (number) => {
    now += 8;
    order.push(number);
    return 2 * number;
  });
  expect(order).toEqual([1, 2, 3, 'other', 4]);
  expect(doubled).toEqual([2, 4, 6, 8]);
});

test.each([[[]], [[{}]], [[{ a: 'é😀', none: undefined }, { b: [1, null] }, {}]]])(
  'the hash of the list %j is that of its JSON, which earlier releases have stored',
  async (list) => {
    expect(await sha256OfList(list)).toBe(sha256(JSON.stringify(list)));
  },
);
