import { readOverflowQueues } from '../../../../src/engine/queues/overflowQueues';
import { withRedis, withRedisOf } from '../../../../src/base/redis/client';
import { getTask } from '../../../../src';
import { HOUR_MS } from '../../../../src/base/core/time';
import { dispatchAll } from '../../../support/engine/dispatchAll';
import { failure, SOON } from '../../../support/engine/failingRuns';
import { integrationServers } from '../../../support/servers/integrationServers';
import { startNewerRabbitMq } from '../../../support/network/newerRabbitMq';
import { evaluate } from '../../../support/servers/rabbitMqConsole';
import { eventually } from '../../../support/time/until';
import {
  LONG_HOLD,
  settingsOf,
  useServers,
  type MoreStart,
  type TriggerOptions,
} from '../../../support/engine/world';
import { expireLeases, LONG_LEASE } from '../../../support/engine/leases';
import { backlogsOf, CAPACITY, countOf, GatedHost, named, requeuesOf } from './backlogs';
import { useKillableProcesses } from './crashes/killableProcess';

/*
 * A backlog is the set of tasks that wait for the same tenant's limit or the same key. When it outgrows the trigger's
 * in-memory capacity, it moves to an overflow queue in RabbitMQ (`OverflowQueue`), so that other tasks are not blocked.
 */

const startKillableProcess = useKillableProcesses();
const world = useServers();
const { tasks, updates, lanes, inLane, updatesMoved, unacked, messages, declare } =
  backlogsOf(world);

const PREFETCH = 5;

async function start(options: TriggerOptions = {}, host = new GatedHost()) {
  const settings = { prefetch: PREFETCH, tenantAtOnce: 1, queueId: 'q', ...LONG_HOLD, ...options };
  return { ...(await world.consume(settings, host)), host };
}

const shortage = async () =>
  (await withRedis(world.redis, (redis) => readOverflowQueues(redis, 'q'))).shortage;
const drained = () => eventually(async () => expect(await messages()).toBe(0));

const FOR_TENANT = { waitsFor: 'tenant' } as const;
const FOR_KEY = { waitsFor: 'key' } as const;

