import { isRouted, matchesBinding } from '../../../../src/base/rabbitmq/routing';

test.each([
  ['topic', '#', '', true],
  ['topic', '*', '', false],
  ['topic', 'a.#', 'a', true],
  ['topic', 'a.*', 'a', false],
  ['topic', 'a.*', 'a.b.c', false],
  ['topic', '#.b.*', 'b.b.b.c', true],
  ['topic', 'x.#', 'a.x', false],
  ['direct', '#', 'a', false],
  ['direct', 'a', 'a', true],
  ['fanout', 'a', 'b', true],
] as const)(
  'bindings follow the matching rules of a %s exchange (binding "%s", routing key "%s", match: %s)',
  (type, pattern, key, expected) => {
    expect(matchesBinding(type, pattern, key)).toBe(expected);
  },
);

test.each([
  [{ kind: 'invoice', pages: 3 }, true],
  [{ kind: 'invoice', pages: 4 }, false],
  [{ 'x-match': 'any', kind: 'invoice', pages: 4 }, true],
  [{ 'x-match': 'any', kind: 'letter' }, false],
  [{ 'x-match': 'all', 'x-region': 'eu' }, true],
  [{ 'x-match': 'all-with-x', 'x-region': 'eu' }, false],
])('a headers binding compares the headers of a message (%j, match: %s)', (headers, expected) => {
  const bindings = [{ routingKey: '#', headers }];
  const message = { routingKey: '', headers: { kind: 'invoice', pages: 3 } };
  expect(isRouted({ name: 'events', type: 'headers', bindings }, message)).toBe(expected);
});
