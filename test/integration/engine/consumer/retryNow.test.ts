import { cancelTask, discard as discardDeadLetters } from '../../../../src';
import { HEADER } from '../../../../src/base/domain/names';
import type { RunError } from '../../../../src/base/domain/outcome';
import type { Outgoing } from '../../../../src/base/domain/message';
import { readOutage } from '../../../../src/engine/queues/outage';
import { ConfirmingPublisher, withPublisher } from '../../../../src/base/rabbitmq/publisher';
import { withRedisOf } from '../../../../src/base/redis/client';
import { releaseAfterOutage, retryObstacle } from '../../../../src/engine/tasks/lifecycle/retryNow';
import { CircuitBreaker } from '../../../../src/engine/consumer/admission/circuitBreaker';
import { failingRuns, failure } from '../../../support/engine/failingRuns';
import { loadRelease } from '../../../support/releases/release';
import { eventually, until } from '../../../support/time/until';
import { type RunningConsumer, TestHost, useServers } from '../../../support/engine/world';
import { controlsOf, LATE, resultsOf, untilSettled } from './controls';

let mockIsFull = false;
jest.mock('../../../../src/base/redis/memory', () => ({
  ...jest.requireActual<object>('../../../../src/base/redis/memory'),
  reserveMemory: async () => ({ kind: mockIsFull ? 'full' : 'reserved' }),
}));

const world = useServers();
const { onQueue, send, retry, retryAll, state, record } = controlsOf(world);

let publish: jest.SpyInstance;
beforeEach(() => {
  mockIsFull = false;
  publish = jest.spyOn(ConfirmingPublisher.prototype, 'publish');
});

const retryMessages = () =>
  (publish.mock.calls as [Outgoing][])
    .map(([message]) => message)
    .filter(({ headers }) => HEADER.attempt in headers);

/** Publishes the original retry message straight to the queue, as if its delay had ended. */
async function deliverOriginal(): Promise<void> {
  const message = { ...(retryMessages()[0] as Outgoing), exchange: '', routingKey: 'work' };
  await withPublisher(world.broker, (publisher) => publisher.publish(message));
}

const sendMany = (count: number) =>
  Promise.all(Array.from({ length: count }, (_, at) => send(`task ${at}`)));
const attemptsOf = ({ runs }: TestHost) => runs.map(({ items }) => items[0]?.swarm.attempt);

test('two concurrent Retry Now requests for the same task start only one attempt', async () => {
  const trigger = await world.consume(LATE, failingRuns(1));
  const headers = { binary: Buffer.from([0, 255]), [HEADER.parent]: 'forged' };
  await world.plain.publish(
    'work',
    { task_id: 'a {b} %', intent: 'ask' },
    { headers, priority: 2 },
  );
  await trigger.settled(1);
  expect(retryObstacle(await record('a {b} %'))).toBeUndefined();
  expect(await state()).toMatchObject({ retrying: 1 });

  const clicks = await Promise.all([retry('a {b} %'), retry('a {b} %')]);
  expect(clicks.filter(({ counts }) => counts.released === 1)).toHaveLength(1);
  await untilSettled(trigger, 'done');
  expect(attemptsOf(trigger.host)).toEqual([1, 2]);
  const [original, copy, ...more] = retryMessages() as [Outgoing, Outgoing];
  expect(more).toEqual([]);
  const { body, messageId, properties } = original;
  const { [HEADER.signature]: _signature, ...same } = original.headers;
  expect(copy).toMatchObject({ body, messageId, headers: same });
  expect(copy.properties).toEqual(properties);
  expect(copy.headers).not.toHaveProperty(HEADER.parent);
  expect((await retry('a {b} %', 'other')).counts).toEqual({ not_retrying: 1, unknown: 1 });
});

