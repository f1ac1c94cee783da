import { setTimeout as delay } from 'node:timers/promises';

import type { ConsumerOptions } from '../../../../src/base/domain/settings';
import type { DeliveryItem } from '../../../../src/base/domain/host';
import type { RunEnd } from '../../../../src/base/domain/outcome';
import { withRedis } from '../../../../src/base/redis/client';
import { getTask } from '../../../../src';
import { report } from '../../../support/engine/groups';
import { RATE_LIMIT, rateLimitForEachTest } from '../../../support/engine/rateLimitForEachTest';
import { eventually } from '../../../support/time/until';
import {
  LONG_HOLD,
  settingsOf,
  TestHost,
  useServers,
  type MoreStart,
} from '../../../support/engine/world';
import { expireLeases, LONG_LEASE } from '../../../support/engine/leases';
import { useKillableProcesses } from './crashes/killableProcess';

const startKillableProcess = useKillableProcesses();
const world = useServers();
const limit = rateLimitForEachTest(world);

const send = (id: string, tenant?: string, more: object = {}) =>
  world.plain.publish('work', { task_id: id, intent: 'x', tenant, ...more }, { messageId: id });

/** Publishes `count` tasks sequentially, so that they are queued in the order of the returned IDs. */
async function sendMany(tenant: string, count: number, more: object = {}): Promise<string[]> {
  const ids = Array.from({ length: count }, (_, n) => `${tenant}/${n}`);
  for (const id of ids) await send(id, tenant, more);
  return ids;
}

/** Declares the queue, so that tasks can wait in it before a consumer starts. */
const declare = async () => (await world.consume({})).close();
const start = (options: Partial<ConsumerOptions>, host = new TestHost(() => undefined)) =>
  world.consume(options, host);

const idsOf = ({ runs }: TestHost) =>
  runs.flatMap(({ items }) => items.map(({ task_id: id }) => id));
const end = (host: TestHost, id: string) =>
  host.runs.find(({ items }) => items[0]?.task_id === id)?.end({ kind: 'succeeded' });

test('a tenant limited to two concurrent tasks runs them in queue order without blocking other tasks', async () => {
  await declare();
  const large = await sendMany('large', 40);
  const others = await sendMany('small', 2);
  for (const id of ['a', 'b', 'c']) others.push(await send(id).then(() => id));
  const { host, settled } = await start({ prefetch: 10, tenantAtOnce: 2 });
  await host.started(7);
  expect(idsOf(host).slice(0, 2)).toEqual(large.slice(0, 2));
  expect(idsOf(host).slice(2).sort()).toEqual(others.sort());
  for (const [n, id] of large.entries()) {
    end(host, id);
    await host.started(Math.min(8 + n, 45));
  }
  expect(idsOf(host).filter((id) => id.startsWith('large'))).toEqual(large);
  others.forEach((id) => end(host, id));
  await settled(45);
});

/** Records the peak concurrency of the tenant `large`. No task finishes until that peak has reached two. */
class CountingHost extends TestHost {
  private running = 0;
  most = 0;

  override async start(items: readonly DeliveryItem[]): Promise<RunEnd> {
    const large = items.filter(({ tenant }) => tenant === 'large').length;
    this.running += large;
    this.most = Math.max(this.most, this.running);
    await eventually(() => expect(this.most).toBeGreaterThanOrEqual(2));
    // Stay running briefly, so that a third task would be counted if it started despite the concurrency limit.
    await delay(20);
    this.running -= large;
    return { kind: 'succeeded' };
  }
}

test.each([
  ['Fair Queues', { lanes: 4 }],
  ['a Batch Size above that limit', { batchSize: 5, batchWaitMs: 20 }],
  ['an additional per-minute limit', { tenantPerMinute: 100 }],
])("a tenant's concurrency limit is enforced with %s", async (_name, options) => {
  const host = new CountingHost();
  const { settled } = await start({ tenantAtOnce: 2, ...options }, host);
  await sendMany('large', 9);
  await sendMany('small', 2);
  const results = await settled(11);
  expect(results.map(({ result }) => result.kind)).toEqual(Array(11).fill('done'));
  expect(host.most).toBe(2);
});

