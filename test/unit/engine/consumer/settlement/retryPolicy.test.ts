import * as fc from 'fast-check';

import { classifyError, healthSignalOf } from '../../../../../src/base/failures/classify';
import { UNHANDLED_FAILURES } from '../../../../../src/base/failures/rules';
import {
  decideNextState,
  type RetryContext,
} from '../../../../../src/engine/consumer/settlement/retryPolicy';
import {
  maxBackoff,
  MAX_DELAY_MS,
  retrySchema,
  type RetryPolicy,
} from '../../../../../src/base/domain/settings';
import type { AttemptInfo } from '../../../../../src/base/domain/task';
import type { RunError, RunResult } from '../../../../../src/base/domain/outcome';

const NOW = Date.parse('2026-01-01T00:00:00Z');
const DAY_MS = 24 * 3_600_000;
const policyOf = (given: Partial<RetryPolicy> = {}) =>
  retrySchema.parse({ baseMs: 1000, ...given });
const NO_RETRY = { policy: policyOf({ ifRunFails: 'dead_letter' }) };
const after = (info: Partial<AttemptInfo>) => ({
  attemptInfo: { attempt: 1, snoozes: 0, ageMs: 0, snoozedMs: 0, ...info },
});
const LAST = after({ attempt: 5 });

const ended = (end: Extract<RunResult, { kind: 'ended' }>['end']): RunResult => ({
  kind: 'ended',
  end,
});
const errorOf = (error: Partial<RunError>): RunError => ({
  name: 'Error',
  message: 'no',
  ...error,
});
const failed = (error: Partial<RunError> = {}) => ended({ kind: 'failed', error: errorOf(error) });
const later = (more: object) =>
  ({ kind: 'retry_later', counts: true, message: '', ...more }) as RunResult;

const decide = (result: RunResult, more: Partial<RetryContext> = {}) =>
  decideNextState(result, {
    task: {},
    ...after({}),
    policy: policyOf(),
    now: NOW,
    random: 0.5,
    ...more,
  });
const deadLetter = (reason: string, message?: string) => ({
  kind: 'dead_lettered',
  cause: { reason, ...(message && { message }) },
});

type ErrorCase = [expected: ReturnType<typeof classifyError>, error: Partial<RunError>];

test.each<ErrorCase>([
  ...[400, 402, 403, 404, 422].map((httpStatus): ErrorCase => ['non_retryable', { httpStatus }]),
  ...[401, 408, 409, 425, 500, 504].map((httpStatus): ErrorCase => ['retryable', { httpStatus }]),
  ['retryable', { name: 'NodeOperationError', message: 'socket hang up' }],
  ['rate_limited', { httpStatus: 429, message: 'Rate limit reached' }],
  // The user's credit with the LLM provider is exhausted.
  ['closed', { httpStatus: 429, code: 'insufficient_quota' }],
  [
    'closed',
    { httpStatus: 429, message: 'You exceeded your current quota, see your billing details' },
  ],
  ['closed', { httpStatus: 402, message: '402 Insufficient Balance' }],
  ['closed', { code: 'insufficient_quota' }],
  // These payment errors concern one of the user's customers, not the LLM account.
  ['non_retryable', { httpStatus: 402, message: 'Your card has insufficient funds.' }],
  ['non_retryable', { httpStatus: 402, message: 'Insufficient balance on account 4711' }],
  // A schema would reject the same value again, but a model's next response may parse.
  ['non_retryable', { name: 'ZodError' }],
  ['retryable', { name: 'OutputParserException' }],
  // The error of a parent quotes that of a failed child.
  [
    'non_retryable',
    { httpStatus: 429, message: `2 tasks ${UNHANDLED_FAILURES} "A": Rate limit reached` },
  ],
])('the retry policy assigns the category "%s" to the error %j', (expected, error) => {
  expect(classifyError(errorOf(error), policyOf().nonRetryableStatuses)).toBe(expected);
});

test("a parent that fails because of its children does not count towards its queue's circuit breaker", () => {
  const message = `1 task ${UNHANDLED_FAILURES} "A": a.0 (The first failure: ECONNREFUSED)`;
  expect(healthSignalOf(ended({ kind: 'failed', error: errorOf({ message }) }))).toBe('other');
});

test('the Non-Retryable HTTP Statuses setting replaces the default list', () => {
  expect(classifyError(errorOf({ httpStatus: 404 }), [409])).toBe('retryable');
  expect(classifyError(errorOf({ httpStatus: 409 }), [409])).toBe('non_retryable');
});

