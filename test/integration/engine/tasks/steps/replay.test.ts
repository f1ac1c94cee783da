import { DAY_MS } from '../../../../../src/base/core/time';
import type { TaskName } from '../../../../../src/base/domain/task';
import { withRedis, withRedisOf } from '../../../../../src/base/redis/client';
import { discardMessages } from '../../../../../src/engine/deadLetters/discard';
import { beginTaskRequest } from '../../../../../src/engine/metering/taskRequests';
import { nameRequest } from '../../../../../src/llm/responseCache/requestNames';
import { DEAD, QUEUE, queueOf, replayed } from '../../../../support/engine/deadLetters';
import { report, SUCCEEDED } from '../../../../support/engine/groups';
import {
  addStep,
  deadLetterWithSteps,
  failAfterSteps,
  type JournaledAttempt,
  REJECTED,
  startJournaledQueue,
  write,
} from '../../../../support/engine/journals';
import { NO_RETRY, useServers } from '../../../../support/engine/world';
import { untilSettled } from '../../consumer/controls';

const world = useServers();

const FACTS = { text: 'Hello', callsTools: false, finishReasons: [], isFaulty: false };

/** Makes the same LLM request each time, and returns whether its response came from the cache. */
async function isResponseReused({ token }: JournaledAttempt): Promise<boolean> {
  const messages = [{ role: 'user', content: 'Write a mail' }] as const;
  const request = nameRequest({ token }, { model: 'm', settings: {}, messages });
  const facts = { ...FACTS, finalText: FACTS.text };
  const open = await beginTaskRequest(withRedisOf(world.redis), {
    token,
    request,
    factsOf: () => facts,
  });
  if (open.kind === 'stopped') throw new Error('The task was stopped');
  await open.complete({ text: FACTS.text, message: { content: FACTS.text } }, facts);
  return open.reused !== undefined;
}

/** Returns the TTL of the journal and of the cached responses in whole days, or false for a key that is gone. */
const daysLeft = ({ queueId, key }: TaskName) =>
  withRedis(world.redis, async ({ client, keys }) => {
    const names = [keys.steps(queueId, key), keys.answers(queueId, key)];
    const ttls = await Promise.all(names.map((name) => client.pttl(name)));
    return ttls.map((ms) => ms !== -2 && Math.round(ms / DAY_MS));
  });

async function deadLetterWithResponse(isExpired = false) {
  const queue = await startJournaledQueue(world, { deadLetterPayloadMs: 12 * DAY_MS });
  const attempt = await queue.start();
  await isResponseReused(attempt);
  await failAfterSteps(attempt.journal);
  await attempt.fail(REJECTED);
  await queue.deadLettered();
  if (isExpired) await world.keys.client.del(...(await world.keys.tasks()));
  return { queue, token: attempt.token };
}

const discard = () =>
  discardMessages({ ...queueOf(world), withRedis: withRedisOf(world.redis) }, {}, () => undefined);

test("a dead letter's journal and cached responses are kept as long as its payloads", async () => {
  const { token } = await deadLetterWithResponse();
  expect(await daysLeft(token)).toEqual([12, 12]);
});

describe.each([
  ['has its record', false],
  ['has lost its record', true],
])('if a dead-lettered task %s', (_has, isExpired) => {
  test('its replay gets the journal and the cached responses', async () => {
    const { queue, token } = await deadLetterWithResponse(isExpired);
    await replayed(world, {});
    const replay = await queue.next();
    expect(replay.past).toMatchObject({
      isLost: false,
      stored: { writer: token.fence, replay: 'continue', attempts: [{ status: 400 }] },
    });
    expect(replay.journal.steps.size).toBe(6);
    expect(await isResponseReused(replay)).toBe(true);
  });

  test('Discard deletes the journal and the cached responses', async () => {
    const { token } = await deadLetterWithResponse(isExpired);
    await discard();
    expect(await daysLeft(token)).toEqual([false, false]);
  });
});

