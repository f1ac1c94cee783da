import { isIPv6 } from 'node:net';

import type {
  ICredentialDataDecryptedObject,
  ICredentialTestFunction,
  INodeCredentialDescription,
  INodeCredentialTestResult,
  ITriggerFunctions,
} from 'n8n-workflow';

import { AgentSwarmRabbitMqApi } from '../../credentials/AgentSwarmRabbitMqApi.credentials';
import { AgentSwarmRedisApi } from '../../credentials/AgentSwarmRedisApi.credentials';
import {
  brokerSchema,
  type BrokerSettings,
  checkBroker,
  checkManagement,
  checkRedis,
  cleanText,
  flagIn,
  formatError,
  readManagementUrl,
  redisSchema,
  type RedisSettings,
  splitList,
  ValidationError,
} from '../../src';
import { type Take, toSettings } from './fields';

export const rabbitMqCredential: INodeCredentialDescription = {
  name: 'agentSwarmRabbitMqApi',
  displayName: 'Agent Swarm RabbitMQ',
  required: true,
  testedBy: 'testBrokerCredential',
};

export const redisCredential: INodeCredentialDescription = {
  name: 'agentSwarmRedisApi',
  displayName: 'Agent Swarm Redis',
  required: true,
  testedBy: 'testRedisCredential',
};

/** For nodes that need Redis alone. Their methods include its test. */
export const redisCredentials = [redisCredential];

/** For nodes that need both servers. Their methods include both tests. */
export const requiredCredentials = [rabbitMqCredential, redisCredential];

/** The part that all contexts of nodes have. */
type HasCredentials = Pick<ITriggerFunctions, 'getCredentials'>;

export async function brokerOf(context: HasCredentials): Promise<BrokerSettings> {
  return readBrokerCredential(await context.getCredentials('agentSwarmRabbitMqApi'));
}

export async function redisOf(context: HasCredentials): Promise<RedisSettings> {
  return readRedisCredential(await context.getCredentials('agentSwarmRedisApi'));
}

/** The test of "Agent Swarm RabbitMQ": opens a channel, and lists queues if there is a Management URL. */
export const testBrokerCredential: ICredentialTestFunction = (credential) =>
  testResult(async () => {
    const settings = readBrokerCredential(credential.data ?? {});
    const broker = await checkBroker(settings);
    const connected = `Connected to RabbitMQ ${broker.version} (cluster ${broker.cluster}).`;
    if (settings.managementUrl === '') return connected;
    try {
      await checkManagement(settings, broker);
    } catch (error) {
      const problem = `Tasks can run, but the Management URL fails. ${formatError(error)}`;
      throw new Error(`${connected} ${problem}`, { cause: error });
    }
    return `${connected} The management API works.`;
  });

/** The test of "Agent Swarm Redis": writes and deletes a key. */
export const testRedisCredential: ICredentialTestFunction = (credential) =>
  testResult(async () => {
    const redis = await checkRedis(readRedisCredential(credential.data ?? {}));
    const connection = {
      standalone: 'standalone',
      sentinel: 'the primary that the Sentinels name',
      cluster: `a Cluster of ${redis.primaries} primaries`,
    }[redis.connection];
    const server = `${redis.kind} ${redis.version}`.trim();
    const connected = `Connected to ${server} (${connection}), with write access.`;
    return [connected, ...redis.warnings].join(' ');
  });

/** Never throws: n8n shows only the message of an error, without its hint. */
async function testResult(check: () => Promise<string>): Promise<INodeCredentialTestResult> {
  try {
    return { status: 'OK', message: await check() };
  } catch (error) {
    return { status: 'Error', message: formatError(error) };
  }
}

const AMQP_PORT = 5672;
const AMQPS_PORT = 5671;

/**
 * Settings for RabbitMQ from the stored credential "Agent Swarm RabbitMQ".
 *
 * @throws ValidationError naming the field as the form shows it
 */
export function readBrokerCredential(data: ICredentialDataDecryptedObject): BrokerSettings {
  return toSettings(brokerSchema, new AgentSwarmRabbitMqApi().properties, data, (take) => {
    const tls = readTls(take);
    return {
      hosts: take('hosts', readHosts(tls ? AMQPS_PORT : AMQP_PORT)),
      vhost: take('vhost', toText),
      username: take('username', toExactText),
      password: take('password', toExactText),
      heartbeatSeconds: take('heartbeatSeconds'),
      connectionName: take('connectionName', toText),
      connectTimeoutMs: take('connectTimeoutSeconds', 1000),
      managementUrl: take('managementUrl', (url, label) => readManagementUrl(label, toText(url))),
      tls,
    };
  });
}

const REDIS_PORT = 6379;
const SENTINEL_PORT = 26_379;

/**
 * Settings for Redis from the stored credential "Agent Swarm Redis".
 *
 * @throws ValidationError naming the field as the form shows it
 */
export function readRedisCredential(data: ICredentialDataDecryptedObject): RedisSettings {
  return toSettings(redisSchema, new AgentSwarmRedisApi().properties, data, (take) => ({
    ...readRedisAddress(toText(data.type) ?? 'standalone', take),
    username: take('username', toText),
    password: take('password', toExactText),
    prefix: take('prefix', toText),
    connectTimeoutMs: take('connectTimeoutSeconds', 1000),
    tls: readTls(take),
  }));
}

