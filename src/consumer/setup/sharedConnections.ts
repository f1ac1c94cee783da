import type { CredentialRefresher } from '../../core/credentialRefresher';
import type { BrokerSettings, RedisSettings } from '../../domain/settings';
import { type Share, SharedPool } from '../../core/sharedPool';
import { sha256 } from '../../core/json';
import { BrokerConnection } from '../../rabbitmq/connection';
import { RedisClient } from '../../redis/client';

/** The settings of a server, how to connect, and how the credential is read again. */
type Access<Settings> = readonly [
  settings: Settings,
  connect: 'fail_fast' | 'retry_forever',
  reloadCredentials: (() => Promise<Settings>) | undefined,
];

const name = ([settings]: Access<object>) => sha256(JSON.stringify(settings));

/** Each takes a channel or, with Fair Queues, some. Servers allow 2,047 on a connection, some hosted ones 128. */
const MAX_CONSUMERS = 50;

/**
 * The connections on which this process consumes. Nothing is published on them: RabbitMQ blocks publishing connections
 * when it is short of memory, and acks must go on. Nothing is declared on them either, see {@link BrokerConnection.aside}.
 */
const brokerConnections = new SharedPool<Access<BrokerSettings>, BrokerConnection>({
  name,
  maxUsers: MAX_CONSUMERS,
  open: ([settings, ...how]) => BrokerConnection.open(settings, 'consume', ...how),
  close: (connection) => connection.close(),
});

/**
 * The connections to Redis of this process's consumers. Not those of `withRedis`, on which large payloads of nodes could
 * delay the renewal of leases.
 */
const redisClients = new SharedPool<Access<RedisSettings>, RedisClient>({
  name,
  open: (access) => RedisClient.open(...access),
  close: async (redis) => redis.close(),
});

/** The connection on which consumers with the same settings consume; the last one closes it. */
export async function shareBroker(
  ...access: Access<BrokerSettings>
): Promise<Share<BrokerConnection>> {
  const shared = await share(brokerConnections, access);
  try {
    const [, connect] = access;
    // It may have been opened before, and be down now.
    if (connect === 'fail_fast') await shared.resource.whenUp();
    return shared;
  } catch (error) {
    await shared.release();
    throw error;
  }
}

/** The connection to Redis that consumers with the same settings share; the last one closes it. */
export async function shareRedis(...access: Access<RedisSettings>): Promise<Share<RedisClient>> {
  return await share(redisClients, access);
}

async function share<
  Settings extends { username: string; password: string },
  Connection extends { credentials: CredentialRefresher<Settings> },
>(
  pool: SharedPool<Access<Settings>, Connection>,
  access: Access<Settings>,
): Promise<Share<Connection>> {
  const [, connect, reloadCredentials] = access;
  const take = () => pool.take(access);
  // The first attempt may be that of another consumer, which gives up when it fails.
  const { resource, release } = await (connect === 'retry_forever' ? take().catch(take) : take());
  const leave = resource.credentials.reloadWith(reloadCredentials);
  return {
    resource,
    async release() {
      leave();
      await release();
    },
  };
}