test('Discard leaves the journal of a later task with the same key alone', async () => {
  const { queue } = await deadLetterWithResponse();
  const later = await queue.start('a', {}, { corrected: true });
  await write(later.journal, 'Create Order');
  await isResponseReused(later);
  expect(await discard()).toMatchObject({ discarded: 1 });
  expect(await daysLeft(later.token)).not.toContain(false);
});

test('a later task with the same key does not get the cached responses of a dead letter', async () => {
  const { queue } = await deadLetterWithResponse();
  expect(await isResponseReused(await queue.start('a', {}, { corrected: true }))).toBe(false);
});

const ENDS = {
  'an error': (attempt: JournaledAttempt) => attempt.fail(REJECTED),
  'a timeout': (attempt: JournaledAttempt) => attempt.timeOut(),
  'Task: Fail': ({ item }: JournaledAttempt) =>
    report(world, item, { kind: 'fail', error: { name: 'Error', ...REJECTED }, isAsked: true }),
  'Task: Dead-Letter': ({ item }: JournaledAttempt) =>
    report(world, item, { kind: 'dead_letter', message: 'undone', isAsked: true }),
  async 'Stop and Error'({ journal, fail }: JournaledAttempt) {
    addStep(journal, 'Stop', 'local', { state: 'failed', failure: { message: 'no', stops: true } });
    await journal.save('close');
    await fail(REJECTED);
  },
};

test.each([
  ['last_write', 'an error', undefined, 'continue'],
  ['last_write', 'a timeout', undefined, 'continue'],
  ['last_write', 'Task: Fail', undefined, 'start_over'],
  ['last_write', 'Task: Dead-Letter', undefined, 'start_over'],
  ['last_write', 'Stop and Error', undefined, 'start_over'],
  ['failed_node', 'an error', undefined, 'start_over'],
  ['last_write', 'an error', 'start_over', 'start_over'],
  ['last_write', 'Task: Dead-Letter', 'continue', 'continue'],
  ['last_write', 'Stop and Error', 'continue', 'continue'],
  ['failed_node', 'an error', 'continue', 'continue'],
] as const)(
  'under %s and after %s, a replay with the start %s tells the next attempt to %s',
  async (rule, end, start, expected) => {
    const queue = await startJournaledQueue(world, NO_RETRY);
    const attempt = await queue.start('a', { rule });
    await write(attempt.journal, 'Create Order');
    await ENDS[end](attempt);
    await attempt.journal.save('close');
    await world.plain.waitForDepth(DEAD, 1);
    expect(await replayed(world, { start })).toMatchObject({ replayed: 1 });
    expect((await queue.next()).past.stored).toMatchObject({
      replay: expected,
      isReplayChosen: start !== undefined,
    });
  },
);

test('the start that was chosen for one replay does not apply to the next dead letter of the task', async () => {
  const queue = await startJournaledQueue(world);
  await deadLetterWithSteps(world, queue);
  await replayed(world, { start: 'start_over' });
  await (await queue.next()).fail(REJECTED);
  await queue.deadLettered();
  await replayed(world, {});
  expect((await queue.next()).past.stored).toMatchObject({ replay: 'continue' });
});

test('a replay that is to continue leaves a task without a journal dead-lettered, and names the remedy', async () => {
  const queue = await startJournaledQueue(world);
  await deadLetterWithSteps(world, queue, 'without', false);
  await deadLetterWithSteps(world, queue, 'with');
  expect(await replayed(world, { start: 'continue' })).toMatchObject({
    replayed: 1,
    failed: 1,
    problem: expect.stringMatching(/"without" .*steps are not stored.* Replay it from the start/),
  });
  expect((await queue.next()).item.task_id).toBe('with');
  await world.plain.waitForDepth(DEAD, 1);
  expect(await replayed(world, {})).toMatchObject({ replayed: 1, failed: 0 });
});

test('a replay to another queue cannot continue, and by default starts without the journal', async () => {
  await deadLetterWithSteps(world, await startJournaledQueue(world));
  const other = await startJournaledQueue(world, { queue: 'other' });
  expect(await replayed(world, { to: 'other', start: 'continue' })).toMatchObject({
    replayed: 0,
    failed: 1,
    problem: expect.stringMatching(/steps belong to its own queue.* Replay it from the start/),
  });
  await world.plain.waitForDepth(DEAD, 1);
  await replayed(world, { to: 'other' });
  expect((await other.next()).past.stored).toBeUndefined();
});

