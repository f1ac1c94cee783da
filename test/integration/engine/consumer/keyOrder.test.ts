import type { GetMessage } from 'amqplib';

import { ClosedError } from '../../../../src/base/core/errors';
import { SettlementPublisher } from '../../../../src/engine/consumer/settlement/settlementPublisher';
import { HEADER } from '../../../../src/base/domain/names';
import { withRedis, withRedisOf } from '../../../../src/base/redis/client';
import { dispatchAll } from '../../../support/engine/dispatchAll';
import { failure } from '../../../support/engine/failingRuns';
import { eventually } from '../../../support/time/until';
import {
  LONG_HOLD,
  settingsOf,
  useServers,
  type TriggerOptions,
} from '../../../support/engine/world';
import { expireLeases, LONG_LEASE } from '../../../support/engine/leases';
import { backlogsOf, CAPACITY, GatedHost, named, requeuesOf } from './backlogs';
import { controlsOf } from './controls';
import { useKillableProcesses } from './crashes/killableProcess';

/* With one trigger, the updates of a key run in the order in which they were sent. */

const startKillableProcess = useKillableProcesses();
const world = useServers();
const { tasks, updates, inLane, updatesMoved, declare } = backlogsOf(world);
const { retry } = controlsOf(world);

const HOUR_MS = 3_600_000;
const FOR_KEY = { waitsFor: 'key' } as const;
const USUAL = { prefetch: 5, queueId: 'q', drainMs: 0, ...LONG_HOLD };
/** As many deliveries as the trigger takes from the task queue. All updates but the first two then move to a lane. */
const FULL = USUAL.prefetch + CAPACITY;
const EXISTING = { topology: { queue: 'work', mode: 'use_existing' } } as const;

async function start(options: TriggerOptions = {}, host = new GatedHost()) {
  return { ...(await world.consume({ ...USUAL, ...options }, host)), host };
}

const bodyOf = (name: string) => ({ task_id: 'k', intent: 'x', data: { name } });
const overAmqp = (properties: (at: number) => object) => (names: string[]) =>
  Promise.all(names.map((name, at) => world.plain.publish('work', bodyOf(name), properties(at))));
const ordered = (order: (at: number) => unknown) =>
  overAmqp((at) => ({ messageId: `m${at}`, headers: { 'x-send-order': order(at) } }));
const dispatched = (hasRedis: boolean) => (names: string[]) => {
  const to = { kind: 'queue', queue: 'work' } as const;
  const requests = names.map(
    (name) => ({ to, intent: 'x', taskId: 'k', deduplicateBy: 'task_id', data: { name } }) as const,
  );
  return dispatchAll(world.broker, requests, hasRedis ? withRedisOf(world.redis) : undefined);
};
const SENDERS = {
  'plain AMQP': overAmqp(() => ({})),
  'AMQP with timestamps': overAmqp((at) => ({
    messageId: `m${at}`,
    timestamp: Math.floor(Date.now() / 1000),
  })),
  'AMQP with a counter': ordered((at) => at),
  Dispatch: dispatched(true),
  'Dispatch without Redis': dispatched(false),
};
type Sender = keyof typeof SENDERS;

const asideKeys = async () => (await world.keys.keys()).filter((key) => key.includes(':aside:'));

/** Takes the ready messages of a queue, and returns them in reverse order, as redeliveries. */
async function reverse(queue: string, count: number): Promise<void> {
  const { channel } = world.plain;
  await world.plain.waitForDepth(queue, count);
  const taken: (GetMessage | false)[] = [];
  while (taken.length < count) taken.unshift(await channel.get(queue));
  for (const [at, message] of taken.entries()) {
    if (message) channel.nack(message);
    await world.plain.waitForDepth(queue, at + 1);
  }
}

