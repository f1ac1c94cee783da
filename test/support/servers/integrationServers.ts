import { redisSchema, type RedisSettings } from '../../../src/base/domain/settings';
import { rabbitMqCtl, type RabbitMqNode } from './rabbitMqNode';
import type { RedisAddress } from './redisAddress';

/** The servers that test/support/jest/integrationSetup.ts started for the whole run. */
export interface IntegrationServers {
  /** The RabbitMQ node that all test files share. Use a separate vhost, and never restart the node. */
  broker: RabbitMqNode;
  /**
   * The Redis that all test files share. Use a separate key prefix, and never flush the database. It is a standalone
   * server, unless `npm run test:matrix` selects another topology.
   */
  redis: RedisAddress;
  /** The URL at which `useManagementBroker` asks for its RabbitMQ node. */
  managementOffer: string;
  /** In the latency mode, maps the port of each shared server to that of a proxy that delays its traffic. */
  delayed: Readonly<Record<number, number>>;
}

export const VARIABLE = 'AGENT_SWARM_INTEGRATION_SERVERS';

export function integrationServers(): IntegrationServers {
  const text = process.env[VARIABLE];
  if (!text) throw new Error('Integration tests run as a Jest project: npm run test:integration.');
  return JSON.parse(text) as IntegrationServers;
}

/** Returns the port on which the code under test reaches a server. It differs from `port` in the latency mode. */
export const withLatency = (port: number): number =>
  (process.env[VARIABLE] ? integrationServers().delayed[port] : undefined) ?? port;

export const integrationCtl = (...args: string[]): Promise<string> =>
  rabbitMqCtl(integrationServers().broker, args);

/** Returns the connection settings for the shared Redis, with the given key prefix. */
export const integrationRedis = (prefix: string): RedisSettings =>
  redisSchema.parse({ ...integrationServers().redis, prefix });
