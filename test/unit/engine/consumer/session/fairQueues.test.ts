import * as fc from 'fast-check';

import type { Delivery } from '../../../../../src/base/domain/message';
import type { Task } from '../../../../../src/base/domain/task';
import {
  costOf as costOfDelivery,
  PriorityScheduler,
  tenantRouterFor,
  WeightedRoundRobin,
} from '../../../../../src/engine/consumer/session/fairQueues';

const QUANTUM = 100;
const newRounds = (fairQueues: number) => new WeightedRoundRobin(fairQueues, QUANTUM);
const newScheduler = (fairQueues: number) =>
  new PriorityScheduler(newRounds(fairQueues), newRounds(fairQueues));

/**
 * Schedules `turns` tasks from fair queues that never run empty. Returns the total task cost taken from each queue, and
 * the largest single cost.
 */
function takeAll(
  rounds: WeightedRoundRobin,
  fairQueues: number,
  turns: number,
  costOf: (fairQueue: number) => number,
) {
  const taken = Array<number>(fairQueues).fill(0);
  let largest = 0;
  for (let turn = 0; turn < turns; turn += 1) {
    const fairQueue = rounds.next(() => true) as number;
    const cost = costOf(fairQueue);
    largest = Math.max(largest, cost);
    taken[fairQueue] = (taken[fairQueue] ?? 0) + cost;
    rounds.charge(fairQueue, cost);
  }
  return { taken, largest };
}

test("busy fair queues are served equally, to within twice the largest task cost plus one round's credit", async () => {
  const costs = fc.iterator(fc.integer({ min: 1, max: 2000 }), { minLength: Infinity });
  const fairQueues = fc.array(costs, { minLength: 2, maxLength: 12 });
  await fc.assert(
    fc.property(fairQueues, fc.integer({ min: 1, max: 400 }), (streams, turns) => {
      const costOf = (fairQueue: number) => streams[fairQueue]?.next().value as number;
      const { taken, largest } = takeAll(newRounds(streams.length), streams.length, turns, costOf);
      const difference = Math.max(...taken) - Math.min(...taken);
      expect(difference).toBeLessThanOrEqual(2 * largest + QUANTUM);
    }),
  );
});

test('two high-priority tasks run for each normal task while both kinds are waiting, regardless of cost', async () => {
  const costs = fc.array(fc.integer({ min: 1, max: 5000 }), { minLength: 3, maxLength: 300 });
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 8 }), costs, (fairQueues, all) => {
      const scheduler = newScheduler(fairQueues);
      const urgent = all.map((cost) => {
        const fairQueue = scheduler.next(() => true) as number;
        scheduler.charge(fairQueue, cost);
        return fairQueue >= fairQueues;
      });
      expect(urgent).toEqual(all.map((_cost, at) => at % 3 < 2));
    }),
  );
});

const task = (priority?: number, tenant?: string) =>
  ({ reference: { tenant }, delivery: { properties: { priority } } }) as Task;

test('priorities are emulated with separate queues for normal and urgent tasks only before RabbitMQ 4', () => {
  const old = tenantRouterFor({ lanes: 0, priorities: true }, '3.13.7');
  expect(old.fairQueues).toBe(2);
  const fairQueues = [undefined, 0, 4, 5, 9].map((priority) => old.fairQueueOf(task(priority)));
  expect(fairQueues).toEqual([0, 0, 0, 1, 1]);
  expect(tenantRouterFor({ lanes: 0, priorities: true }, '4.0.5').fairQueues).toBe(0);
  expect(tenantRouterFor({ lanes: 0, priorities: false }, '3.10.8').fairQueues).toBe(0);
});

test('before RabbitMQ 4, each fair queue is paired with a second fair queue for high-priority tasks', () => {
  const [old, native] = ['3.10.8', '4.1.0'].map((version) =>
    tenantRouterFor({ lanes: 4, priorities: true }, version),
  );
  expect([old?.fairQueues, native?.fairQueues]).toEqual([8, 4]);
  for (const tenant of ['a', 'b', 'c', 'd', 'e']) {
    const fairQueue = old?.fairQueueOf(task(0, tenant)) ?? 0;
    expect(native?.fairQueueOf(task(9, tenant))).toBe(fairQueue);
    expect(old?.fairQueueOf(task(9, tenant))).toBe(fairQueue + 4);
  }
});

test("a tenant's weight applies even if the tenant name in the message has stray spaces", () => {
  const body = Buffer.from(JSON.stringify({ tenant: 'acme ', estimate: { input_tokens: 800 } }));
  const settings = { weights: { acme: 4 }, tenantFrom: 'message' } as const;
  expect(costOfDelivery({ body, headers: {} } as Delivery, settings)).toBe(200);
});
