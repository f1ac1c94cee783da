import { DAY_MS } from '../../../../src/base/core/time';
import type { DeliveryItem } from '../../../../src/base/domain/host';
import { HEADER, laneOf } from '../../../../src/base/domain/names';
import { claimId } from '../../../../src/base/messages/claims';
import { storePayload } from '../../../../src/engine/payloads/payloads';
import { readHolds } from '../../../../src/engine/queues/queueHolds';
import { cancelByName } from '../../../../src/engine/tasks/cancel/cancelByName';
import { getTask } from '../../../../src';
import {
  childIn,
  FAILED,
  backlogKeyIn,
  hostOf,
  startParents,
  SUCCEEDED,
} from '../../../support/engine/groups';
import { loadRelease } from '../../../support/releases/release';
import { eventually } from '../../../support/time/until';
import {
  type RunningConsumer,
  TestHost,
  type TriggerOptions,
  useServers,
} from '../../../support/engine/world';
import { controlsOf, resultsOf, untilSettled } from './controls';
import { rejectByBudget, type Spent } from './holds';

const world = useServers();
const { onQueue, retryAll, record } = controlsOf(world);

const idsOf = ({ host }: RunningConsumer) => host.runs.map(({ items }) => items[0]?.task_id);
const numbered = (prefix: string, length: number) =>
  Array.from({ length }, (_, at) => `${prefix}${at}`);
const statusOf = (key: string) => onQueue((redis, queueId) => getTask(redis, { queueId, key }));
const untilHeld = (key: string) =>
  eventually(async () => expect((await statusOf(key)).waits_for).toBe('budget'));

async function send(ids: readonly string[], more = {}) {
  for (const id of ids)
    await world.plain.publish('work', { task_id: id, intent: 'ask', ...more }, { messageId: id });
}

const reject = (item: DeliveryItem, spent?: Spent) => rejectByBudget(world, item, spent);

const consume = (host: TestHost, options: TriggerOptions = {}) =>
  world.consume({ prefetch: 3, retry: { attempts: 1, snoozes: 0 }, ...options }, host, {
    backlogCapacity: 4,
  });

/** Starts a trigger whose budget is spent until `raise` is called. */
async function startSpent(spent: Spent = {}, options?: TriggerOptions) {
  let isSpent = true;
  const rejects = ({ tenant }: DeliveryItem) => isSpent && (spent.tenant ?? tenant) === tenant;
  const trigger = await consume(
    hostOf(async (item) => (rejects(item) ? await reject(item, spent) : SUCCEEDED)),
    options,
  );
  await send(['first'], { tenant: spent.tenant });
  await untilHeld('first');
  return { trigger, raise: () => (isSpent = false) };
}

test('a spent budget holds a backlog of many tenants in one overflow queue, and after Retry Now each task runs once', async () => {
  const { trigger, raise } = await startSpent();
  const ids = numbered('t', 40);
  for (const id of ids) await send([id], { tenant: id });
  await untilHeld('t39');
  expect(await statusOf('t39')).toMatchObject({ state: 'queued' });
  expect((await trigger.event('budget_hold')).text).toMatch(/^Queue "work" is held until/);

  expect(await retryAll()).toMatchObject({ startsTrial: true });
  await untilSettled(trigger, 'retried', 2);
  await untilHeld('first');
  expect(idsOf(trigger)).toEqual(['first', 'first']);

  raise();
  await retryAll();
  await untilSettled(trigger, 'done', 41);
  expect(idsOf(trigger).slice(2).sort()).toEqual(['first', ...ids].sort());
  expect(trigger.host.runs.filter(({ items }) => items[0]?.swarm.attempt !== 1)).toEqual([]);
  const lanes = trigger.happened.flatMap((one) =>
    one.name === 'backlog_spilled' ? one.event.lane : [],
  );
  expect(new Set(lanes)).toEqual(new Set([laneOf('work', 0)]));
  await trigger.idle();
  expect(
    (await world.keys.keys()).filter((key) => /held-tasks|budget-holds|tenant-wait/.test(key)),
  ).toEqual([]);
});

test("a tenant's budget holds only that tenant, even with a backlog", async () => {
  const { trigger } = await startSpent({ tenant: 'acme' });
  await send(numbered('a', 30), { tenant: 'acme' });
  await send(['other'], { tenant: 'globex' });
  await send(['none']);
  await untilSettled(trigger, 'done', 2);
  expect(idsOf(trigger)).toEqual(['first', 'other', 'none']);
});

test('the tasks continue by themselves when the period ends', async () => {
  const end = Date.now() + 6000;
  const { trigger, raise } = await startSpent({ until: end });
  raise();
  await send(['second']);
  await trigger.host.started(2);
  expect(Date.now()).toBeGreaterThanOrEqual(end);
  await untilSettled(trigger, 'done', 2);
});

/** Keeps the running trial from counting as passed after a minute, so that only its result can end the hold. */
const prolongTrial = () =>
  onQueue(async ({ client, keys }, queueId) => {
    const key = keys.budgetHolds(queueId);
    const hold = JSON.parse((await client.hget(key, '')) ?? '') as object;
    await client.hset(key, '', JSON.stringify({ ...hold, passes: Date.now() + DAY_MS }));
  });