test('two processes share the limits of a tenant, and keep the order of its tasks', async () => {
  const consumers = [await start({ tenantAtOnce: 1 }), await start({ tenantAtOnce: 1 })];
  const sent = Array.from({ length: 12 }, (_, n) => `t/${n}`);
  // Make each task arrive in a different millisecond. Tasks in different processes are ordered by arrival time, which
  // is recorded in whole milliseconds.
  for (const id of sent) {
    await send(id, 't');
    await eventually(async () =>
      expect(await world.keys.keys()).toContainEqual(expect.stringMatching(`:${id}$`)),
    );
    const arrivedBy = Date.now();
    await eventually(() => expect(Date.now()).toBeGreaterThan(arrivedBy + 1));
  }
  const ran: string[] = [];
  for (let count = 1; count <= sent.length; count += 1) {
    await Promise.race(consumers.map(({ host }) => host.started(1)));
    const found = consumers.flatMap(({ host }) => host.runs.splice(0));
    expect(found).toHaveLength(1);
    ran.push(found[0]?.items[0]?.task_id ?? '');
    found[0]?.end({ kind: 'succeeded' });
  }
  expect(ran).toEqual(sent);
});

test("after a process is killed, its task reruns first and the tenant's other tasks follow in order", async () => {
  const killable = startKillableProcess();
  const options = { tenantAtOnce: 1 };
  const settings = settingsOf({ topology: { queue: 'work' }, ...options, ...LONG_LEASE });
  const { broker, redis } = world;
  await killable.start({ id: 'killed', hangs: true, settings, broker, redis });
  const sent = await sendMany('t', 4);
  await killable.running('killed');
  const { host } = await start(options);
  await expireLeases(world);
  await killable.kill();
  for (const [n, id] of sent.entries()) {
    await host.started(n + 1);
    expect(idsOf(host)).toEqual(sent.slice(0, n + 1));
    end(host, id);
  }
});

test('after Redis loses its data, the tenant limit still applies and the running task is counted again', async () => {
  const options = { tenantAtOnce: 1, leaseMs: 1000 };
  const { host } = await start(options);
  await send('t/0', 't');
  await host.started(1);
  await world.keys.clear();
  await send('t/1', 't');
  await send('of another', 'u');
  await host.started(2);
  expect(idsOf(host)).toEqual(['t/0', 'of another']);
  await eventually(async () =>
    expect(await world.keys.keys()).toContainEqual(expect.stringMatching(/:tenant:t$/)),
  );
  end(host, 't/0');
  await host.started(3);
  expect(idsOf(host)[2]).toBe('t/1');
});

test('a tenant never starts more tasks per time window than its limit allows, and the rest start in later windows', async () => {
  const windowMs = 700;
  await declare();
  await sendMany('t', 5);
  const more = { tenantWindowMs: windowMs } as MoreStart;
  const began: number[] = [];
  const host = new TestHost(() => (began.push(performance.now()), { kind: 'succeeded' }));
  await world.consume({ tenantPerMinute: 2 }, host, more);
  await host.started(5);
  const gaps = [2, 3, 4].map((n) => (began[n] ?? 0) - (began[n - 2] ?? 0));
  // Round up, because Redis records start times in whole milliseconds.
  for (const gap of gaps) expect(Math.ceil(gap)).toBeGreaterThanOrEqual(windowMs);
});

test("a tenant's next task starts as soon as an earlier start leaves the window", async () => {
  const windowMs = 3_600_000;
  const more = { tenantWindowMs: windowMs } as MoreStart;
  const { settled } = await world.consume({ tenantPerMinute: 1, ...LONG_HOLD }, undefined, more);
  await send('t/0', 't');
  await settled(1);
  const ending = async (end: string) =>
    (await world.keys.keys()).filter((key) => key.endsWith(end));
  // The release of the permit is the last write to the start times.
  await eventually(async () => expect(await ending(':tenant:t')).toEqual([]));
  const [starts = ''] = await ending(':tenant:t:starts');
  const [holder = ''] = await world.keys.client.zrange(starts, 0, 0);
  const leavesAt = Date.now() + 2000;
  await world.keys.client.zadd(starts, leavesAt - windowMs, holder);
  await send('t/1', 't');
  await settled(2);
  expect(Date.now()).toBeGreaterThanOrEqual(leavesAt);
});

