import { readCallbackSettings } from '../../../../src/engine/callbacks/urls';
import { HEADER } from '../../../../src/base/domain/names';
import type { RunEnd } from '../../../../src/base/domain/outcome';
import { fingerprint } from '../../../../src/base/domain/taskBody';
import { queueIdOfQueue } from '../../../../src/engine/queues/queues';
import { withRedis, type WithRedis } from '../../../../src/base/redis/client';
import { KnownTasks } from '../../../../src/engine/tasks/lookup/knownTasks';
import { cancelTask } from '../../../../src';
import { followExecution } from '../../../../src/engine/tasks/execution/runningExecution';
import { failure } from '../../../support/engine/failingRuns';
import { liveToken, report, SUCCEEDED } from '../../../support/engine/groups';
import { type Receiver, startReceiver } from '../../../support/mocks/receiver';
import { type RunningConsumer, TestHost, useServers } from '../../../support/engine/world';

const world = useServers();
const inRedis: WithRedis = (act) => withRedis(world.redis, act);

let receiver: Receiver;
beforeEach(async () => {
  receiver = await startReceiver();
});
afterEach(() => receiver.stop());

const WAITING: RunEnd = { kind: 'waiting' };
const COMPLETE = { kind: 'complete' } as const;
const DROPPED = { kind: 'dropped', state: 'done' };
const CANCELED = { kind: 'dropped', state: 'canceled' };
/** A lease so long that it is never renewed during a test. A renewal would recreate a record that Redis has lost. */
const NO_RENEWAL = { leaseMs: 300_000 };

/** Builds a task that updates one customer's plan. All updates share the same idempotency key. */
const update = (plan: string) => ({ task_id: 'customer-7', intent: 'sync', data: { plan } });

/** Sends an update with a callback. `plan` doubles as the callback's `task_id` and the default message ID. */
const send = (plan: string, sentAt = Date.now(), messageId = plan) =>
  world.publishSigned(
    'work',
    update(plan),
    {
      [HEADER.firstSeen]: new Date(sentAt).toISOString(),
      [HEADER.callbacks]: [`${receiver.url}/ ${plan}`],
    },
    messageId,
  );

/** Starts a consumer whose first run ends with `first`, or keeps running if that is omitted. Later runs succeed. */
function consume(options: Parameters<typeof world.consume>[0], first?: RunEnd) {
  const host: TestHost = new TestHost(() => (host.runs.length === 0 ? first : SUCCEEDED));
  const callbacks = readCallbackSettings({ AGENT_SWARM_CALLBACK_URLS: receiver.url });
  return world.consume(options, host, { callbacks });
}

const plansOf = ({ runs }: TestHost) =>
  runs.map(({ items }) => (items[0]?.data as { plan: string }).plan);

function firstItem({ runs }: TestHost) {
  const item = runs[0]?.items[0];
  if (!item) throw new Error('nothing has run');
  return item;
}

const resultOf = async ({ settled }: RunningConsumer, count: number) =>
  (await settled(count))[count - 1]?.result;

async function callbacks(count: number): Promise<string[]> {
  await receiver.waitFor(count);
  return receiver.calls.map(({ json }) => `${String(json.task_id)} ${String(json.state)}`).sort();
}

const recordKey = async () => (await world.keys.tasks())[0] ?? '';
const loseRecord = async () => await world.keys.client.del(await recordKey());

const cancel = () =>
  inRedis(async (redis) => {
    const queueId = await queueIdOfQueue(redis, 'work');
    return await cancelTask(redis, { queueId, key: 'customer-7' });
  });

