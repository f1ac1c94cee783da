import { MAX_DELAY_MS } from '../../../../../src/base/domain/settings';
import {
  type RunEnd,
  type TaskOutcome,
  serializeOutcome,
} from '../../../../../src/base/domain/outcome';
import { readToken } from '../../../../../src/base/redis/deliveryToken';
import type { LiveToken } from '../../../../../src/base/domain/task';
import { extendLease } from '../../../../../src/engine/tasks/execution/runningExecution';
import { cancelTask, getTask } from '../../../../../src';
import {
  reportExecutionEnd,
  reportOutcome,
  type NodeOutcome,
  type OutcomeReceipt,
} from '../../../../../src/engine/tasks/outcomes/reportOutcome';
import { withRedis, type WithRedis } from '../../../../../src/base/redis/client';
import { queueIdOfQueue } from '../../../../../src/engine/queues/queues';
import { HOUR_MS } from '../../../../../src/base/core/time';
import { failure, SOON } from '../../../../support/engine/failingRuns';
import { eventually } from '../../../../support/time/until';
import { TestHost, useServers, type RunningConsumer } from '../../../../support/engine/world';

const world = useServers();

type Options = Parameters<typeof world.consume>[0];

const task = { task_id: 'a', intent: 'extract' };
const SUCCEEDED: RunEnd = { kind: 'succeeded' };
const LATER = { kind: 'retry_later', counts: false, message: 'later' } as const;
const DEAD_LETTER = { kind: 'dead_letter', message: 'unfit' } as const;
const DEAD_LETTERED = { kind: 'dead_lettered', reason: 'dead_lettered_by_workflow' };
/** A trigger also polls for outcomes, three times per lease. With this lease, only a notification comes in time. */
const NO_POLL = { leaseMs: 600_000 };
const fail = (message: string, httpStatus?: number) =>
  ({ kind: 'fail', error: { name: 'Error', message, httpStatus } }) as const;

const inRedis: WithRedis = (act) => withRedis(world.redis, act);
const endless = () => new TestHost(() => undefined);

/** Starts a consumer, publishes one task, and waits until its run has started. */
async function running(options: Options = {}): Promise<RunningConsumer> {
  const consumer = await world.consume({ retry: SOON, ...options }, endless());
  await world.plain.publish('work', task, { messageId: 'm1' });
  await consumer.host.started(1);
  return consumer;
}

function tokenOf(host: TestHost, run = 0): LiveToken {
  const token = readToken(host.runs[run]?.items[0]?.swarm.delivery);
  if (token.test) throw new Error('expected a live token, not a test token');
  return token;
}

const report = (host: TestHost, outcome: NodeOutcome, run = 0): Promise<OutcomeReceipt> =>
  inRedis((redis) => reportOutcome(redis, tokenOf(host, run), outcome));
/** Reports the end of the first run's execution to Redis, as an n8n worker does. */
const endExecution = (host: TestHost, end: RunEnd) =>
  inRedis((redis) => reportExecutionEnd(redis, tokenOf(host), end));

const keyOf = async (id = 'a') =>
  (await world.keys.tasks()).find((key) => key.endsWith(`:${id}`)) ?? '';
const hash = async (id?: string) => await world.keys.hash(await keyOf(id));
const inState = (state: string, id?: string) =>
  eventually(async () => expect((await hash(id)).state).toBe(state));
const write = async (fields: object) => await world.keys.client.hset(await keyOf(), fields);
/** Writes an outcome to the task record without notifying the consumer, as if the notification had been lost. */
const reportUnheard = (outcome: TaskOutcome, more: object = {}) =>
  write({ outcome: outcome.kind, outcome_data: serializeOutcome(outcome), ...more });

