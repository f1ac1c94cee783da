import type { ConsumerStart } from '../../../../src/engine/consumer/wiring';
import { peekDelivery } from '../../../../src';
import { consumerSchema } from '../../../../src/base/domain/settings';
import { howToMove } from '../../../../src/engine/queues/queues';
import { redisOf, runCli } from '../../../support/clients/cli';
import { failure } from '../../../support/engine/failingRuns';
import { TestHost, useServers } from '../../../support/engine/world';

const world = useServers();

const task = (id = 'a') => ({ task_id: id, intent: 'x' });

describe('when a trigger is published', () => {
  const boundTo = (queue: string, ...keys: string[]) => ({
    topology: {
      queue,
      exchange: { name: 'tasks', bindings: keys.map((routingKey) => ({ routingKey })) },
    },
  });
  const start = (queue: string, keys: string[], more: Partial<ConsumerStart> = {}) =>
    world.consume(boundTo(queue, ...keys), undefined, more);
  /** Starts and closes a trigger, so that its queues and bindings are declared. */
  const declare = async (...given: Parameters<typeof start>) =>
    await (await start(...given)).close();

  /** Publishes one message per routing key, drains `queue`, and returns the routing keys that reached it. */
  async function reaching(queue: string, ...keys: string[]): Promise<string[]> {
    for (const key of keys) await world.plain.publishTo('tasks', key, key);
    return (await world.plain.drain(queue)).map(({ text }) => text);
  }

  test('its new bindings and dead-letter queue replace the previous ones', async () => {
    const trigger = 'a';
    await declare('work', ['#', 'invoice.*'], { trigger });
    const { topology } = boundTo('work', 'invoice.*');
    const changed = { topology: { ...topology, deadQueue: 'late' } };
    await (await world.consume(changed, undefined, { trigger })).close();
    expect(await reaching('work', 'invoice.1', 'order.1')).toEqual(['invoice.1']);
    await world.plain.publishTo('swarm.dead', 'work', 'dead');
    expect(await world.plain.drain('late')).toHaveLength(1);
    expect(await world.plain.drain('work.dead')).toEqual([]);
  });

  test('bindings created by other triggers or by hand are kept', async () => {
    await declare('work', ['invoice.*', 'order.*', 'bill.*'], { trigger: 'a' });
    await declare('work', ['order.*'], { trigger: 'b' });
    await world.plain.channel.bindQueue('work', 'tasks', 'by.hand');
    await declare('work', ['invoice.*'], { trigger: 'a' });
    const keys = ['invoice.1', 'order.1', 'bill.1', 'by.hand'];
    expect(await reaching('work', ...keys)).toEqual(['invoice.1', 'order.1', 'by.hand']);
  });

  test('with a different queue, the old queue gets no new messages and the CLI can move its tasks', async () => {
    await declare('old', ['#'], { trigger: 'a' });
    await world.plain.publishTo('tasks', 'any', task('first'));
    const now = await start('work', ['#'], { trigger: 'a' });
    const left = { queue: 'old', waiting: 1, deadLetters: 0, isBound: false };
    expect(await now.event('queue_left')).toEqual(left);
    await world.plain.publishTo('tasks', 'any', task('second'));
    await now.settled(1);
    await world.plain.waitForDepth('old', 1);
    const command = howToMove('old', 'work').replace(/^.*agent-swarm /, '');
    const env = { RABBITMQ_URL: world.vhostUrl };
    const moved = await runCli([...command.split(' '), ...redisOf(world)], { env });
    expect(moved).toMatchObject({ code: 0, error: '' });
    await now.settled(2);
    expect(now.host.runs.map(({ items }) => items[0]?.task_id)).toEqual(['second', 'first']);
    await world.plain.waitForDepth('old', 0);
  });

  test('with a different queue, the old queue keeps the bindings of other triggers and other n8n instances', async () => {
    await declare('work', ['a'], { trigger: 't', instance: 'production' });
    await declare('work', ['b'], { trigger: 'other' });
    await declare('work', ['c'], { trigger: 't', instance: 'staging' });
    await declare('else', ['c'], { trigger: 't', instance: 'staging' });
    expect(await reaching('work', 'a', 'b', 'c')).toEqual(['a', 'b']);
    // Switch a trigger from the queue `work` to the queue `else`, this time without an n8n instance ID. `work` keeps
    // its bindings, because it still has a consumer and so appears to be in use.
    const used = await start('work', ['d'], { trigger: 'unknown' });
    await start('else', ['d'], { trigger: 'unknown' });
    await used.close();
    expect(await reaching('work', 'a', 'd')).toEqual(['a', 'd']);
  });

  test('it can swap its queue with another trigger', async () => {
    const of = (trigger: string) => ({ trigger, instance: 'n8n' });
    await Promise.all([declare('work', ['for.a'], of('a')), declare('second', ['for.b'], of('b'))]);
    await Promise.all([declare('second', ['for.a'], of('a')), declare('work', ['for.b'], of('b'))]);
    expect(await reaching('work', 'for.a', 'for.b')).toEqual(['for.b']);
    expect(await reaching('second')).toEqual(['for.a']);
  });

  test('a dead letter goes to swarm.undeliverable if its dead-letter queue does not exist', async () => {
    await world.consume({});
    await world.plain.publishTo('swarm.dead', 'no-such-queue', 'lost?');
    expect((await world.plain.take('swarm.undeliverable', 1))[0]?.text).toBe('lost?');
  });
});

