import { setTimeout as delay } from 'node:timers/promises';

import { fairQueueForTenant } from '../../../../src/engine/consumer/session/fairQueues';
import type { ConsumerOptions } from '../../../../src/base/domain/settings';
import type { DeliveryItem } from '../../../../src/base/domain/host';
import type { RunEnd } from '../../../../src/base/domain/outcome';
import { failure, SOON } from '../../../support/engine/failingRuns';
import { TestHost, useServers } from '../../../support/engine/world';

const world = useServers();

const LANES = 4;
/** One tenant name per fair queue: `TENANTS[i]` is routed to queue `i`. */
const TENANTS = Array.from({ length: LANES }, (_, lane) => {
  for (let n = 0; ; n += 1)
    if (fairQueueForTenant(`tenant-${n}`, LANES) === lane) return `tenant-${n}`;
});
const [LARGE, SMALL] = TENANTS as [string, string];

const send = (id: string, tenant?: string, more: object = {}, priority?: number) =>
  world.plain.publish(
    'work',
    { task_id: id, intent: 'x', tenant, ...more },
    { messageId: id, priority },
  );
const sendMany = (tenant: string, count: number, more: object = {}, priority?: number) =>
  Promise.all(
    Array.from({ length: count }, (_, n) => send(`${tenant}/${n}`, tenant, more, priority)),
  );

/** A mock host that records the order of its runs. Runs block until `open` is called. */
class OrderedHost extends TestHost {
  readonly ran: string[] = [];
  open: () => void = () => undefined;
  private readonly opened = new Promise<void>((resolve) => (this.open = resolve));
  /** How long each run takes, ms. */
  runMs = 0;
  /** The ID of a task whose first run should fail. */
  failing = '';

  override async start([item]: readonly DeliveryItem[]): Promise<RunEnd> {
    const id = item?.task_id ?? '';
    await this.opened;
    if (this.runMs > 0) await delay(this.runMs);
    const isRepeated = this.ran.includes(id);
    this.ran.push(id);
    return id === this.failing && !isRepeated ? failure() : { kind: 'succeeded' };
  }
}

/**
 * Blocks the consumer with one task while `fill` publishes more, so that all are queued before the consumer picks the
 * next.
 */
async function filled(
  fill: () => Promise<unknown>,
  options: Partial<ConsumerOptions> = {},
  host = new OrderedHost(),
) {
  const settings = { prefetch: 1, lanes: LANES, ...options };
  const { settled, event, holds } = await world.consume(settings, host);
  await send('first');
  await holds(1, { stage: 'running' });
  await fill();
  const { broker } = await event('ready');
  // Wait until the tasks have moved from the main queue to the fair queues, which separate tenants and, before RabbitMQ
  // 4, also priorities.
  if (settings.lanes > 0 || Number(broker.split('.')[0]) < 4) {
    await world.plain.waitForDepth('work', 0);
    await world.plain.waitForUnacked('work', 0);
  }
  host.open();
  return { host, settled };
}

/** Returns how many of the large tenant's tasks ran before the task `id`. */
const largeBefore = ({ ran }: OrderedHost, id: string) =>
  ran.slice(0, ran.indexOf(id)).filter((one) => one.startsWith(LARGE)).length;

// `__proto__` checks that a tenant name cannot collide with a property that every object inherits.
test.each([LARGE, '__proto__'])(
  'a large backlog from a tenant named "%s" does not starve a tenant with few tasks',
  async (large) => {
    const small = fairQueueForTenant(large, LANES) === 1 ? LARGE : SMALL;
    const { host, settled } = await filled(async () => {
      await sendMany(large, 40);
      await sendMany(small, 5);
    });
    await settled(46);
    expect(host.ran.lastIndexOf(`${small}/4`)).toBeLessThanOrEqual(13);
    expect(new Set(host.ran).size).toBe(46);
  },
);

test('fair queues share capacity between tenants by estimated tokens, not by task count', async () => {
  const { host, settled } = await filled(async () => {
    await sendMany(LARGE, 20, { estimate: { input_tokens: 4000 } });
    await sendMany(SMALL, 20, { estimate: { input_tokens: 500, output_tokens: 500 } });
  });
  await settled(41);
  // The large tenant's tasks have four times as many tokens, so about 4 of them run per 16 small tasks.
  const large = largeBefore(host, `${SMALL}/15`);
  expect(large).toBeGreaterThanOrEqual(3);
  expect(large).toBeLessThanOrEqual(5);
});

test('a tenant with weight 3 runs about three times as many tasks as a tenant with weight 1', async () => {
  const fill = async () => {
    await sendMany(LARGE, 30);
    await sendMany(SMALL, 30);
  };
  const { host, settled } = await filled(fill, { weights: { [LARGE]: 3 } });
  await settled(61);
  const large = largeBefore(host, `${SMALL}/8`);
  expect(large).toBeGreaterThanOrEqual(21);
  expect(large).toBeLessThanOrEqual(28);
});

test('a single tenant may use the whole Prefetch', async () => {
  const host = new TestHost(() => undefined);
  await world.consume({ lanes: LANES, prefetch: 8 }, host);
  await sendMany(LARGE, 12);
  await host.started(8);
  await world.plain.waitForDepth('work.lane.0', 4);
  expect(host.runs).toHaveLength(8);
  for (const run of host.runs.slice(0, 4)) run.end({ kind: 'succeeded' });
  await host.started(12);
});

