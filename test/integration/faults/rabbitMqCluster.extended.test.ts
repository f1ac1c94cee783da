import { checkBroker } from '../../../src/base/rabbitmq/check';
import { closeIdlePublishers } from '../../../src/base/rabbitmq/publisher';
import { brokerSchema } from '../../../src/base/domain/settings';
import { closeIdleRedisClients, withRedis } from '../../../src/base/redis/client';
import { registeredQueues } from '../../../src/engine/queues/queues';
import { dispatchAll } from '../../support/engine/dispatchAll';
import { integrationServers, integrationRedis } from '../../support/servers/integrationServers';
import { connectPlainBroker } from '../../support/clients/plainRabbitmq';
import { connectPlainRedisAt, type AnyPlainRedis } from '../../support/clients/plainRedis';
import type { RabbitMq } from '../../support/servers/rabbitMq';
import { startRabbitMqCluster, type RabbitMqCluster } from '../../support/servers/rabbitMqCluster';
import { startConsumer, type RunningConsumer } from '../../support/engine/world';
import {
  failingOnceHost,
  publishTasks,
  runsOf,
  runsWithFailures,
} from '../../support/engine/manyTasks';
import { eventually } from '../../support/time/until';

/** The number of tasks to publish at once. At 100 ms per task and a prefetch of 10, they take four seconds. */
const TASKS = 400;
const RUN_MS = 100;

let cluster: RabbitMqCluster;
let keys: AnyPlainRedis;
beforeAll(async () => {
  // During a partition, a message can be lost between two delay queues. RabbitMQ resends it after this timeout,
  // shortened here from the default of 180,000 ms.
  const settings = { dead_letter_worker_publisher_confirm_timeout: 2000 };
  cluster = await startRabbitMqCluster({ settings });
  keys = await connectPlainRedisAt(integrationServers().redis);
});
afterAll(async () => {
  await closeIdlePublishers();
  await closeIdleRedisClients();
  await keys?.close();
  await cluster?.stop();
});

const at = (port: number) => ({ host: '127.0.0.1', port });

/** Starts a consumer that connects to the first of `nodes`, and fails over to the others. */
async function consume(queue: string, nodes: readonly RabbitMq[]): Promise<RunningConsumer> {
  const hosts = nodes.map(({ port }) => at(port));
  return await startConsumer(
    { broker: brokerSchema.parse({ hosts }), redis: integrationRedis(keys.prefix) },
    { queue, prefetch: 10, leaseMs: 5000, retry: { baseMs: 2000 } },
    failingOnceHost(RUN_MS),
  );
}

/**
 * Polls the node `asked` until it reports one of `nodes` as the queue leader. A leader change takes a moment to reach
 * every node.
 */
const untilLedBy = (queue: string, nodes: readonly RabbitMq[], asked: RabbitMq) =>
  eventually(async () => {
    const leader = await cluster.leaderOf(queue, asked).catch(() => undefined);
    expect(leader).toBeDefined();
    expect(nodes).toContain(leader);
  });

/**
 * Waits until the consumer loses its connection and then runs a task again. The caller must publish more tasks after
 * the failure, because the queue may be empty by then.
 */
async function consumingAgain({ event, host }: RunningConsumer): Promise<void> {
  const { epoch } = await event('ready');
  await event('unavailable', ({ server }) => server === 'rabbitmq');
  await event('ready', (again) => again.epoch > epoch);
  await host.started(host.runs.length + 1);
}

/** Asserts that every task ran once, plus one retry if it was meant to fail, and that no message is left. */
async function expectEachOnce(running: RunningConsumer, queue: string, count: number) {
  expect(await runsOf(running, count)).toEqual(runsWithFailures(count));
  await running.close();
  // Acks can be lost when a RabbitMQ node fails, and their messages are then redelivered, sometimes late. Start a new
  // consumer to check that it drops them as duplicates.
  const [{ url, node }] = cluster.members;
  const next = await consume(queue, cluster.members);
  const plain = await connectPlainBroker(url, node);
  await plain.waitForDepth(queue, 0);
  await plain.waitForUnacked(queue, 0);
  await next.close();
  expect(next.host.runs).toEqual([]);
  expect((await plain.depth(`${queue}.dead`)).ready).toBe(0);
  await plain.close();
}

