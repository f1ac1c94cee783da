import type { ICredentialDataDecryptedObject, INodeProperties } from 'n8n-workflow';

import { AgentSwarmRabbitMqApi } from '../../../../../credentials/AgentSwarmRabbitMqApi.credentials';
import { AgentSwarmRedisApi } from '../../../../../credentials/AgentSwarmRedisApi.credentials';
import {
  readBrokerCredential,
  readRedisCredential,
} from '../../../../../nodes/lib/forms/credentialSettings';
import { brokerSchema, redisSchema } from '../../../../../src';

type Data = ICredentialDataDecryptedObject;
const at = (host: string, port: number) => ({ host, port });
const defaultsOf = (properties: readonly INodeProperties[]): Data =>
  Object.fromEntries(properties.map(({ name, default: value }) => [name, value as string]));

/** Returns the field name and the text (message and hint) of the `ValidationError` that `read` throws. */
function errorOf(read: () => unknown): { field: string; text: string } {
  try {
    read();
  } catch (error) {
    const { field, message, hint } = error as { field: string; message: string; hint: string };
    return { field, text: `${message} ${hint}` };
  }
  throw new Error('nothing was wrong');
}

test("the RabbitMQ credential's defaults match the engine's", () => {
  const form = { ...defaultsOf(new AgentSwarmRabbitMqApi().properties), password: 'guest' };
  const engine = brokerSchema.parse({ hosts: [at('localhost', 5672)] });
  expect(readBrokerCredential(form)).toEqual(engine);
  expect(readBrokerCredential({ hosts: 'localhost' })).toEqual(engine);
});

test.each([
  [false, 'a, b:5673 ,[::1]:5674,[fe80::1],', [at('a', 5672), at('b', 5673), at('::1', 5674), at('fe80::1', 5672)]], // prettier-ignore
  [true, 'a, b:1', [at('a', 5671), at('b', 1)]],
])('with TLS set to %s, the Hosts value "%s" is parsed as %j', (tls, hosts, expected) => {
  expect(readBrokerCredential({ hosts, tls }).hosts).toEqual(expected);
});

test('string values in a credential are parsed according to the type of their field', () => {
  const read = readBrokerCredential({
    hosts: 'a',
    heartbeatSeconds: '5',
    connectTimeoutSeconds: '2',
    vhost: ' ',
    password: ' x ',
    tls: 'false',
  });
  const expected = { heartbeatSeconds: 5, connectTimeoutMs: 2000, vhost: '/', password: ' x ' };
  expect(read).toMatchObject(expected);
  expect(read.tls).toBeUndefined();
});

test("the Redis credential's defaults match the engine's for each connection type", () => {
  const form = defaultsOf(new AgentSwarmRedisApi().properties);
  const standalone = redisSchema.parse({ kind: 'standalone' });
  const sentinels = [at('localhost', 26_379)];
  const nodes = [at('localhost', 6379)];
  expect(readRedisCredential(form)).toEqual(standalone);
  expect(readRedisCredential({})).toEqual(standalone);
  expect(readRedisCredential({ ...form, type: 'sentinel' })).toEqual(
    redisSchema.parse({ kind: 'sentinel', sentinels }),
  );
  expect(readRedisCredential({ ...form, type: 'cluster' })).toEqual(
    redisSchema.parse({ kind: 'cluster', nodes }),
  );
  const type = new AgentSwarmRedisApi().properties.find(({ name }) => name === 'type');
  const offered = type?.options?.map((option) => 'value' in option && option.value);
  expect(offered).toEqual(redisSchema.options.map(({ shape }) => shape.kind.value));
});

const TLS = { verify: false, serverName: 'redis', passphrase: ' p ' };

test.each<[data: Data, settings: object]>([
  [{ host: 'redis:6380' }, at('redis', 6380)],
  [{ host: 'redis' }, at('redis', 6379)],
  [{ host: '::1' }, at('::1', 6379)],
  [{ tls: true, ...TLS }, { tls: TLS }],
  [{ tls: false, ...TLS }, { tls: undefined }],
  [
    {
      type: 'sentinel',
      sentinels: 'a, b:5000,[::1]',
      masterName: ' main ',
      sentinelUsername: 'guard',
      sentinelPassword: ' x ',
      username: 'me',
      password: 'y',
      database: '3',
    },
    {
      kind: 'sentinel',
      sentinels: [at('a', 26_379), at('b', 5000), at('::1', 26_379)],
      name: 'main',
      sentinelUsername: 'guard',
      sentinelPassword: ' x ',
      username: 'me',
      password: 'y',
      database: 3,
    },
  ],
  [
    { type: 'cluster', nodes: 'a,b:7000', database: 3, port: 0 },
    { kind: 'cluster', nodes: [at('a', 6379), at('b', 7000)] },
  ],
])('the Redis credential %j is converted to connection settings', (data, settings) => {
  const read = readRedisCredential(data);
  expect(read).toMatchObject(settings);
  expect('database' in read).toBe(data.type !== 'cluster');
});