/** Reads only the fields of the chosen Connection. Hidden fields of the others may still have values. */
function readRedisAddress(type: string, take: Take) {
  const kind = take('type', () => type);
  const database = take('database');
  switch (type) {
    case 'sentinel':
      return {
        kind,
        sentinels: take('sentinels', readHosts(SENTINEL_PORT)),
        name: take('masterName', toText),
        sentinelUsername: take('sentinelUsername', toText),
        sentinelPassword: take('sentinelPassword', toExactText),
        database,
      };
    case 'cluster':
      return { kind, nodes: take('nodes', readHosts(REDIS_PORT)) };
    default: {
      const port = take('port') as number | undefined;
      const host = take('host', readHost(port ?? REDIS_PORT)) as object | undefined;
      return { kind, port, ...host, database };
    }
  }
}

/*
 * A stored credential may also come from n8n's API or from expressions, so fields may be missing, and numbers and
 * switches may be text. Missing and blank fields are undefined, and the engine's default applies.
 */

/** The unchanged text, because spaces may be part of a password. Undefined only if the field is missing. */
function toExactText(value: unknown): string | undefined {
  if (value === undefined || value === null) return undefined;
  return typeof value === 'string' ? value : JSON.stringify(value);
}

const toText = (value: unknown) => toExactText(value)?.trim() || undefined;

/** An unknown word, such as "required", means on: that is the safe side for both switches of TLS. */
const toFlag = (value: unknown) =>
  toText(value) === undefined ? undefined : flagIn(value) !== false;

const BRACKETED_HOST = /^\[([^\]]+)\](?::(\d+))?$/;
const HOST = /^([^\s:/@[\]]+)(?::(\d+))?$/;

/** Reads `host, host:port, [::1]:5672`. Throws a ValidationError naming the part that cannot be read. */
const readHosts = (defaultPort: number) => (hosts: unknown, label: string) =>
  splitList(toText(hosts) ?? '', /[,;\r\n]/).map((part) => {
    const [, host, port = defaultPort] = BRACKETED_HOST.exec(part) ?? HOST.exec(part) ?? [];
    if (host !== undefined) return { host, port: Number(port) };
    if (/[/@]/.test(part)) {
      throw new ValidationError(
        label,
        // Does not quote the text, because it may contain a password.
        'contains more than a host and a port',
        'Enter only host or host:port. User, password, virtual host and TLS have their own fields.',
      );
    }
    throw new ValidationError(
      label,
      `contains "${part}", which is not a host`,
      part.split(':').length > 2
        ? 'Put an IPv6 address in brackets: [::1]:5672.'
        : 'Write host or host:port, several separated by commas.',
    );
  });

/** A port behind the host wins over that of the field Port. */
const readHost = (port: number) => (given: unknown, label: string) => {
  const text = cleanText(toText(given) ?? '');
  if (isIPv6(text)) return { host: text, port };
  const [one, other] = readHosts(port)(text, label);
  if (!other) return one;
  const hint = 'Choose Redis Cluster or Redis Sentinel in Connection.';
  throw new ValidationError(label, 'names several hosts', hint);
};

/**
 * The values of `credentials/fields.ts`; undefined when TLS is off.
 *
 * @throws ValidationError when a text is not PEM, or only one of certificate and key is there
 */
function readTls(take: Take) {
  if (!take('tls', toFlag)) return undefined;
  const cert = take('cert', readPem);
  const key = take('key', readPem);
  const missing = (field: string, other: string) =>
    new ValidationError(
      field,
      `is empty, but ${other} is not`,
      `Fill in ${field}, or clear ${other}.`,
    );
  if (cert !== '' && key === '') throw missing('Client Key', 'Client Certificate');
  if (key !== '' && cert === '') throw missing('Client Certificate', 'Client Key');
  return {
    ca: take('ca', readPem),
    cert,
    key,
    passphrase: take('passphrase', toExactText),
    serverName: take('serverName', toText),
    verify: take('verify', toFlag),
  };
}

const PEM = /-----BEGIN ([A-Z0-9 ]+)-----((?:(?!-----BEGIN )[\s\S])*?)-----END \1-----/g;
const PEM_LINE = /.{1,64}/g;

/**
 * PEM text as Node needs it. One-line fields and environment variables turn line breaks into spaces or `\n`, which
 * OpenSSL rejects with "no start line". This restores the line breaks.
 *
 * @throws ValidationError when the text contains no PEM
 */
function readPem(value: unknown, label: string): string {
  const text = toText(value);
  if (text === undefined) return '';
  const blocks = [...text.replaceAll('\\n', '\n').matchAll(PEM)];
  if (blocks.length === 0) {
    throw new ValidationError(
      label,
      'is not PEM text',
      `Paste the whole text into ${label}, from -----BEGIN to the last -----.`,
    );
  }
  return blocks
    .map(([whole, kind = '', body = '']) => {
      // The headers of an old encrypted key ("Proc-Type: ...") need their own lines.
      if (body.includes(':')) return `${whole}\n`;
      const lines = body.replace(/\s+/g, '').match(PEM_LINE) ?? [];
      return [`-----BEGIN ${kind}-----`, ...lines, `-----END ${kind}-----`, ''].join('\n');
    })
    .join('');
}
