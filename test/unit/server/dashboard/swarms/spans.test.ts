import type { TaskAttempt } from '../../../../../src/engine/tasks/lookup/attempts';
import { spansOf } from '../../../../../src/server/dashboard/swarms/spans';
import { timeAxis } from '../../../../../src/server/dashboard/swarms/track';

const FAILED = { outcome: 'failed', startedAt: 2, endedAt: 4, retryDelayMs: 3 } as const;
const waits = [
  { from: 3, to: 6 },
  { from: 5, to: 8 },
];

test.each<[string, Partial<TaskAttempt>[], object, string]>([
  [
    'a retry behind a backlog',
    [FAILED, { startedAt: 9 }],
    {},
    'failed 2-4, backoff 4-7, queued 7-9, running 9-10',
  ],
  ['Retry now', [FAILED, { startedAt: 5 }], {}, 'failed 2-4, backoff 4-5, running 5-10'],
  ['an overdue retry', [FAILED], { retryAt: 7 }, 'failed 2-4, backoff 4-7, queued 7-10'],
  ['an unknown start', [FAILED, { outcome: 'failed', endedAt: 9 }], {}, 'failed 2-4, failed 9-9'],
  [
    'overlapping groups',
    [{ startedAt: 2 }],
    { waits },
    'succeeded 2-3, waiting 3-6, waiting 6-8, running 8-10',
  ],
  [
    'a Wait node',
    [{ outcome: 'waiting', startedAt: 2, suspendedAt: 3 }],
    {},
    'succeeded 2-3, waiting 3-10',
  ],
])("a task's timeline has the expected spans for %s", (_case, given, around, expected) => {
  const attempts = given.map((one): TaskAttempt => ({
    number: 1,
    outcome: 'running',
    isBeforeReplay: false,
    ...one,
  }));
  const spans = spansOf(attempts, { now: 10, queuedAt: 1, ...around });
  expect(spans.map(({ kind, from, to }) => `${kind} ${from}-${to}`).join(', ')).toBe(
    `queued 1-2, ${expected}`,
  );
});

test.each([
  [0, '0.0s 0.1s'],
  [280_000, '0:00 1:00 2:00 3:00 4:00'],
  [4 * 3_600_000, '0 1h 2h 3h 4h'],
  [90 * 86_400_000, '0 15d 30d 45d 60d 75d 90d'],
])('a time axis spanning %i ms has ticks at round values', (to, expected) => {
  const axis = timeAxis({ from: 0, to });
  expect(axis.ticks.map((tick) => axis.label(tick)).join(' ')).toBe(expected);
});
