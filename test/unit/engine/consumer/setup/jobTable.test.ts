import { UnavailableError } from '../../../../../src/base/core/errors';
import type { Job } from '../../../../../src/base/core/jobs';
import { renewalJob, Renewals } from '../../../../../src/base/redis/renewer';
import { createJobs } from '../../../../../src/engine/consumer/setup/jobTable';

const emit = jest.fn();
beforeEach(() => {
  jest.useFakeTimers();
  emit.mockClear();
});
afterEach(() => jest.useRealTimers());

const everyMs = 100;
const FAILING = {
  'a job': (run: () => Promise<void>): Job => ({ everyMs, run }),
  'a quiet job': (run: () => Promise<void>): Job => ({ everyMs, isQuiet: true, run }),
  'a renewal'(run: () => Promise<void>): Job {
    const renewals = new Renewals(run);
    renewals.hold('lease', {});
    return renewalJob(renewals, everyMs);
  },
};

async function eventsOf(kind: keyof typeof FAILING, error: Error, runs: number) {
  createJobs(emit).add(
    'leases',
    FAILING[kind](() => Promise.reject(error)),
  );
  await jest.advanceTimersByTimeAsync(runs * everyMs);
  return emit.mock.calls as unknown[];
}

test.each(['a job', 'a quiet job', 'a renewal'] as const)(
  "a bug in %s is reported once, as an internal error with the job's name and the stack",
  async (kind) => {
    const bug = new TypeError('x is not a function');
    const error = `the background job "leases" failed: ${bug.stack}`;
    expect(await eventsOf(kind, bug, 3)).toEqual([['internal_error', { error }]]);
  },
);

test.each([
  ['a job', 1],
  ['a renewal', 1],
  ['a quiet job', 0],
] as const)('%s reports an unavailable Redis %i times per run', async (kind, times) => {
  const events = await eventsOf(kind, new UnavailableError('timeout', 'no reply', 'Wait.'), 1);
  expect(events).toEqual(
    Array(times).fill(['unavailable', { server: 'redis', error: 'no reply' }]),
  );
});

test("a quiet job does not report amqplib's error when its channel closes and ends the session", async () => {
  const session = new AbortController();
  const job = FAILING['a quiet job'](async () => {
    session.abort();
    throw new Error('Channel ended, no reply will be forthcoming');
  });
  createJobs(emit).add('prefetch', job, session.signal);
  await jest.advanceTimersByTimeAsync(everyMs);
  expect([session.signal.aborted, emit.mock.calls]).toEqual([true, []]);
});
