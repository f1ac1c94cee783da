import fc from 'fast-check';

import type { Delivery } from '../../../../../src/base/domain/message';
import type { Task } from '../../../../../src/base/domain/task';
import {
  costOf as costOfDelivery,
  PriorityScheduler,
  tenantRouterFor,
  WeightedRoundRobin,
} from '../../../../../src/engine/consumer/session/fairQueues';

const QUANTUM = 100;
const newRounds = (lanes: number) => new WeightedRoundRobin(lanes, QUANTUM);
const newScheduler = (lanes: number) => new PriorityScheduler(newRounds(lanes), newRounds(lanes));

/**
 * Schedules `turns` tasks from fair queues that never run empty. Returns the total task cost taken from each queue, and
 * the largest single cost.
 */
function takeAll(
  rounds: WeightedRoundRobin,
  lanes: number,
  turns: number,
  costOf: (lane: number) => number,
) {
  const taken = Array<number>(lanes).fill(0);
  let largest = 0;
  for (let turn = 0; turn < turns; turn += 1) {
    const lane = rounds.next(() => true) as number;
    const cost = costOf(lane);
    largest = Math.max(largest, cost);
    taken[lane] = (taken[lane] ?? 0) + cost;
    rounds.charge(lane, cost);
  }
  return { taken, largest };
}

test("busy fair queues are served equally, to within twice the largest task cost plus one round's credit", () => {
  const costs = fc.infiniteStream(fc.integer({ min: 1, max: 2000 }));
  const lanes = fc.array(costs, { minLength: 2, maxLength: 12 });
  fc.assert(
    fc.property(lanes, fc.integer({ min: 1, max: 400 }), (streams, turns) => {
      const costOf = (lane: number) => streams[lane]?.next().value as number;
      const { taken, largest } = takeAll(newRounds(streams.length), streams.length, turns, costOf);
      const difference = Math.max(...taken) - Math.min(...taken);
      expect(difference).toBeLessThanOrEqual(2 * largest + QUANTUM);
    }),
  );
});

test('two high-priority tasks run for each normal task while both kinds are waiting, regardless of cost', () => {
  const costs = fc.array(fc.integer({ min: 1, max: 5000 }), { minLength: 3, maxLength: 300 });
  fc.assert(
    fc.property(fc.integer({ min: 1, max: 8 }), costs, (lanes, all) => {
      const scheduler = newScheduler(lanes);
      const urgent = all.map((cost) => {
        const lane = scheduler.next(() => true) as number;
        scheduler.charge(lane, cost);
        return lane >= lanes;
      });
      expect(urgent).toEqual(all.map((_cost, at) => at % 3 < 2));
    }),
  );
});

const task = (priority?: number, tenant?: string) =>
  ({ reference: { tenant }, delivery: { properties: { priority } } }) as Task;

test('priorities are emulated with separate queues for normal and urgent tasks only before RabbitMQ 4', () => {
  const old = tenantRouterFor({ lanes: 0, priorities: true }, '3.13.7');
  expect(old.lanes).toBe(2);
  const lanes = [undefined, 0, 4, 5, 9].map((priority) => old.laneOf(task(priority)));
  expect(lanes).toEqual([0, 0, 0, 1, 1]);
  expect(tenantRouterFor({ lanes: 0, priorities: true }, '4.0.5').lanes).toBe(0);
  expect(tenantRouterFor({ lanes: 0, priorities: false }, '3.10.8').lanes).toBe(0);
});

test('before RabbitMQ 4, each fair queue is paired with a second fair queue for high-priority tasks', () => {
  const [old, native] = ['3.10.8', '4.1.0'].map((version) =>
    tenantRouterFor({ lanes: 4, priorities: true }, version),
  );
  expect([old?.lanes, native?.lanes]).toEqual([8, 4]);
  for (const tenant of ['a', 'b', 'c', 'd', 'e']) {
    const lane = old?.laneOf(task(0, tenant)) ?? 0;
    expect(native?.laneOf(task(9, tenant))).toBe(lane);
    expect(old?.laneOf(task(9, tenant))).toBe(lane + 4);
  }
});

test("a tenant's weight applies even if the tenant name in the message has stray spaces", () => {
  const body = Buffer.from(JSON.stringify({ tenant: 'acme ', estimate: { input_tokens: 800 } }));
  const settings = { weights: { acme: 4 }, tenantFrom: 'message' } as const;
  expect(costOfDelivery({ body, headers: {} } as Delivery, settings)).toBe(200);
});