describe("a tenant's backlog", () => {
  test.each([
    ['default settings', {}, 0],
    ['Fair Queues', { lanes: 2 }, 2],
    ['conversations', { conversation: { from: 'data.chat' } }, 1],
  ])(
    'moves to an overflow queue and runs in order without blocking other tenants (%s)',
    async (_name, options, lane) => {
      const trigger = await start(options);
      const { host } = trigger;
      const sent = await tasks('large', 300);
      // Two of the 300 tasks are not in the overflow queue: the running task, and the next task, which the trigger
      // holds.
      await inLane(lane, 298);
      await trigger.holds(2);
      host.release((name) => name.startsWith('small'));
      expect(await tasks('small', 5)).toEqual(await host.ran('small', 5));
      host.release();
      expect(await host.ran('large', 300)).toEqual(sent);
      await drained();
      expect(host.mostAtOnce.get('large')).toBe(1);
      expect({ lanes: await lanes(), requeues: requeuesOf(trigger) }).toEqual({
        lanes: lane + 1,
        requeues: 0,
      });
    },
  );

  test("needs no overflow queue if it fits in the trigger's memory", async () => {
    const { host, holds } = await start();
    const sent = await tasks('t', CAPACITY + 1);
    await holds(CAPACITY, FOR_TENANT);
    expect(await host.release().ran('t', sent.length)).toEqual(sent);
    expect(await lanes()).toBe(0);
  });

  test('stays within the documented limits on unacked messages and AMQP consumers', async () => {
    await declare();
    await Promise.all(['a', 'b', 'c'].map((tenant) => tasks(tenant, 700)));
    await start();
    const most = { unacked: 0, consumers: 0 };
    await eventually(async () => {
      const { ready, consumers } = await world.plain.depth('work');
      most.unacked = Math.max(most.unacked, await unacked());
      most.consumers = Math.max(most.consumers, consumers);
      expect(ready).toBe(0);
    });
    expect(most.unacked).toBeLessThanOrEqual(1.25 * (PREFETCH + CAPACITY) + 3);
    expect(most.consumers).toBeLessThanOrEqual(4);
  });

  test('causes no reconnect on a broker that allows only ten consumers per channel', async () => {
    const setLimit = (limit: string) =>
      evaluate(
        integrationServers().broker.consolePort,
        `application:set_env(rabbit, consumer_max_per_channel, ${limit})`,
      );
    await setLimit('10');
    try {
      const idle = await world.consume({ queue: 'idle' });
      const trigger = await start({ prefetch: 100 });
      // Publish the tasks one at a time, so that the trigger raises its prefetch in many small steps. Each step can add
      // an AMQP consumer to the channel.
      for (let from = 0; from < 120; from += 1) await tasks('t', 1, { from });
      await tasks('t', 880, { from: 120 });
      await inLane(0, 998);
      expect([idle, trigger].map((one) => countOf(one, 'ready'))).toEqual([1, 1]);
      expect([idle, trigger].map((one) => countOf(one, 'unavailable'))).toEqual([0, 0]);
    } finally {
      await setLimit('infinity');
    }
  });

  test('moves to an overflow queue even if the main queue has a single active consumer', async () => {
    await world.plain.declare('work', {
      'x-queue-type': 'quorum',
      'x-single-active-consumer': true,
    });
    const { host } = await start({ topology: { queue: 'work', mode: 'use_existing' } });
    const sent = await tasks('t', 200);
    await inLane(0, 198);
    await tasks('other', 1);
    await host.ran('other', 1);
    expect(await host.release().ran('t', 200)).toEqual(sent);
  });

  test('drains in order under a per-minute limit', async () => {
    const host = new GatedHost().release();
    const more = { tenantWindowMs: 200 } as MoreStart;
    const { event } = await world.consume({ prefetch: PREFETCH, tenantPerMinute: 10 }, host, more);
    const sent = await tasks('t', 100);
    await event('backlog_spilled');
    expect(await host.ran('t', 100)).toEqual(sent);
  });

  test('is read from its overflow queue in full batches, in order', async () => {
    const { host } = await start({ tenantAtOnce: 4, batchSize: 4, batchWaitMs: HOUR_MS });
    await tasks('t', 80);
    await inLane(0, 75);
    await host.release().ran('t', 20);
    const names = host.runs.flatMap(({ items }) => items.map(({ task_id: id }) => id));
    expect(names).toEqual(named('t', 80));
  });

  test('does not starve the main queue when backlogs could fill every slot', async () => {
    const { host, holds } = await start({ tenantAtOnce: 2 });
    await tasks('a', 100);
    await inLane(0, 97);
    await tasks('b', 100);
    await inLane(1, 97);
    await tasks('busy', 1);
    await tasks('small', 1);
    await holds(1, { taskId: 'small/0', waitsFor: 'slot' });
    await host.release((name) => !name.startsWith('busy')).ran('small', 1);
    expect(host.order.indexOf('small/0')).toBeLessThan(10);
  });

  test("is overtaken by the tenant's urgent tasks, at two urgent tasks per normal task", async () => {
    const { host, event, holds } = await start({ priorities: true });
    await tasks('t', 100);
    const { lane } = await event('backlog_spilled');
    await world.plain.waitForDepth(lane, 98);
    await holds(1, { ...FOR_TENANT, fromOverflowQueue: lane });
    const urgent = await tasks('t', 6, { from: 1000, priority: 9 });
    await holds(urgent.length, { ...FOR_TENANT, fromOverflowQueue: undefined });
    const ran = await host.release().ran('t', 106);
    expect(ran.slice(0, 4)).toEqual(['t/0', 't/1000', 't/1001', 't/1']);
    expect(ran.filter((name) => urgent.includes(name))).toEqual(urgent);
    expect(ran.indexOf('t/1005')).toBeLessThanOrEqual(9);
  });

  test('uses separate overflow queues for urgent and normal tasks', async () => {
    const { host, holds, event } = await start();
    const normal = await tasks('t', 100);
    await event('backlog_spilled', ({ group }) => group === 'tenant:t');
    const urgent = await tasks('t', 60, { from: 1000, priority: 9 });
    await event('backlog_spilled', ({ group }) => group === 'urgent:t');
    await inLane(0, 98);
    await inLane(1, 59);
    await holds(3);
    const ran = await host.release().ran('t', 160);
    expect(ran.filter((name) => urgent.includes(name))).toEqual(urgent);
    expect(ran.filter((name) => normal.includes(name))).toEqual(normal);
    expect(ran.indexOf('t/1059')).toBeLessThan(ran.indexOf('t/80'));
  });

  test('is overtaken by the retry of an earlier task', async () => {
    const { host, holds } = await start({ retry: SOON, tenantAtOnce: 2 });
    // Send the first task, which will fail, and let the clock advance before sending the rest. A retry only overtakes
    // tasks that were sent at least 1 ms after the original task.
    await tasks('t', 1);
    await host.ran('t', 1);
    const startedAt = Date.now();
    await eventually(() => expect(Date.now()).toBeGreaterThan(startedAt + 1));
    await tasks('t', 99, { from: 1 });
    await inLane(0, 97);
    host.runs[0]?.end(failure());
    await host.ran('t', 3);
    await holds(1, { ...FOR_TENANT, isRetry: true });
    await holds(1, { ...FOR_TENANT, taskId: 't/3' });
    const ran = await host.release().ran('t', 101);
    expect(ran.slice(0, 5)).toEqual(['t/0', 't/1', 't/2', 't/0', 't/3']);
  });

  test.each([
    ['with IDs', false],
    ['without IDs', true],
  ])(
    'keeps its order when the trigger requeues messages %s that have been unacked for too long',
    async (_name, withoutId) => {
      const trigger = await start({ holdMs: 400 });
      const sent = await tasks('t', 60, { withoutId });
      await eventually(() => expect(requeuesOf(trigger)).toBeGreaterThanOrEqual(1));
      // Let the tenant's running task finish while its next task is still in the delay queue.
      expect(await trigger.host.release().ran('t', 60)).toEqual(sent);
    },
  );

  test("is reported as waiting for the tenant's limit while it is in an overflow queue", async () => {
    const { host } = await start();
    await tasks('t', 100);
    await inLane(0, 98);
    const lookUp = () =>
      withRedis(world.redis, (redis) => getTask(redis, { queueId: 'q', key: 't/99' }));
    expect(await lookUp()).toMatchObject({ state: 'queued', waits_for: 'tenant' });
    await host.release().ran('t', 100);
    await drained();
    expect((await world.keys.keys()).filter((key) => key.includes(':tenant-wait:'))).toEqual([]);
  });

  test('frees its overflow queue for another backlog once it has drained', async () => {
    const { host } = await start({ spillLanes: 1 });
    await tasks('a', 50);
    await inLane(0, 48);
    await host.release((name) => name.startsWith('a')).ran('a', 50);
    const groups = async () =>
      (await withRedis(world.redis, (redis) => readOverflowQueues(redis, 'q'))).backlogs;
    await eventually(async () => expect((await groups()).get(0)).toBe(''));
    const sent = await tasks('b', 50);
    await inLane(0, 48);
    expect(await host.release().ran('b', 50)).toEqual(sent);
  });
});

