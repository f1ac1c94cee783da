import { getTask } from '../../../../src';
import { DAY_MS, HOUR_MS, MINUTE_MS } from '../../../../src/base/core/time';
import { readHolds } from '../../../../src/engine/queues/queueHolds';
import { hostOf, SUCCEEDED } from '../../../support/engine/groups';
import {
  type RunningConsumer,
  TestHost,
  type TriggerOptions,
  useServers,
} from '../../../support/engine/world';
import { loadRelease } from '../../../support/releases/release';
import { eventually } from '../../../support/time/until';
import { controlsOf, resultsOf, untilSettled } from './controls';
import { atDailyQuota, rejectByBudget } from './holds';

const world = useServers();
const { onQueue, retryAll, record } = controlsOf(world);

const HOLDS = { attempts: 1, snoozes: 0, atDailyQuota: 'hold' } as const;
const QUOTA = 'The daily quota of mail.example.com in node "Send" is exhausted';

const idsOf = ({ host }: RunningConsumer) => host.runs.map(({ items }) => items[0]?.task_id);
const statusOf = (key: string) => onQueue((redis, queueId) => getTask(redis, { queueId, key }));
const untilHeld = (key: string) =>
  eventually(async () => expect((await statusOf(key)).waits_for).toBe('quota'));
const send = (id: string, more = {}) =>
  world.plain.publish('work', { task_id: id, intent: 'ask', ...more }, { messageId: id });
const warningsOf = ({ happened }: RunningConsumer) =>
  happened.flatMap((one) => (one.name === 'budget_hold' ? one.event.text : []));

/** Starts a trigger whose service rejects every tenant but `globex`, until `renew` is called. */
async function start(resetsAt?: number, options: TriggerOptions = {}) {
  let isSpent = true;
  const host = hostOf(async ({ tenant }) =>
    isSpent && tenant !== 'globex' ? atDailyQuota(resetsAt) : SUCCEEDED,
  );
  const trigger = await world.consume({ prefetch: 3, retry: HOLDS, ...options }, host);
  return { trigger, renew: () => (isSpent = false) };
}

/** Changes the stored hold of the whole queue, as the passing of time would. */
const editHold = (changes: object) =>
  onQueue(async ({ client, keys }, queueId) => {
    const key = keys.quotaHolds(queueId);
    const hold = JSON.parse((await client.hget(key, '')) ?? '') as object;
    await client.hset(key, '', JSON.stringify({ ...hold, ...changes }));
  });

test('a daily quota holds the queue without using attempts or snoozes, and Retry Now starts one trial', async () => {
  const resetsAt = Date.now() + 5 * HOUR_MS;
  const { trigger, renew } = await start(resetsAt);
  await send('first');
  await untilHeld('first');
  await send('second');
  await untilHeld('second');
  expect((await statusOf('second')).hold).toContain(`${QUOTA} until `);
  expect(await onQueue(readHolds)).toMatchObject([{ until: resetsAt + MINUTE_MS }]);

  expect(await retryAll()).toMatchObject({ startsTrial: true });
  await untilSettled(trigger, 'retried', 2);
  await untilHeld('first');
  expect(idsOf(trigger)).toEqual(['first', 'first']);
  expect(warningsOf(trigger)).toEqual([expect.stringContaining(QUOTA)]);
  expect(warningsOf(trigger)[0]).not.toMatch(/budget|deadline/i);

  renew();
  await retryAll();
  await untilSettled(trigger, 'done', 2);
  const { history, ...first } = await record('first');
  expect(first).toMatchObject({ failedAttempts: 0, snoozes: 0 });
  expect(history).toContain('"node":"Send","status":403,"obstacle":"quota"');
  await eventually(async () => expect(await onQueue(readHolds)).toEqual([]));
});

test("a daily quota holds only the failed task's tenant", async () => {
  const { trigger } = await start();
  await send('first', { tenant: 'acme' });
  await untilHeld('first');
  await send('second', { tenant: 'acme' });
  await send('other', { tenant: 'globex' });
  await untilSettled(trigger, 'done');
  await untilHeld('second');
  expect(idsOf(trigger)).toEqual(['first', 'other']);
});

