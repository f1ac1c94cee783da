import { executionResumer } from '../../../../src/engine/groups/resumer';
import type { ClosedGroup } from '../../../../src/engine/groups/joins';
import { wakeUpDelay } from '../../../../src/engine/groups/suspension';

const TIMER = { leadMs: 75_000, canRepeat: true, hasTimeout: false };
const DAY = 86_400;

test.each([
  ['with a trigger and a near deadline', true, 0, 60, {}, 150],
  ['with a trigger and a distant deadline', true, 0, DAY, {}, 1800],
  ['with a trigger and a workflow timeout', true, 0, DAY, { hasTimeout: true }, DAY + 90],
  ['with a trigger, if it cannot suspend again', true, 0, DAY, { canRepeat: false }, DAY + 90],
  ['without a trigger, at first', false, 0, DAY, {}, 60],
  ['without a trigger, after an hour', false, 3600, DAY, {}, 720],
  ['without a trigger, after a day', false, DAY, DAY, {}, 1800],
  ['without a trigger and with a near deadline', false, 3600, 20, {}, 21],
  ['without a trigger, if it cannot suspend again', false, 0, DAY, { canRepeat: false }, DAY + 1],
])(
  'wakeUpDelay chooses how long an execution stays suspended: %s',
  (_when, hasTrigger, age, left, timer, seconds) => {
    const times = { ageMs: age * 1000, leftMs: left * 1000 };
    expect(wakeUpDelay(times, { ...TIMER, ...timer }, hasTrigger)).toBe(seconds * 1000);
  },
);

test('a failure is reported if n8n accepts resume requests but the execution stays suspended', async () => {
  const failed = jest.fn();
  const host = {
    readiness: () => Promise.resolve('ready' as const),
    resume: () => Promise.resolve(),
    endOf: () => Promise.resolve({ kind: 'waiting' as const }),
  };
  const resume = executionResumer({ host, failed });
  const closed = { group: 'g', waiting: { execution: '17', node: 'a1' }, closedAt: Date.now() };
  const attemptAt = (ms: number) => {
    jest.spyOn(performance, 'now').mockReturnValue(ms);
    return resume(closed as ClosedGroup, new AbortController().signal);
  };
  await attemptAt(1000);
  await attemptAt(2000);
  expect(failed).not.toHaveBeenCalled();
  await attemptAt(12_000);
  jest.restoreAllMocks();
  expect(failed.mock.calls).toEqual([['17', expect.stringContaining('still suspended')]]);
});
