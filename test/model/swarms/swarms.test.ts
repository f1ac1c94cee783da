import * as fc from 'fast-check';

import type { RunEnd } from '../../../src/base/domain/outcome';
import { modelRuns, SEED } from '../../support/jest/seed';
import { eventsFor, index, makeRepeatable, mostly, pick, weighted } from '../shared/randomEvents';
import { openRealRedis, type RealRedis } from '../shared/redis';
import type { CallEnd } from '../shared/simulatedProcess';
import { LEASE_MS, PAUSE_MS } from '../tasks/simulation';
import { ROOT, SwarmSimulation } from './simulation';

jest.mock('../../../src/base/rabbitmq/publisher', () =>
  jest.requireActual<object>('../shared/simulatedPublishers'),
);

/** These environment variables are documented in `tasks.test.ts`. */
const { MODEL_LENGTH = 40, MODEL_PATH } = process.env;
const RUNS = modelRuns(60);

let real: RealRedis;
beforeAll(async () => {
  real = await openRealRedis();
});
afterAll(() => real.close());
beforeEach(makeRepeatable);
afterEach(() => void jest.restoreAllMocks());

const event = eventsFor<SwarmSimulation>();
/** How many pending calls to execute: usually enough to finish an operation, sometimes only its first few calls. */
const steps = mostly(30, 0, 1, 2, 3, 5, 8, 11);

const ENDS: Record<string, RunEnd> = {
  succeeds: { kind: 'succeeded' },
  fails: { kind: 'failed', error: { name: 'Error', message: 'broken' } },
  waits: { kind: 'waiting' },
};

const joinWhen = fc.constantFrom('all', 'at_least', 'first_success');

/** A failure that is not retried. Its message tells it apart from the other failures of the task. */
const permanent = (fence: number): RunEnd => ({
  kind: 'failed',
  error: { name: 'Error', message: `not found in run ${fence}`, httpStatus: 404 },
});

const events = fc.oneof(
  weighted(
    5,
    event('dead-letter', { run: index, steps }, async (swarm, given) => {
      const children = swarm.idleRuns.filter(({ token }) => token.key !== ROOT);
      const run = pick(children, given.run);
      if (run) await swarm.end(permanent(run.token.fence), given.steps, run);
    }),
  ),
  weighted(
    6,
    event(
      'replay',
      {
        which: index,
        process: index,
        steps: fc.constantFrom(0, 1, 2, 30, 30),
        next: mostly('continues', 'crashes', 'disconnects'),
      },
      async (swarm, given) => {
        const deadLetter = pick(swarm.replays.deadLetters, given.which);
        if (!deadLetter) return;
        const process = swarm.process(given.process);
        await swarm.replays.replay(deadLetter, process);
        await process.steps(given.steps);
        if (given.next === 'crashes') swarm.crash(given.process);
        if (given.next === 'disconnects') await process.step(0, 'lost_after');
      },
    ),
  ),
  event('discard', { which: index }, async (swarm, { which }) => {
    const deadLetter = pick(swarm.replays.deadLetters, which);
    if (deadLetter) await swarm.replays.discard(deadLetter);
  }),
  weighted(
    8,
    event('take', { process: index, message: index, steps }, async (swarm, given) => {
      if (swarm.broker.ready.length > 0)
        await swarm.take(given.process, given.steps, given.message);
    }),
  ),
  weighted(
    5,
    event(
      'fan out',
      { run: index, count: fc.constantFrom(1, 2, 3), waits: fc.boolean(), joinWhen, steps },
      async (swarm, given) => {
        const run = pick(swarm.idleRuns, given.run);
        if (!run) return;
        await swarm.fanOut(run, given.count, given.waits, given.joinWhen);
        await run.process.steps(given.steps);
      },
    ),
  ),
  weighted(
    3,
    event('request', { run: index }, async (swarm, given) => {
      const run = pick(swarm.idleRuns, given.run);
      if (run) await swarm.request(run);
    }),
  ),
  weighted(
    4,
    event(
      'end',
      { run: index, how: mostly('succeeds', 'fails', 'waits'), steps },
      async (swarm, given) => {
        const run = pick(swarm.idleRuns, given.run);
        if (run) await swarm.end(ENDS[given.how] as RunEnd, given.steps, run);
      },
    ),
  ),
  weighted(
    4,
    event(
      'step',
      {
        process: index,
        call: index,
        end: mostly<CallEnd>('answered', 'unanswered', 'lost_before'),
      },
      (swarm, { process, call, end }) => swarm.process(process).step(call, end),
    ),
  ),
  weighted(
    2,
    event('join', { process: index, steps }, async (swarm, given) => {
      const process = swarm.process(given.process);
      process.ctx.jobs.request('joins');
      await jest.advanceTimersByTimeAsync(0);
      await process.steps(given.steps);
    }),
  ),
  event(
    'cancel',
    { what: fc.constantFrom('root', 'task', 'group'), which: index, process: index, steps },
    async (swarm, { what, which, ...given }) => {
      const tasks = swarm.runs.map(({ token }) => token.key);
      const target = pick(
        { root: [ROOT], task: tasks, group: [...swarm.groups.keys()] }[what],
        which,
      );
      if (target === undefined) return;
      await swarm.cancel(target, swarm.process(given.process));
      await swarm.process(given.process).steps(given.steps);
    },
  ),
  event(
    'disturb',
    { how: fc.constantFrom('crash', 'pass', 'notify'), process: index },
    async (swarm, given) => {
      if (given.how === 'crash') swarm.crash(given.process);
      else if (given.how === 'notify') await swarm.notify(true);
      else {
        swarm.pass(LEASE_MS + 1000);
        await jest.advanceTimersByTimeAsync(PAUSE_MS);
      }
    },
  ),
);

test(`under random events, a cancel reaches the whole swarm, a replay reaches its open group, and usage totals are correct (${RUNS} cases, seed ${SEED})`, async () => {
  const length = { maxLength: Number(MODEL_LENGTH), size: 'max' } as const;
  const plans = fc.record({
    waits: fc.boolean(),
    joinWhen,
    /** Set if the case starts with a failed child: how many calls of its settlement are made. */
    failureSteps: fc.constantFrom(undefined, 4, 5, 6, 30),
    repair: fc.constantFrom('replay', 'discard'),
  });
  await fc.assert(
    fc.property(plans, fc.array(events, length), async (plan, played) => {
      const swarm = new SwarmSimulation(real);
      try {
        swarm.publish({ key: ROOT, version: 0 }, 'root message');
        await swarm.take(0, 30);
        await swarm.request(swarm.run());
        await swarm.fanOut(swarm.run(), 3, plan.waits, plan.joinWhen);
        await swarm.process(0).steps(30);
        if (plan.failureSteps !== undefined) {
          await swarm.take(1, 30);
          await swarm.request(swarm.run());
          await swarm.end(permanent(swarm.run().token.fence), plan.failureSteps);
        }
        for (const one of played) {
          await one.happen(swarm);
          await swarm.verifyStops();
          await swarm.verifyCounts();
        }
        await swarm.finish(plan.repair);
      } finally {
        await swarm.remove();
      }
    }),
    {
      numRuns: RUNS,
      ...(MODEL_PATH && { path: MODEL_PATH }),
    },
  );
});
