import { delayQueueName } from '../../../src/domain/names';
import { delayLevel } from '../../../src/rabbitmq/delayQueues';
import { withRedis } from '../../../src/redis/client';
import { signerOf } from '../../../src/redis/signingKeys';
import { failingRuns, failure, SOON } from '../../support/failingRuns';
import { startFaultProxy } from '../../support/faultProxy';
import { integrationServers } from '../../support/integrationServers';
import { until } from '../../support/until';
import { NO_RETRY, TestHost, worldForEachTest } from '../../support/world';

const world = worldForEachTest();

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

test('headers that leave no room for those of a retry are left out, but not the key', async () => {
  const { host, settled } = await world.consume({ retry: SOON }, failingRuns(1));
  const headers = { 'x-idempotency-key': 'mine', theirs: 'x'.repeat(65_300) };
  await world.plain.publish('work', task, { messageId: 'm1', headers });
  expect((await settled(2)).map(({ result }) => result.kind)).toEqual(['retried', 'done']);
  expect(host.runs).toHaveLength(2);
  expect(await world.keys.tasks()).toEqual([expect.stringMatching(/:task:mine$/)]);
});

test('a message with a time to live is not retried after that time, but dead-lettered', async () => {
  const { host, settled } = await world.consume({ retry: { baseMs: 60_000 } }, failingRuns(9));
  await world.plain.publish('work', task, { messageId: 'm1', expiration: '20000' });
  const [first] = await settled(1);
  expect(first?.result).toEqual({ kind: 'dead_lettered', reason: 'deadline_exceeded' });
  expect(host.runs).toHaveLength(1);
});

test('a task is retried before its deadline, although the clock of this machine is an hour fast', async () => {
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

test('while a retry is due later another message of the task is dropped, unless the retry was lost long ago', async () => {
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

test('a connection that ends while the queues for a long delay are declared loses no task', async () => {
  const proxy = await startFaultProxy(integrationServers().broker);
  const broker = { ...world.broker, hosts: [{ host: proxy.host, port: proxy.port }] };
  const { host, settled, close } = await world.consume({}, endless(), { broker });
  await world.plain.publish('work', task, { messageId: 'm1' });
  await host.started(1);
  proxy.halfOpen();
  host.runs[0]?.end(failure({ httpStatus: 429, retryAfterMs: 3_600_000 }));
  await until('the retry', async () => (await hash()).state === 'retrying');
  proxy.cut();
  await proxy.open();
  // The delivery that was lost, and the one that replaces it.
  expect((await settled(2)).map(({ result }) => result.kind)).not.toContain('dead_lettered');
  await close();
  await proxy.stop();
});

describe('a delivery whose task another process works on', () => {
  test.each([
    ['with a message id', 'm1'],
    ['without a message id', undefined],
  ])('is requeued after a while, %s', async (_how, messageId) => {
    const owner = await world.consume({ drainMs: 0 }, endless());
    await world.plain.publish('work', task, { messageId });
    await owner.host.started(1);
    await owner.close();
    const { settled, host, close } = await world.consume({ holdMs: 300 });
    expect((await settled(1))[0]?.result).toEqual({ kind: 'requeued', delayMs: 30_000 });
    owner.host.runs[0]?.end({ kind: 'succeeded' });
    await until('done', async () => (await hash()).state === 'done');
    await close();
    expect(host.runs).toHaveLength(0);
    const delayed = async () => {
      const levels = Array.from({ length: delayLevel(30_000) + 1 }, (_, level) =>
        world.plain.depth(delayQueueName(level, 'ordinary')),
      );
      return (await Promise.all(levels)).reduce((sum, { ready }) => sum + ready, 0);
    };
    await until('its message is in the delay queues', async () => (await delayed()) === 1);
  });

  test('runs when it returns, if that process has crashed', async () => {
    const { settled, host } = await world.consume({});
    await world.publishSigned('work', task, { 'x-swarm-requeued': 1 }, 'x');
    await settled(1);
    await write({ state: 'running', owner: 'gone', lease_until: '0', id: '' });
    await world.publishSigned('work', task, { 'x-swarm-requeued': 1 }, 'y');
    expect((await settled(2))[1]?.result).toEqual({ kind: 'done' });
    expect(host.runs).toHaveLength(2);
  });
});

/** RabbitMQ then has the first message of a task again, and none that followed it. */
describe('when RabbitMQ is restored from an older backup than Redis', () => {
  const DELAY_MS = 3000;
  const later = { httpStatus: 429, retryAfterMs: DELAY_MS };
  const IDS = [
    ['with an id', 'm1'],
    ['without an id', undefined],
  ] as const;

  /** A message that moves between two delay queues at this moment is in none of them. */
  const loseDelayed = async () => {
    for (let level = delayLevel(DELAY_MS + SOON.baseMs); level >= 0; level -= 1) {
      const name = delayQueueName(level, 'ordinary');
      if ((await world.plain.channel.purgeQueue(name)).messageCount > 0) return true;
    }
    return false;
  };

  test.each(IDS)('a lost retry of a message %s runs when it was due', async (_id, messageId) => {
    const { host, settled } = await world.consume({ retry: SOON }, failingRuns(1, later));
    await world.plain.publish('work', task, { messageId });
    await settled(1);
    await until('the retry is lost', loseDelayed);
    await world.plain.publish('work', task, { messageId });
    const kinds = (await settled(3)).map(({ result }) => result.kind);
    expect(kinds).toEqual(['retried', 'requeued', 'done']);
    expect(host.runs).toHaveLength(2);
  });

  test('a retry that is still there runs once', async () => {
    const { host, settled } = await world.consume({}, failingRuns(1, later));
    await world.plain.publish('work', task, { messageId: 'm1' });
    await settled(1);
    await world.plain.publish('work', task, { messageId: 'm1' });
    const kinds = (await settled(4)).slice(2).map(({ result }) => result.kind);
    expect(kinds).toContain('done');
    // If the retry runs at that moment, the message is requeued until its lease would have expired.
    const other = expect.stringMatching(/^(dropped|requeued)$/) as string;
    expect(kinds.filter((kind) => kind !== 'done')).toEqual([other]);
    expect(host.runs).toHaveLength(2);
  });

  test.each(IDS)('a lost dead letter of a message %s is written again', async (_id, messageId) => {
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
    expect(JSON.parse(String(again?.headers['x-swarm-failure']))).toMatchObject({ message: 'no' });
    expect(host.runs).toHaveLength(1);
  });
});
