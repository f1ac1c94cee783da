import type { DeliveryItem } from '../../../../../src/base/domain/host';
import type { RunEnd } from '../../../../../src/base/domain/outcome';
import { queueIdOfQueue } from '../../../../../src/engine/queues/queues';
import { withRedis } from '../../../../../src/base/redis/client';
import { readGroupRecord } from '../../../../../src/base/redis/groupRecord';
import { Keys } from '../../../../../src/base/redis/keys';
import { reportOutcomeScript } from '../../../../../src/engine/tasks/outcomes/reportOutcome';
import {
  CHILDREN,
  consumeWith,
  declareQueue,
  FAILED,
  fanOutFrom,
  groupOf,
  liveToken,
  PARENTS,
  report,
  SUCCEEDED,
} from '../../../../support/engine/groups';
import { eventually } from '../../../../support/time/until';
import type { RunningConsumer } from '../../../../support/engine/world';
import { useServers } from '../../../../support/engine/world';

/* A task can end while no trigger holds its message: after a Wait node, or when n8n retries a failed execution. */

const world = useServers();
beforeEach(() => declareQueue(world, CHILDREN));

const WAITING: RunEnd = { kind: 'waiting' };
const firstItem = ({ host }: RunningConsumer) => host.runs[0]?.items[0] as DeliveryItem;

async function fanOutNightly(origin: string) {
  const queueId = await withRedis(world.redis, (redis) => queueIdOfQueue(redis, PARENTS));
  const more = { groupId: 'nightly', queueId, origin: { name: origin } };
  return await fanOutFrom(world, undefined, { count: 1, more });
}

test.each([
  ['a Wait node', WAITING],
  ['it was dead-lettered', FAILED],
])('a join task that completes after %s frees its Group ID', async (_when, end) => {
  await consumeWith(world, CHILDREN, async () => SUCCEEDED);
  const joins = await consumeWith(world, PARENTS, async () => end);
  await fanOutNightly('monday');
  await joins.settled(1);
  await expect(fanOutNightly('tuesday')).rejects.toThrow(/is in use by an earlier group/);
  await report(world, firstItem(joins), { kind: 'complete' });
  expect(await fanOutNightly('tuesday')).toMatchObject({ known: false, published: 1 });
});

test("a task that only has the key of a group's join task does not end that join", async () => {
  await consumeWith(world, CHILDREN, async () => SUCCEEDED);
  const joins = await consumeWith(world, PARENTS, async () => undefined);
  await fanOutNightly('monday');
  await joins.host.started(1);
  const others = await consumeWith(world, 'others', async () => WAITING);
  await world.plain.publish('others', { task_id: firstItem(joins).task_id, intent: 'other' });
  await others.settled(1);
  expect(liveToken(firstItem(others)).key).toBe(liveToken(firstItem(joins)).key);
  await report(world, firstItem(others), { kind: 'complete' });
  const group = withRedis(world.redis, (redis) => readGroupRecord(redis, 'nightly', 'joinEndedAt'));
  expect((await group).joinEndedAt).toBeUndefined();
});

test('a dead-lettered task that completes is found by its ID for as long as its record exists', async () => {
  const options = { deduplicationMs: 60_000 };
  const consumer = await consumeWith(world, 'work', async () => FAILED, options);
  await world.plain.publish('work', { task_id: 'a', idempotency_key: 'k', intent: 'extract' });
  await consumer.settled(1);
  await report(world, firstItem(consumer), { kind: 'complete' });
  const { queueId } = liveToken(firstItem(consumer));
  const keys = new Keys(world.keys.prefix);
  const ofIndex = await world.keys.client.pttl(keys.idIndex(queueId, 'task_id', 'a'));
  const ofRecord = await world.keys.client.pttl(keys.task(queueId, 'k'));
  expect(ofRecord).toBeGreaterThan(23 * 3_600_000);
  expect(ofIndex).toBeGreaterThanOrEqual(ofRecord);
});

test('a trigger counts and lists a child whose execution crashed just after it had completed the task', async () => {
  await consumeWith(world, PARENTS, async () => SUCCEEDED);
  const children = await consumeWith(world, CHILDREN, async () => WAITING);
  await fanOutNightly('monday');
  await children.settled(1);
  const { queueId, key, fence, fingerprint } = liveToken(firstItem(children));
  const keys = new Keys(world.keys.prefix);
  const isListed = async (state: 'waiting' | 'done') =>
    (await world.keys.client.zscore(keys.taskList(queueId, state), key)) !== null;
  await eventually(async () => expect(await isListed('waiting')).toBe(true));
  const [pendingOutcomes, outcomes] = [keys.pendingOutcomes(queueId), keys.outcomes(queueId)];
  const complete = { outcome: 'complete', data: '', hasSucceeded: false, ttlMs: 60_000 } as const;
  await withRedis(world.redis, (redis) =>
    reportOutcomeScript.run(
      redis,
      { task: keys.task(queueId, key), pendingOutcomes, ...keys.ends(queueId) },
      { ...complete, fence, fingerprint, taskKey: key, outcomes },
    ),
  );
  // Any notification makes the trigger look for pending outcomes before its next poll.
  await world.keys.client.publish(outcomes, JSON.stringify(['complete', key, '0', '']));
  await eventually(async () => expect(await world.keys.client.exists(pendingOutcomes)).toBe(0));
  expect(await groupOf(world, 'nightly')).toMatchObject({ done: 1 });
  expect([await isListed('waiting'), await isListed('done')]).toEqual([false, true]);
});