test.each<[title: string, result: RunResult, context: Partial<RetryContext>, expected: object]>([
  ['a successful execution completes the task', ended({ kind: 'succeeded' }), {}, { kind: 'done' }],
  ['Complete completes the task', { kind: 'complete' }, {}, { kind: 'done', by: 'complete' }],
  ['Cancel cancels the task', { kind: 'cancel' }, {}, { kind: 'canceled', by: 'cancel' }],
  [
    'Dead-Letter dead-letters the task with the given message',
    { kind: 'dead_letter', message: 'unfit' },
    {},
    deadLetter('dead_lettered_by_workflow', 'unfit'),
  ],
  [
    'an exhausted budget dead-letters the task as budget_exceeded',
    { kind: 'dead_letter', reason: 'budget_exceeded', message: 'no money' },
    {},
    deadLetter('budget_exceeded', 'no money'),
  ],
  [
    'waiting for the next daily budget uses no attempt and resets the snoozes',
    later({ counts: false, isFree: true, afterMs: 60_000 }),
    after({ snoozes: 100, snoozedMs: DAY_MS }),
    { kind: 'retry', counts: false, isFree: true, snoozesAnew: true, delayMs: 60_000 },
  ],
  [
    'a Wait node puts the task in the waiting state',
    ended({ kind: 'waiting', untilMs: NOW + 1 }),
    {},
    { kind: 'waiting', untilMs: NOW + 1 },
  ],
  [
    'an execution stopped by a user dead-letters the task',
    ended({ kind: 'stopped', error: errorOf({}) }),
    {},
    deadLetter('canceled_by_user'),
  ],
  [
    'a task that exceeds Task Timeout is retried',
    { kind: 'run_timeout', afterMs: 1000 },
    {},
    { kind: 'retry', counts: true, error: { name: 'TaskTimeout' } },
  ],
  [
    'the fifth failure dead-letters the task with the attempt count',
    failed({ message: 'boom' }),
    LAST,
    deadLetter('max_attempts_exceeded', 'boom (attempt 5 of 5)'),
  ],
  [
    'HTTP 429 waits for Retry-After plus jitter, and uses no attempt',
    failed({ httpStatus: 429, retryAfterMs: 20_000 }),
    LAST,
    { kind: 'retry', counts: false, delayMs: 20_400 },
  ],
  [
    'HTTP 429 after 100 snoozes dead-letters the task',
    failed({ httpStatus: 429 }),
    after({ snoozes: 100 }),
    deadLetter('max_snoozes_exceeded'),
  ],
  [
    'HTTP 429 after a day of snoozes dead-letters the task',
    failed({ httpStatus: 429 }),
    after({ snoozedMs: DAY_MS }),
    deadLetter('max_snoozes_exceeded'),
  ],
  [
    'a task whose retry would miss its deadline is dead-lettered',
    failed(),
    { task: { deadline: NOW + 400 } },
    deadLetter('deadline_exceeded'),
  ],
  [
    'a task whose message would expire before the retry is dead-lettered',
    failed(),
    { task: { retryDeadline: NOW } },
    deadLetter('deadline_exceeded'),
  ],
  [
    'a retry before the deadline runs',
    failed(),
    { task: { deadline: NOW + 600 } },
    { kind: 'retry' },
  ],
  [
    'with retries off, HTTP 503 dead-letters the task',
    failed({ httpStatus: 503 }),
    NO_RETRY,
    deadLetter('execution_failed'),
  ],
  [
    'with retries off, HTTP 429 dead-letters the task',
    failed({ httpStatus: 429 }),
    NO_RETRY,
    deadLetter('execution_failed'),
  ],
  [
    'with retries off, Task Timeout dead-letters the task',
    { kind: 'run_timeout', afterMs: 1 },
    NO_RETRY,
    deadLetter('run_timeout'),
  ],
  [
    'Fail counts like a failed execution',
    { kind: 'fail', error: errorOf({ httpStatus: 404 }) },
    {},
    { ...deadLetter('execution_failed'), by: 'fail' },
  ],
  [
    'Retry Later waits for the given delay',
    later({ afterMs: 7000 }),
    {},
    { delayMs: 7000, counts: true },
  ],
  [
    'Retry Later can be set to use no attempt',
    later({ afterMs: 7000, counts: false }),
    LAST,
    { delayMs: 7000, counts: false },
  ],
  [
    'Retry Later on the last attempt dead-letters the task',
    later({ afterMs: 7000 }),
    LAST,
    deadLetter('max_attempts_exceeded'),
  ],
  ['Retry Later without a delay uses the normal backoff', later({}), {}, { delayMs: 500 }],
])('the retry policy chooses the next state of a task: %s', (_title, result, context, expected) => {
  expect(decide(result, context)).toMatchObject(expected);
});

test('retries use exponential backoff with factor 4 and full jitter, capped at 15 minutes', async () => {
  const random = fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true });
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 4 }), random, (attempt, part) => {
      const decision = decide(failed(), { ...after({ attempt }), random: part });
      expect(decision).toMatchObject({ kind: 'retry', counts: true });
      const { delayMs } = decision as { delayMs: number };
      expect(delayMs).toBeGreaterThanOrEqual(0);
      expect(delayMs).toBeLessThanOrEqual(1000 * 4 ** (attempt - 1));
    }),
  );
  expect(maxBackoff(policyOf(), 1000)).toBe(15 * 60_000);
});

