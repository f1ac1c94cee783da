import {
  TopologyGuard,
  type TopologyGuardOptions,
} from '../../../../../src/engine/consumer/setup/topologyGuard';
import { Jobs } from '../../../../../src/base/core/jobs';
import type { ConsumerOptions } from '../../../../../src/base/domain/settings';
import { checkAlertsNow } from '../../../../../src/operations/monitoring/monitor';
import { monitorSchema } from '../../../../../src/operations/monitoring/settings';
import { readMissingTopology } from '../../../../../src/engine/queues/missingTopology';
import { BrokerConnection } from '../../../../../src/base/rabbitmq/connection';
import { delayRoute } from '../../../../../src/base/rabbitmq/delayQueues';
import { RedisClient } from '../../../../../src/base/redis/client';
import { dispatchAll } from '../../../../support/engine/dispatchAll';
import { failingRuns, failure } from '../../../../support/engine/failingRuns';
import { connectRaw, long, table } from '../../../../support/clients/rawMessages';
import { integrationCtl } from '../../../../support/servers/integrationServers';
import { eventually, until } from '../../../../support/time/until';
import {
  type Happened,
  NO_RETRY,
  settingsOf,
  TestHost,
  useServers,
} from '../../../../support/engine/world';

const world = useServers();

/**
 * Retry settings that give a 700 ms delay, because tests fix the jitter factor at 0.5. A message with that delay passes
 * through delay queues 02, 01 and 00.
 */
const RETRY = { retry: { baseMs: 1400, factor: 1 } };
const VERIFY = { topology: { queue: 'work', mode: 'verify' } } as const;

const send = (id: string) =>
  world.plain.publish('work', { task_id: id, intent: 'x' }, { messageId: id });
const remove = async (...queues: string[]) => {
  for (const queue of queues) await world.plain.channel.deleteQueue(queue);
};
const declared = async (options: Partial<ConsumerOptions> = {}) =>
  (await world.consume(options)).close();

let skippedMs = 0;
const realNow = performance.now.bind(performance);
afterAll(() => jest.restoreAllMocks());

/** A publisher remembers for up to 5 s that a queue exists. Advances the monotonic clock to expire that cache. */
function expireQueueChecks(): void {
  skippedMs += 5000;
  jest.spyOn(performance, 'now').mockImplementation(() => realNow() + skippedMs);
}

describe('a running trigger', () => {
  test.each(['swarm.wait.00', 'swarm.return.work'])(
    'still retries a task when %s was deleted after an earlier retry',
    async (queue) => {
      const host = new TestHost(([item]) =>
        item?.swarm.attempt === 1 ? failure() : { kind: 'succeeded' },
      );
      const { settled } = await world.consume(RETRY, host);
      await send('a');
      await settled(2);
      await remove(queue);
      expireQueueChecks();
      await send('b');
      expect((await settled(4)).at(-1)).toMatchObject({
        messageId: expect.any(String),
        result: { kind: 'done' },
      });
      expect((await world.plain.depth('swarm.undeliverable')).ready).toBe(0);
    },
  );

  test.each([[['work.dead']], [['work.dead', 'swarm.undeliverable']]])(
    'redeclares the dead-letter queue and dead-letters a task after %j was deleted',
    async (queues) => {
      const { settled, event } = await world.consume(NO_RETRY, failingRuns(1));
      await remove(...queues);
      await send('a');
      await settled(1);
      expect((await world.plain.depth('work.dead')).ready).toBe(1);
      expect((await event('topology_restored')).names).toContain('queue "work.dead"');
    },
  );

  test('still dead-letters a task after the dead-letter exchange was deleted', async () => {
    const { settled } = await world.consume(NO_RETRY, failingRuns(1));
    await world.plain.channel.deleteExchange('swarm.dead');
    await send('a');
    await settled(1);
    await world.plain.waitForDepth('work.dead', 1);
  });

  test('in Verify Only mode, raises an alert for a deleted queue and does not redeclare the queue', async () => {
    await declared();
    const { settled, event } = await world.consume({ ...RETRY, ...VERIFY }, failingRuns(1));
    await remove('swarm.return.work');
    await send('a');
    await event('topology_missing');
    const settings = monitorSchema.parse({ watch: ['topology_missing'] });
    const alert = await until(
      'The alert',
      async () => (await checkAlertsNow(settings, world)).alerts[0],
    );
    expect(alert).toMatchObject({ name: 'work', value: 1 });
    expect(alert.text).toMatch(/queue "swarm\.return\.work".*Verify Only/);
    expect(await world.plain.exists('swarm.return.work')).toBe(false);
    await declared();
    expect((await settled(2)).map(({ result }) => result.kind)).toEqual(['retried', 'done']);
  });
});

test('Dispatch redeclares an intermediate delay queue that was deleted after an earlier dispatch', async () => {
  await world.plain.declare('work');
  const task = { to: { kind: 'queue', queue: 'work' }, intent: 'x', delayMs: 700 } as const;
  await dispatchAll(world.broker, [{ ...task, taskId: 'a' }]);
  await world.plain.take('work', 1);
  await remove('swarm.wait.01');
  expireQueueChecks();
  expect(await dispatchAll(world.broker, [{ ...task, taskId: 'b' }])).toMatchObject([{ ok: true }]);
  await world.plain.take('work', 1);
});

