import { HOUR_MS } from '../../../../../src/base/core/time';
import type { DeliveryItem } from '../../../../../src/base/domain/host';
import { withRedis, withRedisOf } from '../../../../../src/base/redis/client';
import { readTask } from '../../../../../src/base/redis/taskRecord';
import { discardMessages } from '../../../../../src/engine/deadLetters/discard';
import { mustEnd } from '../../../../../src/engine/tasks/cancel/stopRequests';
import {
  type FollowedExecution,
  followExecution,
} from '../../../../../src/engine/tasks/execution/runningExecution';
import { viewTask } from '../../../../../src/engine/tasks/lookup/getTask';
import { locate } from '../../../../../src/engine/tasks/lookup/locate';
import {
  reportExecutionEnd,
  reportOutcome,
} from '../../../../../src/engine/tasks/outcomes/reportOutcome';
import {
  cancelOneTask,
  END_EXECUTIONS,
  NO_STOP,
} from '../../../../../src/operations/actions/cancel';
import { Operator } from '../../../../../src/operations/actions/operator';
import { cancelGroupAs } from '../../../../../src/operations/actions/swarms';
import { runCli } from '../../../../support/clients/cli';
import { queueOf, replayed } from '../../../../support/engine/deadLetters';
import { failure, SOON } from '../../../../support/engine/failingRuns';
import {
  CHILDREN,
  declareQueue,
  groupOf,
  liveToken,
  startParents,
  SUCCEEDED,
} from '../../../../support/engine/groups';
import {
  NO_RETRY,
  TestHost,
  type TriggerOptions,
  useServers,
} from '../../../../support/engine/world';
import { eventually } from '../../../../support/time/until';

const world = useServers();

/** A host that can stop executions. The ID of an execution is the number of its run, from 1. */
class StoppingHost extends TestHost {
  readonly stopped = new Set<string>();
  readonly tasksOf = async (execution: string) =>
    this.runs[Number(execution) - 1]?.items.map((item) => liveToken(item).key) ?? [];
  readonly stop = async (execution: string) => this.stopped.add(execution).has(execution);
}

let host: StoppingHost;
beforeEach(() => void (host = new StoppingHost(() => undefined)));

const connect = () => withRedisOf(world.redis);
const operator = () => new Operator({ name: 'a test', withRedis: connect() });
const tokenOf = (run = 1, item = 0) => liveToken(host.runs[run - 1]?.items[item] as DeliveryItem);
const reaches = (state: string, token = tokenOf()) =>
  eventually(async () =>
    expect(await connect()((redis) => readTask(redis, token, 'state'))).toEqual({ state }),
  );
const stops = (...executions: string[]) =>
  eventually(() => expect([...host.stopped].sort()).toEqual(executions));
const isRequested = (run: number) =>
  connect()((redis) => mustEnd(redis, [tokenOf(run)], String(run)));
const cancel = (stop = END_EXECUTIONS, { queueId, key } = tokenOf()) =>
  cancelOneTask(operator(), { queueId, key }, stop);
const complete = (token = tokenOf()) =>
  connect()((redis) => reportOutcome(redis, token, { kind: 'complete', result: 'late' }));

async function start(options: TriggerOptions, keys = ['a']) {
  const trigger = await world.consume(options, host);
  for (const task_id of keys) await world.plain.publish('work', { task_id, intent: 'work' });
  return trigger;
}

/** Begins the execution of a run, as the process that runs it does. Its leases are not renewed within a test. */
async function begin(run: number, { timesOut = false } = {}): Promise<FollowedExecution> {
  await host.started(run);
  const tokens = host.runs[run - 1]?.items.map(liveToken) ?? [];
  const options = {
    execution: String(run),
    leaseMs: HOUR_MS,
    taskTimeoutMs: timesOut ? 1 : HOUR_MS,
  };
  return await followExecution(connect(), tokens, options);
}

const TIMES_OUT = { timesOut: true };
const NO_NEXT_ATTEMPT = { retry: { baseMs: HOUR_MS, maxMs: HOUR_MS } };

