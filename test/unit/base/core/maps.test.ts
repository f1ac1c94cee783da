import { getOrInsert, memoize, perObject, setNewest } from '../../../../src/base/core/maps';

test.each([0, '', false, null])('getOrInsert keeps the stored value %p', (value) => {
  const map = new Map<string, unknown>();
  expect(getOrInsert(map, 'a', () => value)).toBe(value);
  expect(getOrInsert(map, 'a', () => 'other')).toBe(value);
});

test('memoize creates one value for each distinct list of arguments', () => {
  let created = 0;
  const idOf = memoize((_queue: string, _vhost?: string) => (created += 1));
  const ask = () => [idOf('a,b', 'c'), idOf('a', 'b,c'), idOf('a', ''), idOf('a', undefined)];
  expect(ask()).toEqual([1, 2, 3, 4]);
  expect(ask()).toEqual([1, 2, 3, 4]);
});

test('perObject tells equal objects apart', () => {
  const listOf = perObject(() => []);
  const key = {};
  expect(listOf(key)).toBe(listOf(key));
  expect(listOf({})).not.toBe(listOf(key));
});

test('setNewest evicts the entry that was set longest ago', () => {
  const map = new Map<string, number>();
  for (const key of ['a', 'b', 'a', 'c']) setNewest(map, key, 1, 2);
  expect([...map.keys()]).toEqual(['a', 'c']);
});