describe('an outcome that a node reports', () => {
  test.each<[string, NodeOutcome, object]>([
    ['Fail', fail('no'), { kind: 'retried', counts: true }],
    ['Fail, not retryable', fail('no', 404), { kind: 'dead_lettered', reason: 'execution_failed' }],
    ['Retry Later', { ...LATER, afterMs: 60_000 }, { kind: 'retried', counts: false }],
    ['Dead-Letter', DEAD_LETTER, DEAD_LETTERED],
    ['Complete', { kind: 'complete' }, { kind: 'done' }],
  ])(
    'takes effect immediately if it is "%s", but the message is acked only when the run ends',
    async (_name, outcome, result) => {
      const { host, settled } = await running({ ...NO_POLL, retry: { baseMs: 600_000 } });
      expect(await report(host, outcome)).toEqual({ recorded: true });
      await eventually(async () => expect((await hash()).state).not.toBe('running'));
      expect(await world.plain.unacked('work')).toBe(1);
      host.runs[0]?.end(SUCCEEDED);
      expect((await settled(1))[0]?.result).toMatchObject(result);
    },
  );

  test('can be replaced before the trigger applies it, but only by Task: Complete', async () => {
    const { host, consumer } = await running({ drainMs: 0 });
    await consumer.close();
    await reportUnheard(DEAD_LETTER);
    const refused = { recorded: false, before: 'dead_letter' };
    expect(await report(host, { ...LATER, afterMs: 0 })).toEqual(refused);
    expect(await report(host, { kind: 'complete' })).toEqual({ recorded: true });
    const next = await world.consume({});
    await next.settled(1);
    expect(next.host.runs).toHaveLength(0);
    expect(await hash()).toMatchObject({ state: 'done' });
  });

  test('is rejected after Task Timeout, except for Task: Complete', async () => {
    const { host, settled } = await running({ taskTimeoutMs: 1000, retry: { baseMs: 600_000 } });
    await settled(1);
    for (const outcome of [fail('late'), { ...LATER, afterMs: 0 }, DEAD_LETTER]) {
      await expect(report(host, outcome)).rejects.toThrow(/no longer owns task "a"/);
    }
    const extended = inRedis((redis) => extendLease(redis, tokenOf(host), 1000));
    await expect(extended).rejects.toThrow(/no longer owns/);
    expect(await report(host, { kind: 'complete' })).toEqual({ recorded: true });
  });

  test('is rejected if a newer task has since reused the key', async () => {
    const options = { taskTimeoutMs: 1000, retry: { ifRunFails: 'dead_letter' as const } };
    const { host, settled } = await running(options);
    await settled(1);
    await world.plain.publish('work', { ...task, ref: 'pg:1' }, { messageId: 'm2' });
    await host.started(2);
    await expect(report(host, { kind: 'complete' })).rejects.toThrow(/belongs to an earlier task/);
  });

  test('can add a result to a task that is already done, but cannot fail that task', async () => {
    const { host, settled } = await running();
    host.runs[0]?.end(SUCCEEDED);
    await settled(1);
    await expect(report(host, fail('no such page'))).rejects.toMatchObject({
      message: expect.stringContaining('(done): "fail" was not recorded') as string,
      hint: expect.stringContaining('switch on Wait For Sub-Workflow Completion') as string,
    });
    const result = { answer: 42 };
    expect(await report(host, { kind: 'complete', result })).toEqual({ recorded: true });
    const second = await report(host, { kind: 'complete', result: 43 });
    expect(second).toEqual({ recorded: false, before: 'done' });
    const found = await inRedis((redis) => getTask(redis, tokenOf(host)));
    expect(found).toMatchObject({ state: 'done', result });
  });

  test.each<RunEnd>([SUCCEEDED, failure(), { kind: 'waiting' }])(
    'takes precedence over how the run ends, even if its notification was lost: %j',
    async (end) => {
      const { host, settled } = await running();
      await reportUnheard(DEAD_LETTER);
      host.runs[0]?.end(end);
      expect((await settled(1))[0]?.result).toEqual(DEAD_LETTERED);
    },
  );

  test('is found when the lease is renewed, if its notification was lost', async () => {
    await running({ leaseMs: 1000 });
    await reportUnheard(DEAD_LETTER);
    await inState('dead_lettered');
  });

  test('is treated as a failure if its kind is unknown to this version', async () => {
    const { host, settled } = await running();
    await write({ outcome: 'delegate', outcome_data: '{"to":"b"}' });
    host.runs[0]?.end(SUCCEEDED);
    expect((await settled(1))[0]?.result).toMatchObject({ kind: 'retried', counts: true });
  });
});

