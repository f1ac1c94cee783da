import { AgentSwarmApi } from '../../../credentials/AgentSwarmApi.credentials';
import { readBrokerPart, readRedisPart } from '../../../nodes/lib/forms/credentialSettings';
import { formatError } from '../../../src/base/core/errors';
import { brokerSettings, redisSettings } from '../../../src/cli/options';

const DEFAULTS = Object.fromEntries(
  new AgentSwarmApi().properties.map(({ name, default: value }) => [name, value as string]),
);
const redis = (data: object) => readRedisPart({ ...DEFAULTS, ...data });
const broker = (data: object) => readBrokerPart({ ...DEFAULTS, ...data });
const at = (host: string, port: number) => ({ host, port });

test.each([
  ['redis://cache', { ...at('cache', 6379), password: '', database: 0, tls: undefined }],
  [
    'rediss://me:p%40ss@cache:6380/2',
    { ...at('cache', 6380), username: 'me', password: 'p@ss', database: 2, tls: { verify: true } },
  ],
  ['redis://:a,b;c/d?e=@[::1]:7000/', { ...at('::1', 7000), password: 'a,b;c/d?e=' }],
  ['valkeys://default:x@cache:25061', { ...at('cache', 25_061), tls: { verify: true } }],
  ['redis://default:x@cache.internal:6379?family=0', at('cache.internal', 6379)],
  ['rediss://:x@cache/1?ssl_cert_reqs=required', { database: 1, tls: { verify: true } }],
  ['redis://cache?db=3', { database: 3 }],
  ['REDIS_URL="redis://:x@cache"\r\n', { host: 'cache', password: 'x' }],
  ['\u200b Redis://cache\u00a0', { host: 'cache' }],
])('the credential and the CLI read the Redis URL %j alike', (url, expected) => {
  expect(redis({ redisHost: url })).toMatchObject(expected);
  expect(redisSettings({ redis: url }, {})).toEqual(redis({ redisHost: url }));
});

test.each([
  ['amqp://mq', { hosts: [at('mq', 5672)], vhost: '/', username: 'guest', password: 'guest' }],
  [
    'amqps://me:x@mq/me',
    { hosts: [at('mq', 5671)], vhost: 'me', username: 'me', password: 'x', tls: { verify: true } },
  ],
  ['amqp://me:x@a,b:5673/%2F', { hosts: [at('a', 5672), at('b', 5673)], vhost: '/' }],
  ['amqp://me:x@mq:5672//', { vhost: '/' }],
  ['amqp://me:x@mq/team?heartbeat=60', { vhost: 'team', heartbeatSeconds: 60 }],
])('the credential and the CLI read the RabbitMQ URL %j alike', (url, expected) => {
  const settings = broker({ rabbitMqHosts: url });
  expect(settings).toMatchObject(expected);
  expect(brokerSettings({ rabbitmq: url }, {})).toEqual({
    ...settings,
    connectionName: 'agent-swarm',
  });
});

test('the other fields supply what a URL leaves out, and may repeat it', () => {
  const login = { rabbitMqUsername: 'me', rabbitMqPassword: 'x', rabbitMqVhost: 'team' };
  expect(broker({ rabbitMqHosts: 'amqp://me@mq', rabbitMqTls: true, ...login })).toMatchObject({
    ...{ hosts: [at('mq', 5671)], username: 'me', password: 'x', vhost: 'team' },
  });
  const more = { redisPort: 7000, redisDatabase: 2, redisTls: true, redisVerify: false };
  expect(redis({ redisHost: 'rediss://cache/2', redisPassword: 'x', ...more })).toMatchObject({
    ...{ port: 7000, database: 2, password: 'x', tls: { verify: false } },
  });
});

test('the nodes of a Cluster and the Sentinels can be given as a URL', () => {
  expect(redis({ redisType: 'cluster', redisNodes: 'rediss://:x@a,b:7000/0' })).toEqual(
    redisSettings({ redis: 'rediss://:x@a,b:7000/0', cluster: true }, {}),
  );
  expect(redis({ redisType: 'sentinel', redisSentinels: 'redis://:x@a,b/1' })).toEqual(
    redisSettings({ redis: 'redis://:x@a,b/1', sentinel: 'mymaster' }, {}),
  );
});

test.each([
  [{ redisHost: 'amqp://me:hush@mq' }, /^Redis Host is not a valid URL.*redis:\/\//],
  [{ rabbitMqHosts: 'https://me:hush@mq' }, /^RabbitMQ Hosts is not a valid URL.*amqp:\/\//],
  [{ redisHost: 'redis-cli -u redis://:hush@cache' }, /^Redis Host is not a valid URL/],
  [{ redisHost: 'redis://:hush' }, /^Redis Host is not a valid URL/],
  [{ redisHost: 'cache:6380,password=hush,ssl=True' }, /^Redis Host contains several hosts/],
  [{ redisHost: 'redis://:hush@a,b' }, /^Redis Host contains several hosts/],
  [{ redisHost: 'redis://cache?password=hush' }, /^Redis Host has the .* parameter "password"/],
  [{ redisHost: 'rediss://cache?ssl_cert_reqs=none' }, /parameter "ssl_cert_reqs"/],
  [{ rabbitMqHosts: 'amqp://me:hush@a, amqp://me:hush@b' }, /^RabbitMQ Hosts .*several URLs/],
  [{ redisHost: 'redis://cache/2', redisDatabase: 3 }, /^Redis Database differs .* Redis Host/],
  [{ redisHost: 'redis://:hush@cache', redisPassword: 'hush2' }, /^Redis Password differs/],
  [{ rabbitMqHosts: 'amqp://mq/a', rabbitMqVhost: 'b' }, /^RabbitMQ Virtual Host differs/],
  [{ redisType: 'cluster', redisNodes: 'redis://a/2' }, /^Redis Nodes .*database 0/],
])('the credential %j is refused with its field, and without its password', async (data, text) => {
  const error = await Promise.resolve()
    .then(() => [redis(data), broker(data)])
    .then(() => 'accepted', formatError);
  expect(error).toMatch(text);
  expect(error).not.toContain('hush');
});
