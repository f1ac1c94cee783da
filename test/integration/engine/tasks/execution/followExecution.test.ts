import type { RunEnd } from '../../../../../src/base/domain/outcome';
import { readToken } from '../../../../../src/base/redis/deliveryToken';
import type { LiveToken } from '../../../../../src/base/domain/task';
import {
  followExecution,
  type FollowedExecution,
} from '../../../../../src/engine/tasks/execution/runningExecution';
import { withRedisOf } from '../../../../../src/base/redis/client';
import { HOUR_MS } from '../../../../../src/base/core/time';
import { failure } from '../../../../support/engine/failingRuns';
import { eventually } from '../../../../support/time/until';
import {
  NO_RETRY,
  TestHost,
  useServers,
  type RunningConsumer,
} from '../../../../support/engine/world';

const world = useServers();

const LEASE_MS = 3000;
const SUCCEEDED: RunEnd = { kind: 'succeeded' };
const FAILED = failure();
const STOPPED: RunEnd = { ...FAILED, kind: 'stopped' };

/** A mock host for n8n's queue mode, in which executions run on workers that report their results to the trigger. */
class QueueMode extends TestHost {
  readonly remote = true;
  /** The mock of n8n's execution database: each execution's result by ID, or `damaged` if its record is unreadable. */
  readonly records = new Map<string, RunEnd | 'damaged'>();

  constructor() {
    super(() => undefined);
  }

  endOf(execution: string): Promise<RunEnd | undefined> {
    const record = this.records.get(execution);
    if (record === 'damaged') return Promise.reject(new Error('corrupted data'));
    return Promise.resolve(record);
  }
}

const consume = async (options: object = {}) => {
  const host = new QueueMode();
  return { ...(await world.consume({ leaseMs: LEASE_MS, ...options }, host)), host };
};

const publish = (...ids: string[]) =>
  Promise.all(
    ids.map((id) =>
      world.plain.publish('work', { task_id: id, intent: 'x' }, { messageId: `m-${id}` }),
    ),
  );

/** Simulates a worker starting the execution for the run at this index. */
async function begin({ host }: RunningConsumer, run = 0): Promise<FollowedExecution> {
  await host.started(run + 1);
  const tokens = host.runs[run]?.items.map(({ swarm }) => readToken(swarm.delivery)) ?? [];
  return await followExecution(withRedisOf(world.redis), tokens as LiveToken[], {
    execution: `execution-${run}`,
    leaseMs: LEASE_MS,
    taskTimeoutMs: HOUR_MS,
  });
}

const tasks = async () => await Promise.all((await world.keys.tasks()).map(world.keys.hash));
const crashes = ({ happened }: RunningConsumer) =>
  happened.filter(({ name }) => name === 'lease_expired');
const attempts = ({ runs }: TestHost) =>
  runs.flatMap(({ items }) => items.map(({ swarm }) => swarm.attempt));

test('a replacement trigger waits for executions that are still running on workers, and reruns no task', async () => {
  const ends: [end: RunEnd, state: string][] = [
    [SUCCEEDED, 'done'],
    [FAILED, 'retrying'],
    [STOPPED, 'dead_lettered'],
    [{ kind: 'waiting' }, 'waiting'],
  ];
  const retry = { baseMs: 600_000, factor: 1 };
  const old = await consume({ retry });
  const executions = [];
  for (const at of ends.keys()) {
    await publish(`task-${at}`);
    executions.push(await begin(old, at));
  }
  await old.close();
  const expiry = Date.now() + LEASE_MS;
  const next = await consume({ retry });
  await next.event('waiting_for_lease');
  await eventually(async () => {
    // The leases are renewed after they would have expired.
    for (const { lease_until: end } of await tasks()) {
      expect(Number(end)).toBeGreaterThan(expiry + LEASE_MS);
    }
  });
  for (const [at, [end]] of ends.entries()) await executions[at]?.ended(end);
  await next.settled(ends.length);
  const states = (await tasks()).map(({ state, crashes }) => [state, crashes]);
  expect(states).toEqual(ends.map(([, state]) => [state, '0']));
  expect(next.host.runs).toHaveLength(0);
  expect(crashes(next)).toEqual([]);
});

