import * as fc from 'fast-check';

import { holdUntil, runTimeLeft } from '../../../../../src/engine/consumer/admission/holdTimes';
import type { DeliveryWait } from '../../../../../src/base/domain/waits';
import { DAY_MS } from '../../../../../src/base/core/time';
import { TIMEOUT_MARGIN_MS } from '../../../../../src/base/domain/settings';
import type { Task } from '../../../../../src/base/domain/task';

const WAITS: DeliveryWait[] = [
  'tenant',
  'key',
  'lease',
  'execution',
  'slot',
  'outage',
  'rate_limit',
];
const MINUTE_MS = 60_000;

const taskOf = (messageId = 'm') => ({ messageId, seenBefore: false, arrivedAt: 0 }) as Task;
const at = (ms: number) => jest.spyOn(performance, 'now').mockReturnValue(ms);
afterEach(() => jest.restoreAllMocks());

test("a delivery always finishes waiting and running at least a minute before RabbitMQ's consumer timeout", async () => {
  const settings = fc.record({
    holdMs: fc.integer({ min: 0, max: 10 * MINUTE_MS }),
    taskTimeoutMs: fc.oneof(
      fc.integer({ min: 1000, max: 30 * MINUTE_MS }),
      fc.integer({ min: 1000, max: DAY_MS }),
    ),
  });
  const property = fc.property(settings, fc.array(fc.constantFrom(...WAITS)), (given, waits) => {
    let now = 0;
    for (const wait of waits) {
      at(now);
      now = Math.max(now, holdUntil(wait, taskOf(), given));
    }
    at(now);
    expect(now + runTimeLeft(taskOf(), given)).toBeLessThanOrEqual(
      given.taskTimeoutMs + TIMEOUT_MARGIN_MS - MINUTE_MS,
    );
  });
  await fc.assert(property, { numRuns: 500 });
});

test('with default settings, each kind of wait has the documented time limit', () => {
  at(0);
  const settings = { holdMs: MINUTE_MS, taskTimeoutMs: 25 * MINUTE_MS };
  const seconds = WAITS.map((wait) => holdUntil(wait, taskOf(), settings) / 1000);
  expect(seconds).toEqual([240, 240, 60, 1500, 750, 90, 60]);
  expect(holdUntil('key', taskOf(''), settings)).toBe(5000);
});
