import { brokerSchema, redisSchema } from '../../../src/base/domain/settings';
import { closeIdlePublishers } from '../../../src/base/rabbitmq/publisher';
import { closeIdleRedisClients } from '../../../src/base/redis/client';
import { connectPlainBroker } from '../../support/clients/plainRabbitmq';
import { evaluate } from '../../support/servers/rabbitMqConsole';
import { startRabbitMq, type RabbitMq } from '../../support/servers/rabbitMq';
import { startRedis, type RedisServer } from '../../support/servers/redis';
import { startConsumer, TestHost } from '../../support/engine/world';

/** Dedicated servers, because these tests kill them. */
let rabbit: RabbitMq;
let redisServer: RedisServer;
beforeAll(async () => {
  [rabbit, redisServer] = await Promise.all([startRabbitMq(), startRedis({ appendOnly: true })]);
});
afterAll(async () => {
  await closeIdlePublishers();
  await closeIdleRedisClients();
  await rabbit?.stop();
  await redisServer?.stop();
});

const servers = () => ({
  broker: brokerSchema.parse({ hosts: [{ host: '127.0.0.1', port: rabbit.port }] }),
  redis: redisSchema.parse({ kind: 'standalone', host: redisServer.host, port: redisServer.port }),
});
const task = (id: string) => ({ task_id: id, intent: 'x' });

test('a trigger started while RabbitMQ and Redis are down begins consuming once both are back', async () => {
  await rabbit.kill();
  await redisServer.kill();
  const running = await startConsumer(servers(), { queue: 'patient' }, new TestHost(), {
    connect: 'retry_forever',
  });
  await running.event('unavailable');
  await redisServer.start();
  await rabbit.start();
  await running.event('ready');
  const plain = await connectPlainBroker(rabbit.url, rabbit.node);
  await plain.publish('patient', task('a'), { messageId: 'a' });
  expect((await running.settled(1))[0]?.result).toEqual({ kind: 'done' });
  await running.close();
  await plain.close();
});

test("if RabbitMQ closes the connection during the queue declaration, the error includes RabbitMQ's reason", async () => {
  const erlang = (expression: string) => evaluate(rabbit.node.consolePort, expression);
  // Suspend the Erlang supervisor that creates quorum queues, so that the declaration hangs.
  const maker = 'whereis(ra_server_sup_sup)';
  await erlang(`sys:suspend(${maker})`);
  const starting = startConsumer(servers(), { queue: 'slow' }, new TestHost());
  const told = expect(starting).rejects.toThrow(/closed the connection: .*full of work/);
  const asked = `{_, Asked} = process_info(${maker}, message_queue_len), Asked > 0`;
  while ((await erlang(asked)) !== 'true');
  // Close the connections in the background with `spawn`, because waiting here would hang the test. A connection must
  // close its channels first, and the channels are blocked until the `sys:resume` call below.
  const close = 'rabbit_networking:close_connection(Pid, "full of work")';
  await erlang(`[spawn(fun() -> ${close} end) || Pid <- rabbit_networking:connections()]`);
  await erlang(`sys:resume(${maker})`);
  await told;
});

test('a deleted queue is declared again and consumed', async () => {
  const running = await startConsumer(servers(), { queue: 'deleted' }, new TestHost());
  const plain = await connectPlainBroker(rabbit.url, rabbit.node);
  await plain.channel.deleteQueue('deleted');
  const { epoch } = await running.event('ready');
  await running.event('consumer_canceled');
  await running.event('ready', (again) => again.epoch > epoch);
  await plain.publish('deleted', task('a'), { messageId: 'a' });
  expect((await running.settled(1))[0]?.result).toEqual({ kind: 'done' });
  await running.close();
  await plain.close();
});
