import { EventEmitter } from 'node:events';

import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

import type { BrokerSettings } from '../../../../src/base/domain/settings';
import { BrokerConnection } from '../../../../src/base/rabbitmq/connection';
import { startFaultProxy, type FaultProxy } from '../../../support/network/faultProxy';
import {
  countDropped,
  failingOnceHost,
  publishTasks,
  runsOf,
  runsWithFailures,
} from '../../../support/engine/manyTasks';
import {
  TestHost,
  useServers,
  type Happened,
  type RunningConsumer,
} from '../../../support/engine/world';
import { eventually } from '../../../support/time/until';

const TASKS = 200;

const world = useServers();
let proxies: [FaultProxy, FaultProxy];
beforeEach(async () => {
  const port = world.broker.hosts[0]?.port ?? 0;
  proxies = [await startFaultProxy({ port }), await startFaultProxy({ port })];
});
afterEach(() => Promise.all(proxies.map((proxy) => proxy.stop())));

const task = (id: string) => ({ task_id: id, intent: 'x' });

/** Starts a consumer whose two RabbitMQ hosts are the two fault proxies. */
function consume(more: Partial<BrokerSettings> = {}, host = new TestHost()) {
  const hosts = proxies.map(({ host: name, port }) => ({ host: name, port }));
  const broker = { ...world.broker, hosts, ...more };
  return world.consume({ prefetch: 20, leaseMs: 5000, retry: { baseMs: 500 } }, host, { broker });
}

const count = ({ happened }: RunningConsumer, name: Happened['name']): number =>
  happened.filter((one) => one.name === name).length;

/** Waits for the consumer's next `ready` event, which follows a reconnect. */
async function readyAgain(consumer: RunningConsumer) {
  const known = count(consumer, 'ready');
  await consumer.event('ready', () => count(consumer, 'ready') > known);
}

test('none of 200 tasks is lost or repeated when the RabbitMQ connection is cut three times', async () => {
  const consumer = await consume({}, failingOnceHost(30));
  await publishTasks(world.plain, 'work', TASKS);
  for (const started of [40, 80, 120]) {
    await consumer.host.started(started);
    const again = readyAgain(consumer);
    for (const proxy of proxies) proxy.cut();
    await again;
  }
  expect(await runsOf(consumer, TASKS)).toEqual(runsWithFailures(TASKS));
  // Check that the connection was cut while tasks were in flight: RabbitMQ redelivers such tasks, and the consumer
  // drops them as duplicates.
  expect(countDropped(consumer)).toBeGreaterThan(0);
  await consumer.close();
  await world.plain.waitForDepth('work', 0);
});

test('a half-open connection is detected by its missed heartbeats, and no task runs twice', async () => {
  const heartbeatSeconds = 2;
  const consumer = await consume({ heartbeatSeconds }, new TestHost(() => undefined));
  const { host, event } = consumer;
  await world.plain.publish('work', task('a'), { messageId: 'a' });
  await host.started(1);
  const again = readyAgain(consumer);
  for (const proxy of proxies) proxy.halfOpen();
  expect((await event('unavailable')).error).toMatch(/heartbeat/i);
  for (const proxy of proxies) await proxy.open();
  await again;
  // Once RabbitMQ also detects the dead connection, it redelivers task "a", whose original run is still in progress.
  await world.plain.publish('work', task('b'), { messageId: 'b' });
  await host.started(2);
  await event('waiting_for_lease', ({ key }) => key === 'a');
  host.runs.forEach(({ end }) => end({ kind: 'succeeded' }));
  await event('settled', ({ result }) => result.kind === 'dropped');
  expect(host.runs).toHaveLength(2);
});

test('a consumer fails over to the second host, and back to the first when the second goes down', async () => {
  const [first, second] = proxies;
  const consumer = await consume();
  expect(first.connections()).toBe(1);
  for (const [round, down, other] of [
    [1, first, second],
    [2, second, first],
  ] as const) {
    const again = readyAgain(consumer);
    await other.open();
    await down.close();
    down.cut();
    await again;
    expect(other.connections()).toBeGreaterThan(0);
    await world.plain.publish('work', task(`t${round}`));
    await consumer.settled(round);
  }
});

test('the reconnect delay stays short after many failed attempts', async () => {
  const consumer = await consume();
  // amqplib announces each delay on an emitter that the connection keeps to itself.
  const emit = jest.spyOn(EventEmitter.prototype, 'emit');
  for (const proxy of proxies) {
    await proxy.close();
    proxy.cut();
  }
  const delays = () =>
    emit.mock.calls
      .filter(([name]) => name === 'reconnect-scheduled')
      .map((call) => (call[1] as { delay: number }).delay);
  // Without the cap, the seventh delay would be 6.4 s.
  await eventually(() => expect(delays().length).toBeGreaterThanOrEqual(7));
  expect(Math.max(...delays())).toBeLessThanOrEqual(2000);
  const again = readyAgain(consumer);
  for (const proxy of proxies) await proxy.open();
  await again;
});

test('the process does not crash if a connection is closed while opening and its socket is then reset', async () => {
  const { host, port } = world.broker.hosts[0] as BrokerSettings['hosts'][number];
  // The AMQP class and method IDs of Connection.Close. The proxy below resets the socket when it sees them.
  const close = Buffer.from([0, 10, 0, 50]);
  const server = createServer((client) => {
    const broker = connect(port, host).on('error', () => undefined);
    broker.pipe(client).on('close', () => broker.destroy());
    client.on('data', (bytes) => {
      if (bytes.includes(close)) client.resetAndDestroy();
      else broker.write(bytes);
    });
  }).listen(0, host);
  await once(server, 'listening');
  const hosts = [{ host, port: (server.address() as AddressInfo).port }];
  const connection = await BrokerConnection.open({ ...world.broker, hosts }, 'x', 'retry_forever');
  const [client] = (await once(server, 'connection')) as [Socket];
  const ended = once(client, 'close');
  await connection.close();
  await ended;
  server.close();
  await once(server, 'close');
});

test('the heartbeat interval is two thirds of the setting, because amqplib needs up to three intervals to detect a loss', async () => {
  const connection = await BrokerConnection.open(
    { ...world.broker, heartbeatSeconds: 12 },
    'test',
    'fail_fast',
  );
  const { heartbeat } = connection.live?.connection as unknown as { heartbeat: number };
  await connection.close();
  expect(heartbeat).toBe(8);
});