test('Retry Now on a whole queue releases every retry and removes the stored copies from Redis', async () => {
  const count = 1200;
  const trigger = await world.consume({ ...LATE, prefetch: 200 }, failingRuns(count));
  await sendMany(count);
  await untilSettled(trigger, 'retried', count);
  await onQueue((redis, queueId) => cancelTask(redis, { queueId, key: 'task 0' }));
  expect(await state()).toMatchObject({ retrying: count - 1 });
  expect(await retryAll()).toEqual({ counts: { released: count - 1 }, startsTrial: false });
  await untilSettled(trigger, 'done', count - 1);
  await onQueue(async ({ keys, client }, id) => {
    const copies = retryMessages().map(({ messageId }) => keys.retryCopy(id, messageId));
    const all = [...copies, ...Object.values(keys.retrySets(id)), keys.releasedRetries(id)];
    await eventually(async () => expect(await client.exists(all)).toBe(0));
  });
});

describe('after Retry Now, the original delayed retry message', () => {
  type Step = (trigger: RunningConsumer) => Promise<unknown>;
  const end =
    (how: Parameters<TestHost['runs'][0]['end']>[0], next?: Step): Step =>
    async (trigger) => {
      trigger.host.runs[1]?.end(how);
      await trigger.settled(2);
      await next?.(trigger);
    };
  const DONE = { kind: 'succeeded' } as const;
  const reuseKey: Step = async ({ host, settled }) => {
    await send('a', { version: 2 }, 'second');
    await host.started(3);
    host.runs[2]?.end(DONE);
    await settled(3);
  };
  const expire = () => onQueue(({ keys, client }, id) => client.del(keys.task(id, 'a')));
  const cancel = () => onQueue((redis, queueId) => cancelTask(redis, { queueId, key: 'a' }));
  const discard = () =>
    discardDeadLetters(
      { broker: world.broker, queue: 'work.dead', withRedis: withRedisOf(world.redis) },
      {},
      () => undefined,
    );

  async function runCopy(): Promise<RunningConsumer> {
    const host: TestHost = new TestHost(() => (host.runs.length === 0 ? failure() : undefined));
    const trigger = await world.consume(LATE, host);
    await send('a');
    await trigger.settled(1);
    await retry('a');
    await host.started(2);
    return trigger;
  }

  test.each<[string, Step]>([
    ['is done', end(DONE)],
    ['waits for its next retry', end(failure())],
    ['is at a Wait node', end({ kind: 'waiting' })],
    ['is cancelled', end(failure(), cancel)],
    ['is dead-lettered', end(failure({ httpStatus: 400 }))],
    ['was dead-lettered and discarded', end(failure({ httpStatus: 400 }), discard)],
    ['was replaced by a new task with the same key', end(DONE, reuseKey)],
    ['is past its Deduplication Window', end(DONE, expire)],
  ])('starts no run and changes no counter if its task %s', async (_state, reach) => {
    const trigger = await runCopy();
    await reach(trigger);
    const [runs, results, published] = [
      trigger.host.runs.length,
      resultsOf(trigger),
      publish.mock.calls.length,
    ];
    await deliverOriginal();
    await trigger.settled(results.length + 1);
    expect(resultsOf(trigger)).toEqual([...results, 'redundant']);
    expect(trigger.host.runs).toHaveLength(runs);
    const later = (publish.mock.calls as [Outgoing][]).slice(published);
    expect(later.filter(([{ headers }]) => HEADER.reason in headers)).toEqual([]);
    await trigger.close();
    await eventually(async () => expect((await state()).heldBack).toBe(0));
    const received = await until('the counts', async () => {
      const count = await onQueue(({ keys, client }, id) =>
        client.hget(keys.counts(id), 'received'),
      );
      return Number(count) >= results.length && Number(count);
    });
    expect(received).toBe(results.length);
  });

  test('does not start another run if it arrives while the task is still running', async () => {
    const trigger = await runCopy();
    await deliverOriginal();
    await trigger.event('waiting_for_lease');
    await end(DONE)(trigger);
    await trigger.settled(3);
    expect(attemptsOf(trigger.host)).toEqual([1, 2]);
  });
});

