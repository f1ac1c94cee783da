import type { RunEnd } from '../../../src/base/domain/outcome';
import { reportOutcome, type NodeOutcome } from '../../../src/engine/tasks/outcomes/reportOutcome';
import { complete, makeAllCalls } from './completion';
import type { Hash } from './invariants';
import { settled } from '../shared/simulatedProcess';
import { LEASE_MS, PAUSE_MS, type Simulation, WAIT_LIMIT_MS } from './simulation';
import { useScenarios } from './scenarios';

jest.mock('../../../src/base/rabbitmq/publisher', () =>
  jest.requireActual<object>('../shared/simulatedPublishers'),
);

const { expectEachTaskToEnd } = useScenarios();

/** Regression tests for bugs that the random cases found. */
describe('a task ends exactly once when', () => {
  const SUCCEEDED = { kind: 'succeeded' } as const;
  const failed = (httpStatus = 500): RunEnd => ({
    kind: 'failed',
    error: { name: 'Error', message: 'no', httpStatus },
  });
  const LATER = { kind: 'retry_later', afterMs: 5000, counts: true, message: 'later' } as const;
  const DEAD_LETTERED = { state: 'dead_lettered', published: '1' };

  const passDelay = (simulation: Simulation) => simulation.pass(simulation.broker.nextDue() ?? 0);
  /** Pauses the execution at a Wait node. If `outcome` is given, reports it and drops the resulting notification. */
  async function waitAndReport(simulation: Simulation, outcome?: NodeOutcome): Promise<void> {
    await simulation.take(0, 1);
    await simulation.end({ kind: 'waiting' }, 5);
    if (!outcome) return;
    await reportOutcome(simulation.redis, simulation.run().token, outcome);
    await simulation.notify(false);
  }

  test('its execution finishes before the trigger has recorded the start of an in-process wait', async () => {
    await expectEachTaskToEnd(async (simulation) => {
      await simulation.take(0, 1);
      await simulation.waitInPlace(simulation.run());
      await simulation.notify(true);
      await simulation.end(SUCCEEDED, 9);
      expect(await simulation.hashOf('a')).toMatchObject({ state: 'done' });
    });
  });

  test('it is postponed during an in-process wait, and its execution then reports Complete', async () => {
    await expectEachTaskToEnd(async (simulation) => {
      await simulation.take(0, 1);
      await simulation.waitInPlace(simulation.run());
      const postponed = { ...LATER, counts: false, isFree: true, isFinal: true };
      await simulation.report(simulation.run(), postponed);
      await simulation.report(simulation.run(), { kind: 'complete' });
      await simulation.notify(true);
      await simulation.end(SUCCEEDED, 9);
      expect(await simulation.hashOf('a')).toMatchObject({ state: 'retrying', attempts: '0' });
    });
  });

  test.each([0, 1, 2, 3, 4])(
    'a process crashes %i steps into Retry Now, and the original retry arrives after the task record is gone',
    async (steps) => {
      await expectEachTaskToEnd(async (simulation) => {
        await simulation.take(0, 1);
        await simulation.report(simulation.run(), { ...LATER, afterMs: 600_000 });
        await simulation.end(SUCCEEDED, 9);
        await simulation.control('retry now');
        simulation.process(1).ctx.jobs.request('releasedRetries');
        await settled();
        await simulation.process(1).steps(steps);
        simulation.crash(1);
        simulation.pass(LEASE_MS + 1000);
        simulation.process(2).ctx.jobs.request('releasedRetries');
        await makeAllCalls(simulation);
        await simulation.take(2, 9);
        await simulation.end(SUCCEEDED, 9);
        const done = await simulation.hashOf('a');
        await simulation.restore('a', {});
        await complete(simulation, [SUCCEEDED]);
        expect(simulation.runs).toHaveLength(2);
        await simulation.restore('a', done);
      });
    },
  );

  test('its run reports Retry Later and then Complete, and both notifications are lost', async () => {
    await expectEachTaskToEnd(async (simulation) => {
      await simulation.take(0, 1);
      const { token } = simulation.run();
      for (const outcome of [LATER, { kind: 'complete' } as const]) {
        await reportOutcome(simulation.redis, token, outcome);
        await simulation.notify(false);
      }
      await simulation.end(SUCCEEDED, 5);
      expect(simulation.runs).toHaveLength(1);
      expect(await simulation.hashOf('a')).toMatchObject({ state: 'done' });
    });
  });

  describe.each<[string, NodeOutcome | undefined]>([
    ['it exceeded its wait limit', undefined],
    [
      'a failure was reported after its Wait node',
      { kind: 'fail', error: { name: 'Error', message: 'no', httpStatus: 400 } },
    ],
  ])('it must be dead-lettered because %s, but', (_what, outcome) => {
    const waitTooLong = async (simulation: Simulation) => {
      await waitAndReport(simulation, outcome);
      simulation.pass(WAIT_LIMIT_MS + 1000);
    };

    test('a process requests the lease and never receives the reply from Redis', async () => {
      await expectEachTaskToEnd(async (simulation) => {
        await waitTooLong(simulation);
        await simulation.take(1, 0);
        await simulation.process(1).step(0, 'lost_after');
        await jest.advanceTimersByTimeAsync(PAUSE_MS);
        await simulation.process(1).steps(9);
        expect(simulation.runs).toHaveLength(1);
        expect(await simulation.hashOf('a')).toMatchObject(DEAD_LETTERED);
      });
    });

    test('a process crashes while handling the wait timeout', async () => {
      await expectEachTaskToEnd(async (simulation) => {
        await waitTooLong(simulation);
        await simulation.take(1, 1);
        simulation.crash(1);
        simulation.pass(LEASE_MS + 1000);
        await simulation.take(2, 9);
        expect(simulation.runs).toHaveLength(1);
        expect(await simulation.hashOf('a')).toMatchObject(DEAD_LETTERED);
      });
    });
  });

  test.each(['is requeued', 'is redelivered after a crash'])(
    'its message has no ID, looks like a duplicate of an earlier task, finds its key busy, and %s',
    async (how) => {
      await expectEachTaskToEnd(async (simulation) => {
        await simulation.take(0, 1);
        await simulation.end(SUCCEEDED, 5);
        for (const version of [0, 1]) {
          simulation.publish({ key: 'b', version }, '');
          await simulation.take(0, 1);
          if (version === 0) await simulation.end(SUCCEEDED, 5);
        }
        simulation.publish({ key: 'b', version: 0 }, '');
        await simulation.take(1, 1);
        if (how === 'is requeued') {
          for (let asked = 0; asked < 3; asked += 1) {
            await jest.advanceTimersByTimeAsync(PAUSE_MS);
            await simulation.process(1).step();
          }
          await simulation.process(1).steps(2);
          expect(simulation.broker.delayed).toHaveLength(1);
        } else {
          simulation.crash(1);
        }
        await simulation.end(SUCCEEDED, 5);
        passDelay(simulation);
        await simulation.take(0, 1);
        expect(simulation.runs).toHaveLength(4);
      });
    },
  );

  test('one process acquires the lease late, after another process has acked the message', async () => {
    await expectEachTaskToEnd(async (simulation) => {
      await simulation.take(0, 0);
      simulation.process(0).loseChannel();
      await simulation.take(1, 1);
      await simulation.end(failed(), 5);
      passDelay(simulation);
      await simulation.take(1, 1);
      simulation.crash(1);
      simulation.pass(LEASE_MS + 1000);
      await simulation.process(0).step();
      expect(await simulation.hashOf('a')).toMatchObject({ state: 'running', id: 'a0-first' });
      // The delayed request has acquired a lease that no process will renew. The task's only message must stay unacked,
      // so that the task can run once that lease expires.
      await simulation.take(2, 2);
      expect(simulation.process(2).unacked).toHaveLength(1);
    });
  });

  test('an old run succeeds after a new task has reused the idempotency key', async () => {
    await expectEachTaskToEnd(async (simulation) => {
      await simulation.take(0, 1);
      const late = simulation.run();
      simulation.process(0).loseChannel();
      simulation.pass(LEASE_MS + 1000);
      await simulation.take(1, 1);
      await simulation.end(failed(400), 7);
      simulation.publish({ key: 'a', version: 1 }, 'a1');
      await simulation.take(1, 1);
      const { fingerprint } = await simulation.hashOf('a');
      await simulation.end(SUCCEEDED, 1, late);
      expect(await simulation.hashOf('a')).toMatchObject({ state: 'running', fingerprint });
    });
  });

  test.each([1, 2, 3, 4])(
    'two processes hold its message, and both crash after step %i of requeuing the message',
    async (steps) => {
      await expectEachTaskToEnd(async (simulation) => {
        await simulation.take(0, 1);
        simulation.process(0).loseChannel();
        await simulation.take(1, 1);
        await jest.advanceTimersByTimeAsync(PAUSE_MS);
        await simulation.process(1).steps(steps);
        simulation.crash(0);
        simulation.crash(1);
      });
    },
  );

  test.each([
    { where: 'another process', process: 2, outcome: { kind: 'complete' } },
    { where: 'the same process', process: 1, outcome: { kind: 'complete' } },
    { where: 'another process', process: 2, outcome: LATER },
  ] as const)(
    'Redis loses the record of its retry, and the next task with its key waits in $where for the late outcome $outcome.kind',
    async ({ process, outcome }) => {
      await expectEachTaskToEnd(async (simulation) => {
        await simulation.take(0, 1);
        const before = await simulation.hashOf('a');
        await simulation.end(failed(), 5);
        await simulation.restore('a', before);
        await simulation.report(simulation.run(), outcome);
        await simulation.notify(false);
        simulation.publish({ key: 'a', version: 1 }, 'a1');
        await simulation.take(process, 1);
        // A redelivered message keeps its place in line, ahead of the retry.
        simulation.process(process).loseChannel();
        await simulation.take(process, 9);
        simulation.pass(LEASE_MS + 1000);
        await simulation.take(1, 9);
        await makeAllCalls(simulation);
        expect(await simulation.hashOf('a')).not.toHaveProperty('outcome');
      });
    },
  );

  test.each([1, 2])(
    'the message for retry %i arrives after Redis has lost its record of that retry',
    async (lost) => {
      await expectEachTaskToEnd(async (simulation) => {
        let before: Hash = {};
        for (let run = 1; run <= lost; run += 1) {
          if (run > 1) {
            before = await simulation.hashOf('a');
            passDelay(simulation);
          }
          await simulation.take(0, 1);
          if (run === 1) before = await simulation.hashOf('a');
          await simulation.end(failed(), 5);
        }
        await simulation.restore('a', before);
        passDelay(simulation);
        await simulation.take(1, 9);
        expect(simulation.process(1).unacked).toHaveLength(1);
      });
    },
  );

  test('Redis loses all data during the run, and RabbitMQ later loses the dead letter', async () => {
    await expectEachTaskToEnd(async (simulation) => {
      simulation.backUp();
      await simulation.take(0, 1);
      await simulation.emptyRedis();
      await simulation.end(failed(400), 6);
      simulation.restoreBroker();
    });
  });

  test('Redis loses the record that the execution is paused at a Wait node', async () => {
    await expectEachTaskToEnd(async (simulation) => {
      await simulation.take(0, 1);
      const running = await simulation.hashOf('a');
      await simulation.end({ kind: 'waiting' }, 9);
      await simulation.restore('a', running);
      simulation.pass(WAIT_LIMIT_MS + 1000);
      await simulation.take(1, 9);
      expect(simulation.runs).toHaveLength(1);
      expect(await simulation.hashOf('a')).toMatchObject({
        ...DEAD_LETTERED,
        reason: 'wait_timeout',
      });
    });
  });

  test('a crash interrupts dead-lettering, and a new task then reuses the idempotency key', async () => {
    await expectEachTaskToEnd(async (simulation) => {
      await simulation.take(0, 1);
      await simulation.end(failed(400), 3);
      simulation.crash(0);
      simulation.pass(WAIT_LIMIT_MS);
      simulation.publish({ key: 'a', version: 1 }, 'a1');
      await simulation.take(1, 1, 1);
      expect(await simulation.hashOf('a')).toMatchObject({ state: 'running', id: 'a1' });
    });
  });

  test('it is resent to replace a purged retry, and RabbitMQ later loses its dead letter', async () => {
    await expectEachTaskToEnd(async (simulation) => {
      await simulation.take(0, 1);
      await simulation.end(failed(), 5);
      simulation.broker.purge((await simulation.hashOf('a')).retry_id);
      simulation.pass(WAIT_LIMIT_MS);
      simulation.publish({ key: 'a', version: 0 }, 'again');
      simulation.backUp();
      await simulation.take(0, 1);
      await simulation.end(failed(400), 6);
      simulation.restoreBroker();
    });
  });

  test('Redis loses all data, and a process with an expired lease then crashes while dead-lettering the task', async () => {
    await expectEachTaskToEnd(async (simulation) => {
      await simulation.take(0, 1);
      const stale = simulation.run();
      simulation.process(0).loseChannel();
      simulation.pass(LEASE_MS + 1000);
      await simulation.take(1, 1);
      await simulation.end(failed(), 5);
      await simulation.emptyRedis();
      await simulation.end(failed(400), 3, stale);
      simulation.crash(0);
      expect(await simulation.hashOf('a')).toMatchObject({ ...DEAD_LETTERED, published: '0' });
    });
  });

  test('Redis and RabbitMQ are each rolled back to the time of its first attempt', async () => {
    await expectEachTaskToEnd(async (simulation) => {
      await simulation.take(0, 1);
      simulation.backUp();
      const running = await simulation.hashOf('a');
      await simulation.end(failed(), 5);
      await simulation.restore('a', running);
      simulation.pass(LEASE_MS + 1000);
      await simulation.take(1, 1);
      await simulation.end(failed(400), 6);
      simulation.restoreBroker();
    });
  });

  test('it is still being dead-lettered as a new task with the same idempotency key arrives', async () => {
    await expectEachTaskToEnd(async (simulation) => {
      await simulation.take(0, 1);
      // The first two Redis calls read the attempt's start and the task's earlier attempts. The third records the dead
      // letter, but its reply is lost.
      await simulation.end(failed(400), 2);
      await simulation.process(0).step(0, 'lost_after');
      simulation.publish({ key: 'a', version: 1 }, 'a1');
      await simulation.take(1, 1);
      expect(simulation.runs).toHaveLength(1);
      expect(await simulation.hashOf('a')).toMatchObject({ ...DEAD_LETTERED, published: '0' });
    });
  });
});
