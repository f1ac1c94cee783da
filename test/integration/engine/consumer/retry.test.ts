import { delayQueueName } from '../../../../src/base/domain/names';
import { delayLevel } from '../../../../src/base/rabbitmq/delayQueues';
import { withRedis } from '../../../../src/base/redis/client';
import { signerOf } from '../../../../src/base/redis/signingKeys';
import { failingRuns, failure, SOON } from '../../../support/engine/failingRuns';
import { startFaultProxy } from '../../../support/network/faultProxy';
import { integrationServers } from '../../../support/servers/integrationServers';
import { eventually } from '../../../support/time/until';
import { NO_RETRY, TestHost, useServers } from '../../../support/engine/world';

const world = useServers();

const task = { task_id: 'a', intent: 'extract' };
const endless = () => new TestHost(() => undefined);
const hash = async () => {
  const [key = ''] = await world.keys.tasks();
  return await world.keys.hash(key);
};
const write = async (fields: object) => {
  const [key = ''] = await world.keys.tasks();
  await world.keys.client.hset(key, fields);
};

test('a retry drops oversized custom headers but keeps the idempotency key', async () => {
  const { host, settled } = await world.consume({ retry: SOON }, failingRuns(1));
  const headers = { 'x-idempotency-key': 'mine', theirs: 'x'.repeat(65_300) };
  await world.plain.publish('work', task, { messageId: 'm1', headers });
  expect((await settled(2)).map(({ result }) => result.kind)).toEqual(['retried', 'done']);
  expect(host.runs).toHaveLength(2);
  expect(await world.keys.tasks()).toEqual([expect.stringMatching(/:task:mine$/)]);
});

test("a failed task is dead-lettered if its retry would start after the message's TTL", async () => {
  const { host, settled } = await world.consume({ retry: { baseMs: 60_000 } }, failingRuns(9));
  await world.plain.publish('work', task, { messageId: 'm1', expiration: '20000' });
  const [first] = await settled(1);
  expect(first?.result).toEqual({ kind: 'dead_lettered', reason: 'deadline_exceeded' });
  expect(host.runs).toHaveLength(1);
});

test('a task is retried before its deadline even if the local clock is an hour fast', async () => {
  const learnTime = () => withRedis(world.redis, (redis) => signerOf(redis).read());
  const now = Date.now.bind(Date);
  const deadline = new Date(now() + 40 * 60_000).toISOString();
  const clock = jest.spyOn(Date, 'now').mockImplementation(() => now() + 3_600_000);
  try {
    await learnTime();
    const { settled } = await world.consume({ retry: SOON }, failingRuns(1));
    await world.plain.publish('work', { ...task, deadline }, { messageId: 'm1' });
    expect((await settled(2)).map(({ result }) => result.kind)).toEqual(['retried', 'done']);
  } finally {
    clock.mockRestore();
    await learnTime();
  }
});

test('a duplicate is dropped while a retry is pending, but runs if the retry is long overdue', async () => {
  const { host, settled } = await world.consume({ retry: { baseMs: 3_600_000 } }, failingRuns(1));
  await world.plain.publish('work', task, { messageId: 'm1' });
  await settled(1);
  await world.plain.publish('work', task, { messageId: 'm2' });
  expect((await settled(2))[1]?.result).toEqual({ kind: 'dropped', state: 'retrying' });
  await write({ retry_at: String(Date.now() - 3_600_000) });
  await world.plain.publish('work', task, { messageId: 'm3' });
  expect((await settled(3))[2]?.result).toEqual({ kind: 'done' });
  expect(host.runs).toHaveLength(2);
  expect(await hash()).toMatchObject({ crashes: '1' });
});

test('a task is not dead-lettered when the connection drops while its delay queues are being declared', async () => {
  const proxy = await startFaultProxy(integrationServers().broker);
  const broker = { ...world.broker, hosts: [{ host: proxy.host, port: proxy.port }] };
  const { host, settled, close } = await world.consume({}, endless(), { broker });
  await world.plain.publish('work', task, { messageId: 'm1' });
  await host.started(1);
  proxy.halfOpen();
  host.runs[0]?.end(failure({ httpStatus: 429, retryAfterMs: 3_600_000 }));
  await eventually(async () => expect((await hash()).state).toBe('retrying'));
  proxy.cut();
  await proxy.open();
  // Two deliveries settle: the original on the lost connection, and its redelivery.
  expect((await settled(2)).map(({ result }) => result.kind)).not.toContain('dead_lettered');
  await close();
  await proxy.stop();
});