describe('after Redis lost the record of a running task', () => {
  async function lostWhileRunning(options = NO_RENEWAL) {
    const consumer = await consume(options);
    await send('free');
    await consumer.host.started(1);
    await loseRecord();
    return consumer;
  }

  test('completing the task does not prevent later updates with the same key from running', async () => {
    const { host, settled } = await lostWhileRunning();
    await report(world, firstItem(host), COMPLETE);
    host.runs[0]?.end(SUCCEEDED);
    await settled(1);
    for (const [at, plan] of ['pro', 'team'].entries()) {
      await send(plan);
      await settled(at + 2);
    }
    expect(plansOf(host)).toEqual(['free', 'pro', 'team']);
    expect(await callbacks(3)).toEqual(['free done', 'pro done', 'team done']);
  });

  test('a message with identical content still counts as a duplicate once the task is completed', async () => {
    const consumer = await lostWhileRunning();
    await report(world, firstItem(consumer.host), COMPLETE);
    const known = new KnownTasks(inRedis, world.broker.vhost);
    const isDone = (plan: string) => known.isDone('work', 'customer-7', fingerprint(update(plan)));
    expect([await isDone('free'), await isDone('pro')]).toEqual([true, false]);
    await send('free', Date.now(), 'again');
    expect(await resultOf(consumer, 1)).toEqual(DROPPED);
  });

  test('a run that succeeds after a cancellation marks the task as done and restores its content fingerprint', async () => {
    const consumer = await lostWhileRunning();
    await world.keys.client.hset(
      await inRedis(async (redis) =>
        redis.keys.task(await queueIdOfQueue(redis, 'work'), 'customer-7'),
      ),
      { state: 'canceled', ended: Date.now() },
    );
    consumer.host.runs[0]?.end(SUCCEEDED);
    await consumer.settled(1);
    const record = await world.keys.hash(await recordKey());
    expect(record).toMatchObject({ state: 'done', fingerprint: fingerprint(update('free')) });
  });

  test('the task runs again later if its execution was skipped because another task took its key', async () => {
    const { host, settled } = await lostWhileRunning();
    await send('pro');
    await settled(1);
    const limits = { execution: '1', leaseMs: 30_000, taskTimeoutMs: 60_000 };
    const execution = await followExecution(inRedis, [liveToken(firstItem(host))], limits);
    expect(execution.own).toEqual([false]);
    await execution.ended(SUCCEEDED);
    await send('team');
    await settled(2);
    host.runs[0]?.end(SUCCEEDED);
    await settled(3);
    expect(plansOf(host)).toEqual(['free', 'pro', 'team', 'free']);
  });

  test('a running task is not completed by the success of a different task with the same key', async () => {
    const { host, settled, event } = await consume({ leaseMs: 1000 });
    await send('free');
    await host.started(1);
    const other = { state: 'done', fingerprint: fingerprint(update('pro')), ended: Date.now() };
    const key = await recordKey();
    await world.keys.client.multi().del(key).hset(key, other).exec();
    await event('lease_lost');
    host.runs[0]?.end(failure());
    await settled(1);
    expect(plansOf(host)).toEqual(['free', 'free']);
  });
});

describe('a done record from version 1.1 that has no fingerprint', () => {
  async function withoutFingerprint(options: Parameters<typeof consume>[0], first: RunEnd) {
    const consumer = await consume(options, first);
    await send('free');
    await consumer.settled(1);
    const key = await recordKey();
    await world.keys.client.multi().del(key).hset(key, { state: 'done', ended: Date.now() }).exec();
    return consumer;
  }

  test.each([
    ['a new message', {}],
    ['a requeued message', { [HEADER.requeued]: 1 }],
  ])('does not cause %s to be dropped as a duplicate', async (_what, headers) => {
    const consumer = await withoutFingerprint({}, SUCCEEDED);
    await world.publishSigned('work', update('pro'), headers);
    expect(await resultOf(consumer, 2)).toEqual({ kind: 'done' });
  });

  test('prevents the finished task from timing out at its Wait node', async () => {
    const consumer = await withoutFingerprint({ waitLimitMs: 2000 }, WAITING);
    expect(await resultOf(consumer, 2)).toEqual(DROPPED);
    await send('pro');
    await consumer.settled(3);
    expect(plansOf(consumer.host)).toEqual(['free', 'pro']);
    expect(await callbacks(2)).toEqual(['free done', 'pro done']);
  });
});

describe('a Cancel before the first delivery', () => {
  test('cancels the first message that arrives, and not an update that is sent later', async () => {
    const consumer = await consume({}, SUCCEEDED);
    await cancel();
    await send('free');
    expect(await resultOf(consumer, 1)).toEqual(CANCELED);
    await send('pro');
    expect(await resultOf(consumer, 2)).toEqual({ kind: 'done' });
    // Redeliver the cancelled message, as if its ack had been lost.
    await send('free');
    await consumer.settled(3);
    expect(plansOf(consumer.host)).toEqual(['pro']);
    expect(await callbacks(2)).toEqual(['free canceled', 'pro done']);
  });

  test('cancels every update that was sent before the Cancel, and sends their callbacks', async () => {
    const consumer = await consume({}, SUCCEEDED);
    const before = Date.now() - 2000;
    await cancel();
    for (const [at, plan] of ['free', 'pro'].entries()) {
      await send(plan, before);
      expect(await resultOf(consumer, at + 1)).toEqual(CANCELED);
    }
    await send('team');
    await consumer.settled(3);
    expect(await callbacks(3)).toEqual(['free canceled', 'pro canceled', 'team done']);
  });

  test('does not cancel a later update whose timestamp is rounded down to whole seconds', async () => {
    const consumer = await consume({}, SUCCEEDED);
    await cancel();
    const { ended } = await world.keys.hash(await recordKey());
    await send('free');
    await consumer.settled(1);
    const timestamp = Math.floor(Number(ended) / 1000);
    await world.plain.publish('work', update('pro'), { messageId: 'pro', timestamp });
    expect(await resultOf(consumer, 2)).toEqual({ kind: 'done' });
  });
});