test("no task is lost or repeated when the consumer's RabbitMQ node is killed", async () => {
  const [leader, second, third] = cluster.members;
  const running = await consume('led', [leader, second, third]);
  await untilLedBy('led', [leader], second);
  const plain = await connectPlainBroker(second.url, second.node);
  await publishTasks(plain, 'led', TASKS);
  await running.host.started(60);
  const again = consumingAgain(running);
  await leader.kill();
  await untilLedBy('led', [second, third], second);
  await publishTasks(plain, 'led', 100, TASKS);
  await again;
  await leader.start();
  await plain.close();
  await expectEachOnce(running, 'led', TASKS + 100);
});

const KHEPRI =
  'erlang:function_exported(rabbit_khepri, is_enabled, 0) andalso rabbit_khepri:is_enabled().';
const hasKhepri = async ({ ctl }: RabbitMq) => (await ctl('eval', KHEPRI)).trim() === 'true';

test("no task is lost or repeated when the consumer's RabbitMQ node is temporarily partitioned from the cluster", async () => {
  const [leader, follower, third] = cluster.members;
  // Declare the queue through `leader`, because the node that declares a queue becomes its leader.
  await (await consume('parted', [leader])).close();
  const running = await consume('parted', [follower, third, leader]);
  await untilLedBy('parted', [leader], third);
  const plain = await connectPlainBroker(leader.url, leader.node);
  await publishTasks(plain, 'parted', TASKS);
  await running.host.started(60);
  // With the Khepri metadata store (the default for new clusters since 4.2), an isolated node keeps running, so its
  // consumer stays connected.
  const goesOn = await hasKhepri(leader);
  const again = goesOn ? undefined : consumingAgain(running);
  const isolation = await cluster.isolate(follower);
  await publishTasks(plain, 'parted', 100, TASKS);
  await again;
  expect(await isolation.serves()).toBe(goesOn);
  await isolation.heal();
  expect(await isolation.serves()).toBe(true);
  await publishTasks(plain, 'parted', 100, TASKS + 100);
  await plain.close();
  await expectEachOnce(running, 'parted', TASKS + 200);
});

/**
 * Asserts that a queue is registered under one ID, whichever node a consumer connects to. Each node of an unnamed
 * cluster reports a different cluster name, which must not change the identity of a task.
 */
async function expectOneQueueId(queue: string, other: RabbitMq) {
  await (await consume(queue, [other, ...cluster.members.filter((one) => one !== other)])).close();
  const found = await Promise.all(
    cluster.members.map(({ port }) => checkBroker(brokerSchema.parse({ hosts: [at(port)] }))),
  );
  expect(new Set(found.map((one) => one.cluster)).size).toBe(3);
  const queues = await withRedis(integrationRedis(keys.prefix), registeredQueues);
  expect(queues.filter((one) => one.queue === queue)).toHaveLength(1);
}

test('no task is lost or repeated when the RabbitMQ node used by the consumer and producer is drained and revived', async () => {
  const [drained, second, third] = cluster.members;
  const running = await consume('drained', [drained, second, third]);
  await untilLedBy('drained', [drained], second);
  await expectOneQueueId('drained', second);
  const dispatchTo = async (first: number) => {
    const hosts = [drained, second, third].map(({ port }) => at(port));
    const tasks = Array.from({ length: TASKS }, (_, index) => ({
      to: { kind: 'queue' as const, queue: 'drained' },
      intent: 'x',
      taskId: `t${first + index}`,
    }));
    const results = await dispatchAll(brokerSchema.parse({ hosts }), tasks);
    expect(results.filter(({ ok }) => !ok)).toEqual([]);
  };
  await dispatchTo(0);
  await running.host.started(60);
  const again = consumingAgain(running);
  await drained.drain();
  await untilLedBy('drained', [second, third], second);
  await dispatchTo(TASKS);
  await again;
  await drained.revive();
  await dispatchTo(2 * TASKS);
  await expectEachOnce(running, 'drained', 3 * TASKS);
});
