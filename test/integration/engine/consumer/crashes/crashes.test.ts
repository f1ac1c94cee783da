import { redisSchema } from '../../../../../src/base/domain/settings';
import { RedisClient } from '../../../../../src/base/redis/client';
import { integrationCtl, integrationServers } from '../../../../support/servers/integrationServers';
import { deleteVhost, newVhost } from '../../../../support/servers/rabbitMqNode';
import { startRedis, type RedisServer } from '../../../../support/servers/redis';
import { eventually } from '../../../../support/time/until';
import { newWorld, type RunningConsumer, type World } from '../../../../support/engine/world';
import { CASES, type CrashCase } from './cases';
import { CrashedTask, DEAD_QUEUE, PARENTS } from './crashedTask';
import { crashPointsOf } from './crashPoint';
import { startKillableProcess } from './killableProcess';

/*
 * Crashes a consumer at every step of each delivery path in `cases.ts`. Proxies block its traffic at the chosen step,
 * its process is killed, and another consumer takes over. The last two tests check the state that all the crashes leave
 * behind, so they cannot run alone.
 */

let world: World;
/** A standalone Redis server, because each proxy forwards to a single port. */
let redisServer: RedisServer;
let redis: RedisClient;
/** The consumer that receives the join tasks of all groups. */
let parents: RunningConsumer;
const crashed: CrashedTask[] = [];
/** The process for the next case. It boots while the current case runs, to save time. */
let next = startKillableProcess();

beforeAll(async () => {
  redisServer = await startRedis();
  const { host, port } = redisServer;
  // Use a new virtual host: the last test counts every message, and a reused virtual host could receive a delayed retry
  // from another test file.
  const { broker } = integrationServers();
  const url = await newVhost(broker);
  const vhost = { url, giveBack: () => deleteVhost(broker, url) };
  world = await newWorld({ kind: 'standalone', host, port }, vhost);
  redis = await RedisClient.open(redisSchema.parse(world.redis), 'fail_fast');
  parents = await world.consume({ queue: PARENTS, queueId: PARENTS });
});

afterAll(async () => {
  await next.kill();
  redis?.close();
  await world?.end();
  await redisServer?.stop();
});

/**
 * Runs several tasks in one process, and blocks each task at a different step. Then kills the process, so that new
 * consumers have to finish the tasks.
 */
async function crash(given: CrashCase): Promise<CrashedTask[]> {
  const killable = next;
  next = startKillableProcess();
  const tasks = crashPointsOf(given.steps).map(
    (steps) => new CrashedTask(given, steps, world, redis),
  );
  crashed.push(...tasks);
  await Promise.all(tasks.map((task) => task.runUntilCrash(killable)));
  await killable.kill();
  for (const task of tasks) task.cut();
  await Promise.all(tasks.map((task) => task.takeOver()));
  return tasks;
}

test.each(CASES.map((given) => [given.name, given] as const))(
  'a consumer can crash at any step without losing its task or repeating a finished attempt (the task is %s)',
  async (_name, given) => {
    for (const { steps, point, successor } of await crash(given)) {
      expect(point.steps).toEqual(given.steps.slice(0, steps));
      const attempts = successor?.host.runs.map(({ items }) => items[0]?.swarm.attempt);
      if (point.steps.includes('finishTasks')) expect(attempts).toEqual([]);
      if (point.steps.includes('scheduleRetry')) expect(attempts).not.toContain(1);
      if (!given.settings?.conversation) continue;
      for (const { items } of successor?.host.runs ?? []) {
        expect(items[0]?.data).toHaveProperty('messages.length', 1);
      }
    }
  },
);

test("a crash during a group's last child task still yields one join task, which counts that child once", async () => {
  const children = crashed.filter(({ given }) => given.isChild);
  await parents.settled(children.length);
  const joins = parents.host.runs.flatMap(({ items }) => items);
  const groups = joins.map(({ data }) => (data as { group: Record<string, unknown> }).group);
  expect(children.length).toBeGreaterThan(10);
  expect(groups.map(({ id }) => id).sort()).toEqual(children.map(({ queue }) => queue).sort());
  for (const { queue, given } of children) {
    const group = groups.find(({ id }) => id === queue);
    expect(group).toMatchObject({ closed_by: 'all', [given.state]: 1 });
  }
});

test('after all crashes each dead-lettered task has one dead letter, and no other message is left', async () => {
  const vhost = decodeURIComponent(new URL(world.vhostUrl).pathname.slice(1));
  // Query the quorum queues directly, because RabbitMQ's statistics lag by several seconds.
  const left = () =>
    integrationCtl(
      'eval',
      `CountOf = fun
        (rabbit_quorum_queue, Queue) ->
          {ok, Seen, _} = ra:consistent_query(amqqueue:get_pid(Queue), fun rabbit_fifo:overview/1),
          maps:get(num_messages, Seen);
        (_, Queue) -> proplists:get_value(messages, rabbit_amqqueue:info(Queue, [messages]))
      end,
      [{Name, Count} || Queue <- rabbit_amqqueue:list(<<"${vhost}">>),
        {resource, _, queue, Name} <- [amqqueue:get_name(Queue)],
        Count <- [CountOf(amqqueue:get_type(Queue), Queue)],
        Count > 0, Name =/= <<"${DEAD_QUEUE}">>].`,
    );
  // Requeued messages return within 30 s.
  await eventually(async () => expect(await left()).toBe('[]'));
  const ids = new Map(crashed.map(({ queue }) => [queue, new Set<unknown>()]));
  for (const { headers, properties } of await world.plain.drain(DEAD_QUEUE)) {
    ids.get(String(headers['x-swarm-queue']))?.add(properties.messageId);
  }
  for (const task of crashed) {
    const found = [task.queue, ...(ids.get(task.queue) ?? [])];
    const { state, dead_id: id } = await task.hash();
    if (task.given.state === 'done') expect(found).toEqual([task.queue]);
    else if (task.given.state === 'no task') expect(found).toHaveLength(2);
    else expect([state, ...found]).toEqual(['dead_lettered', task.queue, id]);
  }
});
