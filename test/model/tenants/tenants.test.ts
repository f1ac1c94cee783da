import * as fc from 'fast-check';

import { laneOf } from '../../../src/base/domain/names';
import { modelRuns, SEED } from '../../support/jest/seed';
import { makeRepeatable, weighted } from '../shared/randomEvents';
import { openRealRedis, type RealRedis } from '../shared/redis';
import { QUEUE, type Message } from '../shared/simulatedBroker';
import { complete, expectFreePermits, expectNewTenantToStart } from './completion';
import { eventsOf, FAILURE, runEnds, type Traffic } from './events';
import { received } from './receiver';
import { type Execution, LEASE_MS, type Setup, TenantSimulation, TICK_MS } from './simulation';
import type { TaskPlan } from './tasks';

jest.mock('../../../src/base/rabbitmq/publisher', () =>
  jest.requireActual<object>('../shared/simulatedPublishers'),
);
jest.mock('../../../src/engine/callbacks/post', () => ({
  ...jest.requireActual<object>('../../../src/engine/callbacks/post'),
  ...jest.requireActual<object>('./receiver'),
}));

/**
 * By default the seed is fixed, so the cases are deterministic. `MODEL_RUNS=5000` runs that many cases with a random
 * seed, and `MODEL_LENGTH` sets the maximum number of events per case. A failure prints its last steps, seed and path.
 * To reproduce it, set `MODEL_SEED` and `MODEL_PATH` and select the failed test with `-t`.
 */
const { MODEL_LENGTH = 30, MODEL_PATH } = process.env;
const LOGGED_STEPS = 150;
const RUNS = modelRuns(80);

let real: RealRedis;
beforeAll(async () => {
  real = await openRealRedis();
});
afterAll(async () => {
  await real.close();
});
beforeEach(makeRepeatable);
afterEach(() => {
  jest.restoreAllMocks();
});

const USUAL: Setup = {
  triggers: 1,
  prefetch: 2,
  tenantAtOnce: 1,
  tenantPerMinute: 0,
  backlogCapacity: 3,
  spillLanes: 2,
  fairQueues: 0,
  pace: 'burst',
};

/**
 * Runs `play` on a new simulation. Then checks that all remaining work finishes and that no tenant's concurrency slot
 * has leaked.
 */
async function expectRules(
  setup: Partial<Setup>,
  play: (simulation: TenantSimulation) => Promise<void>,
): Promise<void> {
  const simulation = new TenantSimulation(real, { ...USUAL, ...setup });
  try {
    await simulation.start();
    await play(simulation);
    await complete(simulation);
    await expectFreePermits(simulation);
  } catch (cause) {
    throw new Error(`The last steps:\n${simulation.log.slice(-LOGGED_STEPS).join('\n')}`, {
      cause,
    });
  } finally {
    await simulation.remove();
  }
}

const setups = (triggers: fc.Arbitrary<number>) =>
  fc.record<Setup>({
    triggers,
    prefetch: fc.constantFrom(2, 3, 1, 4),
    tenantAtOnce: fc.constantFrom(1, 1, 2, 0),
    tenantPerMinute: fc.constantFrom(0, 0, 0, 3, 6),
    backlogCapacity: fc.constantFrom(3, 2, 3, 5, 12),
    spillLanes: fc.constantFrom(2, 1, 4, 0),
    fairQueues: fc.constantFrom(0, 0, 0, 0, 2),
    pace: fc.constantFrom('burst', 'trickle'),
  });

function cases(
  triggers: fc.Arbitrary<number>,
  traffic: Omit<Traffic, 'sharesKeys'>,
  sharingWeight = 1,
) {
  const length = { maxLength: Number(MODEL_LENGTH), size: 'max' } as const;
  const events = (sharesKeys: boolean) => fc.array(eventsOf({ ...traffic, sharesKeys }), length);
  return fc.record({
    setup: setups(triggers),
    events: fc.oneof(events(false), weighted(sharingWeight, events(true))),
    ends: fc.array(runEnds, { maxLength: 4 }),
  });
}

const SOME = fc.constantFrom(1, 2, 2, 3);