test.each([
  ['does not say when it renews', undefined],
  ['names a time in the past', Date.now() - HOUR_MS],
  ['names a time next week', Date.now() + 7 * DAY_MS],
])('if the service %s, a trial runs after half an hour', async (_name, resetsAt) => {
  const { trigger, renew } = await start(resetsAt);
  await send('first');
  await untilHeld('first');
  const [hold] = await onQueue(readHolds);
  expect(Math.round((Number(hold?.until) - Number(hold?.since)) / MINUTE_MS)).toBe(30);
  expect((await statusOf('first')).hold).toContain('at least until');
  renew();
  await editHold({ ends: Date.now() - 1000 });
  await untilSettled(trigger, 'done');
});

test('publishing starts a trial', async () => {
  const { trigger } = await start();
  await send('first');
  await untilHeld('first');
  await trigger.close();
  await untilSettled(await world.consume({ retry: HOLDS }, new TestHost()), 'done');
});

test('if the quota has not renewed for a week, the whole backlog meets the snooze limit', async () => {
  const { trigger } = await start();
  await send('first');
  await untilHeld('first');
  for (const id of ['second', 'third']) await send(id);
  await untilHeld('third');
  await editHold({ since: Date.now() - 8 * DAY_MS, ends: Date.now() - 1000 });
  await untilSettled(trigger, 'dead_lettered', 3);
  expect(await record('third')).toMatchObject({ reason: 'max_snoozes_exceeded' });
});

test('a task that has run for a week meets the snooze limit, although other tasks pass the trials', async () => {
  const { trigger } = await start();
  await send('first');
  await untilHeld('first');
  await onQueue(({ client, keys }, queueId) =>
    client.hset(keys.task(queueId, 'first'), 'first_seen', Date.now() - 8 * DAY_MS),
  );
  await retryAll();
  await untilSettled(trigger, 'dead_lettered');
  expect(await onQueue(readHolds)).toHaveLength(1);
});

test('a hold warns once that it outlasts a deadline, and the dead letter names the quota', async () => {
  const { trigger } = await start(Date.now() + 5 * HOUR_MS);
  const until = (ms: number) => ({ deadline: new Date(Date.now() + ms).toISOString() });
  await send('first', until(6 * HOUR_MS));
  await untilHeld('first');
  expect(warningsOf(trigger)).toHaveLength(1);
  for (const id of ['late', 'later']) await send(id, until(2000));
  await untilSettled(trigger, 'dead_lettered', 2);
  expect((await record('late')).error).toContain(QUOTA);
  expect(warningsOf(trigger).slice(1)).toEqual([expect.stringContaining('have a deadline before')]);
  expect(await onQueue(readHolds)).toMatchObject([{ outlastsDeadline: true }]);
});

test.each<[string, TriggerOptions, string]>([
  ['by default', { retry: {} }, 'retried'],
  [
    'with Dead-Letter Immediately',
    { retry: { ...HOLDS, ifRunFails: 'dead_letter' } },
    'dead_lettered',
  ],
])('a daily quota holds nothing %s', async (_name, options, result) => {
  const { trigger } = await start(undefined, options);
  await send('first');
  await trigger.settled(1);
  expect(resultsOf(trigger)[0]).toBe(result);
  expect(await onQueue(readHolds)).toEqual([]);
});

test("a conversation's task is dead-lettered at a daily quota, which its error names", async () => {
  const { trigger } = await start(undefined, {
    retry: { atDailyQuota: 'hold' },
    conversation: { from: 'data.chat', quietMs: 100 },
  });
  await send('hello', { data: { chat: 'c1' } });
  await untilSettled(trigger, 'dead_lettered');
  expect((await statusOf('hello')).message).toContain(QUOTA);
});

test('a budget that rejects the trial takes over the hold', async () => {
  const trigger: RunningConsumer = await world.consume(
    { retry: HOLDS },
    hostOf(async (item) =>
      warningsOf(trigger).length > 0 ? await rejectByBudget(world, item) : atDailyQuota(),
    ),
  );
  await send('first');
  await untilHeld('first');
  await retryAll();
  await eventually(async () => expect((await statusOf('first')).waits_for).toBe('budget'));
  expect(await onQueue(readHolds)).toMatchObject([{ label: 'Max Cost' }]);
});

test('release 1.3.0 on the same queue sees no budget hold, and runs the tasks', async () => {
  const { engine } = await loadRelease('1.3.0');
  const { trigger } = await start();
  await send('first');
  await untilHeld('first');
  expect((await world.keys.keys()).filter((key) => key.endsWith('budget-holds'))).toEqual([]);
  const older = await world.consume({}, new TestHost(), { engine });
  await trigger.close();
  await send('second');
  await untilSettled(older, 'done', 2);
});
