import * as fc from 'fast-check';

import type { NodeOutcome } from '../../../src/engine/tasks/outcomes/reportOutcome';
import { modelRuns, SEED } from '../../support/jest/seed';
import { complete } from './completion';
import { events, eventsWithDataLoss, runEnds } from './events';
import { ChatSimulation, LEASE_MS, type Execution, type Setup } from './simulation';
import { makeRepeatable } from '../shared/randomEvents';
import { openRealRedis, type RealRedis } from '../shared/redis';
import type { Message } from '../shared/simulatedBroker';

jest.mock('../../../src/base/rabbitmq/publisher', () =>
  jest.requireActual<object>('../shared/simulatedPublishers'),
);

/**
 * By default the seed is fixed, so the cases are deterministic. `MODEL_RUNS=5000` runs that many cases with a random
 * seed, and `MODEL_LENGTH` sets the maximum number of events per case. To reproduce a failure, pass the printed seed
 * and path as `MODEL_SEED` and `MODEL_PATH`.
 */
const { MODEL_LENGTH = 40, MODEL_PATH } = process.env;
const RUNS = modelRuns(150);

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

const USUAL: Setup = { triggers: 2, ifRunning: 'answer_next', maxMessages: 50, tenantAtOnce: 0 };

/** Runs `play` on a new simulation, then checks that all remaining work finishes without breaking a guarantee. */
async function expectGuarantees(
  setup: Partial<Setup>,
  play: (simulation: ChatSimulation) => Promise<void>,
): Promise<void> {
  const simulation = new ChatSimulation(real, { ...USUAL, ...setup });
  try {
    await play(simulation);
    await complete(simulation);
  } finally {
    await simulation.remove();
  }
}

test(`conversations keep their guarantees under random events and faults (${RUNS} cases, seed ${SEED})`, async () => {
  const length = { maxLength: Number(MODEL_LENGTH), size: 'max' } as const;
  await fc.assert(
    fc.property(
      fc.record<Setup>({
        triggers: fc.constantFrom(2, 2, 1, 3),
        ifRunning: fc.constantFrom('answer_next', 'start_again'),
        maxMessages: fc.constantFrom(50, 50, 2),
        tenantAtOnce: fc.constantFrom(0, 0, 0, 1),
      }),
      fc.oneof(
        { weight: 2, arbitrary: fc.array(events, length) },
        fc.array(eventsWithDataLoss, length),
      ),
      fc.array(runEnds, { maxLength: 4 }),
      (setup, happenings, ends) =>
        expectGuarantees(setup, async (simulation) => {
          for (const event of happenings) {
            await event.happen(simulation);
            await simulation.guarantees.verify();
          }
          await complete(simulation, ends);
        }),
    ),
    {
      numRuns: RUNS,
      ...(MODEL_PATH && { path: MODEL_PATH }),
    },
  );
});

