import * as fc from 'fast-check';

import { currentTime, MINUTE_MS } from '../../../../../src/base/core/time';
import type { DeliveryItem, RunHost } from '../../../../../src/base/domain/host';
import { Run, RunBatcher, startRuns } from '../../../../../src/engine/consumer/delivery/runs';
import { modelRuns } from '../../../../support/jest/seed';

const TIMEOUT_MS = 20 * MINUTE_MS;

beforeAll(() => void jest.useFakeTimers());
afterAll(() => void jest.useRealTimers());

/** Starts a batch that fails at once. `log` says when each task reruns, and when and how its slot becomes free. */
function failBatch(retryAfterMs: number | undefined, deadlines: readonly (number | undefined)[]) {
  const began = currentTime();
  const log = deadlines.map((): [string, number][] => []);
  const note = (task: number, what: string) => log[task]?.push([what, currentTime() - began]);
  const host: RunHost = {
    async start(items) {
      if (items.length > 1)
        return { kind: 'failed', error: { name: 'Error', message: 'Slow down', retryAfterMs } };
      note(Number(items[0]?.task_id), 'rerun');
      return { kind: 'succeeded' };
    },
  };
  const batcher = new RunBatcher(
    { batchSize: deadlines.length, batchWaitMs: 100, batchesPerTenant: false },
    () => 100,
    (batch, own) => void startRuns(host, batch, own),
  );
  const runs = deadlines.map((deadline, task) => {
    const item = { task_id: String(task) } as DeliveryItem;
    const run = new Run(item, TIMEOUT_MS, TIMEOUT_MS, deadline && began + deadline);
    void Promise.all([run.result, run.over]).then(
      ([{ kind }]) => note(task, kind),
      () => note(task, 'requeued'),
    );
    return run;
  });
  for (const run of runs) batcher.add(run);
  return { batcher, runs, log };
}

const rerunAt = (ms: number) => [
  ['rerun', ms],
  ['ended', ms],
];

test.each([
  ['no wait', undefined, 0],
  ['a wait of 30 s', 30_000, 30_000],
  ['a quarter of Task Timeout', TIMEOUT_MS / 4, TIMEOUT_MS / 4],
  ['a longer wait', TIMEOUT_MS / 4 + 1, 0],
])('if a service asks a batch for %s (%s), its tasks rerun after %i ms', async (_, asked, ms) => {
  const { log } = failBatch(asked, [undefined, undefined]);
  await jest.runAllTimersAsync();
  expect(log).toEqual([rerunAt(ms), rerunAt(ms)]);
});

test('a task does not miss its deadline for a wait that may be meant for another task', async () => {
  const { log } = failBatch(30_000, [20_000, undefined]);
  await jest.runAllTimersAsync();
  expect(log).toEqual([rerunAt(0), rerunAt(30_000)]);
});

test('a Cancel, a pause or closing frees the slot of a waiting task at once, and it does not rerun', async () => {
  const event = fc.record({
    afterMs: fc.nat(20_000),
    kind: fc.constantFrom('cancel', 'cancel', 'pause', 'resume', 'close'),
    task: fc.nat(2),
  });
  const waits = fc.integer({ min: 1, max: MINUTE_MS });
  await fc.assert(
    fc.property(waits, fc.array(event), async (waitMs, events) => {
      const { batcher, runs, log } = failBatch(waitMs, [undefined, undefined, undefined]);
      const expected: unknown[] = [];
      let now = 0;
      for (const { afterMs, kind, task } of events) {
        await jest.advanceTimersByTimeAsync(afterMs);
        now += afterMs;
        if (kind === 'cancel') runs[task]?.resolveWith({ kind });
        else if (kind === 'close') batcher.close();
        else batcher.setPaused(kind === 'pause');
        if (now >= waitMs || kind === 'resume') continue;
        if (kind === 'cancel') expected[task] ??= [['cancel', now]];
        else for (const each of runs.keys()) expected[each] ??= [['requeued', now]];
      }
      await jest.advanceTimersByTimeAsync(0);
      expect(jest.getTimerCount() > 0).toBe(runs.some((run) => run.unsettled));
      await jest.runAllTimersAsync();
      expect(log).toEqual(runs.map((_, task) => expected[task] ?? rerunAt(waitMs)));
    }),
    { numRuns: modelRuns(400) },
  );
});
