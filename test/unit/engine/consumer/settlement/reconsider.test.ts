import type { RunError } from '../../../../../src/base/domain/outcome';
import { retrySchema } from '../../../../../src/base/domain/settings';
import type { StartingPoint } from '../../../../../src/base/failures/startingPoint';
import {
  type Cue,
  reconsider,
  type RetryContext,
} from '../../../../../src/engine/consumer/settlement/retryPolicy';

const NOW = Date.parse('2026-01-01T00:00:00Z');
const CONTEXT: RetryContext = {
  task: {},
  attemptInfo: { attempt: 4, snoozes: 0, ageMs: 0, snoozedMs: 0 },
  policy: retrySchema.parse({ baseMs: 1000 }),
  now: NOW,
  random: 0.5,
};
const CONTINUED = {
  from: 'failed_node',
  reason: 'unavailable',
  node: 'Download',
  execution: '1',
} as const;
const KEPT_READS: StartingPoint = { ...CONTINUED, kept_reads: true };
const KEPT_WRITE: StartingPoint = { ...CONTINUED, kept_write: 'Create Order' };
const REMEDY =
  'The steps up to "Create Order" did not run again. If their output is the cause, replay the task from the start.';

function deadLetterOf(given: Partial<RunError>, cue: Cue = {}) {
  const error = { name: 'NodeApiError', message: 'Refused', ...given };
  const cause = { reason: 'execution_failed', message: error.message, error } as const;
  return { kind: 'dead_lettered', cause, cue } as const;
}

test.each([403, 404, 410])(
  'HTTP %i after kept reads gets a retry that uses an attempt',
  (httpStatus) => {
    expect(reconsider(deadLetterOf({ httpStatus }), KEPT_READS, CONTEXT)).toMatchObject({
      kind: 'retry',
      counts: true,
      error: { httpStatus },
    });
  },
);

test.each<[string, StartingPoint | undefined, Partial<RetryContext>?]>([
  ['in a first attempt', undefined],
  ['after a start at the trigger', { from: 'trigger', reason: 'other_error' }],
  ['if no read was kept', CONTINUED],
  ['if the reads have just been repeated', { ...KEPT_READS, reason: 'outdated' }],
  ['if retries are off', KEPT_READS, { policy: retrySchema.parse({ ifRunFails: 'dead_letter' }) }],
  ['in the last attempt', KEPT_READS, { attemptInfo: { ...CONTEXT.attemptInfo, attempt: 5 } }],
  ['if the deadline leaves no time', KEPT_READS, { task: { deadline: NOW + 1 } }],
])('HTTP 404 stays a dead letter %s', (_when, start, context = {}) => {
  const next = deadLetterOf({ httpStatus: 404 });
  expect(reconsider(next, start, { ...CONTEXT, ...context })).toEqual(next);
});

test('HTTP 400 after kept reads stays a dead letter', () => {
  const next = deadLetterOf({ httpStatus: 400 });
  expect(reconsider(next, KEPT_READS, CONTEXT)).toEqual(next);
});

test('a dead letter that the workflow has asked for gets neither a retry nor a remedy', () => {
  const next = deadLetterOf({ httpStatus: 404 }, { asked: true });
  expect(reconsider(next, { ...KEPT_WRITE, ...KEPT_READS }, CONTEXT)).toEqual(next);
});

test.each<Partial<RunError>>([
  { httpStatus: 400 },
  { httpStatus: 404, message: 'Refused.' },
  { httpStatus: 401, condition: 'unauthorized' },
])('after a kept write, the dead letter for %j names a replay from the start', (error) => {
  expect(reconsider(deadLetterOf(error), KEPT_WRITE, CONTEXT)).toMatchObject({
    kind: 'dead_lettered',
    cause: { reason: 'execution_failed', message: `Refused. ${REMEDY}` },
  });
});

test.each<Partial<RunError>>([
  { httpStatus: 503 },
  { httpStatus: 429 },
  { httpStatus: 401, condition: 'unauthorized', credential: 'Shop' },
  { httpStatus: 400, remedy: 'Choose another model.' },
])('the dead letter for %j gets no remedy, because a kept write is not its cause', (error) => {
  const next = deadLetterOf(error);
  expect(reconsider(next, KEPT_WRITE, CONTEXT)).toEqual(next);
});

test("a long error and node name leave room for the remedy in the 500 characters of a dead letter's message", () => {
  const start = { ...CONTINUED, kept_write: 'n'.repeat(200) };
  expect(reconsider(deadLetterOf({ message: 'x'.repeat(900) }), start, CONTEXT)).toMatchObject({
    cause: { message: expect.stringMatching(/^(?=.{0,500}$).*from the start\.$/) as string },
  });
});