describe('a backlog in an overflow queue', () => {
  test.each([
    ['the workflow is republished', false],
    ['the workflow is republished and Redis loses its data', true],
  ])('stays ahead of new tasks when %s', async (_name, losesRedis) => {
    const first = await start({ drainMs: 0 });
    await tasks('t', 100);
    await inLane(0, 98);
    await first.host.release((name) => Number(name.slice(2)) < 10).ran('t', 11);
    await first.close();
    first.host.release();
    await eventually(async () => {
      const task = await withRedis(world.redis, (redis) =>
        getTask(redis, { queueId: 'q', key: 't/10' }),
      );
      expect(task.state).toBe('done');
    });
    if (losesRedis) await world.keys.clear();
    await tasks('t', 5, { from: 100 });
    const { host } = await start({}, new GatedHost().release());
    await eventually(() => expect(host.order).toContain('t/104'));
    await drained();
    // Ignore task `t/10`: it was running when the first trigger closed, so it runs again if Redis was cleared.
    expect(host.order.filter((name) => name !== 't/10')).toEqual(named('t', 94, 11));
  });

  /** Sends 60 tasks to a trigger in another process. It runs one, holds one, and moves 58 to an overflow queue. */
  async function backlogInKillableProcess() {
    const killable = startKillableProcess();
    const options = { tenantAtOnce: 1, prefetch: PREFETCH, queueId: 'q' };
    const settings = settingsOf({ topology: { queue: 'work' }, ...options, ...LONG_LEASE });
    const { broker, redis } = world;
    await killable.start({ id: 'killed', hangs: true, settings, broker, redis });
    const sent = await tasks('t', 60);
    await inLane(0, 58);
    await world.plain.waitForUnacked('work', 1);
    return { killable, options, sent };
  }

  test("is run in order by a new trigger after the first trigger's process is killed", async () => {
    const { killable, options, sent } = await backlogInKillableProcess();
    await expireLeases(world);
    await killable.kill();
    await inLane(0, 59);
    const { host } = await start(options, new GatedHost().release());
    expect(await host.ran('t', 60)).toEqual(sent);
  });

  test('stays ahead of a dispatched task that was delivered to the killed process', async () => {
    const { broker, redis, plain } = world;
    const { killable, options, sent } = await backlogInKillableProcess();
    killable.freeze();
    const to = { kind: 'queue', queue: 'work' } as const;
    const later = { to, intent: 'x', tenant: 't', data: { name: 't/60' } };
    // With Redis the message is signed, so the trigger trusts its send time in ms. AMQP's timestamp counts seconds.
    await dispatchAll(broker, [later], withRedisOf(redis));
    await plain.waitForUnacked('work', 2);
    await expireLeases(world);
    await killable.kill();
    await inLane(0, 59);
    await plain.waitForDepth('work', 2);
    const { host } = await start(options, new GatedHost().release());
    expect(await host.ran('t', 61)).toEqual([...sent, 't/60']);
  });

  test('is found by a trigger that started before the overflow queue existed', async () => {
    const survivor = await start({ prefetch: 1 });
    // Keep the first trigger (`survivor`) busy, so that a second trigger receives the backlog and declares the overflow
    // queue.
    await tasks('busy', 1);
    await survivor.host.ran('busy', 1);
    const other = await start({ drainMs: 0 });
    await tasks('t', 60);
    await other.event('backlog_spilled');
    await world.plain.waitForDepth('work', 0);
    await other.close();
    other.host.release();
    expect((await survivor.host.release().ran('t', 59)).sort()).toEqual(named('t', 59, 1).sort());
  });

  test('drains at full concurrency after the tenant limit is removed', async () => {
    const first = await start({ drainMs: 0 });
    await tasks('t', 100);
    await inLane(0, 98);
    await first.close();
    first.host.release();
    const { host } = await start({ tenantAtOnce: 0 });
    await host.ran('t', PREFETCH);
    expect(await host.release().ran('t', 99)).toEqual(named('t', 99, 1));
    await drained();
  });
});