describe('a failure that a node reported is not undone by the success of its execution', () => {
  const retry = { baseMs: 1000, factor: 1 };

  test.each([
    ['before the trigger is notified of the failure', false],
    ['after the failure was settled at Task Timeout', true],
  ])('when the success arrives %s', async (_when, isSettled) => {
    const { host, event } = await running({ taskTimeoutMs: 1000, retry });
    await reportUnheard(fail('no'), { not_done: (await hash()).fence });
    if (isSettled) await inState('retrying');
    host.runs[0]?.end(SUCCEEDED);
    expect((await event('settled')).result).toMatchObject({ kind: 'retried', counts: true });
    await host.started(2);
    host.runs[1]?.end(SUCCEEDED);
    await inState('done');
  });

  test('when another process has already scheduled the retry', async () => {
    const { host, settled } = await running({ retry });
    await write({
      state: 'retrying',
      not_done: (await hash()).fence,
      published: '1',
      from: 'gone',
      retry_id: 'retry',
      retry_at: String(Date.now() + 60_000),
    });
    host.runs[0]?.end(SUCCEEDED);
    expect((await settled(1))[0]?.result).toEqual({ kind: 'dropped', state: 'retrying' });
    expect((await hash()).state).toBe('retrying');
  });

  test('when Redis lost its data between the failure and the success', async () => {
    const { host, settled } = await running();
    await report(host, { ...LATER, afterMs: 3000 });
    await eventually(async () => expect((await hash()).published).toBe('1'));
    await world.keys.client.del(await keyOf());
    await host.started(2);
    // The first execution's success arrives by both routes: from the worker through Redis, and from n8n to the trigger.
    await endExecution(host, SUCCEEDED);
    host.runs[0]?.end(SUCCEEDED);
    host.runs[1]?.end(failure({ httpStatus: 404 }));
    const kinds = (await settled(2)).map(({ result }) => result.kind);
    expect(kinds).toEqual(['retried', 'dead_lettered']);
  });

  test('when the next run has failed as well', async () => {
    const { host, settled } = await running();
    await report(host, { ...LATER, afterMs: 100 });
    await host.started(2);
    await report(host, { ...LATER, afterMs: 3000 }, 1);
    host.runs[1]?.end(SUCCEEDED);
    await settled(1);
    // End the first execution late, after the second has ended. This can happen in a batch whose other tasks take
    // longer.
    await endExecution(host, SUCCEEDED);
    host.runs[0]?.end(SUCCEEDED);
    await host.started(3);
    host.runs[2]?.end(SUCCEEDED);
    const kinds = (await settled(3)).map(({ result }) => result.kind);
    expect(kinds).toEqual(['retried', 'retried', 'done']);
  });
});

describe('when Redis loses its data while tasks run', () => {
  test('a late success still marks the task as done after a retry was scheduled', async () => {
    const { host, settled } = await running({ leaseMs: 1000, retry: { baseMs: 600_000 } });
    await world.keys.client.del(await keyOf());
    await inState('running');
    host.runs[0]?.end(failure());
    expect((await settled(1))[0]?.result).toMatchObject({ kind: 'retried' });
    await endExecution(host, SUCCEEDED);
    expect(await hash()).toMatchObject({ state: 'done' });
  });

  test('lease renewal does not recreate the record of a completed task', async () => {
    const { host } = await running({ leaseMs: 1000 });
    await world.plain.publish('work', { ...task, task_id: 'other' });
    await host.started(2);
    await write({ outcome: 'complete' });
    await inState('done');
    await world.keys.clear();
    // Wait until lease renewal has recreated the record of the task `other`. All leases are renewed together, so if the
    // completed task's record were going to be recreated, it would exist by then.
    await inState('running', 'other');
    expect(await hash()).toEqual({});
  });
});

test("Extend Lease moves the lease expiry and the record's TTL, and rejects a duration of 0", async () => {
  const { host } = await running({ leaseMs: 1000 });
  const extend = (ms: number) => inRedis((redis) => extendLease(redis, tokenOf(host), ms));
  const end = await extend(3_600_000);
  expect(await world.keys.client.pttl(await keyOf())).toBeGreaterThan(3_600_000);
  expect(Number((await hash()).lease_until)).toBe(end.getTime());
  await expect(extend(0)).rejects.toThrow(/between 1 ms and 24 hours/);
});

