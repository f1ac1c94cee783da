import {
  monitorSchema,
  type MonitorEvent,
  type MonitorSettings,
} from '../../../../src/operations/monitoring/settings';
import {
  redisSchema,
  type BrokerSettings,
  type RedisSettings,
} from '../../../../src/base/domain/settings';
import {
  Monitor,
  type MonitorStart,
  type OutageState,
} from '../../../../src/operations/monitoring/monitor';
import { recordMissingInternals } from '../../../../src/operations/monitoring/missingInternals';
import { recordStartFailure } from '../../../../src/engine/queues/startFailures';
import { RateLimits } from '../../../../src/llm/rateLimiter/rateLimits';
import { withRedis } from '../../../../src/base/redis/client';
import { startFaultProxy, type FaultProxy } from '../../../support/network/faultProxy';
import { connectPlainRedis } from '../../../support/clients/plainRedis';
import { startRedis, type RedisServer } from '../../../support/servers/redis';
import { loadRelease } from '../../../support/releases/release';
import { Watchers } from '../../../support/time/watchers';
import { NO_RETRY, TestHost, useServers, type World } from '../../../support/engine/world';

/** Fast monitor timings: check every 30 ms, and fire or resolve an alert after about three checks. */
const QUICK = { everyMs: 30, beginMs: 100, endMs: 100 };

interface RunningMonitor {
  /** The events so far, such as `firing too_many_tasks work`. */
  readonly events: string[];
  /** Waits until the event has been reported `times` times, and returns its latest occurrence. */
  event(what: string, times?: number): Promise<MonitorEvent>;
  /** Waits until every monitor process has completed `times` more checks. */
  checked(times: number): Promise<void>;
  close(): Promise<void>;
}

interface MonitorOptions extends Partial<MonitorSettings> {
  readonly id?: string;
  readonly host?: string;
  /** The number of n8n processes to simulate, each with its own monitor. Defaults to 2. */
  readonly processes?: number;
  readonly redisOutage?: OutageState;
  readonly broker?: BrokerSettings;
  readonly redis?: RedisSettings;
  readonly emit?: MonitorStart['emit'];
  /** Makes the monitor hang while it emits its first event, to simulate a killed process. */
  readonly crashes?: boolean;
  /** The monitor of another release. */
  readonly Class?: typeof Monitor;
}

/** Starts several monitors for the same workflow, as separate n8n processes would, and collects their events. */
function startMonitor(
  world: World,
  {
    id = 'flow/node',
    host = '',
    processes = 2,
    redisOutage,
    broker,
    redis,
    emit,
    crashes,
    Class = Monitor,
    ...settings
  }: MonitorOptions = {},
): RunningMonitor {
  const reported: MonitorEvent[] = [];
  let release: () => void = () => undefined;
  const closing = new Promise<void>((resolve) => (release = resolve));
  const isGone = () => crashes === true && reported.length > 0;
  const checks = Array.from({ length: processes }, () => 0);
  const watchers = new Watchers(() => JSON.stringify(events()));
  const events = () => reported.map(({ status, alert, name }) => `${status} ${alert} ${name}`);
  const monitors = checks.map(
    (_none, at) =>
      new Class({
        settings: { ...monitorSchema.parse({}), ...QUICK, ...settings },
        id,
        host,
        async servers() {
          if (isGone()) await closing;
          checks[at] = (checks[at] ?? 0) + 1;
          watchers.changed();
          return { broker: broker ?? world.broker, redis: redis ?? world.redis };
        },
        redisOutage: redisOutage ?? { since: undefined },
        async emit(event) {
          reported.push(event);
          watchers.changed();
          await emit?.(event);
          if (isGone()) await closing;
        },
      }),
  );
  return {
    get events() {
      return events();
    },
    async event(what, times = 1) {
      const count = () => events().filter((one) => one === what).length;
      await watchers.until(() => count() >= times);
      return reported[events().lastIndexOf(what)] as MonitorEvent;
    },
    async checked(times) {
      const goal = checks.map((one) => one + times + 1);
      await watchers.until(() => checks.every((one, at) => one >= (goal[at] ?? 0)));
    },
    async close() {
      const closed = Promise.all(monitors.map((one) => one.close()));
      release();
      await closed;
      watchers.stop();
    },
  };
}

const open: RunningMonitor[] = [];
const monitor = (options: MonitorOptions = {}) => {
  const made = startMonitor(world, options);
  open.push(made);
  return made;
};
afterEach(async () => {
  await Promise.all(open.splice(0).map((one) => one.close()));
});
const world = useServers();