test('a task whose execution has not started when its trigger closes is released to the next trigger', async () => {
  const old = await consume();
  await publish('a');
  await old.host.started(1);
  await old.close();
  const next = await consume();
  const current = await begin(next);
  const late = await begin(old);
  expect([current.own, late.own]).toEqual([[true], [false]]);
  // The `late` execution skipped the task, because the next trigger had already taken over. It still ends successfully,
  // but the task must not be marked as done.
  old.host.runs[0]?.end(SUCCEEDED);
  await late.ended(SUCCEEDED);
  await current.ended(FAILED);
  expect((await next.settled(1))[0]?.result).toMatchObject({ kind: 'retried', counts: true });
  expect(crashes(next)).toEqual([]);
});

test('a task that succeeds after its trigger has closed is still added to the done counter', async () => {
  const { host, close } = await consume();
  await publish('a');
  await host.started(1);
  await close();
  host.runs[0]?.end(SUCCEEDED);
  await eventually(async () => {
    const counts = (await world.keys.keys()).find((key) => key.endsWith(':counts'));
    expect(await world.keys.hash(counts ?? '')).toMatchObject({ done: '1' });
  });
});

test('an execution that ends on a worker frees its slot, even if n8n never notifies the trigger', async () => {
  const consumer = await consume({ prefetch: 1 });
  await publish('a');
  const first = await begin(consumer);
  await publish('b');
  await first.ended(SUCCEEDED);
  await consumer.host.started(2);
  expect((await consumer.settled(1))[0]?.result).toEqual({ kind: 'done' });
});

test('a task whose worker died is retried, even if n8n never reports the end of the execution', async () => {
  const consumer = await consume({ leaseMs: 1000 });
  await publish('a');
  await consumer.host.started(1);
  const [token] = consumer.host.runs[0]?.items.map(({ swarm }) => readToken(swarm.delivery)) ?? [];
  let isKilled = false;
  const vanishing: ReturnType<typeof withRedisOf> = (act) =>
    isKilled ? Promise.reject(new Error('killed')) : withRedisOf(world.redis)(act);
  const timing = { execution: 'killed', leaseMs: 1000, taskTimeoutMs: HOUR_MS };
  await followExecution(vanishing, [token as LiveToken], timing);
  isKilled = true;
  const result = (await consumer.settled(1))[0]?.result;
  expect(result).toMatchObject({ kind: 'retried', counts: true });
});

describe('after a batch has failed on a worker', () => {
  async function failBatch() {
    const consumer = await consume({ batchSize: 2, batchWaitMs: HOUR_MS, leaseMs: 3 * LEASE_MS });
    await publish('a', 'b');
    await (await begin(consumer)).ended(FAILED);
    return consumer;
  }

  test('its tasks rerun, even if n8n never notifies the trigger', async () => {
    const { host } = await failBatch();
    await host.started(3);
    expect(host.runs.map(({ items }) => items.length)).toEqual([2, 1, 1]);
  });

  test("its tasks obey Retry-After, even if a lease renewal comes before n8n's report", async () => {
    const { host } = await failBatch();
    const nextRenewal = async () => {
      const readExpiry = async () =>
        Math.min(...(await tasks()).map((task) => Number(task.lease_until)));
      const before = await readExpiry();
      await eventually(async () => expect(await readExpiry()).toBeGreaterThan(before));
    };
    await nextRenewal();
    host.runs[0]?.end(failure({ httpStatus: 429, retryAfterMs: 300_000 }));
    await nextRenewal();
    await nextRenewal();
    expect(host.runs).toHaveLength(1);
  });
});

test('a dead letter records the execution IDs of its last and earlier attempts', async () => {
  const consumer = await consume({ retry: { attempts: 2, baseMs: 0 }, waitLimitMs: 1000 });
  const ends = [FAILED, FAILED, STOPPED, { kind: 'waiting' } as const];
  for (const [run, end] of ends.entries()) {
    if (run !== 1) await publish(`task-${run}`);
    await begin(consumer, run);
    consumer.host.runs[run]?.end(end);
  }
  const deadLetters = await world.plain.take('work.dead', 3);
  const failures = deadLetters.map(
    ({ headers }) => JSON.parse(String(headers['x-swarm-failure'])) as { execution: string },
  );
  const byExecution = Object.fromEntries(failures.map((one) => [one.execution, one]));
  expect(Object.keys(byExecution).sort()).toEqual(['execution-1', 'execution-2', 'execution-3']);
  expect(byExecution['execution-1']).toMatchObject({
    attempts: [{ execution: 'execution-0' }, {}],
  });
});

