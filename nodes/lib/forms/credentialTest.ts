import type {
  ICredentialDataDecryptedObject,
  ICredentialTestFunction,
  INodeCredentialTestResult,
} from 'n8n-workflow';

import {
  type BrokerSettings,
  checkBroker,
  checkManagement,
  checkRedis,
  formatError,
  type RedisSettings,
  ValidationError,
} from '../../../src/internal';
import {
  readBrokerCredential,
  readBrokerPart,
  readRedisCredential,
  readRedisPart,
} from './credentialSettings';

/** Tests Redis and RabbitMQ concurrently. If either fails, the message starts with the status of each. */
export const testSwarmCredential: ICredentialTestFunction = async ({ data = {} }) => {
  const [redis, broker] = await Promise.all([
    attempt(() => testRedis(readRedisPart(data))),
    attempt(() => testBrokerPart(data)),
  ]);
  const failures = [redis, broker].filter(({ status }) => status === 'Error');
  if (failures.length === 0) return { status: 'OK', message: `${redis.message} ${broker.message}` };
  const verdicts = `Redis ${redis.verdict}. RabbitMQ ${broker.verdict}.`;
  return {
    status: 'Error',
    message: [verdicts, ...failures.map(({ message }) => message)].join(' '),
  };
};

export const testBrokerCredential: ICredentialTestFunction = async ({ data = {} }) => {
  const { status, message } = await attempt(() => testBroker(readBrokerCredential(data)));
  return { status, message };
};

export const testRedisCredential: ICredentialTestFunction = async ({ data = {} }) => {
  const { status, message } = await attempt(() => testRedis(readRedisCredential(data)));
  return { status, message };
};

/**
 * The connection tests for the credentials. Every node must include them in its `methods`, because n8n looks for a
 * credential's test only on the first node it finds that uses the credential.
 */
export const credentialTest = { testSwarmCredential, testBrokerCredential, testRedisCredential };

interface ServerResult extends INodeCredentialTestResult {
  readonly verdict: 'works' | 'partly works' | 'failed' | 'is not configured';
}

const works = (message: string): ServerResult => ({ status: 'OK', verdict: 'works', message });

/**
 * Runs a test and converts any error to a result. For a thrown error, n8n would show only the message and lose the
 * hint.
 */
async function attempt(test: () => Promise<ServerResult>): Promise<ServerResult> {
  try {
    return await test();
  } catch (error) {
    return { status: 'Error', verdict: 'failed', message: formatError(error) };
  }
}

async function testBrokerPart(data: ICredentialDataDecryptedObject): Promise<ServerResult> {
  const settings = readBrokerPart(data);
  if (settings) return await testBroker(settings);
  // Fail if RabbitMQ is partly configured. The editor hides the message of a successful test, so a forgotten host would
  // go unnoticed.
  if (data.rabbitMqPassword || data.rabbitMqManagementUrl) {
    const hint = 'Enter the host. To use Redis only, clear RabbitMQ Password and Management URL.';
    throw new ValidationError('RabbitMQ Hosts', 'is empty', hint);
  }
  const message = 'RabbitMQ Hosts is empty, so this credential cannot send or process tasks.';
  return { status: 'OK', verdict: 'is not configured', message };
}

/** Tests RabbitMQ by opening a channel and, if a Management URL is set, listing queues. */
async function testBroker(settings: BrokerSettings): Promise<ServerResult> {
  const broker = await checkBroker(settings);
  const connected = `Connected to RabbitMQ ${broker.version} (cluster ${broker.cluster}).`;
  if (settings.managementUrl === '') return works(connected);
  try {
    await checkManagement(settings, broker);
  } catch (error) {
    const message = `${connected} Tasks can run, but the Management URL fails. ${formatError(error)}`;
    return { status: 'Error', verdict: 'partly works', message };
  }
  return works(`${connected} The management API works.`);
}

/** Tests Redis by writing and deleting a key. */
async function testRedis(settings: RedisSettings): Promise<ServerResult> {
  const redis = await checkRedis(settings);
  const connection = {
    standalone: 'standalone',
    sentinel: 'the primary that the Sentinels report',
    cluster: `a Cluster of ${redis.primaries} primaries`,
  }[redis.connection];
  const server = `${redis.kind} ${redis.version}`.trim();
  const connected = `Connected to ${server} (${connection}), with write access.`;
  return works([connected, ...redis.warnings].join(' '));
}