/** Returns the connection settings for a dedicated Redis server, which the test is free to stop. */
const standalone = (port: number) =>
  redisSchema.parse({ kind: 'standalone', host: '127.0.0.1', port });

const send = (task_id: string, more: object = {}) =>
  world.plain.publish('work', { task_id, intent: 'x' }, { messageId: task_id, ...more });

describe('a monitor that runs in two processes fires and resolves each alert only once', () => {
  test('when a trigger fails to start and an n8n internal is missing, while release 1.2.0, which lacks these alerts, checks too', async () => {
    const { engine } = await loadRelease('1.2.0');
    const released = monitor({ Class: engine.Monitor, processes: 1 });
    const running = monitor({ watch: ['trigger_failed', 'missing_internal'], queues: ['work'] });
    const failure = {
      ...{ workflow: { id: 'w1', name: 'Worker' }, node: 'Trigger: 1', vhost: world.broker.vhost },
      ...{ reason: 'No login.', hint: 'Publish again.', since: new Date().toISOString() },
    };
    const internal = { internal: 'node_types', message: 'Budgets are off.', hint: 'Update.' };
    // By default the records expire after a minute, which would also resolve the alerts.
    const ttlMs = 3_600_000;
    await withRedis(world.redis, async (redis) => {
      await recordStartFailure(redis, 'a', { ...failure, queue: 'work' }, ttlMs);
      await recordStartFailure(redis, 'b', { ...failure, queue: 'unwatched' }, ttlMs);
      await recordStartFailure(redis, 'c', { ...failure, node: 'Monitor' }, ttlMs);
      await recordMissingInternals(redis, [internal], ttlMs);
    });
    const alerts = ['missing_internal n8n', 'trigger_failed n8n', 'trigger_failed work'];
    const [firing, resolved] = ['firing', 'resolved'].map((status) =>
      alerts.map((alert) => `${status} ${alert}`),
    ) as [string[], string[]];
    for (const event of firing) await running.event(event);
    await released.checked(3);
    await running.checked(6);
    expect(running.events.toSorted()).toEqual(firing);

    await withRedis(world.redis, async (redis) => {
      for (const trigger of ['a', 'c']) await recordStartFailure(redis, trigger, undefined);
      await recordMissingInternals(redis, [internal], 1);
    });
    for (const event of resolved) await running.event(event);
    expect(await running.event('resolved trigger_failed work')).toMatchObject({
      of: 'queue',
      text: expect.stringContaining('"Trigger: 1" in workflow w1 no longer reports a failed start'),
    });
    expect([running.events.toSorted(), released.events]).toEqual([[...firing, ...resolved], []]);
  });

  test('when a queue loses its consumer and then regains one', async () => {
    const first = await world.consume({});
    await first.close();
    const running = monitor();
    await running.checked(3);
    expect(running.events).toEqual([]);
    await send('a');
    const began = await running.event('firing no_consumers work');
    expect(began).toMatchObject({ value: 0, limit: 1, vhost: world.broker.vhost, ended_at: null });
    await world.consume({});
    const ended = await running.event('resolved no_consumers work');
    expect(ended.began_at).toBe(began.began_at);
    expect(ended.lasted_seconds).toBe(
      (Date.parse(ended.ended_at ?? '') - Date.parse(began.began_at)) / 1000,
    );
    await running.checked(5);
    expect(running.events).toEqual(['firing no_consumers work', 'resolved no_consumers work']);
  });

  test('each time a new dead letter arrives after a quiet period', async () => {
    /** Creates a dead letter. Closing the consumer flushes its counters, which would otherwise take up to a second. */
    const poison = async () => {
      const { settled, close } = await world.consume(NO_RETRY);
      await world.plain.publish('work', 'poison');
      await settled(1);
      await close();
    };
    await poison();
    const running = monitor({ quietMs: 1000 });
    expect(await running.event('firing dead_letters work')).toMatchObject({ value: 1 });
    await running.event('resolved dead_letters work');
    expect((await world.plain.depth('work.dead')).ready).toBe(1);
    await poison();
    await running.event('firing dead_letters work', 2);
    await world.plain.drain('work.dead');
    await running.event('resolved dead_letters work', 2);
    await running.checked(3);
    expect(running.events).toEqual([
      ...['firing dead_letters work', 'resolved dead_letters work'],
      ...['firing dead_letters work', 'resolved dead_letters work'],
    ]);
  });

  test('when a queue is too long, holds old tasks and has stalled', async () => {
    const host = new TestHost(([item]) =>
      item?.task_id === 'stuck' ? undefined : { kind: 'succeeded' },
    );
    const { settled } = await world.consume({ prefetch: 1 }, host);
    const timestamp = Math.floor(Date.now() / 1000) - 10;
    await send('stuck', { timestamp });
    await host.started(1);
    for (const id of ['a', 'b', 'c']) await send(id, { timestamp });
    const running = monitor({ depth: 2, ageMs: 5000, stalledMs: 300 });
    expect(await running.event('firing too_many_tasks work')).toMatchObject({ value: 3, limit: 2 });
    expect((await running.event('firing tasks_too_old work')).value).toBeGreaterThan(9);
    expect(await running.event('firing stalled work')).toMatchObject({ value: 3 });
    host.runs[0]?.end({ kind: 'succeeded' });
    await settled(4);
    for (const what of ['too_many_tasks', 'tasks_too_old', 'stalled'])
      await running.event(`resolved ${what} work`);
    await running.checked(3);
    expect([...running.events].sort()).toEqual([
      ...['firing stalled work', 'firing tasks_too_old work', 'firing too_many_tasks work'],
      ...['resolved stalled work', 'resolved tasks_too_old work', 'resolved too_many_tasks work'],
    ]);
  });

  test('when a rate limit is blocked, and when it is exhausted', async () => {
    const running = monitor({ fullMs: 0 });
    await withRedis(world.redis, async (redis) => {
      const rateLimits = new RateLimits(redis);
      await rateLimits.create(
        'gpt',
        { day: { requests: 10 } },
        { ifThere: 'keep', skipWarmUp: true },
      );
      await rateLimits.block('gpt', 600_000);
      expect(await running.event('firing rate_limit_blocked gpt')).toMatchObject({
        of: 'rate_limit',
      });
      await rateLimits.setPaused('gpt', 'unblock');
      await running.event('resolved rate_limit_blocked gpt');
      await rateLimits.reserve('gpt', { id: 'all', requests: 10 });
      expect(await running.event('firing rate_limit_used_up gpt')).toMatchObject({
        value: 100,
        limit: 90,
      });
      await rateLimits.create('gpt', { day: { requests: 100 } }, { ifThere: 'update' });
      expect(await running.event('resolved rate_limit_used_up gpt')).toMatchObject({ value: 10 });
    });
    await running.checked(3);
    expect(running.events).toHaveLength(4);
  });
});

