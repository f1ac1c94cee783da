import * as fc from 'fast-check';

import type { Declaration } from '../../../../src/base/rabbitmq/declare';
import {
  delayLevel,
  delayQueueTopology,
  delayRoute,
  deliveryTopology,
  formerDelayRoute,
  randomDelay,
  returnTopology,
  roundDelay,
} from '../../../../src/base/rabbitmq/delayQueues';

const STEP_MS = 100;
const DAY_MS = 24 * 3_600_000;
const MAX_MS = (2 ** 23 - 1) * STEP_MS;

/** Returns whether a routing key matches a topic binding: `*` matches one word, and `#` any number of words. */
function matches(pattern: string, key: string): boolean {
  const source = pattern
    .replaceAll('.', '\\.')
    .replaceAll('*', '[^.]+')
    .replace('\\.#', '(\\..*)?');
  return new RegExp(`^${source}$`).test(key);
}

/**
 * Simulates routing a message through the declared topology until it reaches `end`. Returns the total delay in ms and
 * the queues that the message passed through.
 */
function follow(plan: readonly Declaration[], exchange: string, routingKey: string, end: string) {
  let at = exchange;
  let key = routingKey;
  let waited = 0;
  const passed: string[] = [];
  while (at !== end) {
    const here = at;
    const [next, ...more] = plan.flatMap((one) =>
      one.kind === 'binding' && one.source === here && matches(one.routingKey, key) ? [one] : [],
    );
    expect(more).toEqual([]);
    at = next?.destination as string;
    if (next?.to !== 'queue') continue;
    const queue = plan.find((one) => one.kind === 'queue' && one.name === at);
    passed.push(at);
    if (!queue) break;
    waited += queue.arguments['x-message-ttl'] as number;
    key = (queue.arguments['x-dead-letter-routing-key'] as string | undefined) ?? key;
    at = queue.arguments['x-dead-letter-exchange'] as string;
  }
  return { waited, passed };
}

const delays = fc.integer({ min: 0, max: MAX_MS });

test('a message delayed by up to 9.7 days returns to its own queue at most 100 ms late', async () => {
  const queues = ['orders', 'eu.orders', 'orders.eu'];
  const returns = queues.flatMap(returnTopology);
  const priorities = fc.constantFrom(undefined, 0, 4, 5, 255);
  await fc.assert(
    fc.property(delays, fc.constantFrom(...queues), priorities, (delayMs, queue, priority) => {
      const { exchange, routingKey } = delayRoute(delayMs, queue, priority);
      const kind = (priority ?? 0) >= 5 ? 'urgent' : 'ordinary';
      const plan = [...delayQueueTopology(delayLevel(delayMs), kind), ...returns];
      const { waited, passed } = follow(plan, exchange, routingKey, 'nowhere');
      expect(waited).toBeGreaterThanOrEqual(delayMs);
      expect(waited).toBeLessThan(delayMs + STEP_MS);
      expect(passed.slice(-2)).toEqual([`swarm.return.${queue}`, queue]);
    }),
    { numRuns: 300 },
  );
});

test('the delay queues of version 1.0 still return messages on time', async () => {
  await fc.assert(
    fc.property(delays, (delayMs) => {
      const { exchange, routingKey } = formerDelayRoute(delayMs);
      const plan = delayQueueTopology(delayLevel(delayMs), 'former');
      const { waited } = follow(plan, exchange, routingKey, 'swarm.delivery');
      expect(waited - delayMs).toBeGreaterThanOrEqual(0);
      expect(waited - delayMs).toBeLessThan(STEP_MS);
    }),
    { numRuns: 100 },
  );
  expect(deliveryTopology('eu.orders')).toContainEqual(
    expect.objectContaining({
      destination: 'eu.orders',
      source: 'swarm.delivery',
      arguments: { 'x-match': 'all-with-x', 'x-swarm-queue': 'eu.orders' },
    }),
  );
});

test('a delay of 0 goes directly to the return exchange, and an excessive delay is capped at the maximum', () => {
  expect(delayRoute(0, 'work').exchange).toBe('swarm.return');
  expect(delayLevel(0)).toBe(-1);
  expect(delayRoute(1e12, 'work')).toEqual(delayRoute(MAX_MS, 'work'));
});