/** Regression tests for bugs that the random cases found. */
describe('a conversation keeps its guarantees when', () => {
  test.each(['otherTenant', 'otherClient'] as const)(
    'another sender (%s) sends the same text with the same chat ID',
    async (other) => {
      await expectGuarantees({}, async (simulation) => {
        simulation.send('ann', 'content key');
        simulation.send(other, 'content key');
        await simulation.debounce();
        expect(simulation.executions).toHaveLength(2);
      });
    },
  );

  test('its chat ID was cancelled before the first message', async () => {
    await expectGuarantees({}, async (simulation) => {
      await simulation.cancelChat('ann', false);
      simulation.send();
      await simulation.debounce();
      expect(simulation.executions).toHaveLength(1);
    });
  });

  test('a message is cancelled while it is still in the queue', async () => {
    await expectGuarantees({}, async (simulation) => {
      await simulation.cancel(simulation.send());
      await simulation.debounce();
      expect(simulation.executions).toHaveLength(0);
    });
  });

  test.each<NodeOutcome>([{ kind: 'complete' }, { kind: 'dead_letter', message: 'enough' }])(
    'an execution reports "$kind", and another trigger takes over before that execution ends',
    async (outcome) => {
      await expectGuarantees({}, async (simulation) => {
        simulation.send();
        await simulation.debounce();
        const [first] = simulation.executions as [Execution];
        simulation.send();
        await simulation.report(first, outcome);
        first.process.loseChannel();
        await simulation.work(simulation.processes.filter((process) => process !== first.process));
        await simulation.debounce();
        expect(simulation.executions).toHaveLength(1);
        await simulation.end(first, { kind: 'succeeded' });
        await simulation.work();
        expect(simulation.executions).toHaveLength(2);
      });
    },
  );

  test.each<NodeOutcome>([
    { kind: 'fail', error: { name: 'Error', message: 'no' } },
    { kind: 'retry_later', afterMs: 1000, counts: false, message: 'later' },
  ])(
    'an execution reports "$kind", and the retry succeeds before that execution ends',
    async (outcome) => {
      await expectGuarantees({}, async (simulation) => {
        simulation.send();
        await simulation.debounce();
        const [first] = simulation.executions as [Execution];
        await simulation.report(first, outcome);
        await simulation.debounce();
        simulation.send();
        await simulation.end(simulation.executions[1] as Execution, { kind: 'succeeded' });
        await simulation.debounce();
        expect(simulation.executions).toHaveLength(2);
        await simulation.end(first, { kind: 'succeeded' });
        await simulation.work();
        expect(simulation.executions).toHaveLength(3);
      });
    },
  );

  test('a process crashes during an attempt, and the next task starts without waiting for the lost execution', async () => {
    await expectGuarantees({}, async (simulation) => {
      simulation.send();
      await simulation.debounce();
      simulation.crash((simulation.executions[0] as Execution).process);
      await simulation.pass(LEASE_MS + 1000);
      await simulation.debounce();
      simulation.send();
      await simulation.end(simulation.executions[1] as Execution, { kind: 'succeeded' });
      await simulation.debounce();
      expect(simulation.executions).toHaveLength(3);
    });
  });

  test('an execution calls Task: Complete after a new message has replaced its task (Restart With All Messages)', async () => {
    await expectGuarantees({ ifRunning: 'start_again' }, async (simulation) => {
      simulation.send();
      await simulation.debounce();
      const [first] = simulation.executions as [Execution];
      simulation.send();
      await simulation.work();
      await simulation.report(first, { kind: 'fail', error: { name: 'Error', message: 'no' } });
      await simulation.debounce();
      await simulation.report(first, { kind: 'complete' });
      await complete(simulation);
      const texts = simulation.executions.map(({ item }) => (item.data as { text: string }).text);
      expect(texts).toEqual(['text 1', 'text 1\ntext 2']);
    });
  });

  test('the trigger is slow to record that an execution has reached a Wait node', async () => {
    await expectGuarantees({}, async (simulation) => {
      simulation.send();
      await simulation.debounce();
      const [first] = simulation.executions as [Execution];
      await simulation.end(first, { kind: 'waiting' });
      await simulation.steps(first.process, 1);
      await simulation.pass(LEASE_MS / 2);
      await simulation.work(simulation.processes.filter((process) => process !== first.process));
      simulation.send();
    });
  });

  test('its task is purged during an execution, and the process crashes while it dead-letters the task', async () => {
    await expectGuarantees({}, async (simulation) => {
      simulation.send();
      await simulation.debounce();
      const [first] = simulation.executions as [Execution];
      first.process.loseChannel();
      simulation.purge(simulation.broker.ready[0] as Message);
      await simulation.end(first, { kind: 'stopped', error: { name: 'Error', message: 'no' } });
      while ((await simulation.data.hashOf(first.token.key)).state === 'running')
        await simulation.step(first.process);
      simulation.crash(first.process);
      simulation.send();
      await complete(simulation);
      expect(simulation.executions).toHaveLength(2);
    });
  });

  test('its task fails twice and Redis loses the record of the second retry', async () => {
    await expectGuarantees({}, async (simulation) => {
      const fail = async () => {
        await simulation.debounce();
        const [execution] = simulation.executionsThat('running') as [Execution];
        await simulation.end(execution, {
          kind: 'failed',
          error: { name: 'Error', message: 'no' },
        });
        await simulation.work();
      };
      simulation.send();
      await fail();
      await simulation.snapshotRedis();
      await fail();
      await simulation.rewindRedis();
    });
  });
});