describe('Cancel with Stop Execution', () => {
  test('stops the running attempt and all that have timed out, and no later success replaces the cancellation', async () => {
    await start({ retry: SOON });
    const first = await begin(1, TIMES_OUT);
    await (await begin(2)).ended(failure());
    await begin(3, TIMES_OUT);
    await begin(4);
    expect(await isRequested(1)).toBe(false);
    expect(await cancel()).toMatchObject({ state: 'canceled', stop: 'stopped' });
    expect([...host.stopped].sort()).toEqual(['1', '3', '4']);

    await first.ended(SUCCEEDED);
    for (const run of [1, 3, 4])
      expect(await complete(tokenOf(run))).toEqual({ recorded: false, before: 'canceled' });
    // A user retries the failed execution in n8n.
    await connect()((redis) => reportExecutionEnd(redis, tokenOf(2), SUCCEEDED, 'complete'));
    const { report } = await connect()(async (redis) =>
      viewTask(redis, await locate(redis, tokenOf())),
    );
    expect(report).toMatchObject({ state: 'canceled' });
    expect(report.result).toBeUndefined();
    expect(report.history.at(-1)).toMatchObject({ event: 'canceled' });
  });

  test('during the backoff after a timeout waits for the stop', async () => {
    await start(NO_NEXT_ATTEMPT);
    await begin(1, TIMES_OUT);
    await reaches('retrying');
    expect(await cancel()).toMatchObject({ state: 'canceled', stop: 'stopped' });
  });

  test('reports no stop if the execution that timed out has ended since', async () => {
    await start(NO_NEXT_ATTEMPT);
    const first = await begin(1, TIMES_OUT);
    await reaches('retrying');
    await first.ended(failure());
    expect(await cancel()).toEqual({ canceled: true, state: 'canceled' });
  });

  test('makes an earlier Cancel final, which by itself stops nothing', async () => {
    await start({ retry: SOON });
    await begin(1, TIMES_OUT);
    await begin(2);
    await cancel(NO_STOP);
    expect([await isRequested(1), await isRequested(2)]).toEqual([false, false]);
    await cancel();
    await stops('1', '2');
    expect(await complete()).toMatchObject({ recorded: false });
  });

  test('spares only the execution that issues it, which can still complete its task', async () => {
    await start({ retry: SOON });
    await begin(1, TIMES_OUT);
    await begin(2);
    await cancel({ kind: 'end_executions', spared: ['2'] });
    expect([await isRequested(1), await isRequested(2)]).toEqual([true, false]);
    expect(await complete(tokenOf(1))).toMatchObject({ recorded: false });
    expect(await complete(tokenOf(2))).toMatchObject({ recorded: true });
  });

  test('on a done task stops the attempt that timed out, but not the one that completed the task', async () => {
    await start({ retry: SOON });
    await begin(1, TIMES_OUT);
    await begin(2);
    await complete(tokenOf(2));
    await reaches('done');
    expect(await cancel()).toMatchObject({ state: 'done', stop: 'stopped' });
    expect([await isRequested(1), await isRequested(2)]).toEqual([true, false]);
  });

  test('on a task that was sent again also stops the execution of its dead letter', async () => {
    await start({ ...NO_RETRY, runsResends: true });
    await begin(1, TIMES_OUT);
    await world.plain.waitForDepth('work.dead', 1);
    await world.plain.publish('work', { task_id: 'a', intent: 'work' });
    await begin(2);
    await cancel();
    await stops('1', '2');
  });

  test('on a group stops a child that has timed out, whose late success does not reach the group', async () => {
    await declareQueue(world, CHILDREN);
    const group = await (await startParents(world, { count: 1 })).group;
    await world.consume({ queue: CHILDREN, retry: SOON }, host);
    await begin(1, TIMES_OUT);
    await begin(2);
    expect(await cancelGroupAs(operator(), group, END_EXECUTIONS)).toMatchObject({
      stop: 'stopped',
    });
    await stops('1', '2');
    await complete();
    expect(await groupOf(world, group)).toMatchObject({ canceled: 1, done: 0, late: 0 });
  });
});

describe('a batch that has timed out', () => {
  const BATCH = { batchSize: 2, batchWaitMs: HOUR_MS, prefetch: 2 };
  /** Dead-letters both tasks of a batch whose execution is suspended. */
  async function timedOutBatch() {
    await start({ ...BATCH, waitLimitMs: 1000 }, ['a', 'b']);
    await (await begin(1)).ended({ kind: 'waiting' });
    await world.plain.waitForDepth('work.dead', 2);
  }

  test('continues for its other task, which can still succeed late', async () => {
    await timedOutBatch();
    expect(await cancel()).toMatchObject({ stop: 'shared' });
    expect(await complete(tokenOf(1, 1))).toMatchObject({ recorded: true });
    expect(host.stopped.size).toBe(0);
  });

  test('is stopped with the last of its dead letters', async () => {
    await timedOutBatch();
    expect(await discard({ limit: 1 })).toMatchObject({ discarded: 1, stop: 'shared' });
    expect(await discard()).toMatchObject({ discarded: 1, stop: 'stopped' });
  });
});

