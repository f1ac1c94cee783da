import { randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';

import type { RedisSettings } from '../../../src/base/domain/settings';
import { readToken } from '../../../src/base/redis/deliveryToken';
import { reportOutcomeWithRetry } from '../../../src/engine/tasks/outcomes/reportOutcome';
import { RedisClient } from '../../../src/base/redis/client';
import type { Script } from '../../../src/base/redis/script';
import { TaskLeases } from '../../../src/engine/tasks/lifecycle/leases';
import { startConsumer, TestHost, type RunningConsumer, type World } from '../engine/world';
import { WAIT_LIMIT_MS } from '../time/waitLimit';
import { eventually } from '../time/until';

/**
 * A test script that stores a value in each key, publishes the value on a channel, and returns it.
 *
 * KEYS: any keys
 * ARGV: the value, the channel
 */
export const GREET: Script = {
  name: 'testGreet',
  lua: `
for _, key in ipairs(KEYS) do redis.call('SET', key, ARGV[1]) end
redis.call('PUBLISH', ARGV[2], ARGV[1])
return ARGV[1]
`,
};

/** Returns the answer or the error of a call. */
export async function outcomeOf(
  call: Promise<unknown>,
): Promise<{ readonly answer?: unknown; readonly error?: unknown }> {
  try {
    return { answer: await call };
  } catch (error) {
    return { error };
  }
}

/**
 * Asserts that the client receives a pub/sub message on `channel`. Publishes repeatedly, because the client may still
 * be reconnecting.
 */
export async function expectNotified(
  redis: RedisClient,
  channel: string,
  publish: () => Promise<unknown>,
): Promise<void> {
  const notified = new Promise<boolean>((resolve) => redis.listen(channel, () => resolve(true)));
  const deadline = performance.now() + WAIT_LIMIT_MS;
  while (performance.now() < deadline) {
    await publish();
    if (await Promise.race([notified, delay(50, false)])) return;
  }
  throw new Error(`No notification on ${channel} within ${WAIT_LIMIT_MS} ms`);
}

/** How long to wait for the pub/sub notification of a task's outcome before trying another task, in ms. */
const NOTIFIED_MS = 3000;

/** Feeds tasks to a consumer while a test disrupts its Redis. */
export interface TaskFlow {
  readonly running: RunningConsumer;
  /** The Redis key of the first task. All task keys in the flow share its hash tag, and so its cluster slot. */
  readonly key: string;
  publish(count: number): Promise<void>;
  ended(count: number): Promise<void>;
  /**
   * Asserts that every task ran and finished exactly once. Also asserts that pub/sub has recovered, by completing a
   * task from a second client and checking that the consumer is notified.
   */
  expectEachDoneOnce(): Promise<void>;
  close(): Promise<void>;
}

export async function startTaskFlow(world: World, redis: RedisSettings): Promise<TaskFlow> {
  const name = `flow-${randomUUID()}`;
  const host = new TestHost(([item]) =>
    item?.intent === 'report' ? undefined : { kind: 'succeeded' },
  );
  const running = await startConsumer(
    { broker: world.broker, redis },
    { queue: name, queueId: name, prefetch: 20 },
    host,
  );
  const other = await RedisClient.open(redis, 'retry_forever');
  const published: string[] = [];
  const publish = async (intent: string) => {
    const id = `t${published.length}`;
    published.push(id);
    await world.plain.publish(name, { task_id: id, intent }, { messageId: id });
    return id;
  };

  /**
   * Completes a running task from a second Redis client, and returns whether the consumer was notified through pub/sub.
   */
  const isNotified = async () => {
    const id = await publish('report');
    await host.started(published.length);
    const run = host.runs.find(({ items }) => items[0]?.task_id === id);
    const token = readToken(run?.items[0]?.swarm.delivery);
    if (token.test) throw new Error('expected a live delivery token');
    // Retry, because the reporting client's connection may not have recovered yet.
    await reportOutcomeWithRetry((act) => act(other), token, { kind: 'complete' });
    const isDone = async () =>
      (await other.ask((client) => client.hget(other.keys.task(name, id), 'state'))) === 'done';
    const deadline = performance.now() + NOTIFIED_MS;
    let done = await isDone();
    while (!done && performance.now() < deadline) {
      await delay(20);
      done = await isDone();
    }
    run?.end({ kind: 'succeeded' });
    await running.settled(published.length);
    return done;
  };

  return {
    running,
    key: other.keys.task(name, 't0'),
    async publish(count) {
      await Promise.all(Array.from({ length: count }, () => publish('work')));
    },
    async ended(count) {
      await running.settled(count);
    },
    async expectEachDoneOnce() {
      // Keep trying, because task processing can recover before the pub/sub subscription does.
      // A lease renewal also finds the outcome, and would hide a lost subscription.
      const renewal = jest.spyOn(TaskLeases.prototype, 'renew').mockResolvedValue();
      try {
        await eventually(async () => expect(await isNotified()).toBe(true));
      } finally {
        renewal.mockRestore();
      }
      const settled = await running.settled(published.length);
      expect(settled.map(({ messageId }) => messageId).sort()).toEqual([...published].sort());
      expect(settled.filter(({ result }) => result.kind !== 'done')).toEqual([]);
      const ran = host.runs.flatMap(({ items }) => items.map((item) => item.task_id));
      expect(ran.sort()).toEqual([...published].sort());
      await world.plain.waitForUnacked(name, 0);
    },
    async close() {
      host.runs.forEach((run) => run.end({ kind: 'succeeded' }));
      other.close();
      await running.close();
    },
  };
}
