import type { DeliveryItem } from '../../../../../src/base/domain/host';
import type { RunEnd } from '../../../../../src/base/domain/outcome';
import { withRedis } from '../../../../../src/base/redis/client';
import { readWholeTask } from '../../../../../src/base/redis/taskRecord';
import { cancelSwarm } from '../../../../../src/engine/tasks/cancel/cancelSwarm';
import { lastErrorOf } from '../../../../../src/engine/tasks/lists/taskRow';
import {
  attemptsOfDeadLetter,
  attemptsOfRecord,
} from '../../../../../src/engine/tasks/lookup/attempts';
import { readHistory } from '../../../../../src/engine/tasks/lookup/history';
import { payFor } from '../../../../support/engine/costs';
import { replayed } from '../../../../support/engine/deadLetters';
import { consumeWith, liveToken, report, SUCCEEDED } from '../../../../support/engine/groups';
import { useServers } from '../../../../support/engine/world';

const world = useServers();

const failed = (message: string, httpStatus = 500): RunEnd => ({
  kind: 'failed',
  error: { name: 'Error', message, node: 'Fetch Page', httpStatus },
});
const BODY = { task_id: 't', intent: 'x' };

/**
 * Runs one task, with retries. `ends` lists the result of each run. Each run makes one LLM request: the first costs $1,
 * the second $2, and so on.
 */
async function run(ends: readonly (RunEnd | undefined)[], attempts = 100) {
  let runs = 0;
  const act = async (item: DeliveryItem) => {
    const nth = (runs += 1);
    await payFor(world.redis, { task: liveToken(item), tenant: '', cost: nth });
    return ends[nth - 1];
  };
  const retry = { baseMs: 100, capMs: 100, attempts };
  const consumer = await consumeWith(world, 'work', act, { retry, leaseMs: 600_000 });
  await world.plain.publish('work', BODY, { messageId: 'one' });
  await consumer.host.started(1);
  const item = consumer.host.runs[0]?.items[0] as DeliveryItem;
  const record = () => withRedis(world.redis, (redis) => readWholeTask(redis, liveToken(item)));
  const rows = async () =>
    attemptsOfRecord(await record()).attempts.map((one) => [
      one.number,
      one.outcome,
      one.usage?.cost_usd,
    ]);
  return { ...consumer, item, record, rows };
}

test('the attempt history shows the attempt number, times, error and cost of each run', async () => {
  const task = await run([failed('one'), failed('busy', 429), failed('two'), SUCCEEDED]);
  await task.settled(4);
  expect(await task.rows()).toEqual([
    [1, 'failed', 1],
    [2, 'snoozed', 2],
    [2, 'failed', 3],
    [3, 'succeeded', 4],
  ]);
  const record = await task.record();
  const { attempts } = attemptsOfRecord(record);
  expect(attempts[2]).toMatchObject({
    error: 'HTTP 500: two',
    node: 'Fetch Page',
    usage: { calls: 1 },
  });
  expect(lastErrorOf(record)?.message).toBe('HTTP 500: two');
  expect(readHistory(record, []).flatMap(({ error }) => error ?? [])).toEqual([
    'one',
    'busy',
    'two',
  ]);
  const times = attempts.flatMap(({ startedAt, endedAt }) => [startedAt ?? 0, endedAt ?? 0]);
  expect(times).toEqual(times.toSorted((one, other) => one - other));
  expect(
    readHistory(record, [])
      .map(({ event, attempt }) => attempt ?? event)
      .join(' '),
  ).toContain('1 failed 2 retry_scheduled 2 failed 3 done');

  const history = record.history?.replace(/,"run":\[[^\]]{1,99}\]/g, '');
  const released = attemptsOfRecord({ ...record, history }).attempts;
  expect(released.map(({ startedAt }) => startedAt !== undefined)).toEqual([
    true,
    false,
    false,
    true,
  ]);
  expect(released.flatMap(({ usage }) => usage ?? [])).toEqual([]);
});

test("after a dead letter is replayed, the task's earlier attempts keep their numbers and costs", async () => {
  const task = await run([failed('one'), failed('two'), SUCCEEDED], 2);
  await task.settled(2);
  await replayed(world, {});
  await task.settled(3);
  expect(await task.rows()).toEqual([
    [1, 'failed', 1],
    [2, 'failed', 2],
    [1, 'succeeded', 3],
  ]);
  expect(attemptsOfRecord(await task.record()).attempts[1]).toMatchObject({
    isBeforeReplay: true,
    error: 'HTTP 500: two (attempt 2 of 2)',
    reason: 'max_attempts_exceeded',
    node: 'Fetch Page',
  });
});

test('a pause at a Wait node and the later completion appear as a single attempt', async () => {
  const task = await run([{ kind: 'waiting' }]);
  await task.settled(1);
  expect(await task.rows()).toEqual([[1, 'waiting', 1]]);
  await report(world, task.item, { kind: 'complete' });
  expect(await task.rows()).toEqual([[1, 'succeeded', 1]]);
});

test('cancelling a task between two attempts adds no row to the attempt history', async () => {
  const error = { name: 'Error', message: 'later', retryAfterMs: 600_000 };
  const task = await run([{ kind: 'failed', error }]);
  await task.settled(1);
  const before = await task.rows();
  await withRedis(world.redis, (redis) => cancelSwarm(redis, liveToken(task.item), { stop: true }));
  expect(before).toHaveLength(1);
  expect(await task.rows()).toEqual(before);
});

test('a crash appears in the attempt history without using up an attempt', async () => {
  const task = await run([undefined, SUCCEEDED]);
  const [key = ''] = await world.keys.tasks();
  await world.keys.client.hset(key, 'lease_until', '1');
  await world.plain.publish('work', BODY, { messageId: 'two' });
  await task.settled(1);
  expect((await task.rows()).map((row) => row.slice(0, 2))).toEqual([
    [1, 'crashed'],
    [1, 'succeeded'],
  ]);
});

test('when old attempts are dropped from a long history, no remaining attempt gets a wrong number or cost', async () => {
  const task = await run([...Array<RunEnd>(15).fill(failed('語'.repeat(120))), SUCCEEDED]);
  await task.settled(16);
  expect(attemptsOfRecord(await task.record()).isCut).toBe(true);
  const [first, ...others] = await task.rows();
  expect(first).toEqual([16 - others.length, 'failed', undefined]);
  expect(others.slice(-2)).toEqual([
    [15, 'failed', 15],
    [16, 'succeeded', 16],
  ]);
});

test('the attempts listed in a dead letter are numbered only if the total number of attempts is known', () => {
  const at = '2026-01-01T00:00:00.000Z';
  const read = (retries: number, message: string) =>
    attemptsOfDeadLetter({
      ...{ reason: 'execution_failed', message, node: 'Fetch', execution: '7', first_seen: at },
      attempts: [
        ...Array.from({ length: retries }, () => ({ at, error: 'x', counts: true })),
        { at, error: 'x' },
      ],
    }).attempts;
  expect(read(1, 'gone')).toMatchObject([
    { number: 1, startedAt: Date.parse(at) },
    { number: 2, error: 'gone', node: 'Fetch', execution: '7' },
  ]);
  expect(read(9, 'gone (attempt 25 of 25)')[0]).toMatchObject({ number: 16, startedAt: undefined });
  expect(read(9, 'gone')[0]?.number).toBeUndefined();
});