test('Retry Now skips a task and reports why if its message could not be stored in Redis', async () => {
  const trigger = await world.consume(LATE, failingRuns(2));
  await send('large', { text: 'x'.repeat(70_000) });
  await trigger.settled(1);
  mockIsFull = true;
  await send('small');
  await trigger.settled(2);
  expect((await retryAll()).counts).toEqual({ too_large: 1, no_memory: 1 });
  expect(retryObstacle(await record('large'))).toBe('too_large');
  expect(await state()).toMatchObject({ retrying: 2 });
});

test('the message copies stored for Retry Now are limited per queue, even when Redis has free memory', async () => {
  const trigger = await world.consume(LATE, failingRuns(2));
  const others = Array.from({ length: 2000 }, (_, at) => [Date.now() + 600_000, `other ${at}`]);
  await onQueue(({ keys, client }, id) => client.zadd(keys.retries(id), ...others.flat()));
  await send('large', { text: 'x'.repeat(60_000) });
  await send('small');
  await trigger.settled(2);
  expect((await retry('large', 'small')).counts).toEqual({ no_memory: 1, released: 1 });
});

test('if Retry Now is used while no trigger is active, the retry runs when a trigger starts', async () => {
  const first = await world.consume(LATE, failingRuns(1));
  await send('a');
  await first.settled(1);
  await first.close();
  expect((await retryAll()).counts).toEqual({ no_trigger: 1 });
  await untilSettled(await world.consume(LATE), 'done');
});

test('Retry Now cannot start a retry that release 1.1.0 scheduled before the upgrade', async () => {
  const release = await loadRelease('1.1.0');
  const older = await world.consume(LATE, failingRuns(1), { engine: release.engine });
  await send('old');
  await older.settled(1);
  await older.close();
  const trigger = await world.consume(LATE, failingRuns(1));
  await send('new');
  await eventually(async () => expect((await state()).retrying).toBe(2));
  expect((await retry('old')).counts).toEqual({ older_version: 1 });
  expect((await retryAll()).counts).toEqual({ released: 1, older_version: 1 });
  await untilSettled(trigger, 'done');
  expect(attemptsOf(trigger.host)).toEqual([1, 2]);
});

describe('during a downstream outage', () => {
  test('Retry Now immediately checks whether the service has recovered, even if no task is selected', async () => {
    let isFixed = false;
    const host = new TestHost(() =>
      isFixed ? { kind: 'succeeded' } : failure({ httpStatus: 401 }),
    );
    const trigger = await world.consume({ ...LATE, prefetch: 10 }, host);
    await sendMany(60);
    await eventually(async () => expect(await onQueue(readOutage)).toBeDefined());
    // Wait for two failed probes, after which the next probe is 16 s away.
    await eventually(() => expect(resultsOf(trigger)).toHaveLength(host.runs.length));
    await host.started(host.runs.length + 2);
    isFixed = true;
    const skipBackoff = jest.spyOn(CircuitBreaker.prototype, 'hurry');
    expect(await retry()).toMatchObject({ counts: {}, startsTrial: true });
    await trigger.event('outage_ended');
    expect(skipBackoff).toHaveBeenCalled();
    await untilSettled(trigger, 'done', 60);
  });

  test('only tasks that failed because of the outage are retried early when the service recovers', async () => {
    const errors: Record<string, Partial<RunError>> = {
      unavailable: { httpStatus: 503 },
      'asked to wait': { httpStatus: 503, retryAfterMs: 300_000 },
      'rate limited': { httpStatus: 429 },
      'own fault': {},
    };
    const host = new TestHost(([item]) => failure(errors[item?.task_id ?? '']));
    const trigger = await world.consume(LATE, host);
    for (const id of Object.keys(errors)) await send(id);
    await trigger.settled(4);
    await onQueue(releaseAfterOutage);
    await trigger.settled(5);
    await onQueue(releaseAfterOutage);
    for (const id of Object.keys(errors)) expect(retryObstacle(await record(id))).toBeUndefined();
    expect(host.runs.slice(4).map(({ items }) => items[0]?.task_id)).toEqual(['unavailable']);
    expect(await record('unavailable')).toMatchObject({ failedAttempts: 1, snoozes: 0 });
    expect((await retryAll()).counts).toEqual({ released: 4 });
  });
});