test.each([
  [
    'without faults',
    25,
    cases(fc.constantFrom(1, 1, 1, 2), { hasFaults: false, losesData: false }),
  ],
  [
    'while the only trigger and its connections fail',
    25,
    cases(fc.constant(1), { hasFaults: true, losesData: false }, 4),
  ],
  ['while processes and connections fail', 35, cases(SOME, { hasFaults: true, losesData: false })],
  ['while Redis also loses its data', 15, cases(SOME, { hasFaults: true, losesData: true })],
  [
    'while budgets hold and release tasks',
    15,
    cases(fc.constantFrom(1, 1, 2), { hasFaults: false, losesData: false, hasBudgets: true }),
  ],
  [
    'while budgets hold tasks and everything fails',
    15,
    cases(fc.constantFrom(1, 1, 2), { hasFaults: true, losesData: true, hasBudgets: true }),
  ],
  [
    'while holds fail the rows of waiting callers, and triggers fail',
    15,
    cases(fc.constantFrom(1, 1, 2), {
      hasFaults: true,
      losesData: false,
      hasBudgets: true,
      hasRows: true,
    }),
  ],
])(
  `random events break no invariant %s (%d %% of ${RUNS} cases, seed ${SEED})`,
  async (_condition, percent, arbitrary) => {
    await fc.assert(
      fc.property(arbitrary, ({ setup, events, ends }) =>
        expectRules(setup, async (simulation) => {
          for (const event of events) {
            simulation.note(String(event).trim());
            await event.happen(simulation);
            await simulation.verify();
            await simulation.callbacks.noteEnds();
          }
          await expectNewTenantToStart(simulation);
          await complete(simulation, ends);
        }),
      ),
      {
        numRuns: Math.ceil((RUNS * percent) / 100),
        ...(MODEL_PATH && { path: MODEL_PATH, endOnFailure: true }),
      },
    );
  },
);

/** Regression tests for bugs that the random cases found. */
test("a tenant's budget holds its tasks if it rejects a request after a Wait node", async () => {
  await expectRules({}, async (simulation) => {
    simulation.send({ tenant: 'acme' });
    await simulation.work();
    const [execution] = simulation.running as [Execution];
    await simulation.end(execution, { kind: 'waiting' });
    await simulation.work();
    await simulation.budgets.reject(execution, 'acme', 86_400_000, true);
    simulation.send({ tenant: 'acme' });
    await simulation.work();
    expect(simulation.executions).toHaveLength(1);
  });
});

test.each<[string, Partial<Setup>, Partial<TaskPlan>, string]>([
  ["the queue's budget", {}, {}, ''],
  ["the tenant's budget", {}, {}, 'acme'],
  ['urgent tasks', {}, { isUrgent: true }, ''],
  ['a shared key', { spillLanes: 4 }, { sharedKey: 'x' }, ''],
  ['two triggers', { triggers: 2 }, {}, ''],
])(
  "a tenant's backlog runs if a budget is raised while the backlog moves between overflow queues (%s)",
  async (_name, setup, plan, scope) => {
    await expectRules(setup, async (simulation) => {
      for (let sent = 0; sent < 20; sent += 1) simulation.send({ tenant: 'acme', ...plan });
      await simulation.work();
      const [execution] = simulation.running as [Execution];
      await simulation.budgets.reject(execution, scope, 86_400_000, false);
      await simulation.steps(execution.trigger, 30);
      await simulation.budgets.raise();
      await simulation.elapse(TICK_MS);
      expect(simulation.executions.length).toBeGreaterThan(1);
    });
  },
);

describe('a tenant stays within its limits when', () => {
  test.each([1, 2])(
    'a task is redelivered, and its first execution reports a failure but keeps running (triggers: %i)',
    async (triggers) => {
      await expectRules({ triggers }, async (simulation) => {
        simulation.send({ tenant: 'acme' });
        await simulation.work();
        const [execution] = simulation.running as [Execution];
        await simulation.loseChannel(execution.trigger);
        await simulation.work([simulation.trigger(1)]);
        await simulation.report(execution, { kind: 'fail', error: FAILURE });
        await simulation.elapse(LEASE_MS);
        expect(simulation.executions).toHaveLength(1);
      });
    },
  );

  test('an execution reports a failure but keeps running, and a second trigger handles that failure', async () => {
    await expectRules({ triggers: 2, tenantAtOnce: 2, prefetch: 3 }, async (simulation) => {
      simulation.send({ tenant: 'acme' });
      await simulation.work([simulation.trigger(0)]);
      const other = [simulation.trigger(1)];
      await simulation.loseChannel(simulation.trigger(0));
      await simulation.work(other);
      await simulation.report(simulation.running[0] as Execution, { kind: 'fail', error: FAILURE });
      await simulation.notify();
      await simulation.pass(TICK_MS);
      await simulation.work(other);
      for (let sent = 0; sent < 2; sent += 1) simulation.send({ tenant: 'acme' });
      await simulation.elapse(LEASE_MS);
      expect(simulation.running).toHaveLength(2);
    });
  });
});

