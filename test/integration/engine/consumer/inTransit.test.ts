import { setImmediate } from 'node:timers/promises';

import type { Channel, GetMessage } from 'amqplib';

import type { Delivery } from '../../../../src/base/domain/message';
import { BrokerConnection } from '../../../../src/base/rabbitmq/connection';
import { ConsumerChannel } from '../../../../src/base/rabbitmq/consumerChannel';
import { eventually } from '../../../support/time/until';
import {
  LONG_HOLD,
  useServers,
  type RunningConsumer,
  type TriggerOptions,
} from '../../../support/engine/world';
import { backlogsOf, GatedHost, named } from './backlogs';
import { controlsOf } from './controls';

/*
 * A quorum queue takes back the messages that are in transit to a cancelled consumer, and flags them as redelivered.
 * They must not overtake the tasks that were sent before them.
 */

const world = useServers();
const { tasks, updates, unacked } = backlogsOf(world);
const { pause, resume } = controlsOf(world);
afterEach(() => jest.restoreAllMocks());

const USUAL = { prefetch: 8, queueId: 'q', drainMs: 0, ...LONG_HOLD };
const EXISTING = { topology: { queue: 'work', mode: 'use_existing' } } as const;
const QUORUM = { 'x-queue-type': 'quorum', 'x-delivery-limit': 20 };
const CONVERSATIONS = { conversation: { from: 'data.chat', quietMs: 100 } };

const update = (name: string) => ({ task_id: 'a', intent: 'x', data: { name } });
const tenantTask = (name: string) => ({ ...update(name), task_id: name, tenant: 'a' });

/** Publishes on the consumer's own channel, so that RabbitMQ gets the messages just before the next cancellation. */
function sendWhileCanceling(bodies: object[]): void {
  const prototype = Object.getPrototypeOf(Object.getPrototypeOf(world.plain.channel)) as Channel;
  const spy = jest.spyOn(prototype, 'cancel');
  spy.mockImplementation(function (this: Channel, tag) {
    spy.mockRestore();
    for (const body of bodies) this.sendToQueue('work', Buffer.from(JSON.stringify(body)));
    return this.cancel(tag);
  });
}

/** Waits until a task runs, and the trigger has taken all other messages from the task queue. */
async function untilCaughtUp(host: GatedHost, runs: number): Promise<void> {
  await host.started(runs);
  await world.plain.waitForDepth('work', 0);
}

/** Stops the trigger, lets its running task succeed, and lets the queue continue. */
type Interruption = (
  trigger: RunningConsumer,
  host: GatedHost,
  options: TriggerOptions,
) => Promise<RunningConsumer>;

const endRun = async (host: GatedHost) => {
  host.runs.at(-1)?.end({ kind: 'succeeded' });
  await eventually(async () => expect(await unacked()).toBe(0));
};

describe.each<[string, Interruption]>([
  [
    'a pause',
    async (trigger, host) => {
      await pause();
      await endRun(host);
      await resume();
      return trigger;
    },
  ],
  [
    'a clean restart',
    async (trigger, host, options) => {
      await trigger.close();
      await endRun(host);
      return await world.consume({ ...USUAL, ...options }, host);
    },
  ],
])('messages that are in transit at %s', (_name, interrupt) => {
  test.each<[string, number, TriggerOptions, object | undefined]>([
    ['updates in memory', 4, {}, undefined],
    ['updates in a spill lane', 50, {}, undefined],
    ['updates in a fair queue', 4, { lanes: 2 }, undefined],
    ['updates in a task lane', 4, CONVERSATIONS, undefined],
    ['updates from an existing queue', 4, EXISTING, QUORUM],
    [
      'updates from a queue with a single active consumer',
      4,
      EXISTING,
      { ...QUORUM, 'x-single-active-consumer': true },
    ],
    ["a tenant's tasks in memory", 4, { tenantAtOnce: 1 }, undefined],
    ["a tenant's tasks in a spill lane", 50, { tenantAtOnce: 1 }, undefined],
    ["a tenant's tasks in a fair queue", 50, { tenantAtOnce: 1, lanes: 2 }, undefined],
  ])('stay behind %s', async (_what, count, options, queueArguments) => {
    if (queueArguments) await world.plain.declare('work', { ...queueArguments });
    const [publish, bodyOf] = options.tenantAtOnce ? [tasks, tenantTask] : [updates, update];
    const host = new GatedHost();
    let trigger = await world.consume({ ...USUAL, ...options }, host);
    const sent = await publish('a', count);
    // In the second round, the consumer has received only returned messages. In the fourth, it may have received none.
    for (const [round, late] of [2, 2, 0, 2].entries()) {
      await untilCaughtUp(host, round + 1);
      const names = named('a', late, sent.length);
      sendWhileCanceling(names.map(bodyOf));
      sent.push(...names);
      trigger = await interrupt(trigger, host, options);
    }
    expect(await host.release().ran('a', sent.length)).toEqual(sent);
  });

  test('all run if they have no IDs and the contents A, B, A', async () => {
    const host = new GatedHost().release();
    const trigger = await world.consume(USUAL, host);
    const names = ['a/0', 'a/1', 'a/0', 'a/2'];
    sendWhileCanceling(names.map(update));
    await interrupt(trigger, host, {});
    await eventually(() => expect(host.order).toContain('a/2'));
    expect(host.order).toEqual(names);
  });
});

