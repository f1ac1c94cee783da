import { DAY_MS } from '../../../../src/base/core/time';
import type { RunError, RunResult } from '../../../../src/base/domain/outcome';
import { type Obstacle, obstacleOf } from '../../../../src/base/failures/classify';
import { UNHANDLED_FAILURES } from '../../../../src/base/failures/rules';
import {
  chooseDepth,
  describeStart,
  type EarlierAttempt,
  type RetryFrom,
  type Situation,
  type StartingPoint,
  type StartReason,
} from '../../../../src/base/failures/startingPoint';

const OUTAGE: EarlierAttempt = { ageMs: DAY_MS, obstacle: 'unavailable', status: 503 };
const OTHER = { obstacle: undefined, status: 409 };
const CONTINUED: StartingPoint = {
  from: 'failed_node',
  reason: 'unavailable',
  node: 'Store',
  execution: '7',
};
const WITH_READS: StartingPoint = { ...CONTINUED, kept_reads: true };

type Given = [attempts: Partial<EarlierAttempt>[], more?: Partial<Situation>];
type Expected = `${RetryFrom} ${StartReason}`;

function choose(rule: Situation['rule'], ...[attempts, more]: Given): Expected {
  const earlier = attempts.map((one) => ({ ...OUTAGE, ...one }));
  const { depth, reason } = chooseDepth({
    ...{ rule, earlier, previous: earlier.at(-1) as EarlierAttempt },
    ...{ isAsked: false, onlyQuotes: false, hasOtherContent: false, ...more },
  });
  return `${depth} ${reason}`;
}

test.each<[Expected, ...Given]>([
  ['failed_node unavailable', [{}], {}],
  ['failed_node unavailable', [{ status: 401 }, { status: 401 }, {}], {}],
  ['failed_node unavailable', Array(3).fill({ status: 401, login: 'credential' }), {}],
  ['failed_node busy', [{ cutOffBy: 'crash' }, { obstacle: 'busy' }], {}],
  ['failed_node quota', [{ obstacle: 'quota', ageMs: 2 * DAY_MS }], {}],
  ['failed_node held', [{ obstacle: 'held' }], { onlyQuotes: true }],
  ['failed_node outdated', [{}, { status: 401 }], {}],
  ['failed_node outdated', [{ ...OTHER, status: 403, start: WITH_READS }], {}],
  ['trigger asked', [{}], { isAsked: true }],
  ['trigger replay', [{}], { replay: 'start_over' }],
])('both rules choose "%s" after %j with %j', (expected, ...given) => {
  expect([choose('last_write', ...given), choose('failed_node', ...given)]).toEqual([
    expected,
    expected,
  ]);
});

test.each<[StartReason, ...Given]>([
  ['other_error', [{}, OTHER], {}],
  ['other_error', [{ ...OTHER, status: 404, start: CONTINUED }], {}],
  ['other_error', [{ ...OTHER, status: 404, start: { ...WITH_READS, reason: 'outdated' } }], {}],
  ['reported', [{ obstacle: 'reported' }], {}],
  ['expired', [{ ageMs: DAY_MS + 1 }], {}],
  ['expired', [{ obstacle: 'quota', ageMs: 8 * DAY_MS }], {}],
  ['other_content', [{}], { hasOtherContent: true }],
  ['no_failed_node', [{}], { onlyQuotes: true }],
])('for the reason %s, only Last Write keeps the writes: %j with %j', (reason, ...given) => {
  expect([choose('last_write', ...given), choose('failed_node', ...given)]).toEqual([
    `last_write ${reason}`,
    `trigger ${reason}`,
  ]);
});

test.each<[StartReason, StartReason, Partial<EarlierAttempt>[]]>([
  ['crash', 'crash', [{ cutOffBy: 'crash', obstacle: undefined }]],
  ['timeout', 'other_error', [{ cutOffBy: 'timeout', obstacle: undefined }]],
  ['outdated', 'unauthorized', [{ status: 401 }, {}, { status: 401 }]],
  ['outdated', 'unauthorized', Array(2).fill({ status: 400, login: 'parameter' })],
])('Last Write continues (%s) where Failed Node starts over (%s)', (near, far, attempts) => {
  expect([choose('last_write', attempts), choose('failed_node', attempts)]).toEqual([
    `failed_node ${near}`,
    `trigger ${far}`,
  ]);
});

test('a replay that continues overrules the workflow, and goes back as far as the error requires', () => {
  const replay = { replay: 'continue', isAsked: true } as const;
  expect([choose('last_write', [{}], replay), choose('last_write', [OTHER], replay)]).toEqual([
    'failed_node replay',
    'last_write replay',
  ]);
});

test.each<[StartingPoint, string]>([
  [
    CONTINUED,
    'continued at "Store" with the data of execution 7, because a service was unavailable',
  ],
  [
    { ...CONTINUED, is_after: true, reason: 'crash' },
    'continued after "Store" with the data of execution 7, because the previous attempt crashed',
  ],
  [
    { from: 'trigger', reason: 'replay', may_repeat: 'missing' },
    'started at the trigger, because the task was replayed. Finished steps may repeat, because the journal of steps is missing',
  ],
  [{ from: 'trigger', reason: 'later' as StartReason }, 'started at the trigger, because later'],
])('the start %j is described', (start, text) => {
  expect(describeStart(start)).toBe(text);
});

const errorWith = (more: Partial<RunError>): RunError => ({
  name: 'Error',
  message: 'no',
  ...more,
});
const failed = (more: Partial<RunError>): RunResult => ({
  kind: 'ended',
  end: { kind: 'failed', error: errorWith(more) },
});

test.each<[Obstacle | undefined, RunResult]>([
  ['unavailable', failed({ code: 'ECONNRESET' })],
  ['unavailable', failed({ httpStatus: 400, refusal: 'closed' })],
  ['unavailable', { kind: 'fail', error: errorWith({ httpStatus: 503 }), isUnhandled: true }],
  ['reported', { kind: 'fail', error: errorWith({ httpStatus: 503 }) }],
  ['busy', failed({ httpStatus: 429 })],
  ['busy', failed({ httpStatus: 408 })],
  ['held', { kind: 'retry_later', counts: false, isFree: true, message: '' }],
  [undefined, { kind: 'retry_later', counts: false, message: 'HTTP 503' }],
  [undefined, { kind: 'fail', error: errorWith({ httpStatus: 429 }) }],
  [undefined, { kind: 'run_timeout', afterMs: 1 }],
  [undefined, failed({ httpStatus: 409 })],
  [undefined, failed({ httpStatus: 503, message: UNHANDLED_FAILURES })],
])('the obstacle is %s for the result %j', (obstacle, result) => {
  expect(obstacleOf(result)).toBe(obstacle);
});