describe('a delivery whose task is leased by another process', () => {
  test.each([
    ['with a message ID', 'm1'],
    ['without a message ID', undefined],
  ])('is requeued after waiting for Max Hold Time (%s)', async (_how, messageId) => {
    const owner = await world.consume({ drainMs: 0 }, endless());
    await world.plain.publish('work', task, { messageId });
    await owner.host.started(1);
    await owner.close();
    const { settled, host, close } = await world.consume({ holdMs: 300 });
    expect((await settled(1))[0]?.result).toEqual({ kind: 'requeued', delayMs: 30_000 });
    owner.host.runs[0]?.end({ kind: 'succeeded' });
    await eventually(async () => expect((await hash()).state).toBe('done'));
    await close();
    expect(host.runs).toHaveLength(0);
    const delayed = async () => {
      const levels = Array.from({ length: delayLevel(30_000) + 1 }, (_, level) =>
        world.plain.depth(delayQueueName(level, 'ordinary')),
      );
      return (await Promise.all(levels)).reduce((sum, { ready }) => sum + ready, 0);
    };
    await eventually(async () => expect(await delayed()).toBe(1));
  });

  test('runs after being requeued if the lease holder has crashed', async () => {
    const { settled, host } = await world.consume({});
    await world.publishSigned('work', task, { 'x-swarm-requeued': 1 }, 'x');
    await settled(1);
    await write({ state: 'running', owner: 'gone', lease_until: '0', id: '' });
    await world.publishSigned('work', task, { 'x-swarm-requeued': 1 }, 'y');
    expect((await settled(2))[1]?.result).toEqual({ kind: 'done' });
    expect(host.runs).toHaveLength(2);
  });
});

/**
 * Restoring RabbitMQ from an old backup brings back a task's original message, but loses its retries and dead letters.
 */
describe('when RabbitMQ is restored from an older backup than Redis', () => {
  const DELAY_MS = 3000;
  const later = { httpStatus: 429, retryAfterMs: DELAY_MS };
  const IDS = [
    ['with an ID', 'm1'],
    ['without an ID', undefined],
  ] as const;

  /**
   * Purges the retry from the delay queues. Returns false if it was missed because it was moving between two of them.
   */
  const loseDelayed = async () => {
    for (let level = delayLevel(DELAY_MS + SOON.baseMs); level >= 0; level -= 1) {
      const name = delayQueueName(level, 'ordinary');
      const { messageCount } = await world.plain.channel.purgeQueue(name);
      if (messageCount > 0) return messageCount;
    }
    return 0;
  };

  test.each(IDS)(
    'the restored message (%s) is requeued and runs in place of its lost retry',
    async (_id, messageId) => {
      const { host, settled } = await world.consume({ retry: SOON }, failingRuns(1, later));
      await world.plain.publish('work', task, { messageId });
      await settled(1);
      await eventually(async () => expect(await loseDelayed()).toBeGreaterThan(0));
      await world.plain.publish('work', task, { messageId });
      const kinds = (await settled(3)).map(({ result }) => result.kind);
      expect(kinds).toEqual(['retried', 'requeued', 'done']);
      expect(host.runs).toHaveLength(2);
    },
  );

  test('a task is retried only once if RabbitMQ holds both its restored original message and its retry message', async () => {
    const { host, settled } = await world.consume({}, failingRuns(1, later));
    await world.plain.publish('work', task, { messageId: 'm1' });
    await settled(1);
    await world.plain.publish('work', task, { messageId: 'm1' });
    const kinds = (await settled(4)).slice(2).map(({ result }) => result.kind);
    expect(kinds).toContain('done');
    // Of the task's two messages, one runs the retry. The other is dropped, or requeued if it arrives while the retry
    // is running.
    const other = expect.stringMatching(/^(dropped|requeued)$/) as string;
    expect(kinds.filter((kind) => kind !== 'done')).toEqual([other]);
    expect(host.runs).toHaveLength(2);
  });

  test.each(IDS)(
    'a lost dead letter is recreated from the original message (%s) without rerunning the task',
    async (_id, messageId) => {
      const { host, settled } = await world.consume(NO_RETRY, failingRuns(1));
      const send = async (count: number) => {
        await world.plain.publish('work', task, { messageId });
        return (await settled(count))[count - 1]?.result;
      };
      await send(1);
      const dropped = { kind: 'dropped', state: 'dead_lettered' };
      expect(await send(2)).toEqual(dropped);
      const [lost] = await world.plain.take('work.dead', 1);
      expect(await send(3)).toEqual(dropped);
      const [again] = await world.plain.take('work.dead', 1);
      expect(again?.properties.messageId).toBe(lost?.properties.messageId);
      expect(again?.headers['x-swarm-reason']).toBe('execution_failed');
      expect(JSON.parse(String(again?.headers['x-swarm-failure']))).toMatchObject({
        message: 'no',
      });
      expect(host.runs).toHaveLength(1);
    },
  );
});