describe('the periodic topology check', () => {
  let connection: BrokerConnection;
  let redis: RedisClient;
  let owners: Jobs<'topology'>[];
  let happened: Happened[];
  beforeEach(async () => {
    connection = await BrokerConnection.open(world.broker, 'consume', 'fail_fast');
    redis = await RedisClient.open(world.redis, 'fail_fast');
    [owners, happened] = [[], []];
  });
  afterEach(async () => {
    await Promise.all(owners.map((jobs) => jobs.stop()));
    await connection.close();
    redis.close();
  });

  function start(options: Omit<TopologyGuardOptions, 'requestJob'>): void {
    const jobs = new Jobs<'topology'>({ onError: () => undefined });
    owners.push(jobs);
    const requestJob = () => jobs.request('topology');
    jobs.add('topology', new TopologyGuard({ ...options, requestJob }));
  }

  function guard(options: Partial<ConsumerOptions> = {}, on = connection): void {
    const settings = settingsOf({ topology: { queue: 'work' }, ...options });
    start({
      ...{ connection: on, redis, settings, queueId: 'id', everyMs: 300 },
      inUse: () => ({ delays: 'ordinary', lanes: settings.lanes }),
      emit: (name, event) => happened.push({ name, event } as Happened),
    });
  }
  const event = (name: string) =>
    until(name, async () => happened.find((one) => one.name === name)?.event);

  test('redeclares deleted queues, including a delay queue that only a sender had declared', async () => {
    await declared({ lanes: 2 });
    const task = { to: { kind: 'queue', queue: 'work' }, intent: 'x', priority: 9 } as const;
    await dispatchAll(world.broker, [{ ...task, delayMs: 100 }]);
    await world.plain.take('work', 1);
    const queues = ['work.lane.1', 'swarm.wait.03', 'swarm.wait.urgent.00', 'swarm.undeliverable'];
    await remove(...queues);
    guard({ lanes: 2 });
    await event('topology_restored');
    for (const queue of queues) expect(await world.plain.exists(queue)).toBe(true);
  });

  test("recovers undeliverable messages only if they belong to the trigger's queue", async () => {
    await declared();
    await remove('swarm.return.work');
    await world.plain.channel.unbindQueue('work.dead', 'swarm.dead', 'work');
    for (const queue of ['other', 'work']) {
      const { exchange, routingKey } = delayRoute(100, queue);
      await world.plain.publishTo(exchange, routingKey, `retry of ${queue}`, { priority: 3 });
      await world.plain.publishTo('swarm.dead', queue, `dead letter of ${queue}`);
    }
    await world.plain.waitForDepth('swarm.undeliverable', 4);
    guard();
    expect(await event('messages_reclaimed')).toEqual({ messages: 2 });
    expect(await world.plain.take('work', 1)).toMatchObject([
      { text: 'retry of work', properties: { priority: 3 } },
    ]);
    expect(await world.plain.take('work.dead', 1)).toMatchObject([{ text: 'dead letter of work' }]);
    await world.plain.waitForDepth('swarm.undeliverable', 2);
  });

  test('recovers the undeliverable messages behind one whose headers are too large to publish', async () => {
    await declared();
    await world.plain.channel.unbindQueue('work.dead', 'swarm.dead', 'work');
    const raw = await connectRaw(world.vhostUrl);
    const headers = table({ large: ['S', long(Buffer.alloc(100_000, 'x'))] });
    raw.publish('work', 'large', { headers }, 'swarm.dead');
    raw.publish('work', 'ordinary', {}, 'swarm.dead');
    await world.plain.waitForDepth('swarm.undeliverable', 2);
    await raw.close();
    guard();
    expect(await world.plain.take('work.dead', 1)).toMatchObject([{ text: 'ordinary' }]);
    await world.plain.waitForDepth('swarm.undeliverable', 1);
  });

  test('restores a deleted exchange with the bindings of all triggers that share it', async () => {
    const bound = (queue: string) => ({
      topology: {
        queue,
        exchange: { name: 'events', type: 'topic' as const, bindings: [{ routingKey: '#' }] },
      },
    });
    for (const queue of ['work', 'second']) await declared(bound(queue));
    await world.plain.channel.deleteExchange('events');
    guard(bound('work'));
    const settings = settingsOf(bound('second'));
    const inUse = () => ({ delays: 'ordinary', lanes: 0 }) as const;
    const idle = { connection, redis, settings, queueId: 'other', everyMs: 600_000, inUse };
    start({ ...idle, emit: () => undefined });
    await event('topology_restored');
    await eventually(async () => {
      await world.plain.publishTo('events', 'any', 'event');
      expect((await world.plain.depth('second')).ready).toBeGreaterThan(0);
    });
  });

  test('with Use Existing Queue, reports a deleted queue as missing until someone else declares it', async () => {
    await declared();
    await remove('work');
    guard({ topology: { queue: 'work', mode: 'use_existing' } });
    expect(await event('topology_missing')).toMatchObject({ names: ['queue "work"'] });
    await eventually(async () => expect(await readMissingTopology(redis, 'id')).toBeDefined());
    expect(await world.plain.exists('work')).toBe(false);
    await world.plain.declare('work');
    // The report would otherwise expire while the test waits.
    await world.keys.client.persist(redis.keys.missingTopology('id'));
    await eventually(async () => expect(await readMissingTopology(redis, 'id')).toBeUndefined());
  });

  test('reports a missing queue that the RabbitMQ user lacks the permission to declare', async () => {
    await declared();
    await remove('work.dead');
    const username = `reader-${world.broker.vhost}`;
    await integrationCtl('add_user', username, 'pw');
    await integrationCtl('set_permissions', '-p', world.broker.vhost, username, '^$', '.*', '.*');
    const reader = await BrokerConnection.open(
      { ...world.broker, username, password: 'pw' },
      'consume',
      'fail_fast',
    );
    try {
      guard({}, reader);
      expect(await event('topology_missing')).toEqual({
        names: ['queue "work.dead"'],
        reason: expect.stringContaining('lacks a permission'),
      });
    } finally {
      await reader.close();
      await integrationCtl('delete_user', username);
    }
  });
});
