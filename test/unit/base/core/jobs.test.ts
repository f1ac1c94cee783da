import { ClosedError, UnavailableError } from '../../../../src/base/core/errors';
import { type Job, Jobs } from '../../../../src/base/core/jobs';
import { sleep } from '../../../../src/base/core/timers';

let jobs: Jobs<'a' | 'b' | 'manual'>;
let errors: unknown[];
/** When each run started, in ms since the test began. */
let starts: number[];

beforeEach(() => {
  jest.useFakeTimers({ now: 0 });
  [errors, starts] = [[], []];
  jobs = new Jobs({ manual: ['manual'], onError: (error) => errors.push(error) });
});
afterEach(() => jest.useRealTimers());

const pass = (ms: number) => jest.advanceTimersByTimeAsync(ms);

/** Returns a job that records its starts, and whose runs take `takesMs`. */
const job = (more: Partial<Job> = {}, takesMs = 0): Job => ({
  async run() {
    starts.push(Date.now());
    if (takesMs > 0) await sleep(takesMs);
  },
  ...more,
});

test('a job pauses for its interval after each run, and starts at once only if it says so', async () => {
  jobs.add('a', job({ everyMs: 100 }, 30));
  jobs.add('b', job({ everyMs: 1000, startsAtOnce: true }));
  await pass(300);
  expect(starts).toEqual([0, 100, 230]);
});

test('a job can shorten its next pause, but not lengthen it', async () => {
  const pauses = [10, 5000];
  const run = async () => (starts.push(Date.now()), pauses.shift() ?? Infinity);
  jobs.add('a', { everyMs: 100, run });
  await pass(250);
  expect(starts).toEqual([100, 110, 210]);
});

test('any number of requests during a run cause one more run', async () => {
  jobs.add('a', job({}, 50));
  for (let count = 0; count < 4; count += 1) jobs.request('a');
  await pass(1000);
  expect(starts).toEqual([0, 50]);
});

test('of several delayed requests, the earliest decides when the job runs', async () => {
  jobs.add('a', job());
  for (const ms of [300, 100, 200]) jobs.request('a', ms);
  await pass(1000);
  expect(starts).toEqual([100]);
});

test('a delayed request that is made during a run is kept', async () => {
  jobs.add('a', job({ everyMs: 5000, startsAtOnce: true }, 50));
  jobs.request('a', 200);
  await pass(1000);
  expect(starts).toEqual([0, 200]);
});

test('a manual job runs only on request, even if it asks for a shorter pause', async () => {
  jobs.add('manual', { everyMs: 100, run: async () => (starts.push(Date.now()), 1) });
  await pass(500);
  jobs.request('manual');
  await pass(500);
  expect(starts).toEqual([500]);
});

test('a job continues after an error, which is reported unless the job is quiet or closing', async () => {
  const failures = [new Error('first'), new ClosedError('closed'), new Error('third')];
  jobs.add('a', {
    everyMs: 100,
    run: () => Promise.reject<number>(failures.shift() ?? new Error()),
  });
  jobs.add('b', {
    everyMs: 100,
    isQuiet: true,
    run: () => Promise.reject<number>(new UnavailableError('timeout', 'quiet', '')),
  });
  await pass(300);
  expect(errors.map(String)).toEqual(['Error: first', 'Error: third']);
});

test('detached work delays no run, keeps the job busy, and has its failure reported', async () => {
  const work = sleep(250).then(() => Promise.reject(new Error('late')));
  jobs.add('a', {
    everyMs: 100,
    async run({ detach }) {
      if (starts.push(Date.now()) === 1) detach(work);
    },
  });
  await pass(200);
  expect([starts, jobs.busy]).toEqual([[100, 200], ['a']]);
  await pass(60);
  expect([errors.map(String), jobs.busy]).toEqual([['Error: late'], []]);
});

test('stopping a job ends its timer, subscription and pending requests, and finishes it once', async () => {
  const [unsubscribe, finish] = [jest.fn(), jest.fn().mockResolvedValue(undefined)];
  let signal: AbortSignal | undefined;
  const subscribe: Job['subscribe'] = (context) => ((signal = context.signal), unsubscribe);
  jobs.add('a', job({ everyMs: 100, startsAtOnce: true, subscribe, finish }, 50));
  jobs.request('a');
  await Promise.all([jobs.stop(), jobs.stop()]);
  jobs.request('a');
  await pass(1000);
  expect([starts, signal?.aborted, jest.getTimerCount()]).toEqual([[0], true, 0]);
  expect([unsubscribe.mock.calls.length, finish.mock.calls.length]).toEqual([1, 1]);
});

test('stopping some jobs leaves the others running', async () => {
  const session = new AbortController();
  jobs.add('a', job({ everyMs: 70 }));
  jobs.add('b', job({ everyMs: 100 }), session.signal);
  await jobs.stop(['a']);
  await pass(150);
  session.abort();
  await pass(1000);
  expect(starts).toEqual([100]);
});

test('a job with a buffer writes it when it is stopped, and again after a late change', async () => {
  const [buffer, written] = [['early'], [] as string[]];
  const run = async () => void written.push(...buffer.splice(0));
  jobs.add('a', { run, hasUnwritten: () => buffer.length > 0 });
  jobs.request('a', 250);
  expect(jobs.busy).toEqual(['a']);
  await jobs.stop();
  expect([written, jobs.busy]).toEqual([['early'], []]);
  buffer.push('late');
  jobs.request('a', 250);
  await pass(250);
  expect(written).toEqual(['early', 'late']);
});

test('stopping waits for a change that arrives during the last write', async () => {
  const [buffer, written] = [['early'], [] as string[]];
  const run = async () => {
    const changes = buffer.splice(0);
    await sleep(50);
    written.push(...changes);
  };
  jobs.add('a', { run, hasUnwritten: () => buffer.length > 0 });
  const writtenAtStop = jobs.stop().then(() => [...written]);
  buffer.push('late');
  jobs.request('a', 250);
  await pass(1000);
  expect(await writtenAtStop).toEqual(['early', 'late']);
});

test('stopping repeats a last write that failed, but only once', async () => {
  jobs.add('a', job({ hasUnwritten: () => true }, 50));
  const stopped = jobs.stop();
  await pass(1000);
  await stopped;
  expect(starts).toEqual([0, 50]);
});

test('stopping does not wait for ever for a last write', async () => {
  jobs.add('a', job({ finish: () => new Promise(() => undefined) }));
  const stopped = jest.fn();
  void jobs.stop().then(stopped);
  await pass(60_000);
  expect(stopped).toHaveBeenCalled();
});
