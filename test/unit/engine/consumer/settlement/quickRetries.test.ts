import type { RunError } from '../../../../../src/base/domain/outcome';
import { retrySchema } from '../../../../../src/base/domain/settings';
import { obstacleOf, wasRefused } from '../../../../../src/base/failures/classify';
import { hasten, mayHasten } from '../../../../../src/engine/consumer/settlement/quickRetries';
import {
  decideNextState,
  type NextState,
  type RetryContext,
} from '../../../../../src/engine/consumer/settlement/retryPolicy';

interface Case {
  readonly error?: Partial<RunError>;
  readonly policy?: object;
  readonly attempt?: number;
  readonly used?: number;
  readonly repeatsNoWrite?: boolean;
  readonly asked?: true;
  readonly context?: Partial<RetryContext>;
}

function nextAfter({
  error,
  policy,
  attempt = 1,
  used = 0,
  asked,
  context,
  ...rest
}: Case): NextState {
  const failure = { name: 'Error', message: 'no', httpStatus: 500, ...error };
  const result = { kind: 'ended', end: { kind: 'failed', error: failure } } as const;
  const given: RetryContext = {
    task: {},
    attemptInfo: { attempt, snoozes: 0, ageMs: 0, snoozedMs: 0 },
    policy: retrySchema.parse({ retriesQuickly: true, ...policy }),
    ...{ now: 0, random: 0.999 },
    ...context,
  };
  const decided = decideNextState(result, given);
  if (decided.kind !== 'retry') return decided;
  const next = { ...decided, cue: { obstacle: obstacleOf(result), asked } };
  const found = { repeatsNoWrite: rest.repeatsNoWrite ?? true, quickRetries: used };
  return mayHasten(next, given) ? hasten(next, found, given) : next;
}

test('two quick retries use no attempt, and the usual backoff follows them', () => {
  expect([0, 1, 2].map((used) => nextAfter({ used }))).toMatchObject([
    { delayMs: 600, counts: false, isFree: true, cue: { quick: true } },
    { delayMs: 2500, counts: false, isFree: true, cue: { quick: true } },
    { delayMs: 10_000, counts: true },
  ]);
});

test('a quick retry is never later than Initial Backoff', () => {
  expect(nextAfter({ policy: { baseMs: 100 }, used: 1 })).toMatchObject({ delayMs: 100 });
});

test.each<[string, Case]>([
  ['the option is off', { policy: { retriesQuickly: false } }],
  ['Max Attempts is 1', { policy: { attempts: 1 } }],
  ['a write could run twice', { repeatsNoWrite: false }],
  ['the service has named a delay', { error: { retryAfterMs: 5000 } }],
  ['the login was rejected', { error: { httpStatus: 401 } }],
  ['the service is rate limited', { error: { httpStatus: 429 } }],
  ['the error is not that of a service', { error: { httpStatus: undefined } }],
  ['the workflow has ended the attempt', { asked: true }],
])('there is neither a quick retry nor a retrial if %s', (_why, given) => {
  expect(nextAfter(given).cue?.quick).toBeUndefined();
  expect(nextAfter({ ...given, context: { isOutage: true } })).not.toHaveProperty('allowsRetrial');
});

test('a later attempt has no quick retries', () => {
  expect(nextAfter({ attempt: 2 })).toMatchObject({ counts: true });
});

test.each([
  ['may be a retrial', 0, true],
  ['is no retrial once failures use attempts again', 25 * 3_600_000, undefined],
])('in an outage, a retry keeps its backoff and %s', (_what, ageMs, allowsRetrial) => {
  const attemptInfo = { attempt: 1, snoozes: 0, ageMs, snoozedMs: 0 };
  const next = nextAfter({ context: { isOutage: true, attemptInfo } });
  expect(next).toMatchObject({ delayMs: 10_000, allowsRetrial });
});

test.each<[Partial<RunError>, boolean]>([
  [{ httpStatus: 500 }, true],
  [{ httpStatus: 503 }, true],
  [{ code: 'ECONNREFUSED' }, true],
  [{ message: 'The service refused the connection - perhaps it is offline' }, true],
  [{ message: 'deadlock detected', condition: 'transient' }, true],
  [{ httpStatus: 502 }, false],
  [{ httpStatus: 504 }, false],
  [{ httpStatus: 524 }, false],
  [{ httpStatus: 408 }, false],
  [{ httpStatus: 500, message: 'upstream request timeout' }, false],
  [{ httpStatus: 503, message: 'upstream connect error or reset before headers' }, false],
  [{ code: 'ECONNRESET' }, false],
  [{ code: 'ECONNABORTED', message: 'timeout of 300000ms exceeded' }, false],
  [{ message: 'The connection was aborted, perhaps the server is offline' }, false],
  [{ message: 'Node execution failed', condition: 'transient' }, false],
])('after %j, it is %s that a write cannot still be committing', (error, isOver) => {
  expect(wasRefused({ name: 'Error', message: 'no', ...error })).toBe(isOver);
});