test('delay queues are quorum queues with at-least-once dead-lettering and no length limit', () => {
  const plan = [...delayQueueTopology(5), ...returnTopology('work')];
  const queues = plan.filter((one) => one.kind === 'queue');
  expect(queues).toHaveLength(7);
  for (const queue of queues) {
    const safe = { 'x-queue-type': 'quorum', 'x-dead-letter-strategy': 'at-least-once' };
    expect(queue.arguments).toMatchObject(safe);
    expect(queue.arguments).not.toHaveProperty('x-max-length');
  }
});

test("a return queue's name stays within AMQP's 255 bytes, even for the longest queue name", () => {
  const lengths = [242, 243, 255].map((bytes) => {
    const queue = returnTopology('q'.repeat(bytes)).find(({ kind }) => kind === 'queue');
    return queue && 'name' in queue ? queue.name.length : undefined;
  });
  expect(lengths).toEqual([255, 77, 77]);
});

/**
 * Returns how many delay queues a message passes through. The queues delay by 100 ms, 200 ms, 400 ms and so on. For
 * example, 500 ms needs two queues: 400 + 100.
 */
function queuesFor(delayMs: number): number {
  expect(delayMs % STEP_MS).toBe(0);
  return (delayMs / STEP_MS).toString(2).replaceAll('0', '').length;
}

const stated = fc.integer({ min: 0, max: 9 * DAY_MS });
const random = fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true });

test('a fixed delay is rounded up by at most 1 %, so as to use the fewest delay queues', async () => {
  await fc.assert(
    fc.property(stated, random, (ms, at) => {
      const delay = roundDelay(ms);
      expect(delay).toBeGreaterThanOrEqual(ms);
      expect(delay).toBeLessThan(ms * 1.01 + STEP_MS);
      expect(randomDelay(ms, ms, at)).toBe(delay);
    }),
  );
  await fc.assert(
    fc.property(fc.integer({ min: 0, max: 600_000 }), (ms) => {
      const queues = queuesFor(roundDelay(ms));
      for (let other = Math.ceil(ms / STEP_MS) * STEP_MS; other <= ms * 1.01; other += STEP_MS) {
        expect(queuesFor(other)).toBeGreaterThanOrEqual(queues);
      }
    }),
  );
});

test('jittered delays stay within their range and do not all round to the same value', async () => {
  await fc.assert(
    fc.property(stated, fc.integer({ min: 1000, max: DAY_MS / 2 }), random, (ms, part, at) => {
      const delay = randomDelay(ms, ms + part, at);
      expect(delay).toBeGreaterThanOrEqual(ms);
      expect(delay).toBeLessThanOrEqual(Math.max(ms + part, ms * 1.01) + STEP_MS);
    }),
  );
  for (const ms of [20_000, 60_000, 3_600_000, DAY_MS]) {
    const different = new Set(
      [0, 0.2, 0.4, 0.6, 0.8, 0.99].map((at) => randomDelay(ms, ms + 1000, at)),
    );
    expect(different.size).toBeGreaterThanOrEqual(3);
  }
});

test('a randomised delay is rounded only slightly, and then passes through at most three delay queues', async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 0, max: DAY_MS }), random, (most, at) => {
      const delay = randomDelay(0, most, at);
      expect(queuesFor(delay)).toBeLessThanOrEqual(3);
      expect(delay).toBeLessThanOrEqual(most);
      expect(Math.abs(delay - at * most)).toBeLessThanOrEqual(most / 8 + STEP_MS);
    }),
  );
});

test.each([1000, 16_000, 900_000])(
  'random delays of up to %i ms are spread evenly, with at most a tenth sharing one value',
  (most) => {
    const delays = Array.from({ length: 10_000 }, (_, at) =>
      randomDelay(0, most, (at + 0.5) / 1e4),
    );
    const mean = delays.reduce((sum, delay) => sum + delay, 0) / delays.length;
    expect(Math.abs(mean / most - 0.5)).toBeLessThan(0.02);
    const counts = new Map<number, number>();
    for (const delay of delays) counts.set(delay, (counts.get(delay) ?? 0) + 1);
    expect(Math.max(...counts.values())).toBeLessThanOrEqual(1000);
  },
);
