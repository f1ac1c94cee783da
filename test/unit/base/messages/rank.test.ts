import type { Delivery } from '../../../../src/base/domain/message';
import { rankOf, timeOfRank } from '../../../../src/base/messages/rank';
import { nextOrder, orderIn } from '../../../../src/base/messages/sendOrder';

const rankWith = (order: unknown, redelivered = false) =>
  rankOf({
    headers: { 'x-send-order': order },
    properties: {},
    redelivered,
  } as unknown as Delivery);

afterEach(() => {
  jest.restoreAllMocks();
});

test.each<[string, unknown, unknown]>([
  ['a counter', 9, 10],
  ['text with spaces or zeros', ' 009 ', '10'],
  ['bytes', Buffer.from('9'), Buffer.from('10')],
  ['seconds with a fraction', 1798684290.25, 1798684290.2501],
  ['whole seconds and a fraction', 1798684290, 1798684290.0001],
  ['nanoseconds', '1798684290250000001', '1798684290250000002'],
  ['times in different units', '1798684290250000', 1798684290251],
])('an order number ranks a message in every delivery: %s', (_name, earlier, later) => {
  expect(rankWith(later, true) > rankWith(earlier)).toBe(true);
  expect(rankWith(later, true)).toBe(rankWith(later));
});

test.each([1798684290.25, 1798684290250, '1798684290250999', '1798684290250999999'])(
  'the order number %s is read as a time',
  (order) => {
    expect(timeOfRank(rankWith(order))).toBe(1798684290250);
  },
);

test.each([-1, '', '1,5', true, {}, '1'.repeat(21)])('%j is no order number', (order) => {
  expect(orderIn({ 'x-send-order': order })).toBeUndefined();
});

test('order numbers keep growing when the clock is set back', () => {
  const before = nextOrder();
  jest.spyOn(Date, 'now').mockReturnValue(Date.now() - 60_000);
  expect(Number(nextOrder())).toBe(Number(before) + 1);
});