test('the alerts of a deleted queue are resolved', async () => {
  const consumer = await world.consume({});
  await consumer.close();
  await send('a');
  const running = monitor({ depth: 0 });
  await running.event('firing too_many_tasks work');
  await running.event('firing no_consumers work');
  await world.plain.channel.deleteQueue('work');
  expect((await running.event('resolved too_many_tasks work')).text).toContain('no longer exists');
  await running.event('resolved no_consumers work');
});

describe('an unavailable server raises an alert', () => {
  let proxy: FaultProxy | undefined;
  let redisServer: RedisServer | undefined;
  afterEach(async () => {
    await proxy?.stop();
    await redisServer?.stop();
    [proxy, redisServer] = [undefined, undefined];
  });

  const disconnect = async () => {
    await proxy?.close();
    proxy?.cut();
  };

  test('while RabbitMQ is down, other alerts keep their state until it is back', async () => {
    const consumer = await world.consume({});
    proxy = await startFaultProxy({ port: world.broker.hosts[0]?.port ?? 0 });
    const broker = { ...world.broker, hosts: [{ host: '127.0.0.1', port: proxy.port }] };
    const running = monitor({ broker });
    await consumer.close();
    await send('a');
    await running.event('firing no_consumers work');
    await disconnect();
    const began = await running.event('firing rabbitmq_unavailable rabbitmq');
    // The alert's text depends on timing, so accept both versions. Before the first reconnect attempt, the alert
    // reports a lost connection. After that attempt, it reports a failure to connect.
    expect(began.text).toMatch(
      /^RabbitMQ is unavailable: (Cannot connect to RabbitMQ|RabbitMQ) at /,
    );
    expect(began.text).toContain(`127.0.0.1:${proxy.port}`);
    await world.consume({});
    await running.checked(5);
    expect(running.events).toHaveLength(2);
    await proxy.open();
    await running.event('resolved rabbitmq_unavailable rabbitmq');
    await running.event('resolved no_consumers work');
    await running.checked(3);
    expect(running.events).toHaveLength(4);
  });

  test('a Redis outage is reported only once, even if the monitor restarts during the outage', async () => {
    redisServer = await startRedis({ appendOnly: true });
    const redis = standalone(redisServer.port);
    const first = await world.consume({}, undefined, { redis });
    await first.close();
    const redisOutage = { since: undefined };
    const before = monitor({ redis, redisOutage, processes: 1 });
    await redisServer.kill();
    await before.event('firing redis_unavailable redis');
    await before.close();
    await send('a');
    const after = monitor({ redis, redisOutage, processes: 1 });
    await after.checked(5);
    expect(after.events).toEqual([]);
    await redisServer.start();
    await after.event('resolved redis_unavailable redis');
    await after.event('firing no_consumers work');
    await after.checked(3);
    expect(after.events).toHaveLength(2);
    expect(redisOutage).toEqual({ since: undefined });
  });
});