describe('a task at a Wait node', () => {
  async function waiting(options: Options = {}) {
    const consumer = await running({ waitLimitMs: HOUR_MS, ...options });
    consumer.host.runs[0]?.end({ kind: 'waiting' });
    expect((await consumer.settled(1))[0]?.result).toMatchObject({ kind: 'waiting' });
    return consumer;
  }

  test('is marked as done by Task: Complete, and its scheduled timeout message is dropped on arrival', async () => {
    const { host, settled, holds } = await waiting({ waitLimitMs: 4000 });
    await holds(0);
    expect(await report(host, { kind: 'complete' })).toEqual({ recorded: true });
    expect(await hash()).toMatchObject({ state: 'done' });
    expect((await settled(2))[1]?.result).toEqual({ kind: 'dropped', state: 'done' });
    expect(host.runs).toHaveLength(1);
  });

  test('is retried immediately after Task: Fail, before its wait limit expires', async () => {
    const { host, settled } = await waiting(NO_POLL);
    expect(await report(host, fail('not approved yet'))).toEqual({ recorded: true });
    await host.started(2);
    expect((await settled(2))[1]?.result).toMatchObject({ kind: 'retried', counts: true });
    expect(host.runs[1]?.items[0]).toMatchObject({ ...task, swarm: { attempt: 2 } });
  });

  test('is dead-lettered by Task: Dead-Letter, even if its execution succeeds concurrently', async () => {
    const { host, settled } = await waiting();
    await report(host, DEAD_LETTER);
    let isSettled = false;
    const second = settled(2).finally(() => (isSettled = true));
    // Report the execution's success repeatedly, so that it races with every step of dead-lettering the task.
    while (!isSettled) await endExecution(host, SUCCEEDED);
    expect((await second)[1]?.result).toEqual(DEAD_LETTERED);
  });

  test('may reach a second Wait node and be dead-lettered there', async () => {
    const { host, settled } = await waiting();
    await endExecution(host, { kind: 'waiting' });
    expect((await settled(2))[1]?.result).toMatchObject({ kind: 'waiting' });
    expect(await report(host, DEAD_LETTER)).toEqual({ recorded: true });
    expect((await settled(3))[2]?.result).toEqual(DEAD_LETTERED);
  });

  test('can be dead-lettered before any trigger has noticed that the task is waiting', async () => {
    const { host, consumer } = await running({ drainMs: 0 });
    await consumer.close();
    await write({ owner: 'gone' });
    await endExecution(host, { kind: 'waiting' });
    expect(await report(host, DEAD_LETTER)).toEqual({ recorded: true });
    const { settled } = await world.consume({});
    expect((await settled(1))[0]?.result).toEqual(DEAD_LETTERED);
  });

  test('is dead-lettered once a trigger starts, if Task: Dead-Letter ran while all triggers were stopped', async () => {
    const { host, close } = await waiting({ leaseMs: 1000 });
    await close();
    expect(await report(host, DEAD_LETTER)).toEqual({ recorded: true });
    const next = await world.consume({ leaseMs: 1000 });
    expect((await next.settled(1))[0]?.result).toEqual(DEAD_LETTERED);
    expect((await world.plain.take('work.dead', 1))[0]?.body).toEqual(task);
  });

  test('is dead-lettered without a second run when it has waited for too long', async () => {
    const { host, settled } = await waiting({ waitLimitMs: 1000 });
    const timedOut = { kind: 'dead_lettered', reason: 'wait_timeout' };
    expect((await settled(2))[1]?.result).toEqual(timedOut);
    expect(host.runs).toHaveLength(1);
  });
});

describe("from outside the task's execution", () => {
  const inQueue = async () => ({
    queueId: await inRedis((redis) => queueIdOfQueue(redis, 'work')),
    key: 'a',
  });
  const cancel = async () => {
    const name = await inQueue();
    return await inRedis((redis) => cancelTask(redis, name));
  };

  test('Task: Cancel ends a task that waits for its retry', async () => {
    const { host, settled } = await running();
    host.runs[0]?.end(failure({ httpStatus: 429, retryAfterMs: 3000 }));
    await settled(1);
    await cancel();
    expect((await settled(2))[1]?.result).toEqual({ kind: 'dropped', state: 'canceled' });
    expect(host.runs).toHaveLength(1);
  });

  test('Task: Cancel can cancel a task before it arrives, but not after it is done', async () => {
    const { settled } = await world.consume({});
    await cancel();
    // The cancellation record must outlive the longest delay with which the task could have been dispatched.
    expect(await world.keys.client.pttl(await keyOf())).toBeGreaterThan(MAX_DELAY_MS);
    await world.plain.publish('work', task, { messageId: 'm1' });
    expect((await settled(1))[0]?.result).toEqual({ kind: 'dropped', state: 'canceled' });
    await write({ state: 'done' });
    expect(await cancel()).toEqual({ canceled: false, state: 'done' });
  });
});
