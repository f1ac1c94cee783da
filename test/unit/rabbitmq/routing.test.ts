import { matchesBinding } from '../../../src/rabbitmq/routing';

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