describe('updates keep their order when RabbitMQ returns them in reverse', () => {
  test.each<Sender>(['plain AMQP', 'AMQP with timestamps', 'Dispatch'])(
    'after a clean restart (%s)',
    async (sender) => {
      const first = await start();
      await SENDERS[sender](named('k', 20));
      await first.holds(19, FOR_KEY);
      await first.close();
      first.host.release();
      await reverse('work', 20);
      const { host } = await start({}, new GatedHost().release());
      expect(await host.ran('k', 19)).toEqual(named('k', 19, 1));
    },
  );

  test.each<[Sender, TriggerOptions, number]>([
    ['plain AMQP', {}, FULL - 2],
    ['AMQP with timestamps', {}, FULL - 2],
    ['plain AMQP', { lanes: 2 }, FULL],
  ])(
    'after a clean restart while publishes are blocked (%s, %j)',
    async (sender, options, moves) => {
      let unblock: (error: Error) => void = () => undefined;
      const blocked = new Promise<void>((_resolve, reject) => (unblock = reject));
      const move = jest.spyOn(SettlementPublisher.prototype, 'move').mockReturnValue(blocked);
      const first = await start(options);
      try {
        await SENDERS[sender](named('k', FULL));
        await eventually(() => expect(move.mock.calls.length).toBeGreaterThanOrEqual(moves));
        await first.close();
      } finally {
        move.mockRestore();
        unblock(new ClosedError('closed'));
      }
      const ran = first.host.release().order.length;
      await reverse('work', FULL);
      const { host } = await start(options, new GatedHost().release());
      expect(await host.ran('k', FULL - ran)).toEqual(named('k', FULL - ran, ran));
    },
  );

  test.each<[Sender, TriggerOptions]>([
    ['Dispatch', {}],
    ['Dispatch', { lanes: 2 }],
    ['Dispatch', { conversation: { from: 'data.chat' } }],
    ['Dispatch', EXISTING],
    ['Dispatch without Redis', { prefetch: 1 }],
    ['AMQP with a counter', {}],
  ])('after a crash before any of them reached Redis (%s, %j)', async (sender, options) => {
    await declare();
    await SENDERS[sender](named('k', 20));
    await reverse('work', 20);
    const { host } = await start(options, new GatedHost().release());
    expect(await host.ran('k', 20)).toEqual(named('k', 20));
  });
});

test('updates in the trigger, in a spill lane and on the wire keep their order when the process is killed', async () => {
  const killable = startKillableProcess();
  const settings = settingsOf({ topology: { queue: 'work' }, ...USUAL, ...LONG_LEASE });
  await killable.start({
    id: 'killed',
    hangs: true,
    settings,
    broker: world.broker,
    redis: world.redis,
  });
  await SENDERS.Dispatch(named('k', 100));
  await updatesMoved(98);
  killable.freeze();
  await SENDERS.Dispatch(named('k', 50, 100));
  await expireLeases(world);
  await killable.kill();
  const { host } = await start({}, new GatedHost().release());
  expect(await host.ran('k', 150)).toEqual(named('k', 150));
  expect(await asideKeys()).toEqual([]);
});

test('updates that a crash has doubled in their spill lane run once', async () => {
  const { host, settled } = await start();
  await SENDERS.Dispatch(named('k', 150));
  await updatesMoved(148);
  const moved = await world.plain.drain('work.lane.0');
  expect(moved.length).toBeGreaterThanOrEqual(147);
  await Promise.all(
    [...moved, ...moved].map(({ content, properties }) =>
      world.plain.publish('work.lane.0', content, properties),
    ),
  );
  host.release();
  await settled(150 + moved.length);
  expect(host.order).toEqual(named('k', 150));
});

test.each<Sender>(['Dispatch', 'plain AMQP'])(
  'the delayed copy of an update that failed during a restart does not run after many later updates (%s)',
  async (sender) => {
    const options = { retry: { baseMs: HOUR_MS, capMs: HOUR_MS } };
    const first = await start(options);
    await SENDERS[sender](['k/0']);
    await first.host.started(1);
    await first.close();
    first.host.runs[0]?.end(failure());
    await first.settled(1);
    const requeued = jest.spyOn(SettlementPublisher.prototype, 'publishRequeued');
    const second = await start(options, new GatedHost().release());
    await eventually(() => expect(requeuesOf(second)).toBe(1));
    const [publisher] = requeued.mock.contexts as SettlementPublisher[];
    const [copy] = requeued.mock.calls[0] ?? [];
    requeued.mockRestore();

    await retry('k');
    await SENDERS[sender](named('k', 300, 1));
    await second.settled(302);
    await SENDERS[sender](['k/301']);
    await second.settled(303);
    if (copy) await publisher?.publishRequeued(copy, 100);
    await second.settled(304);
    expect(second.host.order).toEqual(named('k', 302));
  },
);

test('an update that was held for too long keeps its place behind a long queue, even across a restart', async () => {
  const first = await start({ prefetch: 2, holdMs: 400 });
  await updates('k', 2);
  await first.holds(1, FOR_KEY);
  await tasks('other', 20);
  await updates('k', 1, { from: 2 });
  await eventually(() => expect(requeuesOf(first)).toBeGreaterThanOrEqual(1));
  await first.close();
  // Let the update's claim to the next turn expire, as it does after a minute.
  await withRedis(world.redis, ({ client, keys }) =>
    client.hset(keys.task('q', 'k'), 'ahead_until', 0),
  );
  first.host.release();
  const { host } = await start({}, new GatedHost().release());
  expect(await host.ran('k', 2)).toEqual(['k/1', 'k/2']);
});

