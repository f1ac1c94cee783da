import { isIPv6 } from 'node:net';

import type { ICredentialDataDecryptedObject, INodeProperties } from 'n8n-workflow';

import { RABBITMQ_PART, REDIS_PART } from '../../../credentials/parts';
import { rabbitMqFields } from '../../../credentials/rabbitMqFields';
import { redisFields } from '../../../credentials/redisFields';
import {
  brokerSchema,
  type BrokerSettings,
  cleanText,
  flagIn,
  readManagementUrl,
  redisSchema,
  type RedisSettings,
  splitList,
  ValidationError,
} from '../../../src/internal';
import { expandUrl } from './credentialUrls';
import { type Take, toSettings } from './fields';

/** The Redis settings in a stored Agent Swarm credential. */
export function readRedisPart(data: ICredentialDataDecryptedObject): RedisSettings {
  return readRedisCredential(REDIS_PART.fromStored(data), REDIS_PART.fields);
}

/** The RabbitMQ settings in a stored Agent Swarm credential, or undefined when RabbitMQ Hosts is empty. */
export function readBrokerPart(data: ICredentialDataDecryptedObject): BrokerSettings | undefined {
  const values = RABBITMQ_PART.fromStored(data);
  if (toText(values.hosts) === undefined) return undefined;
  return readBrokerCredential(values, RABBITMQ_PART.fields);
}

const AMQP_PORT = 5672;
const AMQPS_PORT = 5671;

/**
 * Parses RabbitMQ settings. The field names in `data` have no prefix, as in the legacy credential: `hosts`, not
 * `rabbitMqHosts`.
 *
 * @param fields the field definitions, whose labels are used in errors
 * @throws ValidationError with the label of the invalid field
 */
export function readBrokerCredential(
  data: ICredentialDataDecryptedObject,
  fields: readonly INodeProperties[] = rabbitMqFields,
): BrokerSettings {
  return toSettings(brokerSchema, fields, expandUrl('rabbitmq', 'hosts', data, fields), (take) => {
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
 * Parses Redis settings. The field names in `data` have no prefix, as in the legacy credential: `password`, not
 * `redisPassword`.
 *
 * @param fields the field definitions, whose labels are used in errors
 * @throws ValidationError with the label of the invalid field
 */
export function readRedisCredential(
  data: ICredentialDataDecryptedObject,
  fields: readonly INodeProperties[] = redisFields,
): RedisSettings {
  const type = toText(data.type) ?? 'standalone';
  const hostField = { sentinel: 'sentinels', cluster: 'nodes' }[type] ?? 'host';
  return toSettings(redisSchema, fields, expandUrl('redis', hostField, data, fields), (take) => ({
    ...readRedisAddress(type, take),
    username: take('username', toText),
    password: take('password', toExactText),
    prefix: take('prefix', toText),
    connectTimeoutMs: take('connectTimeoutSeconds', 1000),
    tls: readTls(take),
  }));
}

/**
 * Reads only the fields of the selected Connection type, because the hidden fields of other types may hold stale
 * values.
 */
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
 * Credential values can also come from n8n's API or from expressions, so fields may be missing, and numbers and
 * Booleans may be strings. Missing and blank fields are read as undefined, so that the engine's defaults apply.
 */

/**
 * Converts a value to a string without trimming, because spaces may be part of a password. Returns undefined only if
 * the field is missing.
 */
function toExactText(value: unknown): string | undefined {
  if (value === undefined || value === null) return undefined;
  return typeof value === 'string' ? value : JSON.stringify(value);
}

const toText = (value: unknown) => toExactText(value)?.trim() || undefined;

/**
 * Parses a Boolean. An unrecognised value, such as "required", counts as true, which is the safe choice for both TLS
 * and Verify Certificate.
 */
const toFlag = (value: unknown) =>
  toText(value) === undefined ? undefined : flagIn(value) !== false;

const BRACKETED_HOST = /^\[([^\]]+)\](?::(\d+))?$/;
const HOST = /^([^\s:/@[\]]+)(?::(\d+))?$/;

/**
 * Returns a parser for host lists such as `host, host:port, [::1]:5672`. It throws a ValidationError for an invalid
 * entry.
 */
const readHosts = (defaultPort: number) => (hosts: unknown, label: string) =>
  splitList(toText(hosts) ?? '', /[,;\r\n]/).map((part) => {
    const [, host, port = defaultPort] = BRACKETED_HOST.exec(part) ?? HOST.exec(part) ?? [];
    if (host !== undefined) return { host, port: Number(port) };
    if (/[/@]/.test(part)) {
      throw new ValidationError(
        label,
        // Do not quote the value, because it may contain a password.
        'contains more than a host and a port',
        'Enter host, host:port, or a whole URL that begins with amqp:// or redis://.',
      );
    }
    throw new ValidationError(
      label,
      `contains "${part}", which is not a host`,
      part.split(':').length > 2
        ? 'Put an IPv6 address in brackets: [::1]:5672.'
        : 'Enter host or host:port. Separate multiple hosts with commas.',
    );
  });

/** Returns a parser for a single host. A port given as `host:port` overrides the Port field. */
const readHost = (port: number) => (given: unknown, label: string) => {
  const text = cleanText(toText(given) ?? '');
  if (isIPv6(text)) return { host: text, port };
  const [one, other] = readHosts(port)(text, label);
  if (!other) return one;
  const hint = 'For several hosts, set Connection to Cluster or Sentinel.';
  throw new ValidationError(label, 'contains several hosts', hint);
};

/**
 * Reads the `tlsFields` of a credential. Returns undefined if TLS is off.
 *
 * @throws ValidationError if a value is not PEM, or if only one of client certificate and key is set
 */
function readTls(take: Take) {
  if (!take('tls', toFlag)) return undefined;
  const cert = take('cert', readPem);
  const key = take('key', readPem);
  const labelOf = (name: string) => take(name, (_value, label) => label) as string;
  const missing = (field: string, other: string) =>
    new ValidationError(
      field,
      `is empty, but ${other} is not`,
      `Fill in ${field}, or clear ${other}.`,
    );
  if (cert !== '' && key === '') throw missing(labelOf('key'), labelOf('cert'));
  if (key !== '' && cert === '') throw missing(labelOf('cert'), labelOf('key'));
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
 * Restores the line breaks in PEM text. Single-line fields and environment variables turn them into spaces or `\n`,
 * which OpenSSL rejects with "no start line".
 *
 * @throws ValidationError if the value contains no PEM block
 */
function readPem(value: unknown, label: string): string {
  const text = toText(value);
  if (text === undefined) return '';
  const blocks = [...text.replaceAll('\\n', '\n').matchAll(PEM)];
  if (blocks.length === 0) {
    throw new ValidationError(
      label,
      'is not PEM text',
      `Paste the whole PEM block into ${label}, from -----BEGIN to the last -----.`,
    );
  }
  return blocks
    .map(([whole, kind = '', body = '']) => {
      // Do not re-wrap a legacy encrypted key, whose headers ("Proc-Type: ...") must stay on their own lines.
      if (body.includes(':')) return `${whole}\n`;
      const lines = body.replace(/\s+/g, '').match(PEM_LINE) ?? [];
      return [`-----BEGIN ${kind}-----`, ...lines, `-----END ${kind}-----`, ''].join('\n');
    })
    .join('');
}