const discard = (options = {}, control = {}) =>
  discardMessages({ ...queueOf(world), withRedis: connect() }, options, () => undefined, control);
const replay = (options = {}, control = {}) => replayed(world, options, queueOf(world), control);
const forgetRecord = () => {
  const { queueId, key } = tokenOf();
  return withRedis(world.redis, (redis) => redis.client.del(redis.keys.task(queueId, key)));
};

/** Dead-letters a task whose first and third attempts have timed out. */
async function timedOut() {
  const trigger = await start({ retry: { ...SOON, attempts: 3 } });
  await begin(1, TIMES_OUT);
  await (await begin(2)).ended(failure());
  await begin(3, TIMES_OUT);
  await world.plain.waitForDepth('work.dead', 1);
  return trigger;
}

async function waitedTooLong() {
  await start({ waitLimitMs: 1000 });
  await (await begin(1)).ended({ kind: 'waiting' });
  await world.plain.waitForDepth('work.dead', 1);
}

test('Cancel stops the executions of a dead-lettered task, and leaves its dead letter', async () => {
  await timedOut();
  expect(await cancel()).toMatchObject({ state: 'dead_lettered', stop: 'stopped' });
  await stops('1', '3');
});

describe.each([
  ['Replay', replay],
  ['Discard', discard],
])('%s', (_name, act) => {
  test('stops the executions that have timed out, but not in a dry run', async () => {
    await timedOut();
    await act({ dryRun: true });
    expect([await isRequested(1), await isRequested(3)]).toEqual([false, false]);
    expect(await act()).toMatchObject({ stop: 'stopped' });
    expect([...host.stopped].sort()).toEqual(['1', '3']);
  });

  test("finds the executions that have timed out even after the task's record has expired", async () => {
    await timedOut();
    await forgetRecord();
    await act();
    await stops('1', '3');
  });

  test("finds an execution that exceeded the trigger's own timeout in the dead letter", async () => {
    await start({ taskTimeoutMs: 1000, retry: { ...SOON, attempts: 2 } });
    await begin(1);
    await begin(2);
    await world.plain.waitForDepth('work.dead', 1);
    await forgetRecord();
    await act();
    await stops('1', '2');
  });

  test('stops an execution that still waits, but not that of a newer task with its key', async () => {
    await waitedTooLong();
    await world.plain.publish('work', { task_id: 'a', intent: 'update' });
    await begin(2);
    expect(await act()).toMatchObject({ stop: 'stopped' });
    expect([await isRequested(1), await isRequested(2)]).toEqual([true, false]);
  });

  test('spares the execution that issues it', async () => {
    await waitedTooLong();
    expect(await act({}, { spared: ['1'] })).not.toHaveProperty('stop');
    expect(await isRequested(1)).toBe(false);
  });

  test.each([
    ['lets it run on', false],
    ['stops it if it then waits', true],
  ])('after an execution has dead-lettered its own task %s', async (_what, waits) => {
    await start({});
    const first = await begin(1);
    await connect()((redis) =>
      reportOutcome(redis, tokenOf(), { kind: 'dead_letter', message: 'no' }),
    );
    await world.plain.waitForDepth('work.dead', 1);
    if (waits) await first.ended({ kind: 'waiting' });
    await act();
    expect(await isRequested(1)).toBe(waits);
  });
});

test('a stop that no trigger has confirmed takes effect when one starts', async () => {
  await (await timedOut()).close();
  expect(await discard()).toMatchObject({ discarded: 1, stop: 'requested' });
  expect(await isRequested(1)).toBe(true);
  await world.consume({}, host);
  await stops('1', '3');
});

test('a discard that fails stops nothing, and one without Redis says that it could not', async () => {
  await timedOut();
  const beforeRemoval = () => {
    throw new Error('the disk is full');
  };
  await expect(discard({}, { beforeRemoval })).rejects.toThrow('the disk is full');
  expect(await isRequested(1)).toBe(false);
  const env = { RABBITMQ_URL: world.vhostUrl };
  const { code, error } = await runCli(['dead-letters', 'discard', 'work', '--all'], { env });
  expect([code, error]).toEqual([
    0,
    expect.stringMatching(/1 of 1 [^]* may continue, because Redis/),
  ]);
});