test('after a publish, two triggers run one trial together, and another if it fails for its own reason', async () => {
  const { trigger } = await startSpent();
  await send(['second', 'third', 'fourth']);
  await untilHeld('fourth');
  await trigger.close();
  const host = new TestHost(() => undefined);
  const triggers = [await consume(host), await consume(host)];
  const held = () =>
    triggers
      .flatMap((one) => one.inspect().deliveries)
      .filter(({ waitsFor }) => waitsFor === 'budget');
  for (const [at, end] of [FAILED, SUCCEEDED].entries()) {
    await host.started(at + 1);
    await eventually(() => expect(held()).toHaveLength(3 - at));
    expect(host.runs).toHaveLength(at + 1);
    await prolongTrial();
    host.runs[at]?.end(end);
  }
  await host.started(4);
});

test('a rejection by the limit from before a publish, as after a long wait, does not hold the queue', async () => {
  const before = await consume(new TestHost(() => ({ kind: 'waiting' })));
  await send(['old']);
  await untilSettled(before, 'waiting');
  await before.close();
  const after = await consume(new TestHost());
  await reject(before.host.runs[0]?.items[0] as DeliveryItem);
  await untilSettled(after, 'done');
  await eventually(async () => expect(await onQueue(readHolds)).toHaveLength(0));
});

test('a held task is dead-lettered at its deadline, and can be canceled', async () => {
  const { trigger } = await startSpent();
  await send(['late'], { deadline: new Date(Date.now() + 1500).toISOString() });
  await send(['unwanted']);
  await untilHeld('unwanted');
  await onQueue((redis, queueId) =>
    cancelByName(redis, { queueId, key: 'unwanted', kinds: ['key'] }, { stop: false }),
  );
  await untilSettled(trigger, 'dead_lettered');
  await trigger.holds(1);
  expect(await record('late')).toMatchObject({
    reason: 'deadline_exceeded',
    error: expect.stringContaining('passed while the task was held: Max Cost'),
  });
  expect(await record('unwanted')).toMatchObject({ state: 'canceled' });
  expect(idsOf(trigger)).toEqual(['first']);
});

test("payloads, records and cancellations outlive a month's hold, also of a backlog that waited for its tenant", async () => {
  let spend = () => {};
  const spent = new Promise<void>((resolve) => (spend = resolve));
  // Either trigger may run the trial, and must reject it so that its task is held again.
  const rejecting = () => hostOf((item) => spent.then(() => reject(item, { tenant: 'acme' })));
  const trigger = await consume(rejecting(), { tenantAtOnce: 1 });
  const { claim } = await onQueue((redis) => storePayload(redis, { kind: 'json', value: 1 }));
  await send(numbered('a', 20), { tenant: 'acme' });
  await world.publishSigned(
    'work',
    { task_id: 'file', intent: 'ask', tenant: 'acme', ref: claim },
    { [HEADER.claims]: claim },
  );
  await eventually(async () => expect((await statusOf('file')).waits_for).toBe('tenant'));
  spend();
  await untilHeld('file');
  const keys = await onQueue(async (redis, queueId) => {
    await cancelByName(redis, { queueId, key: 'unknown', kinds: ['key'] }, { stop: false });
    const { keys } = redis;
    return [
      keys.claim(claimId(claim)),
      keys.task(queueId, 'a0'),
      keys.cancellations(queueId).cancellations,
    ];
  });
  const { client } = world.keys;
  const expectKept = async () => {
    for (const key of keys) expect(await client.pttl(key)).toBeGreaterThan(31 * DAY_MS);
  };
  await eventually(expectKept);
  expect(idsOf(trigger)).toEqual(['a0']);

  // A later period: the task is still in its overflow queue, and its data is about to expire.
  for (const key of keys) await client.pexpire(key, DAY_MS);
  await consume(rejecting());
  await eventually(expectKept);
});

test("held children are canceled at their group's deadline, and do not run after the release", async () => {
  const { trigger, raise } = await startSpent();
  const parents = await startParents(world, {
    count: 20,
    request: (at) => childIn('work', at),
    settings: { deadlineMs: 2000 },
  });
  expect(backlogKeyIn(await parents.join())).toMatchObject({ closed_by: 'deadline', open: 20 });
  await eventually(async () => {
    const children = (await world.keys.tasks()).filter((key) => key.includes(':task:child-'));
    const records = await Promise.all(children.map((key) => world.keys.hash(key)));
    expect(records.filter(({ state }) => state === 'canceled')).toHaveLength(20);
  });
  raise();
  await retryAll();
  await untilSettled(trigger, 'dropped', 20);
  await untilSettled(trigger, 'done');
  expect(idsOf(trigger)).toEqual(['first', 'first']);
});

test("a conversation's task is dead-lettered instead of being held, even while other tasks are", async () => {
  const { trigger } = await startSpent({}, { conversation: { from: 'data.chat', quietMs: 100 } });
  await send(['hello'], { data: { chat: 'c1' } });
  const { result } = await trigger.event('settled', (one) => one.result.kind === 'dead_lettered');
  expect(result).toMatchObject({ reason: 'budget_exceeded' });
});

test('a budget of a tenant that the message does not name postpones only its own task', async () => {
  const trigger = await consume(hostOf((item) => reject(item, { tenant: 'from-the-data' })));
  await send(['one']);
  await trigger.settled(1);
  expect(resultsOf(trigger)).toEqual(['retried']);
  expect(Number((await record('one')).retryAt)).toBeGreaterThan(Date.now() + 60_000);
  expect(await onQueue(readHolds)).toEqual([]);
});

test('after a rollback, release 1.2.0 runs the held tasks', async () => {
  const { trigger } = await startSpent();
  await send(numbered('t', 20));
  await untilHeld('t19');
  await trigger.close();
  const { engine } = await loadRelease('1.2.0');
  const older = await world.consume({}, new TestHost(), { engine });
  await untilSettled(older, 'done', 21);
});