describe("a tenant's tasks keep their order when", () => {
  test('a retry arrives while the first waiting task is held in memory and the rest are in an overflow queue', async () => {
    await expectRules(
      { prefetch: 3, backlogCapacity: 2, tenantPerMinute: 1 },
      async (simulation) => {
        for (const [tenant, count] of [
          ['acme', 6],
          ['globex', 2],
        ] as const) {
          for (let sent = 0; sent < count; sent += 1) simulation.send({ tenant });
        }
        await simulation.work();
        await simulation.end(simulation.running[0] as Execution, {
          kind: 'failed',
          error: FAILURE,
        });
        await simulation.elapse(TICK_MS);
      },
    );
  });

  test('some move to an overflow queue just as one task is requeued for waiting too long', async () => {
    await expectRules({ tenantAtOnce: 2, backlogCapacity: 5 }, async (simulation) => {
      const send = async (count: number, plan: Partial<TaskPlan> = {}) => {
        for (let sent = 0; sent < count; sent += 1) simulation.send({ tenant: 'acme', ...plan });
        await simulation.steps(simulation.trigger(0), 40);
      };
      await send(5, { sharedKey: 'x', isUrgent: true });
      await send(2);
      await simulation.elapse(245_000);
      await simulation.end(simulation.running[1] as Execution, { kind: 'succeeded' });
      await simulation.steps(simulation.trigger(0), 40);
      await send(5);
      await expectNewTenantToStart(simulation);
    });
  });

  test("one task waits for the tenant's limit while other tasks with its key move to an overflow queue", async () => {
    await expectRules({ prefetch: 4, backlogCapacity: 12 }, async (simulation) => {
      for (const [count, plan] of [
        [2, { tenant: 'acme' }],
        [8, { tenant: 'acme', sharedKey: 'x' }],
        [1, { tenant: 'initech', sharedKey: 'x' }],
        [8, { tenant: 'globex', sharedKey: 'x' }],
      ] as const) {
        for (let sent = 0; sent < count; sent += 1) simulation.send(plan);
        await simulation.steps(simulation.trigger(0), 40);
      }
    });
  });
});

describe('without a free overflow queue, tasks that share a key do not deadlock when', () => {
  const NO_LANES = { tenantAtOnce: 0, spillLanes: 0 };

  async function sendUpdates(simulation: TenantSimulation): Promise<Execution> {
    for (let sent = 0; sent < 20; sent += 1) simulation.send({ tenant: 'acme', sharedKey: 'x' });
    await simulation.work();
    return simulation.running[0] as Execution;
  }

  test("the first task's retry is queued behind all the other tasks", async () => {
    await expectRules(NO_LANES, async (simulation) => {
      const first = await sendUpdates(simulation);
      await simulation.end(first, { kind: 'failed', error: FAILURE });
      await simulation.elapse(2 * LEASE_MS);
      expect(simulation.executions.length).toBeGreaterThan(1);
    });
  });

  test("the first task crashes while it holds the tenant's only concurrency slot", async () => {
    await expectRules({ ...NO_LANES, tenantAtOnce: 1 }, async (simulation) => {
      const first = await sendUpdates(simulation);
      for (let sent = 0; sent < 8; sent += 1) simulation.send({ tenant: 'globex', sharedKey: 'x' });
      await simulation.crash(first.trigger);
      await simulation.elapse(3 * LEASE_MS);
      expect(simulation.executions.length).toBeGreaterThan(1);
    });
  });
});

test('a duplicate message does not stall an overflow queue after a task pauses at a Wait node', async () => {
  await expectRules({ prefetch: 1, tenantAtOnce: 0, backlogCapacity: 2 }, async (simulation) => {
    for (let sent = 0; sent < 6; sent += 1) simulation.send({ tenant: 'acme', sharedKey: 'x' });
    simulation.duplicate(simulation.broker.ready.at(-1) as Message);
    await simulation.work();
    await simulation.end(simulation.running[0] as Execution, { kind: 'waiting' });
    await simulation.work();
  });
});

test('a retry stays ahead of later tasks with the same key, even if its tenant is at the concurrency limit', async () => {
  await expectRules({ prefetch: 3, backlogCapacity: 1, tenantAtOnce: 2 }, async (simulation) => {
    const send = async (count: number, sharedKey?: string) => {
      for (let sent = 0; sent < count; sent += 1) {
        simulation.send({ tenant: 'acme', sharedKey });
        await simulation.work();
      }
    };
    // Send eight tasks with the same key. The third task passes through an overflow queue and later fails. Its retry
    // must stay ahead of the remaining five tasks.
    await send(8, 'x');
    for (let ended = 0; ended < 2; ended += 1) {
      await simulation.end(simulation.running[0] as Execution, { kind: 'succeeded' });
      await simulation.work();
    }
    // The tenant is at its limit of two concurrent tasks when the retry arrives.
    await simulation.report(simulation.running[0] as Execution, { kind: 'fail', error: FAILURE });
    await send(1);
    await simulation.elapse(TICK_MS);
    await send(2);
  });
});

