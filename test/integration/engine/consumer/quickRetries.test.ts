import { DEAD, QUEUE } from '../../../support/engine/deadLetters';
import {
  addStep,
  failAtStore,
  type JournaledAttempt,
  type JournaledQueue,
  type JournalSetup,
  startJournaledQueue,
} from '../../../support/engine/journals';
import { useServers } from '../../../support/engine/world';

const world = useServers();

const HOUR_MS = 3_600_000;
const UNAVAILABLE = { httpStatus: 503, host: 'store' };
/** An ordinary retry comes only after the test has ended. */
const RETRY = { retriesQuickly: true, baseMs: HOUR_MS, capMs: HOUR_MS };

const resultsOf = async (queue: JournaledQueue, count: number) =>
  (await queue.settled(count)).map(({ result }) => result);

async function fail(attempt: JournaledAttempt, wasRefused = true): Promise<void> {
  await failAtStore(attempt.journal, wasRefused);
  await attempt.fail(UNAVAILABLE);
}

test('a task whose write is refused runs three times as its first attempt, and then waits for its backoff', async () => {
  const queue = await startJournaledQueue(world, { retry: RETRY });
  const attempts = [await queue.start()];
  for (let run = 0; run < 3; run += 1) {
    await fail(attempts[run] as JournaledAttempt);
    if (run < 2) attempts.push(await queue.next());
  }
  expect(attempts.map(({ item }) => item.swarm.attempt)).toEqual([1, 1, 1]);
  expect(await resultsOf(queue, 3)).toMatchObject([
    { counts: false, retry: { snoozes: 0 } },
    { counts: false, retry: { snoozes: 0 } },
    { counts: true, retry: { attempt: 2 } },
  ]);
});

test.each<[string, JournalSetup, (attempt: JournaledAttempt) => Promise<void>]>([
  ['its write may still be committing', {}, (attempt) => fail(attempt, false)],
  ['Retry From does not protect its finished write', { rule: 'failed_node' }, fail],
  ['its journal lacks steps', { gap: 'not_stored' }, fail],
  ['it has no journal', {}, (attempt) => attempt.fail(UNAVAILABLE)],
  [
    'the write of another item was still running',
    {},
    async (attempt) => {
      addStep(attempt.journal, 'Rows', 'write', { state: 'started' });
      await fail(attempt);
    },
  ],
])('a task gets no quick retry if %s', async (_why, setup, end) => {
  const queue = await startJournaledQueue(world, { retry: RETRY });
  await end(await queue.start('a', setup));
  expect(await resultsOf(queue, 1)).toMatchObject([{ kind: 'retried', counts: true }]);
});

test('a read gets a quick retry even after a timeout', async () => {
  const queue = await startJournaledQueue(world, { retry: RETRY });
  const attempt = await queue.start();
  addStep(attempt.journal, 'Find', 'read', { state: 'failed', failure: { message: 'timeout' } });
  await attempt.journal.save('close');
  await attempt.fail({ httpStatus: 504 });
  expect((await queue.next()).item.swarm.attempt).toBe(1);
});

describe('in an outage', () => {
  const ROWS = 30;

  /** Fails ten rows. Only the last of them, which opens the circuit, can be cheap to retry. */
  async function beginOutage(isCheap: boolean, options = {}) {
    const queue = await startJournaledQueue(world, { retry: RETRY, prefetch: 1, ...options });
    for (let row = 0; row < ROWS; row += 1)
      await world.plain.publish(QUEUE, { task_id: `row-${row}`, intent: 'order', tenant: 'acme' });
    for (let row = 0; row < 10; row += 1) await fail(await queue.next(), isCheap && row === 9);
    await queue.event('outage_began');
    return queue;
  }

  /** Fails trials until `count` of them were of new rows, and returns the rows of the others. */
  async function failTrials(queue: JournaledQueue, count: number): Promise<string[]> {
    const again: string[] = [];
    for (let fresh = 0; fresh < count;) {
      const trial = await queue.next();
      const isNew = trial.past.attempts.length === 0;
      if (isNew) fresh += 1;
      else again.push(trial.item.task_id);
      await fail(trial, !isNew);
    }
    return again;
  }

  test('a failed task is tried between the new ones, and its success ends the outage', async () => {
    const queue = await beginOutage(true);
    const again = await failTrials(queue, 2);
    expect(again.length).toBeGreaterThanOrEqual(2);
    expect(new Set(again)).toEqual(new Set(['row-9']));

    const last = await queue.next();
    expect(last.item).toMatchObject({ task_id: 'row-9', swarm: { attempt: 1 } });
    await last.end({ kind: 'succeeded' });
    await queue.event('outage_ended');
    const done: string[] = [];
    while (done.length < ROWS - 1) {
      const attempt = await queue.next();
      done.push(attempt.item.task_id);
      await attempt.end({ kind: 'succeeded' });
    }
    expect(new Set([...done, 'row-9']).size).toBe(ROWS);
    await queue.idle();
    expect(await world.plain.depth(DEAD)).toMatchObject({ ready: 0 });
    const retries = (await world.keys.keys()).filter((key) => /retries|retry-copy/.test(key));
    expect(retries).toEqual([]);
  });

  test('failed retrials publish no further message', async () => {
    const queue = await beginOutage(true);
    await failTrials(queue, 2);
    const ofRow = queue.happened.flatMap((one) =>
      one.name === 'settled' && one.event.result.kind === 'retried' ? [one.event] : [],
    );
    const retrials = ofRow.filter(({ messageId }) => messageId !== undefined);
    expect(retrials.length).toBeGreaterThanOrEqual(2);
    for (const { messageId, result } of retrials)
      expect(result).toMatchObject({ retry: { id: messageId } });
    expect(new Set(retrials.map(({ messageId }) => messageId)).size).toBe(1);
  });

  test.each([
    ['would repeat a write', false, {}],
    ["needs its tenant's permit", true, { tenantAtOnce: 1 }],
  ])('a task that %s is not preferred as a trial', async (_what, isCheap, options) => {
    expect(await failTrials(await beginOutage(isCheap, options), 2)).toEqual([]);
  });
});
