import {
  type ICredentialDataDecryptedObject,
  type INodeParameters,
  NodeHelpers,
} from 'n8n-workflow';

import { AgentSwarmApi } from '../../../credentials/AgentSwarmApi.credentials';
import {
  readBrokerCredential,
  readBrokerPart,
  readRedisCredential,
  readRedisPart,
} from '../../../nodes/lib/forms/credentialSettings';
import { swarmForm } from '../../support/nodes/credentials';

const { properties } = new AgentSwarmApi();

/** Returns credential data as n8n passes it to a node: with defaults filled in and hidden fields removed. */
const stored = (data: object) =>
  NodeHelpers.getNodeParameters(
    properties,
    data as INodeParameters,
    true,
    false,
    null,
    null,
  ) as ICredentialDataDecryptedObject;

const pem = (body: string) => `-----BEGIN X-----\n${body}\n-----END X-----\n`;
const common = (own: string) => ({
  username: `${own}User`,
  password: `${own}Password`,
  connectTimeoutSeconds: own.length,
  tls: true,
  ca: pem(`${own}Ca`),
  cert: pem(`${own}Cert`),
  key: pem(`${own}Key`),
  passphrase: own,
  serverName: own,
  verify: false,
});

test.each<ICredentialDataDecryptedObject>([
  { host: 'cache', port: 1, database: 2 },
  {
    type: 'sentinel',
    sentinels: 'a, b',
    masterName: 'm',
    sentinelUsername: 'u',
    sentinelPassword: 'p',
    database: 3,
  },
  { type: 'cluster', nodes: 'a, b:1' },
])('the credential gives the same settings as the two legacy credentials: %j', (address) => {
  const redis = { ...common('redis'), ...address, prefix: 'own' };
  const broker = {
    ...common('rabbit'),
    hosts: 'c, d',
    vhost: 'v',
    managementUrl: 'https://c',
    heartbeatSeconds: 7,
    connectionName: 'n',
  };
  const data = stored(swarmForm(redis, broker));
  expect(readRedisPart(data)).toEqual(readRedisCredential(redis));
  expect(readBrokerPart(data)).toEqual(readBrokerCredential(broker));
});

test.each([{}, { rabbitMqHosts: ' ' }])(
  'the credential %j gives the default Redis settings and no RabbitMQ settings',
  (data) => {
    expect(readRedisPart(stored(data))).toEqual(readRedisCredential({}));
    expect(readBrokerPart(stored(data))).toBeUndefined();
  },
);

test('key prefix, database and virtual host apply even when Advanced Settings is off', () => {
  const data = stored({
    redisPrefix: 'p',
    redisDatabase: 2,
    rabbitMqHosts: 'a',
    rabbitMqVhost: 'v',
  });
  expect(readRedisPart(data)).toEqual(readRedisCredential({ prefix: 'p', database: 2 }));
  expect(readBrokerPart(data)).toEqual(
    readBrokerCredential({ hosts: 'a', vhost: 'v', password: '' }),
  );
});

test.each([
  [{ redisPort: 70_000 }, /^Redis Port /],
  [
    { redisTls: true, redisCert: pem('a') },
    /^Redis Client Key is empty, but Redis Client Certificate/,
  ],
  [{ rabbitMqHosts: 'me:secret@a' }, /^RabbitMQ Hosts /],
  [{ rabbitMqHosts: 'a', rabbitMqTls: true, rabbitMqCa: 'x' }, /^RabbitMQ CA Certificate /],
])('the error for the invalid credential %j names the server and the field', (data, message) => {
  expect(() => [readRedisPart(stored(data)), readBrokerPart(stored(data))]).toThrow(message);
});
