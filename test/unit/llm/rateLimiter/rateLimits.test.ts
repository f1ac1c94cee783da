import { Keys } from '../../../../src/base/redis/keys';
import { reconcileReservationScript, reserveScript } from '../../../../src/llm/rateLimiter/scripts';

test('all keys of a rate limit share one Redis Cluster hash tag, which differs between rate limits', () => {
  const keys = new Keys('swarm');
  const tagOf = (key: string) => /\{(.*?)\}/.exec(key)?.[1];
  for (const name of ['gpt', 'a{b}c', 'x'.repeat(500)]) {
    const more = [keys.learned(name, 'node {1}'), keys.rateLimitMinutes(name)];
    const all = [...keys.rateLimit(name), ...more];
    expect([new Set(all).size, new Set(all.map(tagOf)).size]).toEqual([7, 1]);
  }
  expect(tagOf(keys.learned('a', 'x'))).not.toBe(tagOf(keys.learned('b', 'x')));
  expect(keys.learned('a', 'x')).not.toBe(keys.learned('a', 'y'));
});

test('the reserve and reconcile scripts each read the Redis clock in exactly one place', () => {
  for (const { lua } of [reserveScript, reconcileReservationScript]) {
    expect(lua.match(/'TIME'/g)).toHaveLength(1);
  }
});
