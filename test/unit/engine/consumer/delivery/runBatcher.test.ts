import * as fc from 'fast-check';

import type { DeliveryItem } from '../../../../../src/base/domain/host';
import { Run, RunBatcher } from '../../../../../src/engine/consumer/delivery/runs';

const WAIT_MS = 1000;

beforeAll(() => void jest.useFakeTimers());
afterAll(() => void jest.useRealTimers());

const cases = fc.record({
  batchSize: fc.integer({ min: 1, max: 8 }),
  spareSlots: fc.nat(40),
  batchesPerTenant: fc.boolean(),
  arrivals: fc.array(
    fc.record({
      tenant: fc.option(fc.constantFrom(...Array.from('aaaaaabbbcdefghijk'))),
      afterMs: fc.oneof({ weight: 9, arbitrary: fc.nat(20) }, fc.nat(2 * WAIT_MS)),
    }),
    { maxLength: 100, size: 'max' },
  ),
});

test('every task starts once, in order and in time, and waiting tasks never hold all slots', async () => {
  await fc.assert(
    fc.property(cases, ({ batchSize, spareSlots, batchesPerTenant, arrivals }) => {
      const slots = batchSize + spareSlots;
      const keyOf = ({ item }: Run) => (batchesPerTenant ? item.tenant : null);
      /** The tasks that have not started, oldest first, with the time of their arrival. */
      const waiting = new Map<Run, number>();
      const settings = { batchSize, batchWaitMs: WAIT_MS, batchesPerTenant };
      const batcher = new RunBatcher(
        settings,
        () => slots,
        (batch) => {
          const first = batch[0] as Run;
          const due = [...waiting.keys()].filter((run) => keyOf(run) === keyOf(first));
          expect(batch.map(({ item }) => item)).toEqual(due.map(({ item }) => item));
          expect(batch.length).toBeLessThanOrEqual(batchSize);
          // eslint-disable-next-line no-restricted-syntax -- the clock is fake
          expect(Date.now() - (waiting.get(first) ?? 0)).toBeLessThanOrEqual(WAIT_MS);
          for (const run of batch) waiting.delete(run);
        },
      );
      for (const [at, { tenant, afterMs }] of arrivals.entries()) {
        jest.advanceTimersByTime(afterMs);
        const run = new Run({ task_id: String(at), tenant } as DeliveryItem, 1e9, 1e9);
        waiting.set(run, Date.now());
        batcher.add(run);
        expect(waiting.size).toBeLessThan(Math.max(batchSize, slots / 2));
      }
      jest.advanceTimersByTime(WAIT_MS);
      expect(waiting.size).toBe(0);
      jest.clearAllTimers();
    }),
    { numRuns: 200 },
  );
});

test("a pause gives up every tenant's open batch", async () => {
  const start = jest.fn();
  const settings = { batchSize: 4, batchWaitMs: WAIT_MS, batchesPerTenant: true };
  const batcher = new RunBatcher(settings, () => 40, start);
  const runs = ['a', 'b', null].map((tenant) => new Run({ tenant } as DeliveryItem, 1e9, 1e9));
  for (const run of runs) batcher.add(run);
  const abandoned = runs.map(({ result }) => expect(result).rejects.toThrow('closed'));
  batcher.setPaused(true);
  jest.advanceTimersByTime(WAIT_MS);
  expect(start).not.toHaveBeenCalled();
  await Promise.all(abandoned);
});
