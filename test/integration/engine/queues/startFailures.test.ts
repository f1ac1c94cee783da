import type { DeliveryItem } from '../../../../src';
import { queueIdOfQueue } from '../../../../src/engine/queues/queues';
import {
  readStartFailures,
  recordStartFailure,
  type StartFailure,
} from '../../../../src/engine/queues/startFailures';
import { withRedis, withRedisOf } from '../../../../src/base/redis/client';
import { startServer } from '../../../../src/server/server';
import { redisOf, runCli } from '../../../support/clients/cli';
import { dispatchAll } from '../../../support/engine/dispatchAll';
import { childIn, childrenOf, fanOutFrom, handOffFrom } from '../../../support/engine/groups';
import { eventually } from '../../../support/time/until';
import { TestHost, useServers } from '../../../support/engine/world';
import { ENV, login } from '../../../support/clients/dashboardVisitor';

const world = useServers();

const REASON = 'Cannot connect to RabbitMQ at rabbit:5672 (ECONNREFUSED).';
const TITLE = 'The trigger for queue "hello" in workflow "Greeter" failed to start.';
const HINT = 'The trigger starts automatically.';

function record(trigger = 'a', more: Partial<StartFailure> = {}, ttlMs?: number) {
  const failure = {
    ...{ workflow: { id: 'w', name: 'Greeter' }, node: trigger, since: new Date().toISOString() },
    ...{ queue: 'hello', vhost: world.broker.vhost, reason: REASON, hint: HINT, ...more },
  };
  return withRedis(world.redis, (redis) => recordStartFailure(redis, trigger, failure, ttlMs));
}

const triggersIn = async (vhost?: string) =>
  (await withRedis(world.redis, (redis) => readStartFailures(redis, vhost))).map(
    ({ node }) => node,
  );

test("a trigger's startup error expires from Redis unless it is recorded again", async () => {
  await record('alive');
  await record('crashed', {}, 50);
  await eventually(async () => expect(await triggersIn()).toHaveLength(1));
  await record('alive');
  const [key = ''] = await world.keys.keys();
  expect(await world.keys.client.hkeys(key)).toEqual(['alive']);
  expect(await world.keys.client.pttl(key)).toBeGreaterThan(0);
});

test('startup errors from another virtual host are listed only if that host is unused, which suggests a typo', async () => {
  await world.consume({});
  await record('staging');
  await record('typo', { vhost: 'prodcution' });
  await eventually(async () => expect(await triggersIn('production')).toHaveLength(1));
  expect(await triggersIn('production')).toEqual(['typo']);
});

test('Dispatch, Fan Out, Hand Off and lookups report that a queue is missing because its trigger failed to start', async () => {
  await record();
  const explained = { message: expect.stringContaining(`failed to start: ${REASON}`) };
  const task = childIn('hello', 0);
  const requests = [task, { ...task, delayMs: 500 }, childIn('other', 0)];
  expect(await dispatchAll(world.broker, requests, withRedisOf(world.redis))).toMatchObject([
    { error: { ...explained, code: 'unroutable', hint: HINT } },
    { error: { ...explained, code: 'not_found' } },
    { error: { message: expect.stringMatching(/^Queue "other" does not exist: /) } },
  ]);

  const { host } = await world.consume({}, new TestHost(() => undefined));
  await world.plain.publish('work', { task_id: 'parent', intent: 'x' });
  await host.started(1);
  const parent = host.runs[0]?.items[0] as DeliveryItem;
  await expect(handOffFrom(world, parent, 'hello', '')).rejects.toMatchObject(explained);
  const { group_id } = await fanOutFrom(world, parent, { count: 1, request: () => task });
  expect(await childrenOf(world, group_id)).toMatchObject([explained]);
  const lookup = withRedis(world.redis, (redis) => queueIdOfQueue(redis, 'hello'));
  await expect(lookup).rejects.toMatchObject(explained);
});

test('the doctor and top commands report a trigger that failed to start before it declared its queue', async () => {
  await record();
  const servers = ['--rabbitmq', world.vhostUrl, ...redisOf(world)];
  const doctor = await runCli(['doctor', ...servers]);
  expect(doctor.out).toContain(`PROBLEM  trigger_failed: ${TITLE} ${REASON}`);
  expect(doctor.out).not.toContain('redis_prefix');
  const top = await runCli(['top', '--once', ...servers]);
  expect(top.out).toContain(`CRITICAL ${TITLE} ${REASON}`);
  expect(top.out).toContain(`-> ${HINT}`);
});

test('the reason for a start failure appears in the dashboard and the server log, but not in API responses', async () => {
  await record();
  const logged: string[] = [];
  const KEY = 'k'.repeat(40);
  const server = await startServer({
    ...{ broker: world.broker, redis: world.redis, env: { ...ENV, KEY } },
    listen: { host: '127.0.0.1', port: 0 },
    page: { name: '', editorUrl: '', readOnly: false, logAct: () => undefined },
    intake: { queues: { hello: {} }, clients: { shop: { key_env: 'KEY' } } },
    log: (text) => logged.push(text),
  });
  try {
    const overview = await (await login(server.url)).read('');
    expect(overview).toContain(`${TITLE} ${REASON}`);
    expect(overview).not.toContain('Everything works');
    const response = await fetch(new URL('/tasks/hello', server.url), {
      method: 'POST',
      headers: { authorization: `Bearer ${KEY}` },
      body: '{"intent": "greet"}',
    });
    expect(response.status).toBe(503);
    expect(await response.text()).not.toContain('rabbit');
    expect(logged.join()).toContain(REASON);
  } finally {
    await server.close();
  }
});