test('an update does not overtake a retry that is only late because the queue is long', async () => {
  const { host, settled, holds } = await start({ retry: { baseMs: HOUR_MS, capMs: HOUR_MS } });
  await updates('k', 1);
  await host.started(1);
  host.runs[0]?.end(failure());
  await settled(1);
  const [record = ''] = await world.keys.tasks();
  await world.keys.client.hset(record, 'retry_at', Date.now() - HOUR_MS);
  const sentAt = new Date(Date.now() - 2 * HOUR_MS).toISOString();
  await world.publishSigned('work', bodyOf('k/1'), { [HEADER.firstSeen]: sentAt }, 'k/1');
  await holds(1, FOR_KEY);
  expect(host.order).toEqual(['k/0']);
});

test('updates keep their order if the first waits in the spill lane of a tenant and the second has no tenant', async () => {
  const { host, holds } = await start({ tenantAtOnce: 1 });
  await tasks('t', 50);
  await updates('k', 1, { tenant: 't' });
  await inLane(0, 49);
  await updates('k', 1, { from: 1 });
  await holds(1, FOR_KEY);
  expect(await host.release().ran('k', 2)).toEqual(['k/0', 'k/1']);
});

test('updates from senders with and without order numbers keep the order of the queue', async () => {
  await declare();
  const senders = [
    'Dispatch',
    'AMQP with timestamps',
    'Dispatch',
    'plain AMQP',
    'Dispatch',
    'Dispatch',
  ] as const;
  for (const [at, sender] of senders.entries()) await SENDERS[sender]([`k/${at}`]);
  const { host, holds } = await start();
  await holds(5, FOR_KEY);
  expect(await host.release().ran('k', 6)).toEqual(named('k', 6));
});

test('a key does not wait for updates that were purged from their spill lane', async () => {
  const { host } = await start();
  await updates('k', 50);
  await updatesMoved(48);
  const { messageCount: purged } = await world.plain.channel.purgeQueue('work.lane.0');
  expect(purged).toBeGreaterThanOrEqual(47);
  await updates('k', 1, { from: 50 });
  const left = [...named('k', 50 - purged), 'k/50'];
  expect(await host.release().ran('k', left.length)).toEqual(left);
  expect(await asideKeys()).toEqual([]);
});

test('a key does not wait for an update that should have returned from the delay queues long ago', async () => {
  const { host } = await start({}, new GatedHost().release());
  const lost = `${'0'.repeat(15)}:${'0'.repeat(20)} ${Date.now() - HOUR_MS} `;
  await withRedis(world.redis, ({ client, keys }) => client.zadd(keys.setAside('q', 'k'), 0, lost));
  await SENDERS.Dispatch(['k/1']);
  expect(await host.ran('k', 1)).toEqual(['k/1']);
  expect(await asideKeys()).toEqual([]);
});

test.each<[string, TriggerOptions]>([
  ['fair queue', { lanes: 2 }],
  ['task lane', { conversation: { from: 'data.chat' } }],
])(
  'a key does not wait for an update that a crash kept from reaching its idle %s',
  async (_where, options) => {
    const { host } = await start(options, new GatedHost().release());
    // The move is recent enough that its message could still arrive.
    const lost = `${'0'.repeat(15)}:${'0'.repeat(20)} ${Date.now() - 8000} work.lane.0`;
    await withRedis(world.redis, ({ client, keys }) =>
      client.zadd(keys.setAside('q', 'k'), 0, lost),
    );
    await SENDERS['plain AMQP'](['k/1']);
    expect(await host.ran('k', 1)).toEqual(['k/1']);
    expect(await asideKeys()).toEqual([]);
  },
);

test("a conversation's task keeps its rank if a crash interrupts its move", async () => {
  const move = jest
    .spyOn(SettlementPublisher.prototype, 'move')
    .mockRejectedValue(new ClosedError('closed'));
  const options = { conversation: { from: 'data.chat', quietMs: 0 } };
  try {
    const first = await start(options);
    await world.plain.publish('work', { task_id: 'm', intent: 'x', data: { chat: 'c' } });
    await eventually(() => expect(move.mock.calls).toHaveLength(1));
    await first.close();
    await withRedis(world.redis, ({ client, keys }) => client.del(keys.handedBack('q')));
    await start(options);
    await eventually(() => expect(move.mock.calls).toHaveLength(2));
  } finally {
    move.mockRestore();
  }
  const [set = ''] = await asideKeys();
  expect(await world.keys.client.zcard(set)).toBe(1);
});

test('a message whose order number is not a number is dead-lettered with the remedy', async () => {
  await start();
  await ordered(() => 'first')(['k/0']);
  const [deadLetter] = await world.plain.take('work.dead', 1);
  expect(deadLetter?.headers[HEADER.reason]).toBe('invalid_header');
  expect(deadLetter?.headers[HEADER.failure]).toMatch(
    /x-send-order must be a number.*send the Unix time/,
  );
});
