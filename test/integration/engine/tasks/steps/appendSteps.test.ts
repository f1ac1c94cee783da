import { cancelTask } from '../../../../../src';
import { withRedis } from '../../../../../src/base/redis/client';
import { type Append, appendSteps } from '../../../../../src/engine/tasks/steps/storage';
import { replayed } from '../../../../support/engine/deadLetters';
import { report, SUCCEEDED } from '../../../../support/engine/groups';
import {
  addStep,
  deadLetterWithSteps,
  type JournaledAttempt,
  readStoredNodes,
  startJournaledQueue,
  write,
} from '../../../../support/engine/journals';
import { useServers } from '../../../../support/engine/world';
import { untilSettled } from '../../consumer/controls';

const world = useServers();

/** Sends a claim with all steps, as an attempt does before a write, and returns the verdict. */
async function verdictFor({ token, past }: JournaledAttempt, more: Partial<Append> = {}) {
  const append = {
    ...{ segment: Buffer.from('steps'), isWhole: true, claims: true },
    ...{ seenClaim: past.stored?.claim ?? '', gap: undefined, summary: undefined, ...more },
  };
  return (await withRedis(world.redis, (redis) => appendSteps(redis, token, append)))[0];
}

/** Returns an attempt that has timed out after one write and still runs, and the attempt after it. */
async function startRivals() {
  const queue = await startJournaledQueue(world);
  const slow = await queue.start();
  await write(slow.journal, 'Create Order');
  await slow.timeOut();
  const successor = await queue.next();
  await successor.journal.save();
  return { queue, slow, successor };
}

test.each([
  ['slow', 'successor'],
  ['successor', 'slow'],
] as const)(
  'after a timeout, the %s attempt claims the journal with its next write, and the %s attempt must stop',
  async (first, second) => {
    const rivals = await startRivals();
    const [winner, loser] = [rivals[first], rivals[second]];
    await write(winner.journal, 'Send Mail');
    await write(loser.journal, 'Send Mail Again');
    await write(winner.journal, 'Close Ticket');
    expect([winner.journal.isSuperseded, loser.journal.isSuperseded]).toEqual([false, true]);
    expect(await readStoredNodes(world, winner.token)).toEqual([
      'Create Order',
      'Send Mail',
      'Close Ticket',
    ]);
  },
);

test('of two attempts that claim the journal at the same time, exactly one goes on', async () => {
  const { slow, successor } = await startRivals();
  await Promise.all([slow, successor].map(({ journal }) => write(journal, 'Send Mail')));
  expect([slow, successor].filter(({ journal }) => journal.isSuperseded)).toHaveLength(1);
});

test('a read of an attempt that has timed out is ignored, and stops neither attempt', async () => {
  const { slow, successor } = await startRivals();
  expect(await verdictFor(slow, { claims: false })).toBe('ignored');
  addStep(slow.journal, 'Find Customer', 'read');
  await slow.journal.save();
  await write(successor.journal, 'Send Mail');
  expect([slow.journal.isSuperseded, successor.journal.isSuperseded]).toEqual([false, false]);
  expect(await readStoredNodes(world, slow.token)).toEqual(['Create Order', 'Send Mail']);
});

test('an attempt that finishes the task after its timeout goes on, and its successor must stop', async () => {
  const { slow, successor } = await startRivals();
  await report(world, slow.item, { kind: 'complete' });
  expect([await verdictFor(slow), await verdictFor(successor)]).toEqual(['ended', 'superseded']);
});

test('once the successor has succeeded, the attempt that has timed out must stop', async () => {
  const { queue, slow, successor } = await startRivals();
  await successor.end(SUCCEEDED);
  await untilSettled(queue, 'done');
  expect([await verdictFor(slow), await verdictFor(successor)]).toEqual(['superseded', 'ended']);
});

test('an attempt that has reported Fail goes on beside the next attempt, without changing its journal', async () => {
  const queue = await startJournaledQueue(world);
  const first = await queue.start();
  await write(first.journal, 'Create Order');
  const error = { name: 'Error', message: 'no' };
  await report(world, first.item, { kind: 'fail', error, isAsked: true });
  const second = await queue.next();
  await write(second.journal, 'Send Mail');
  expect(await verdictFor(first)).toBe('ended');
  await write(second.journal, 'Close Ticket');
  expect(second.past.attempts).toMatchObject([{ asked: true }]);
  expect(await readStoredNodes(world, second.token)).toEqual([
    'Create Order',
    'Send Mail',
    'Close Ticket',
  ]);
});

test('the attempt of a canceled task goes on without a journal', async () => {
  const attempt = await (await startJournaledQueue(world)).start();
  await withRedis(world.redis, (redis) => cancelTask(redis, attempt.token));
  expect(await verdictFor(attempt)).toBe('ended');
});

test.each(['a replay', 'another task with the same key'])(
  'the attempt of a dead letter cannot write to the journal of %s',
  async (what) => {
    const queue = await startJournaledQueue(world);
    const former = await deadLetterWithSteps(world, queue);
    if (what === 'a replay') await replayed(world, {});
    const later = await (what === 'a replay' ? queue.next() : queue.start('a', {}, { other: 1 }));
    expect([await verdictFor(former), await verdictFor(later)]).toEqual(['ended', 'stored']);
  },
);

test('after Redis has lost the journal, the attempt is asked for all steps and sends them', async () => {
  const attempt = await (await startJournaledQueue(world)).start();
  await write(attempt.journal, 'Create Order');
  const { queueId, key } = attempt.token;
  await withRedis(world.redis, ({ client, keys }) => client.del(keys.steps(queueId, key)));
  expect(await verdictFor(attempt, { isWhole: false })).toBe('resend');
  await write(attempt.journal, 'Send Mail');
  expect(await readStoredNodes(world, attempt.token)).toEqual(['Create Order', 'Send Mail']);
});

test('while Redis has no record of the task, steps are ignored and the attempt goes on', async () => {
  const attempt = await (await startJournaledQueue(world)).start();
  await world.keys.client.del(...(await world.keys.tasks()));
  expect(await verdictFor(attempt)).toBe('ignored');
  expect(await readStoredNodes(world, attempt.token)).toBeUndefined();
});