test('a replay that is to continue accepts a task that has never run, because it can repeat nothing', async () => {
  const queue = await startJournaledQueue(world);
  await world.plain.publish('work', {
    task_id: 'a',
    intent: 'x',
    deadline: '2020-01-01T00:00:00Z',
  });
  await queue.deadLettered();
  const options = { start: 'continue', withoutDeadline: true } as const;
  expect(await replayed(world, options)).toMatchObject({ replayed: 1, failed: 0 });
});

const STRICT = {
  dataSchema: { schema: { properties: { n: { type: 'number' } } }, clean: false },
};

test.each([
  ['its deadline has passed', { deadline: '2020-01-01T00:00:00Z' }, { deadline: null }],
  ['its data is invalid', { data: { n: {} } }, { data: { n: 1 } }],
])(
  'a replayed task that is dead-lettered before it runs, because %s, keeps its journal for the next replay',
  async (_why, breaks, repairs) => {
    const queue = await startJournaledQueue(world, STRICT);
    const { token } = await deadLetterWithSteps(world, queue);
    await replayed(world, { edit: breaks });
    await untilSettled(queue, 'dead_lettered', 2);
    await queue.deadLettered();
    const options = { edit: repairs, withoutDeadline: true, start: 'continue' } as const;
    expect(await replayed(world, options)).toMatchObject({ replayed: 1 });
    expect((await queue.next()).past.stored).toMatchObject({
      writer: token.fence,
      replay: 'continue',
    });
  },
);

test('a dead letter keeps its journal when a later task with its key succeeds without one', async () => {
  const queue = await startJournaledQueue(world);
  const { token } = await deadLetterWithSteps(world, queue);
  await world.plain.publish(QUEUE, { task_id: 'a', intent: 'other' });
  await (await queue.next()).end(SUCCEEDED);
  await untilSettled(queue, 'done');
  expect(await replayed(world, { start: 'continue' })).toMatchObject({ replayed: 1 });
  expect((await queue.next()).past.stored).toMatchObject({ writer: token.fence });
});

test('a replay from the start does not continue with steps that were first stored after the dead letter', async () => {
  const queue = await startJournaledQueue(world);
  const { item, journal, end } = await queue.start();
  await report(world, item, { kind: 'dead_letter', message: 'invalid order', isAsked: true });
  await world.plain.waitForDepth(DEAD, 1);
  await write(journal, 'Notify Team');
  await journal.save('close');
  await end(SUCCEEDED);
  await queue.deadLettered();
  await replayed(world, { start: 'start_over' });
  const { stored } = (await queue.next()).past;
  // Without a journal, a replayed task starts over too.
  expect(stored ? stored.replay : 'start_over').toBe('start_over');
});

test.each([
  [undefined, 'continue'],
  ['start_over', 'start_over'],
] as const)(
  'a replay with the start %s knows of a first write that a timed-out execution has made after its dead letter',
  async (start, replay) => {
    const queue = await startJournaledQueue(world, NO_RETRY);
    const { journal, token, timeOut } = await queue.start();
    await timeOut();
    await world.plain.waitForDepth(DEAD, 1);
    await write(journal, 'Send Mail');
    await replayed(world, { start });
    expect((await queue.next()).past.stored).toMatchObject({ writer: token.fence, replay });
  },
);

test.each([false, true])(
  'a task whose journal lacks steps cannot be told to continue (dry run: %s)',
  async (dryRun) => {
    const queue = await startJournaledQueue(world);
    await deadLetterWithSteps(world, queue, 'a', { gap: 'not_stored' });
    expect(await replayed(world, { start: 'continue', dryRun })).toMatchObject({
      replayed: 0,
      failed: 1,
      problem: expect.stringContaining('cannot continue, because Store Input is off'),
    });
  },
);
