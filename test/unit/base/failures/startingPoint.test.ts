import { DAY_MS } from '../../../../src/base/core/time';
import type { RunError, RunResult } from '../../../../src/base/domain/outcome';
import { type Obstacle, obstacleOf } from '../../../../src/base/failures/classify';
import { UNHANDLED_FAILURES } from '../../../../src/base/failures/rules';
import {
  chooseStartingPoint,
  type EarlierAttempt,
  type PreviousRun,
  type StartReason,
} from '../../../../src/base/failures/startingPoint';

const OWN = {
  test: false,
  queueId: 'q',
  key: 'a',
  fingerprint: 'f',
  since: 5,
  fence: 9000,
} as const;
const SAVED = { ...OWN, fence: 5001 };
const CURRENT = { tasks: [OWN], workflow: 'w', content: 'c' };
const LAST: EarlierAttempt = {
  ageMs: DAY_MS,
  hasCrashed: false,
  obstacle: 'unavailable',
  status: 503,
  execution: '7',
};
const FAILED = { name: 'Store', startedAt: 1, isInterrupted: false };
const RECORD: PreviousRun = { ...CURRENT, tasks: [SAVED], failed: FAILED };

type Changes = [attempts: Partial<EarlierAttempt>[], record: Partial<PreviousRun>];
const choose = (...[attempts, record]: Changes) =>
  chooseStartingPoint(
    CURRENT,
    attempts.map((one) => ({ ...LAST, ...one })),
    { ...RECORD, ...record },
  );

test.each<[StartReason, ...Changes]>([
  ['unavailable', [{}], {}],
  ['unavailable', [{}, { status: 401 }], {}],
  ['unavailable', [{ status: 401 }, { status: 401 }, {}], {}],
  ['unavailable', Array(3).fill({ status: 401, login: 'credential' }), {}],
  ['busy', [{ hasCrashed: true }, { obstacle: 'busy' }], {}],
  ['quota', [{ obstacle: 'quota', ageMs: 2 * DAY_MS }], {}],
  ['held', [{ obstacle: 'held' }], { failed: { ...FAILED, isInterrupted: true } }],
])('an attempt continues at the failed node with the reason %s after %j', (reason, ...changes) => {
  expect(choose(...changes)).toEqual({
    from: 'failed_node',
    reason,
    node: 'Store',
    execution: '7',
  });
});

test.each<[StartReason, ...Changes]>([
  ['replay', [], {}],
  ['crash', [{}, { hasCrashed: true }], {}],
  ['other_error', [{}, { obstacle: undefined }], {}],
  ['reported', [{ obstacle: 'reported' }], {}],
  ['unauthorized', [{ status: 401 }, {}, { status: 401 }], {}],
  ['unauthorized', Array(2).fill({ status: 400, login: 'parameter' }), {}],
  ['expired', [{ ageMs: DAY_MS + 1 }], {}],
  ['expired', [{ obstacle: 'quota', ageMs: 8 * DAY_MS }], {}],
  ['no_record', [{ execution: undefined }], {}],
  ['other_task', [{}], { tasks: [] }],
  ['other_task', [{}], { tasks: [SAVED, { ...SAVED, key: 'b' }] }],
  ['other_task', [{}], { tasks: [{ ...SAVED, key: 'b' }] }],
  ['other_task', [{}], { tasks: [{ ...SAVED, queueId: 'r' }] }],
  ['other_task', [{}], { tasks: [{ ...SAVED, fingerprint: 'g' }] }],
  ['other_task', [{}], { tasks: [{ ...SAVED, fence: 4999 }] }],
  ['other_task', [{}], { tasks: [OWN] }],
  ['other_version', [{}], { workflow: undefined }],
  ['other_content', [{}], { content: 'd' }],
  ['no_failed_node', [{}], { failed: undefined }],
  ['no_failed_node', [{ obstacle: 'held' }], {}],
  ['resume_url', [{}], { failed: { ...FAILED, outdatedBy: 'resume_url' } }],
  ['unsaved_state', [{}], { failed: { ...FAILED, outdatedBy: 'unsaved_state' } }],
])(
  'an attempt starts at the trigger with the reason %s after %j with the record %j',
  (reason, ...changes) => {
    expect(choose(...changes)).toEqual({ from: 'trigger', reason });
  },
);

test('a batch, and an attempt whose record cannot be read, start at the trigger', () => {
  expect([
    chooseStartingPoint({ ...CURRENT, tasks: [OWN, SAVED] }, [LAST], RECORD),
    chooseStartingPoint(CURRENT, [LAST], 'no_record'),
    chooseStartingPoint(CURRENT, [LAST], 'missing_internal'),
  ]).toEqual(
    ['batch', 'no_record', 'missing_internal'].map((reason) => ({ from: 'trigger', reason })),
  );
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