describe('an externally managed queue', () => {
  const failing = () => new TestHost(() => failure());

  test('that conflicts with the dead-letter queue causes an error that does not recommend Use Existing Queue', async () => {
    await world.plain.declare('work.dead', { 'x-queue-type': 'classic' });
    await expect(world.consume({})).rejects.toMatchObject({
      message: expect.stringContaining('queue "work.dead"') as string,
      hint: expect.not.stringContaining('Use Existing Queue') as string,
    });
    await world.consume({ topology: { queue: 'work', deadQueue: 'work.failed' } });
  });

  test('with conflicting queue arguments causes an error unless Use Existing Queue is selected', async () => {
    await world.plain.declare('work', { 'x-queue-type': 'classic', 'x-max-priority': 5 });
    await expect(world.consume({})).rejects.toMatchObject({
      ...{ name: 'RejectedError', code: 'conflict' },
      // RabbitMQ names the first argument that differs.
      message: expect.stringMatching(
        /queue "work".*"x-dead-letter-exchange".*has none.*'swarm\.dead'/,
      ) as string,
      hint: expect.stringMatching(/Use Existing Queue.*another queue name/) as string,
    });
    const topology = { queue: 'work', mode: 'use_existing' as const };
    const retry = { baseMs: 100, attempts: 2 };
    const { settled } = await world.consume({ topology, retry }, failing());
    await world.plain.publish('work', task());
    const kinds = (await settled(2)).map(({ result }) => result.kind);
    expect(kinds).toEqual(['retried', 'dead_lettered']);
    await world.plain.waitForDepth('work.dead', 1);
  });

  test('whose exchange has a different type causes an error that names both types', async () => {
    await world.plain.channel.assertExchange('tasks', 'fanout');
    const topology = { queue: 'work', exchange: { name: 'tasks', type: 'topic' as const } };
    await expect(world.consume({ topology })).rejects.toMatchObject({
      code: 'conflict',
      message: expect.stringMatching(/exchange "tasks".*"type".*'fanout'.*'topic'/) as string,
    });
  });

  test.each(['use_existing', 'verify'] as const)(
    'that is missing causes a not_found error and is not declared (topology mode %s)',
    async (mode) => {
      await expect(world.consume({ topology: { queue: 'missing', mode } })).rejects.toMatchObject({
        code: 'not_found',
      });
      expect(await world.plain.exists('missing')).toBe(false);
    },
  );
});

test("a trigger fails to start if its Task Timeout exceeds RabbitMQ's consumer timeout", async () => {
  await expect(world.consume({ taskTimeoutMs: 3_600_000 })).rejects.toThrow(
    /Task Timeout.*60 minutes.*RabbitMQ \d+\.\d+\.\d+ is 30 minutes/,
  );
});

describe('a test execution in the editor', () => {
  const settings = (queue: string, lanes = 0) =>
    consumerSchema.parse({ topology: { queue }, lanes });
  const peek = (queue = 'work', lanes = 0, signal = new AbortController().signal) =>
    peekDelivery(world.broker, world.redis, settings(queue, lanes), signal);

  test('shows a queued message, requeues it, and creates no task record', async () => {
    await world.plain.declare('work');
    await world.plain.publish('work', { ...task(), data: { n: 1 } });
    const item = { ...task(), data: { n: 1 }, swarm: { queue: 'work', test: true } };
    expect(await peek()).toMatchObject(item);
    await world.plain.waitForDepth('work', 1);
    expect(await world.keys.tasks()).toEqual([]);
  });

  test('also finds a message that is waiting in a fair queue', async () => {
    await world.plain.declare('work');
    await world.plain.declare('work.lane.1');
    await world.plain.publish('work.lane.1', task('moved'));
    const item = { task_id: 'moved', swarm: { queue: 'work', test: true } };
    expect(await peek('work', 4)).toMatchObject(item);
    await world.plain.waitForDepth('work.lane.1', 1);
  });

  test('reports an invalid message or a missing queue, without consuming the message or declaring the queue', async () => {
    await world.plain.declare('work');
    await world.plain.publish('work', 'no json');
    await expect(peek()).rejects.toThrow(/not JSON/);
    await world.plain.waitForDepth('work', 1);
    await expect(peek('missing')).rejects.toMatchObject({
      code: 'not_found',
      message: expect.stringContaining('missing') as string,
    });
    expect(await world.plain.exists('missing')).toBe(false);
  });

  test('can be stopped while the queue is empty', async () => {
    await world.plain.declare('work');
    const stop = new AbortController();
    const peeked = peek('work', 0, stop.signal);
    await world.plain.waitForConsumers('work', 1);
    stop.abort();
    await expect(peeked).rejects.toMatchObject({ code: 'closed' });
    await world.plain.waitForConsumers('work', 0);
  });
});