const alertsKey = () => `${world.keys.prefix}:1:{monitor|flow/node}:alerts`;

/**
 * Returns the Redis hash fields of pending alert events. An event is pending until a process confirms that it has
 * emitted the event.
 */
async function unconfirmed(): Promise<string[]> {
  const all = await world.keys.client.hkeys(alertsKey());
  return all.filter((field) => field.startsWith('event:')).sort();
}

/**
 * Makes all pending alert events due for redelivery, as if no process had confirmed emitting them within 90 s. Returns
 * their Redis hash fields.
 */
async function expire(): Promise<string[]> {
  const { client } = world.keys;
  const all = await unconfirmed();
  for (const field of all) {
    const event = (await client.hget(alertsKey(), field)) ?? '';
    const due = field.includes(':firing:') ? '1' : '2';
    await client.hset(alertsKey(), field, event.replace(/^\d+/, due));
  }
  return all;
}

describe('a Redis server that is reachable but returns errors', () => {
  let redisServer: RedisServer | undefined;
  afterEach(async () => {
    await redisServer?.stop();
    redisServer = undefined;
  });
  const own = async () => {
    redisServer = await startRedis();
    return standalone(redisServer.port);
  };

  test('is reported as unavailable while it rejects writes', async () => {
    const redis = await own();
    const running = monitor({ redis, processes: 1 });
    await running.checked(2);
    const admin = await connectPlainRedis(redisServer?.url ?? '');
    await admin.client.config('SET', 'min-replicas-to-write', '1');
    expect((await running.event('firing redis_unavailable redis')).text).toContain('NOREPLICAS');
    await admin.client.config('SET', 'min-replicas-to-write', '0');
    await running.event('resolved redis_unavailable redis');
    await admin.close();
  });
});

describe('redelivery of alert events', () => {
  test('if a process crashes while reporting an alert, exactly one other process reports it again', async () => {
    const consumer = await world.consume({});
    await consumer.close();
    await send('a');
    const crashed = monitor({ processes: 1, crashes: true });
    const lost = await crashed.event('firing no_consumers work');
    const others = monitor();
    await others.checked(5);
    expect(others.events).toEqual([]);
    const [field = ''] = await expire();
    expect(field).toMatch(/^event:\d+:firing:no_consumers::work$/);
    expect(await others.event('firing no_consumers work')).toEqual(lost);
    await others.checked(3);
    expect(others.events).toHaveLength(1);
    expect(await unconfirmed()).toEqual([]);
  });

  test('an alert is reported as firing before it is reported as resolved, even after a crash', async () => {
    const consumer = await world.consume({});
    await consumer.close();
    await send('a');
    await monitor({ processes: 1, crashes: true }).event('firing no_consumers work');
    const others = monitor({ processes: 1 });
    await world.consume({});
    while ((await unconfirmed()).length < 2) await others.checked(1);
    expect(others.events).toEqual([]);
    await expire();
    await others.event('resolved no_consumers work');
    expect(others.events).toEqual(['firing no_consumers work', 'resolved no_consumers work']);
  });

  test('an alert is reported again when n8n could not start its execution', async () => {
    const consumer = await world.consume({});
    await consumer.close();
    await send('a');
    let refusals = 0;
    const running = monitor({
      processes: 1,
      emit: () => {
        refusals += 1;
        return refusals === 1 ? Promise.reject(new Error('no database')) : Promise.resolve();
      },
    });
    await running.event('firing no_consumers work');
    await running.checked(2);
    expect(await expire()).toHaveLength(1);
    while (refusals < 2) await running.checked(1);
    while ((await unconfirmed()).length > 0) await running.checked(1);
    expect(running.events).toEqual(['firing no_consumers work', 'firing no_consumers work']);
  });
});
