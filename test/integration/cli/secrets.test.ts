import { withPublisher } from '../../../src/base/rabbitmq/publisher';
import { redisSchema, type BrokerSettings } from '../../../src/base/domain/settings';
import { monitorSchema } from '../../../src/operations/monitoring/settings';
import { dispatch } from '../../../src/engine/dispatch/dispatch';
import { checkAlertsNow } from '../../../src/operations/monitoring/monitor';
import { runCli } from '../../support/clients/cli';
import { freePort } from '../../support/process/freePort';
import { startRedis, type RedisServer } from '../../support/servers/redis';
import { NO_RETRY, startConsumer, TestHost, useServers } from '../../support/engine/world';
import { useManagementBroker } from '../../support/servers/managementBroker';

/** Secrets that are easy to spot in output. Some contain characters that must be percent-encoded in a URL. */
const SECRETS = {
  broker: 'Br0ker/pass word',
  redis: 'St0re+pass',
  key: 'sk-proj-Abcd1234Efgh5678Ijkl',
};
const FORMS = Object.values(SECRETS).flatMap((secret) => [
  secret,
  encodeURIComponent(secret),
  Buffer.from(secret).toString('base64'),
]);

const VHOST = 'secrets';

const rabbit = useManagementBroker();
let redisServer: RedisServer;
const world = useServers({ per: 'file' });
beforeAll(async () => {
  redisServer = await startRedis({ args: ['--requirepass', SECRETS.redis] });
  await rabbit.newVhost(VHOST);
  await rabbit.ctl('add_user', 'agent', SECRETS.broker);
  await rabbit.ctl('set_user_tags', 'agent', 'management');
  await rabbit.ctl('set_permissions', '-p', VHOST, 'agent', '.*', '.*', '.*');
});
afterAll(() => redisServer?.stop());

const leaks = (text: string): string[] => FORMS.filter((secret) => text.includes(secret));

test('CLI commands never print a password or an API key, whether they succeed or fail', async () => {
  const [user, password] = ['agent', encodeURIComponent(SECRETS.broker)];
  const broker = { hosts: [{ host: '127.0.0.1', port: rabbit.port }], username: 'agent' };
  const settings = { ...world.broker, ...broker, vhost: VHOST, password: SECRETS.broker };
  const redis = redisSchema.parse({
    kind: 'standalone',
    host: redisServer.host,
    port: redisServer.port,
    password: SECRETS.redis,
    prefix: world.keys.prefix,
  });
  const host = new TestHost(() => ({
    kind: 'failed',
    error: {
      name: 'AuthenticationError',
      message: `401 Incorrect API key provided: ${SECRETS.key}`,
      stack: `Error: Bearer ${SECRETS.key}\n at call.ts:1`,
      httpStatus: 401,
    },
  }));
  const running = await startConsumer(
    { broker: settings, redis },
    { queue: 'work', ...NO_RETRY },
    host,
  );
  const unused = await freePort();
  const rabbitUrl = (given = password, port = rabbit.port) =>
    `amqp://${user}:${given}@127.0.0.1:${port}/${VHOST}`;
  const redisUrl = (given = SECRETS.redis, port = redisServer.port) =>
    `redis://:${encodeURIComponent(given)}@127.0.0.1:${port}`;
  const outputs: string[] = [];
  const program = async (args: string[], at = rabbitUrl(), redisAt = redisUrl()) => {
    const { out, error } = await runCli(args, { env: { RABBITMQ_URL: at, REDIS_URL: redisAt } });
    outputs.push(out, error);
    return out;
  };
  await publishOne(settings);
  await running.settled(1);
  const management = ['--management', rabbit.managementUrl];
  const prefix = ['--prefix', world.keys.prefix];
  const list = await program(['dead-letters', 'list', 'work', '--json']);
  const [{ id }] = (JSON.parse(list) as { deadLetters: [{ id: string }] }).deadLetters;
  expect(await program(['dead-letters', 'show', 'work', id, '--json'])).toContain('***');
  await program(['dead-letters', 'replay', 'work', '--all', '--dry-run', '--json']);
  await program(['dead-letters', 'discard', 'work', '--all', '--dry-run']);
  expect(await program(['task', 'secret-task', ...prefix])).toContain('dead_lettered');
  expect(await program(['doctor', ...management, ...prefix])).toContain('rabbitmq_version');
  expect(await program(['metrics', ...management, ...prefix])).toContain('source_up');
  expect(await program(['top', '--once', '--json', ...prefix])).toContain('"queue":"work"');
  for (const [at, redisAt] of [
    [rabbitUrl('wrong'), redisUrl(`${SECRETS.redis}x`)],
    [rabbitUrl(password, unused), redisUrl(SECRETS.redis, unused)],
    [`${rabbitUrl()}nowhere`, `${redisUrl()}/99`],
    [`http://${user}:${password}@x`, `http://:${encodeURIComponent(SECRETS.redis)}@x`],
  ] as const) {
    await Promise.all([
      program(['dead-letters', 'list', 'work'], at),
      program(['doctor', ...management], at, redisAt),
      program(['metrics'], at, redisAt),
      program(['top', '--once'], at, redisAt),
      program(['task', 'a'], at, redisAt),
    ]);
  }
  const watched = monitorSchema.parse({});
  for (const away of [
    { broker: { ...settings, password: `${SECRETS.broker}x` }, redis },
    { broker: { ...settings, hosts: [{ host: '127.0.0.1', port: unused }] }, redis },
    { broker: settings, redis: { ...redis, password: `${SECRETS.redis}x` } },
  ]) {
    const { alerts } = await checkAlertsNow(watched, away);
    expect(JSON.stringify(alerts)).toMatch(/is unavailable/);
    outputs.push(JSON.stringify(alerts));
  }
  await running.close();
  expect(outputs).toHaveLength(59);
  expect(outputs.flatMap(leaks)).toEqual([]);
  expect(leaks(JSON.stringify(running.happened))).toEqual([]);
});

async function publishOne(settings: BrokerSettings): Promise<void> {
  const request = () => ({
    to: { kind: 'queue' as const, queue: 'work' },
    intent: 'x',
    taskId: 'secret-task',
    deduplicateBy: 'task_id' as const,
  });
  await withPublisher(settings, (publisher) => dispatch({ count: 1, publisher, request }));
}
