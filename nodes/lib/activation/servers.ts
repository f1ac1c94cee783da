import type { ITriggerFunctions } from 'n8n-workflow';

import {
  checkBroker,
  RejectedError,
  type Servers,
  UnavailableError,
  withRedis,
} from '../../../src/internal';
import { brokerIfConfigured, readRedisSettings } from '../forms/credentials';

/** Reads the current Redis and RabbitMQ settings from the credentials, without caching. */
export const readServers = async (context: ITriggerFunctions): Promise<Servers> => ({
  redis: await readRedisSettings(context),
  broker: await brokerIfConfigured(context),
});

/** @throws AgentSwarmError unless each configured server accepts a connection */
export async function probe({ broker, redis }: Servers): Promise<void> {
  await withRedis(redis, (client) => client.ask((connection) => connection.time()));
  if (broker) await checkBroker(broker);
}

const LOGIN_CODES = ['authentication_failed', 'vhost_not_found', 'tls'];

/** Returns whether an error is a connection or login failure. `probe` can check whether such a failure is over. */
export const isConnectionError = (error: unknown): boolean =>
  error instanceof UnavailableError ||
  (error instanceof RejectedError && LOGIN_CODES.includes(error.code));