const readRabbit = (data: object) => () => readBrokerCredential({ hosts: 'a', ...data });
const readRedis = (data: Data) => () => readRedisCredential(data);
const BODY = 'QUJD'.repeat(30);
const pemOf = (kind: string) => `-----BEGIN ${kind}-----\n${BODY}\n-----END ${kind}-----\n`;

test.each<[field: string, read: () => unknown, text?: RegExp]>([
  ['Hosts', readRabbit({ hosts: '' }), /at least one host/],
  ['Hosts', readRabbit({ hosts: 'a:b' }), /"a:b".*host:port/],
  ['Hosts', readRabbit({ hosts: '::1' }), /brackets/],
  ['Hosts', readRabbit({ hosts: 'a:99999' })],
  ['Hosts', readRabbit({ hosts: 'me:hush@rabbit:5672' })],
  ['Heartbeat (Seconds)', readRabbit({ heartbeatSeconds: 'often' })],
  ['Connect Timeout (Seconds)', readRabbit({ connectTimeoutSeconds: 1000 })],
  ['Management URL', readRabbit({ managementUrl: 'rabbit-1:15672' })],
  ['Management URL', readRabbit({ managementUrl: 'ftp://me:hush@a' })],
  ['Management URL', readRabbit({ managementUrl: 'http://me:hush@a' })],
  ['Management URL', readRabbit({ managementUrl: 'http://hush@a' })],
  ['Management URL', readRabbit({ managementUrl: 'a b' })],
  ['Client Key', readRabbit({ tls: true, cert: pemOf('CERTIFICATE') })],
  ['Client Certificate', readRabbit({ tls: true, key: pemOf('PRIVATE KEY') })],
  ['CA Certificate', readRabbit({ tls: true, ca: '/etc/ssl/ca.pem' }), /-----BEGIN/],
  ['Host', readRedis({ host: ':hush@redis:6379/0' }), /more than a host and a port/],
  ['Host', readRedis({ host: 'a,b' })],
  ['Port', readRedis({ port: 70_000 })],
  ['Connection', readRedis({ type: 'many' })],
  ['Sentinels', readRedis({ type: 'sentinel' })],
  ['Sentinels', readRedis({ type: 'sentinel', sentinels: 'a:b' })],
  ['Sentinels', readRedis({ type: 'sentinel', sentinels: 'a:99999' })],
  ['Database', readRedis({ type: 'sentinel', sentinels: 'a', database: -1 })],
  ['Nodes', readRedis({ type: 'cluster', nodes: ' , ' })],
  ['Nodes', readRedis({ type: 'cluster', nodes: ':hush@a' })],
  ['Client Key', readRedis({ tls: true, key: 'x' })],
])(
  "an error in %s uses the form's field label and leaks no password (case %#)",
  (field, read, text = /./) => {
    const error = errorOf(read);
    expect(error.field).toBe(field);
    expect(error.text).toMatch(text);
    expect(error.text).not.toMatch(/hush|hosts\.\d|connectTimeoutMs/);
  },
);

test('a PEM certificate is repaired if its line breaks were replaced by spaces or escape sequences', () => {
  const tls = (fields: object) => readBrokerCredential({ hosts: 'a', tls: true, ...fields }).tls;
  const lines = `${BODY.slice(0, 64)}\n${BODY.slice(64)}`;
  const whole = `-----BEGIN CERTIFICATE-----\n${lines}\n-----END CERTIFICATE-----\n`;
  for (const given of [whole, whole.replaceAll('\n', ' '), whole.replaceAll('\n', '\\n')]) {
    expect(tls({ ca: given })?.ca).toBe(whole);
  }
  expect(tls({ ca: whole + whole })?.ca).toBe(whole + whole);
  const key = pemOf('RSA PRIVATE KEY').replace('\n', '\nProc-Type: 4,ENCRYPTED\n\n');
  expect(tls({ cert: pemOf('CERTIFICATE'), key })?.key).toBe(key);
});
