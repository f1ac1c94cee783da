import { setTimeout as delay } from 'node:timers/promises';

import { connect, type ChannelModel, type ConsumeMessage } from 'amqplib';

import { ensureDelayQueues, publishDelayed, takeDelayed, type Delayed } from './queueDelays';
import { useServers } from '../../../support/engine/world';
import { HOUR_MS } from '../../../../src/base/core/time';
import { deleteVhost } from '../../../support/servers/rabbitMqNode';
import { integrationServers } from '../../../support/servers/integrationServers';

const MAX_MS = 120_000;
const world = useServers();
let connection: ChannelModel;
beforeEach(async () => {
  connection = await connect(world.vhostUrl);
  await ensureDelayQueues(world.vhostUrl, 'work', MAX_MS);
});
afterEach(async () => {
  await connection.close();
});

// The pool would keep the delay queues for priorities, and purge them before every later test.
afterAll(() => deleteVhost(integrationServers().broker, world.vhostUrl));

const errors = (came: readonly Delayed[]) => came.map(({ askedMs, tookMs }) => tookMs - askedMs);

test('messages published together with different delays neither arrive early nor wait behind a longer delay', async () => {
  const delays = Array.from({ length: 200 }, (_, index) => 1000 + index * 20);
  await ensureDelayQueues(world.vhostUrl, 'work', HOUR_MS);
  const taking = takeDelayed(connection, 'work', delays.length);
  await publishDelayed(connection, 'work', [HOUR_MS, ...delays]);
  const late = errors(await taking);
  expect(Math.min(...late)).toBeGreaterThanOrEqual(-60);
});

// RabbitMQ waits three minutes before it retries forwarding an unconfirmed message from a delay queue. If such a
// message blocked the others, this test and the next would time out.
test('retries for a deleted queue go to swarm.undeliverable and do not block retries for other queues', async () => {
  const { plain } = world;
  await ensureDelayQueues(world.vhostUrl, 'doomed', MAX_MS);
  await publishDelayed(connection, 'doomed', Array<number>(80).fill(700));
  await plain.channel.deleteQueue('doomed');
  await publishDelayed(connection, 'work', [1500]);
  await plain.waitForDepth('work', 1);
  await plain.waitForDepth('swarm.undeliverable', 80);
});

test('delayed messages for a full queue do not block delayed messages for other queues', async () => {
  const { plain } = world;
  const limited = { 'x-queue-type': 'quorum', 'x-max-length': 1, 'x-overflow': 'reject-publish' };
  await plain.channel.assertQueue('full', { arguments: limited });
  await ensureDelayQueues(world.vhostUrl, 'full', MAX_MS, { mode: 'use_existing' });
  // Publish enough messages to cause a blockage: a delay queue has at most 32 forwarded messages in flight, and another
  // 32 get through before the target's length limit takes effect.
  await publishDelayed(connection, 'full', Array<number>(120).fill(300));
  await publishDelayed(connection, 'work', [700]);
  await plain.waitForDepth('work', 1);
});

test('a delayed message of normal priority is not starved by high-priority messages with the same delay', async () => {
  await ensureDelayQueues(world.vhostUrl, 'work', MAX_MS, { delays: 'all' });
  const channel = await connection.createChannel();
  const arrival = new Promise<boolean>((resolve) => {
    const take = (message: ConsumeMessage | null) => {
      if (message?.properties.priority !== 9) resolve(false);
    };
    void channel.consume('work', take, { noAck: true });
  });
  await publishDelayed(connection, 'work', [1600]);
  // Keep publishing high-priority messages until the normal message arrives, so that some are always ahead of it.
  while (await Promise.race([arrival, delay(250, true)])) {
    await publishDelayed(connection, 'work', [1600], 9);
  }
});
