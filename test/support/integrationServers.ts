import { redisSchema, type RedisSettings } from '../../src/domain/settings';
import { newVhost, rabbitMqCtl, type RabbitMqNode } from './rabbitMqNode';
import type { RedisAddress } from './redisAddress';

/** The servers that test/integration/globalSetup.ts started for the whole run. */
export interface IntegrationServers {
  /** Shared by all test files: use a separate vhost, and never restart it. */
  broker: RabbitMqNode;
  /**
   * Also shared: use a separate key prefix, and never flush it. A single server, or another kind with `npm run
   * test:matrix`.
   */
  redis: RedisAddress;
}

export const VARIABLE = 'AGENT_SWARM_INTEGRATION_SERVERS';

export function integrationServers(): IntegrationServers {
  const text = process.env[VARIABLE];
  if (!text) throw new Error('Integration tests run as a Jest project: npm run test:integration.');
  return JSON.parse(text) as IntegrationServers;
}

/** A new vhost on the shared RabbitMQ. */
export const integrationVhost = (): Promise<string> => newVhost(integrationServers().broker);

export const integrationCtl = (...args: string[]): Promise<string> =>
  rabbitMqCtl(integrationServers().broker, args);

/** Settings of the shared Redis. */
export const integrationRedis = (prefix: string): RedisSettings =>
  redisSchema.parse({ ...integrationServers().redis, prefix });