describe('when no overflow queue is available', () => {
  test("tasks move back to the main queue if Task Timeout exceeds RabbitMQ's consumer timeout", async () => {
    const first = await start({ drainMs: 0 });
    await tasks('t', 60);
    await inLane(0, 58);
    await first.close();
    first.host.release();
    // Simulate RabbitMQ 4.3, where the main queue's consumer can request a longer ack timeout. The overflow queues are
    // read with `basic.get`, which has no such option.
    const newer = await startNewerRabbitMq(world.broker.hosts[0]?.port ?? 0, () => undefined);
    const broker = { ...world.broker, hosts: [{ host: '127.0.0.1', port: newer.port }] };
    const host = new GatedHost();
    const options = { tenantAtOnce: 1, prefetch: PREFETCH, queueId: 'q', taskTimeoutMs: 3_600_000 };
    const trigger = await world.consume(options, host, { broker });
    expect(await trigger.event('lanes_exhausted')).toEqual({ reason: 'consumer_timeout' });
    await inLane(0, 0);
    await trigger.holds(0, { stage: 'routing' });
    expect((await host.release().ran('t', 59)).sort()).toEqual(named('t', 59, 1).sort());
    await trigger.close();
    newer.stop();
  });

  test('a new backlog is requeued if other backlogs occupy all overflow queues', async () => {
    const trigger = await start({ spillLanes: 1 });
    const { host } = trigger;
    const inLane = await tasks('a', 80);
    await trigger.event('backlog_spilled');
    const deferred = await tasks('b', 80);
    expect(await trigger.event('lanes_exhausted')).toEqual({ reason: 'all_in_use' });
    expect(await shortage()).toBe('all_in_use');
    host.release((name) => name.startsWith('small'));
    await tasks('small', 3);
    await host.ran('small', 3);
    expect(await host.release().ran('a', 80)).toEqual(inLane);
    expect((await host.ran('b', 80)).sort()).toEqual(deferred.sort());
    expect(requeuesOf(trigger)).toBeGreaterThan(0);
    expect([host.mostAtOnce.get('b'), await lanes()]).toEqual([1, 1]);
  });

  test('tasks still run in Verify Only mode, which declares no overflow queues', async () => {
    await declare();
    const trigger = await start({ topology: { queue: 'work', mode: 'verify' } });
    const sent = await tasks('t', 60);
    expect(await trigger.event('lanes_exhausted')).toEqual({ reason: 'not_declared' });
    expect((await trigger.host.release().ran('t', 60)).sort()).toEqual(sent.sort());
    expect([await lanes(), countOf(trigger, 'ready')]).toEqual([0, 1]);
  });

  test('while a task is running, later tasks with the same key stay in the queue and keep their order', async () => {
    const trigger = await start({ spillLanes: 0, tenantAtOnce: 0 });
    const sent = await updates('k', 100);
    await trigger.event('lanes_exhausted');
    await trigger.holds(PREFETCH + CAPACITY - 1, FOR_KEY);
    expect(await trigger.host.release().ran('k', 100)).toEqual(sent);
    expect(requeuesOf(trigger)).toBe(0);
  });

  test("a task's retry is not blocked by later tasks that are waiting for the same key", async () => {
    const { host, event } = await start({ spillLanes: 0, tenantAtOnce: 0, retry: SOON });
    const sent = await updates('k', 60);
    await event('lanes_exhausted');
    host.runs[0]?.end(failure());
    const ran = await host.release().ran('k', 61);
    expect(ran).toEqual(['k/0', ...sent]);
  });

  test('while a task is at a Wait node, later tasks with the same key do not block the queue', async () => {
    const { host, settled } = await start({ spillLanes: 0, tenantAtOnce: 0 });
    await updates('k', 1);
    await host.ran('k', 1);
    host.runs[0]?.end({ kind: 'waiting' });
    await settled(1);
    await updates('k', 100, { from: 1 });
    await tasks('other', 1);
    await host.ran('other', 1);
    expect(host.of('k')).toEqual(['k/0']);
  });
});