test('no delay is longer than the delay queues allow', () => {
  const { delayMs } = decide(later({ afterMs: 1e15 })) as { delayMs: number };
  expect(delayMs).toBeGreaterThanOrEqual(MAX_DELAY_MS);
  expect(delayMs).toBeLessThanOrEqual(1.01 * MAX_DELAY_MS);
});

test('with provider credit exhausted, a task is retried every ten minutes without using attempts, until Max Snooze Time', () => {
  const tryAgain = (ageMs: number, attempt: number) =>
    decide(failed({ httpStatus: 429, code: 'insufficient_quota' }), {
      ...after({ attempt, snoozes: 100, ageMs, snoozedMs: 1e10 }),
      random: 0,
    });
  const retry = { kind: 'retry', delayMs: expect.closeTo(600_000, -5) as number };
  expect(tryAgain(DAY_MS - 1, 5)).toMatchObject({ ...retry, counts: false, isFree: true });
  expect(tryAgain(DAY_MS, 4)).toMatchObject({ ...retry, counts: true });
  expect(tryAgain(DAY_MS, 5)).toMatchObject(deadLetter('max_attempts_exceeded'));
});

const FREE = { kind: 'retry', counts: false, isFree: true };
const DEAD = { kind: 'dead_lettered' };

test.each<
  [title: string, error: Partial<RunError>, context: Partial<RetryContext>, expected: object]
>([
  ['HTTP 529 uses no attempt or snooze', { httpStatus: 529 }, {}, FREE],
  ['an unreachable server uses no attempt or snooze', { code: 'ECONNREFUSED' }, {}, FREE],
  [
    'after Max Snooze Time attempts count again',
    { httpStatus: 500 },
    after({ attempt: 5, ageMs: DAY_MS }),
    deadLetter('max_attempts_exceeded'),
  ],
  ['a task-specific error still uses an attempt', { message: 'no such column' }, {}, DEAD],
  ['HTTP 404 is final', { httpStatus: 404 }, {}, DEAD],
  ['a trigger with retries off still dead-letters', { httpStatus: 500 }, NO_RETRY, DEAD],
  ['a deadline ends the task', { httpStatus: 500 }, { task: { deadline: NOW } }, DEAD],
])(
  'the retry policy handles a failure on the last attempt during an outage: %s',
  (_title, error, context, expected) => {
    const last = after({ attempt: 5, snoozes: 100, ageMs: 1000, snoozedMs: 1000 });
    expect(decide(failed(error), { isOutage: true, ...last, ...context })).toMatchObject(expected);
  },
);

test('a paused rate limit uses no attempt however long the pause lasts, unlike exhausted credits', () => {
  const old = after({ attempt: 5, snoozes: 1000, ageMs: 30 * DAY_MS, snoozedMs: 30 * DAY_MS });
  const paused = failed({
    message: 'Rate limit "a" is paused by a person (HTTP 429, try again in 60 s)',
  });
  expect(decide(paused, old)).toMatchObject({ kind: 'retry', counts: false, snoozesAnew: true });
  expect(decide(paused, { ...old, task: { deadline: NOW + 1 } })).toMatchObject(
    deadLetter('deadline_exceeded'),
  );
  expect(decide(failed({ code: 'insufficient_quota' }), old)).toMatchObject(
    deadLetter('max_attempts_exceeded'),
  );
});

test.each<[string, Partial<AttemptInfo>, string]>([
  [
    'time',
    { snoozes: 1, snoozedMs: DAY_MS },
    'not yet (snoozed 1 times in 86400 s). Raise Max Snooze Time (Hours) in the trigger above 24, and replay the task.',
  ],
  [
    'count',
    { snoozes: 100, snoozedMs: 5000 },
    'not yet (snoozed 100 times in 5 s). Raise Max Snoozes in the trigger above 100, and replay the task.',
  ],
])('the dead letter of a task that exceeds the snooze %s names the field', (_limit, info, text) => {
  const next = decide(later({ counts: false, message: 'not yet' }), after(info));
  expect(next).toMatchObject({ cause: { reason: 'max_snoozes_exceeded', message: text } });
});

test("a long reason leaves room for the remedy in a snoozed task's dead letter", () => {
  const outcome = later({ counts: false, message: 'word '.repeat(200) });
  const next = decide(outcome, after({ snoozedMs: DAY_MS }));
  expect(next).toMatchObject({ cause: { message: expect.stringMatching(/^.{300,490}task\.$/) } });
});

test.each<[string, Partial<RetryContext>]>([
  ['in its last attempt', LAST],
  ['without retries', NO_RETRY],
  ['after a month', after({ ageMs: 30 * DAY_MS, snoozedMs: 30 * DAY_MS })],
])('a task whose execution the host refuses waits and uses no attempt, even %s', (_when, given) => {
  const refused = failed({ name: 'ExecutionRefused', refusal: 'closed', retryAfterMs: 60_000 });
  expect(decide(refused, given)).toMatchObject({ kind: 'retry', counts: false, isFree: true });
  expect(healthSignalOf(refused)).toBe('unavailable');
});