describe('a delayed message of a task that has ended', () => {
  /**
   * Runs a task until it has a delayed message, ends the task with `end`, and takes that message off the queue. Returns
   * a function that redelivers the message when the test chooses.
   */
  async function delayedMessageOf(first: RunEnd, end: (host: TestHost) => Promise<unknown>) {
    const { host, settled, close } = await consume({ waitLimitMs: 2000 }, first);
    await send('free');
    await settled(1);
    await close();
    await end(host);
    const [message] = await world.plain.take('work', 1);
    if (!message) throw new Error('the message did not return');
    return (headers = message.headers) =>
      world.publishSigned(
        'work',
        message.body as object,
        headers,
        message.properties.messageId as string,
      );
  }
  const complete = (host: TestHost) => report(world, firstItem(host), COMPLETE);
  const LIMITED = failure({ httpStatus: 429, retryAfterMs: 2000 });

  test.each([
    ['the wait-limit message of a completed task', WAITING, complete],
    ['the wait-limit message of a cancelled task', WAITING, cancel],
    ['the retry of a completed task', LIMITED, complete],
    ['the retry of a cancelled task', LIMITED, cancel],
  ])('is dropped after the key was reused 100 times: %s', async (_what, first, end) => {
    const deliver = await delayedMessageOf(first, end);
    const consumer = await consume({}, SUCCEEDED);
    for (let count = 1; count <= 100; count += 1) {
      await world.publishSigned('work', update(`plan ${count}`), {});
      await consumer.settled(count);
    }
    await deliver();
    expect(await resultOf(consumer, 101)).toEqual(DROPPED);
    expect(plansOf(consumer.host)).not.toContain('free');
  });

  test('stays marked as obsolete for its whole delay, even if a task with a shorter TTL reuses the key', async () => {
    const waitLimitMs = 3_600_000;
    const { host, settled } = await consume({ waitLimitMs, deduplicationMs: 60_000 }, WAITING);
    await send('free');
    await settled(1);
    const { retry_id: id = '' } = await world.keys.hash(await recordKey());
    await complete(host);
    await send('pro');
    await settled(2);
    const markers = (await world.keys.keys()).filter((key) => key.endsWith(id));
    const ttls = await Promise.all(
      [await recordKey(), ...markers].map((key) => world.keys.client.pttl(key)),
    );
    expect(ttls.map((ms) => ms > waitLimitMs)).toEqual([true, true]);
  });

  test.each([
    ['its signed headers', undefined],
    ['headers that cannot be verified any more', {}],
  ])(
    'is dead-lettered as a wait timeout if Redis has lost the task record and the message has %s',
    async (_what, headers) => {
      const deliver = await delayedMessageOf(WAITING, loseRecord);
      const consumer = await consume({}, SUCCEEDED);
      await deliver(headers);
      const timedOut = { kind: 'dead_lettered', reason: 'wait_timeout' };
      expect(await resultOf(consumer, 1)).toEqual(timedOut);
      expect(consumer.host.runs).toHaveLength(0);
      expect((await world.plain.take('work.dead', 1))[0]?.body).toEqual(update('free'));
    },
  );

  test('is not dead-lettered until another task with the same key has finished running', async () => {
    const deliver = await delayedMessageOf(WAITING, loseRecord);
    const { host, event, settled } = await consume({});
    await send('pro');
    await host.started(1);
    await deliver();
    await event('waiting_for_lease');
    host.runs[0]?.end(SUCCEEDED);
    await settled(2);
    expect(await callbacks(2)).toEqual(['free dead_lettered', 'pro done']);
    expect(plansOf(host)).toEqual(['pro']);
  });
});