describe('a backlog of updates with the same key', () => {
  test.each([
    ['no tenant limit', { tenantAtOnce: 0 }],
    ['a limit of 1 for its tenant', { tenantAtOnce: 1 }],
    ['a limit of 2 for its tenant', { tenantAtOnce: 2 }],
  ])('moves to an overflow queue and runs in order, with %s', async (_name, options) => {
    const { host, event } = await start(options);
    const sent = await updates('k', 200, { tenant: 't' });
    await event('backlog_spilled');
    await world.plain.waitForDepth('work', 0);
    host.release((name) => name.startsWith('other'));
    await tasks('other', 3);
    await host.ran('other', 3);
    host.release();
    sent.push(...(await updates('k', 50, { tenant: 't', from: 200 })));
    expect(await host.ran('k', 250)).toEqual(sent);
    await drained();
  });

  test('keeps its order when the workflow is republished while the first update is running', async () => {
    const first = await start({ tenantAtOnce: 0, drainMs: 0 });
    await updates('k', 60);
    await updatesMoved(58);
    await first.close();
    const { host, event } = await start({ tenantAtOnce: 0 }, new GatedHost().release());
    await event('waiting_for_lease');
    first.host.release();
    expect(await host.ran('k', 59)).toEqual(named('k', 59, 1));
  });

  test('keeps its order on a queue that the trigger did not declare', async () => {
    await world.plain.declare('work', { 'x-queue-type': 'quorum' });
    const topology = { queue: 'work', mode: 'use_existing' } as const;
    const { host, holds } = await start({ tenantAtOnce: 0, topology });
    const sent = await updates('k', 30);
    await holds(sent.length - 1, FOR_KEY);
    expect(await host.release().ran('k', 30)).toEqual(sent);
  });

  test('lets the retry of the first update run before the remaining updates', async () => {
    const { host } = await start({ tenantAtOnce: 0, retry: SOON });
    const sent = await updates('k', 100);
    await updatesMoved(98);
    host.runs[0]?.end(failure());
    expect(await host.release().ran('k', 101)).toEqual(['k/0', ...sent]);
  });

  test("does not block the tenant's other tasks in the same overflow queue", async () => {
    const { host } = await start({ tenantAtOnce: 2 });
    await tasks('t', 50);
    await inLane(0, 47);
    const sent = await updates('k', 80, { tenant: 't' });
    await tasks('t', 5, { from: 50 });
    await host.release((name) => name.startsWith('t')).ran('t', 55);
    expect(host.of('k')).toEqual(['k/0']);
    expect(await host.release().ran('k', 80)).toEqual(sent);
  });

  test('keeps its order when there are more backlogged keys than overflow queues', async () => {
    await declare();
    const keys = named('key', 12).map((name) => name.replace('/', '-'));
    for (let from = 0; from < 30; from += 1) {
      await Promise.all(keys.map((key) => updates(key, 1, { from })));
    }
    const { host, event } = await start({ tenantAtOnce: 0, prefetch: 13, spillLanes: 2 });
    await event('lanes_exhausted');
    host.release();
    for (const key of keys) expect(await host.ran(key, 30)).toEqual(named(key, 30));
  });
});