describe('when a batch execution fails, its tasks rerun individually without using an attempt', () => {
  const batch = { batchSize: 3, batchWaitMs: HOUR_MS };

  test('even if their trigger closed before the failure', async () => {
    const old = await consume(batch);
    await publish('a', 'b', 'c');
    const execution = await begin(old);
    await old.close();
    await execution.ended(FAILED);
    old.host.runs[0]?.end(FAILED);
    const next = await consume();
    await next.host.started(3);
    expect(crashes(next)).toEqual([]);
    expect(attempts(next.host)).toEqual([1, 1, 1]);
  });

  test('even if n8n never reports the failure to the trigger', async () => {
    const consumer = await consume(batch);
    await publish('a', 'b', 'c');
    const execution = await begin(consumer);
    await execution.ended(FAILED);
    await consumer.host.started(4);
    // Wait until the trigger renews a lease. The new executions have not started on a worker yet, and the trigger must
    // not mistake them for failed executions.
    const [key = ''] = await world.keys.tasks();
    const { lease_until: before } = await world.keys.hash(key);
    await eventually(async () => expect((await world.keys.hash(key)).lease_until).not.toBe(before));
    expect(consumer.host.runs.map(({ items }) => items.length)).toEqual([3, 1, 1, 1]);
    for (const run of consumer.host.runs.slice(1)) run.end(SUCCEEDED);
    const kinds = (await consumer.settled(3)).map(({ result }) => result.kind);
    expect(kinds).toEqual(['done', 'done', 'done']);
  });

  test('even if the failure happens after a Wait node', async () => {
    const consumer = await consume({ ...batch, ...NO_RETRY });
    await publish('a', 'b', 'c');
    const execution = await begin(consumer);
    consumer.host.records.set('execution-0', FAILED);
    await execution.ended({ kind: 'waiting', untilMs: Date.now() - 2000 });
    await consumer.host.started(4);
    expect(attempts(consumer.host).slice(3)).toEqual([1, 1, 1]);
  });
});

test('a task paused at a Wait node is not ended by an execution that has the same ID in another n8n installation', async () => {
  const consumer = await consume(NO_RETRY);
  const isForeign = jest.fn(() => Promise.resolve(false)).mockResolvedValueOnce(true);
  Object.assign(consumer.host, { isForeign }).records.set('execution-0', FAILED);
  await publish('a');
  await (await begin(consumer)).ended({ kind: 'waiting', untilMs: Date.now() - 2000 });
  await eventually(() => expect(isForeign.mock.calls).not.toHaveLength(0));
  consumer.host.records.set('execution-0', SUCCEEDED);
  await consumer.event('settled', ({ result }) => result.kind === 'done');
  expect(isForeign).toHaveBeenCalledTimes(2);
});

test("after a Wait node, a task's outcome is read from the execution record that n8n saved", async () => {
  const consumer = await consume(NO_RETRY);
  const records = [SUCCEEDED, FAILED, 'damaged', undefined] as const;
  const executions = [];
  for (const [at, record] of records.entries()) {
    if (record) consumer.host.records.set(`execution-${at}`, record);
    await publish(`task-${at}`);
    executions.push(await begin(consumer, at));
  }
  const untilMs = Date.now() - 2000;
  await Promise.all(executions.map((one) => one.ended({ kind: 'waiting', untilMs })));
  await consumer.event('settled', ({ result }) => result.kind === 'done');
  await consumer.event('settled', ({ result }) => result.kind === 'dead_lettered');
  expect((await consumer.event('internal_error')).error).toBe(
    'the record of execution execution-2 cannot be read: corrupted data',
  );
  const unknown = { key: 'task-3', execution: 'execution-3' };
  expect(await consumer.event('end_unknown')).toEqual(unknown);
  const states = (await tasks()).map(({ state }) => state);
  expect(states).toEqual(['done', 'dead_lettered', 'waiting', 'waiting']);
});
