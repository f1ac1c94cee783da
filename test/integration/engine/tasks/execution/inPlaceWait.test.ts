import { randomUUID } from 'node:crypto';

import type { RunEnd } from '../../../../../src/base/domain/outcome';
import { withRedisOf } from '../../../../../src/base/redis/client';
import { readTask } from '../../../../../src/base/redis/taskRecord';
import { beginInPlaceWait } from '../../../../../src/engine/tasks/execution/inPlaceWait';
import { followExecution } from '../../../../../src/engine/tasks/execution/runningExecution';
import { HOUR_MS } from '../../../../../src/base/core/time';
import { liveToken, SUCCEEDED } from '../../../../support/engine/groups';
import { eventually } from '../../../../support/time/until';
import { TestHost, type TriggerOptions, useServers } from '../../../../support/engine/world';

const world = useServers();
const QUEUE = 'plans';
const LEASE_MS = 3000;
const FAILURE: RunEnd = { kind: 'failed', error: { name: 'Error', message: 'no' } };

/**
 * Starts an execution that waits in place, which means that it stays in memory instead of being suspended. The mock n8n
 * never reports it as finished, either in its execution record or to the trigger.
 */
async function startWaiting(
  options: TriggerOptions = {},
  { taskTimeoutMs = HOUR_MS, leaseMs = 9000 } = {},
) {
  const { batchSize: tasks = 1 } = options;
  const endOf = jest.fn(() => Promise.resolve<RunEnd>({ kind: 'waiting' }));
  const host = Object.assign(new TestHost(() => undefined), { endOf });
  const trigger = await world.consume({ queue: QUEUE, leaseMs: LEASE_MS, ...options }, host);
  for (let index = 0; index < tasks; index += 1) {
    await world.plain.publish(QUEUE, { task_id: `plan-${index}`, intent: 'x', tenant: 'acme' });
  }
  await host.started(1);
  const tokens = host.runs[0]?.items.map(liveToken) ?? [];
  const withRedis = withRedisOf(world.redis);
  const process = { isAlive: true };
  const execution = randomUUID();
  const followed = await followExecution(
    (operation) => (process.isAlive ? withRedis(operation) : Promise.reject(new Error('killed'))),
    tokens,
    { execution, leaseMs, taskTimeoutMs },
  );
  ends.push(async () => {
    process.isAlive = false;
    await followed.ended(SUCCEEDED);
  });
  await beginInPlaceWait(execution);
  await trigger.settled(tasks);
  const task = () =>
    withRedis((redis) => readTask(redis, tokens[0] as never, 'state', 'inPlace', 'retryId'));
  return { host, trigger, followed, execution, process, task, endOf };
}

const ends: (() => Promise<void>)[] = [];
afterEach(() => Promise.all(ends.splice(0).map((end) => end())));

test('a task that waits in memory frees its concurrency slot for another task of the same tenant', async () => {
  const { host, trigger, followed, task } = await startWaiting({ prefetch: 1, tenantAtOnce: 1 });
  await world.plain.publish(QUEUE, { task_id: 'child', intent: 'x', tenant: 'acme' });
  await host.started(2);
  await followed.ended(SUCCEEDED);
  await trigger.event('settled', ({ result }) => result.kind === 'done');
  expect(await task()).toMatchObject({ state: 'done' });
});

test('Task Timeout does not apply while an execution waits in memory', async () => {
  const { execution, task, trigger } = await startWaiting({}, { taskTimeoutMs: 1500 });
  const { retryId, inPlace } = await task();
  await beginInPlaceWait(execution);
  await eventually(async () =>
    expect(Number((await task()).inPlace?.until)).toBeGreaterThan(Number(inPlace?.until) + 2000),
  );
  expect(await task()).toMatchObject({ state: 'waiting', retryId });
  expect(await trigger.settled(1)).toHaveLength(1);
});

test('when a batch fails after an in-memory wait, each task reruns individually without using an attempt', async () => {
  const { host, followed } = await startWaiting({ batchSize: 2, batchWaitMs: HOUR_MS });
  await followed.ended(FAILURE);
  await host.started(3);
  const attempts = host.runs.slice(1).map(({ items }) => items.map(({ swarm }) => swarm.attempt));
  expect(attempts).toEqual([[1], [1]]);
});

test("a task is retried when its execution's process dies during an in-memory wait", async () => {
  const { host, process } = await startWaiting({}, { leaseMs: 600 });
  process.isAlive = false;
  await host.started(2);
  expect(host.runs[1]?.items[0]?.swarm.attempt).toBe(2);
});

test('a task stays in the waiting state when its execution first waits in memory and then suspends', async () => {
  const { followed, task, endOf } = await startWaiting();
  await followed.ended({ kind: 'waiting' });
  await eventually(() => expect(endOf.mock.calls.length).toBeGreaterThanOrEqual(2));
  expect(await task()).toMatchObject({ state: 'waiting', inPlace: undefined });
});