test.each<[string, number]>([
  ['an idle queue', 0],
  ['a queue whose first consumer is full', 8],
])('lowering the prefetch keeps the order of %s', async (_what, before) => {
  await world.plain.declare('work', QUORUM);
  const connection = await BrokerConnection.open(world.broker, 'consume', 'fail_fast');
  const received: Delivery[] = [];
  let acks = false;
  const channel: ConsumerChannel = await ConsumerChannel.start(await connection.whenUp(), {
    queue: 'work',
    prefetch: 8,
    consumerTimeoutMs: undefined,
    onDelivery(delivery) {
      received.push(delivery);
      if (acks) channel.ack(delivery.tag);
    },
    onCanceled: () => undefined,
    onLost: () => undefined,
  });
  try {
    const sent: string[] = [];
    const arrival = () => eventually(() => expect(received).toHaveLength(sent.length));
    for (let round = 0; round < 8; round += 1) {
      acks = false;
      await channel.resize(16);
      sent.push(...(await updates('a', before, { from: sent.length })));
      await arrival();
      const names = named('a', 40, sent.length);
      sent.push(...names);
      sendWhileCanceling(names.map(update));
      const resized = channel.resize(8);
      await setImmediate();
      acks = true;
      for (const { tag } of received) channel.ack(tag);
      await resized;
      await arrival();
    }
    expect(received.map(({ body }) => /a\/\d+/.exec(String(body))?.[0])).toEqual(sent);
  } finally {
    await connection.close();
  }
});

test.each<[string, TriggerOptions]>([
  ['fair queue', { lanes: 2 }],
  ['task lane', CONVERSATIONS],
])('an update that a crash has returned stays behind those in its %s', async (_what, options) => {
  const host = new GatedHost();
  const first = await world.consume({ ...USUAL, ...options }, host);
  await updates('a', 5);
  await first.holds(4, { waitsFor: 'key' });
  await first.close();
  await endRun(host);
  await updates('a', 1, { from: 5 });
  world.plain.channel.nack((await world.plain.channel.get('work')) as GetMessage);
  await world.plain.waitForDepth('work', 1);
  await world.consume({ ...USUAL, ...options }, host.release());
  expect(await host.ran('a', 6)).toEqual(named('a', 6));
});

test('messages in transit to a trigger with lanes return without waiting for its running tasks', async () => {
  const host = new GatedHost();
  const trigger = await world.consume({ ...USUAL, lanes: 2, drainMs: 600_000 }, host);
  await updates('a', 1);
  await host.started(1);
  await world.plain.waitForUnacked('work', 0);
  sendWhileCanceling(named('a', 2, 1).map(update));
  const closed = trigger.close();
  await eventually(async () =>
    expect(await world.keys.keys()).toContainEqual(expect.stringMatching('handed-back')),
  );
  await world.plain.waitForDepth('work', 2);
  expect(await world.plain.unacked('work')).toBe(0);
  host.release();
  await closed;
});