test("the invariants hold when new tasks fill the trigger's buffer while older tasks are blocked", async () => {
  await expectRules({ triggers: 2, prefetch: 1, spillLanes: 1 }, async (simulation) => {
    const [first, second] = [simulation.trigger(0), simulation.trigger(1)];
    const send = (count: number, tenant: string, sharedKey?: string) => {
      for (let sent = 0; sent < count; sent += 1) simulation.send({ tenant, sharedKey });
    };
    const succeed = async () => {
      await simulation.end(simulation.running[0] as Execution, { kind: 'succeeded' });
      await simulation.steps(first, 40);
    };
    send(1, 'globex');
    await simulation.steps(first, 40);
    send(5, 'acme', 'x');
    await succeed();
    send(1, 'globex', 'x');
    await simulation.steps(second, 5);
    await succeed();
    await simulation.work();
    await simulation.pass(1000);
    await simulation.report(simulation.running[0] as Execution, { kind: 'complete' });
    await simulation.notify();
    await simulation.steps(first, 40);
    send(1, 'acme');
    await simulation.work();
    await simulation.pass(1000);
    send(5, 'acme');
    await simulation.steps(second, 40, 1);
  });
});

test.each([1, 2])(
  'slow publisher confirms do not make the trigger load a whole overflow queue into memory (overflow queues: %i)',
  async (spillLanes) => {
    await expectRules({ spillLanes }, async (simulation) => {
      for (let sent = 0; sent < 25; sent += 1) simulation.send({ tenant: 'acme', sharedKey: 'x' });
      await simulation.work();
      const [first] = simulation.running as [Execution];
      const { trigger } = first;
      await simulation.end(first, { kind: 'waiting' });
      const nextCall = () => trigger.calls.findIndex(({ name }) => name !== 'publish');
      await simulation.steps(trigger, 12);
      for (let round = 0; round < 20; round += 1) {
        while (nextCall() >= 0) await simulation.step(trigger, nextCall());
        await simulation.pass(1000);
      }
      expect(simulation.broker.queue(laneOf(QUEUE, 0)).length).toBeGreaterThan(10);
    });
  },
);

test('a task that ends after a Wait node gets its callback, even if the next task immediately reuses its key', async () => {
  await expectRules({ tenantAtOnce: 0 }, async (simulation) => {
    for (let sent = 0; sent < 2; sent += 1) simulation.send({ tenant: 'acme', sharedKey: 'x' });
    await simulation.work();
    const [first] = simulation.running as [Execution];
    await simulation.end(first, { kind: 'waiting' });
    await simulation.work();
    // Let the second task poll for the lease, so that its Redis request is in flight when the first task ends.
    await simulation.pass(2100);
    await simulation.report(first, { kind: 'complete', result: 'first' });
    await simulation.steps(first.trigger, 40, 1);
    await simulation.elapse(TICK_MS);
    expect(simulation.executions).toHaveLength(2);
  });
});

describe('the last callback reports a task as done', () => {
  /**
   * Lets an execution succeed, and freezes its trigger before the success is recorded. The trigger stays frozen until a
   * second trigger takes over the task. Returns the second trigger's execution.
   */
  async function succeedUnrecorded(simulation: TenantSimulation): Promise<Execution> {
    simulation.send({ tenant: undefined });
    await simulation.work();
    const [first] = simulation.running as [Execution];
    await simulation.loseChannel(first.trigger);
    await simulation.end(first, { kind: 'succeeded' });
    await simulation.elapse(LEASE_MS + TICK_MS, first.trigger);
    return simulation.running[0] as Execution;
  }

  test.each<[string, (simulation: TenantSimulation, second: Execution) => Promise<void>]>([
    [
      "the task's dead letter",
      async (simulation, second) => {
        await simulation.end(second, { kind: 'failed', error: { ...FAILURE, httpStatus: 400 } });
        await simulation.work([second.trigger]);
      },
    ],
    [
      "the task's cancellation",
      async (simulation, second) => {
        await simulation.cancel(second.task);
        await simulation.notify();
        await simulation.work([second.trigger]);
      },
    ],
  ])(
    'if a delayed success is recorded in the same millisecond as %s',
    async (_end, endOtherwise) => {
      await expectRules({ triggers: 2 }, async (simulation) => {
        await endOtherwise(simulation, await succeedUnrecorded(simulation));
        await simulation.work();
        await complete(simulation);
        expect(received.at(-1)).toMatchObject({ state: 'done' });
      });
    },
  );
});

test('a hold fails the rows of a waiting caller within seconds, and no others', () =>
  expectRules({ prefetch: 1, tenantAtOnce: 0 }, async (simulation) => {
    const awaited = await simulation.rows.send(5, undefined, true);
    await simulation.rows.send(2, undefined, false);
    await simulation.work();
    await simulation.budgets.reject(simulation.running[0] as Execution, '', 86_400_000, true);
    await simulation.elapse(2 * TICK_MS);
    expect([...simulation.rows.failed.keys()]).toEqual(expect.arrayContaining(awaited));
  }));