test("Task: Get reports that a task is waiting for its tenant's limit, until the task runs", async () => {
  const { host } = await start({ tenantAtOnce: 1, queueId: 'q' });
  await sendMany('t', 2);
  await host.started(1);
  const lookUp = () =>
    withRedis(world.redis, (redis) => getTask(redis, { queueId: 'q', key: 't/1' }));
  await eventually(async () => expect((await lookUp()).state).toBe('queued'));
  expect(await lookUp()).toMatchObject({ state: 'queued', waits_for: 'tenant' });
  end(host, 't/0');
  await host.started(2);
  expect((await lookUp()).state).toBe('running');
});

const sendUpdate = (key: string, tenant: string, version: number) =>
  world.plain.publish(
    'work',
    { task_id: key, intent: 'x', tenant, data: { version } },
    { messageId: `${tenant}-${key}-${version}` },
  );
const namesOf = ({ runs }: TestHost) =>
  runs.map(({ items: [item] }) => `${item?.tenant}/${item?.task_id}`);

test("a task that waits for an idempotency key held by another tenant does not block its own tenant's next task", async () => {
  const { host, event } = await start({ tenantAtOnce: 1, ...LONG_HOLD });
  await sendUpdate('1', 'a', 0);
  await host.started(1);
  await sendUpdate('1', 'b', 0);
  await event('waiting_for_lease');
  await sendUpdate('2', 'b', 0);
  await host.started(2);
  expect(namesOf(host)).toEqual(['a/1', 'b/2']);
  // Ending `a/1` frees the key for `b/1`, which must still wait because tenant `b` is at its limit.
  host.runs[0]?.end({ kind: 'succeeded' });
  await sendUpdate('3', 'c', 0);
  await host.started(3);
  host.runs[1]?.end({ kind: 'succeeded' });
  await host.started(4);
  expect(namesOf(host)).toEqual(['a/1', 'b/2', 'c/3', 'b/1']);
});

test.each([
  ['at once', { tenantAtOnce: 2 }],
  ['per minute', { tenantPerMinute: 2 }],
])(
  'a tenant limit of two tasks %s counts tasks with the same key separately, even after Task: Complete',
  async (_name, limits) => {
    // Use two consumers, so that the limit has to be enforced in Redis rather than in memory.
    const host = new TestHost(() => undefined);
    await start({ ...limits, queueId: 'q' }, host);
    await start({ ...limits, queueId: 'q' }, host);
    for (const version of [0, 1]) {
      await sendUpdate('k', 't', version);
      await host.started(version + 1);
      await report(world, host.runs[version]?.items[0] as DeliveryItem, { kind: 'complete' });
    }
    await sendUpdate('k', 't', 2);
    await eventually(async () =>
      expect(await world.keys.keys()).toContainEqual(expect.stringMatching(/:tenant-wait:k$/)),
    );
    expect(host.runs).toHaveLength(2);
  },
);

test("a task delayed by a rate limit counts toward its tenant's limit in the minute in which it actually starts", async () => {
  const windowMs = 500;
  await limit.create({ minute: { requests: 1000 } });
  // Block the rate limit for several windows of the per-tenant limit, so that the first task passes the tenant check in
  // one window but starts in a later window.
  await limit.rateLimits.block(RATE_LIMIT, 4 * windowMs);
  const began: number[] = [];
  const host = new TestHost(() => (began.push(performance.now()), { kind: 'succeeded' }));
  const options = {
    tenantPerMinute: 1,
    rateLimit: { name: RATE_LIMIT, use: 'wait_while_blocked' },
  } as const;
  const { event } = await world.consume(options, host, { tenantWindowMs: windowMs } as MoreStart);
  await sendMany('t', 2);
  await event('waiting_for_rate_limit');
  await host.started(2);
  expect(Math.ceil((began[1] ?? 0) - (began[0] ?? 0))).toBeGreaterThanOrEqual(windowMs);
});

test.each(['acme:waiting', 'acme:starts', 'acme%3Astarts'])(
  'the tenant %s shares no limit with the tenant acme',
  async (tenant) => {
    const { host, happened } = await start({ tenantAtOnce: 1, tenantPerMinute: 1 });
    for (const name of new Set([tenant, 'acme', 'acme:starts'])) {
      const count = host.runs.length + 1;
      await send(name, name);
      await host.started(count);
    }
    expect(happened.filter(({ name }) => name === 'unavailable')).toEqual([]);
  },
);