test('with fair queues, failed tasks are retried and invalid messages are dead-lettered', async () => {
  const failed = new Set<string>();
  const host = new TestHost(([{ task_id: id } = { task_id: '' }]) => {
    if (failed.has(id)) return { kind: 'succeeded' };
    failed.add(id);
    return failure();
  });
  const { settled } = await world.consume({ lanes: LANES, retry: SOON }, host);
  await send('a', LARGE);
  await send('b', SMALL);
  await world.plain.publish('work', 'no json');
  const kinds = (await settled(5)).map(({ result }) => result.kind);
  expect(kinds.sort()).toEqual(['dead_lettered', 'done', 'done', 'retried', 'retried']);
  const [deadLetter] = await world.plain.take('work.dead', 1);
  expect(deadLetter?.headers['x-swarm-reason']).toBe('not_json');
});

test('a task that a crash left in both the main queue and its fair queue runs once', async () => {
  const { host, settled } = await world.consume({ lanes: LANES });
  const task = { task_id: 'twice', intent: 'x', tenant: LARGE };
  for (const queue of ['work.lane.0', 'work']) {
    await world.plain.publish(queue, task, { messageId: 'm' });
  }
  const results = (await settled(2)).map(({ result }) => result);
  expect(results).toContainEqual({ kind: 'done' });
  expect(results).toContainEqual({ kind: 'dropped', state: 'done' });
  expect(host.runs).toHaveLength(1);
});

test.each([0, 2])(
  'when the number of fair queues is reduced to %i, the removed queues are drained',
  async (lanes) => {
    const options = { prefetch: 1, lanes: LANES, drainMs: 0 };
    const first = await world.consume(options, new TestHost(() => undefined));
    for (const tenant of TENANTS) await sendMany(tenant, 3);
    await first.host.started(1);
    await world.plain.waitForUnacked('work', 0);
    await first.close();
    first.host.runs[0]?.end({ kind: 'succeeded' });
    const host = new OrderedHost();
    host.open();
    const { settled } = await world.consume({ lanes }, host);
    await settled(12);
    // 11 of the 12 tasks run here, because the first consumer already ran one.
    expect(new Set(host.ran).size).toBe(11);
    for (let lane = lanes; lane < LANES; lane += 1) {
      expect(await world.plain.depth(`work.lane.${lane}`)).toMatchObject({ ready: 0 });
    }
  },
);

test('with Topology set to Verify Only, a trigger still works after unused fair queues are deleted', async () => {
  await (await world.consume({ lanes: LANES })).close();
  for (const lane of [2, 3]) await world.plain.channel.deleteQueue(`work.lane.${lane}`);
  const topology = { queue: 'work', mode: 'verify' as const };
  const { settled } = await world.consume({ lanes: 2, topology });
  await send('a', LARGE);
  await settled(1);
});

test("a task that another process adds to an empty fair queue runs before other tenants' backlogs are drained", async () => {
  // Make each run take 50 ms. An empty fair queue is polled once a second, so about 20 runs pass between polls.
  const slow = Object.assign(new OrderedHost(), { runMs: 50 });
  const { host, settled } = await filled(() => sendMany(LARGE, 80), {}, slow);
  const task = { task_id: 'theirs', intent: 'x', tenant: SMALL };
  await world.plain.publish('work.lane.1', task, { messageId: 'theirs' });
  await settled(82);
  expect(host.ran.indexOf('theirs')).toBeLessThan(60);
});

test('after a fair queue is deleted, the trigger reopens its channels without leaving a duplicate consumer', async () => {
  const { event, settled } = await world.consume({ lanes: 2 });
  let { epoch } = await event('ready');
  for (const losses of [1, 2]) {
    await world.plain.channel.deleteQueue('work.lane.1');
    const last = epoch;
    ({ epoch } = await event('ready', (ready) => ready.epoch > last));
    await world.plain.waitForConsumers('work', 1);
    await send(`after ${losses}`);
    await settled(losses);
  }
});

describe('with priorities', () => {
  const URGENT = 9;

  test.each([0, 2])(
    'urgent tasks are preferred without starving normal tasks (%i fair queues)',
    async (lanes) => {
      const fill = async () => {
        await sendMany('usual', 30);
        await sendMany('urgent', 10, {}, URGENT);
      };
      const { host, settled } = await filled(fill, { priorities: true, lanes });
      await settled(41);
      const before = host.ran.slice(
        0,
        host.ran.findLastIndex((id) => id.startsWith('urgent')),
      );
      const overtaken = before.filter((id) => id.startsWith('usual')).length;
      // Expect about one normal task per two urgent tasks. In FIFO order, all thirty normal tasks would run first.
      expect(overtaken).toBeGreaterThanOrEqual(2);
      expect(overtaken).toBeLessThanOrEqual(8);
      expect(new Set(host.ran).size).toBe(41);
    },
  );

  test('the retry of an urgent task is urgent too', async () => {
    const fill = async () => {
      await sendMany('usual', 300);
      await send('urgent', undefined, {}, URGENT);
    };
    const options = { priorities: true, lanes: 0, retry: { baseMs: 100, capMs: 100 } };
    // The 300 normal tasks take three seconds, so the retry arrives while many of them are still queued.
    const failing = Object.assign(new OrderedHost(), { failing: 'urgent', runMs: 10 });
    const { host, settled } = await filled(fill, options, failing);
    await settled(303);
    expect(host.ran.filter((id) => id === 'urgent')).toHaveLength(2);
    expect(host.ran.at(-1)).toMatch(/^usual/);
  });
});
