import type { CredentialRefresher } from '../../../base/core/credentialRefresher';
import { sha256 } from '../../../base/core/sha256';
import type { BrokerSettings, RedisSettings } from '../../../base/domain/settings';
import { type Share, SharedPool } from '../../../base/core/sharedPool';
import { BrokerConnection } from '../../../base/rabbitmq/connection';
import { RedisClient } from '../../../base/redis/client';

/** A server's settings, the behaviour when connecting fails, and a function that reloads the credential. */
type Access<Settings> = readonly [
  settings: Settings,
  connect: 'fail_fast' | 'retry_forever',
  reloadCredentials: (() => Promise<Settings>) | undefined,
];

const name = ([settings]: Access<object>) => sha256(JSON.stringify(settings));

/**
 * Maximum consumers per connection. Each consumer uses one channel, or several with Fair Queues. RabbitMQ allows 2,047
 * channels per connection, and some hosted services only 128.
 */
const MAX_CONSUMERS = 50;

/**
 * The RabbitMQ connections on which this process consumes. Nothing is published on them: RabbitMQ blocks publishing
 * connections when it is low on memory, which would also block acks. Nothing is declared on them either; see {@link
 * BrokerConnection.aside}.
 */
const brokerConnections = new SharedPool<Access<BrokerSettings>, BrokerConnection>({
  name,
  maxUsers: MAX_CONSUMERS,
  open: ([settings, ...how]) => BrokerConnection.open(settings, 'consume', ...how),
  close: (connection) => connection.close(),
});

/**
 * The Redis connections of this process's consumers. They are separate from the `withRedis` pool, where the nodes'
 * large payloads could delay lease renewals.
 */
const redisClients = new SharedPool<Access<RedisSettings>, RedisClient>({
  name,
  open: (access) => RedisClient.open(...access),
  close: async (redis) => redis.close(),
});

/** Returns a RabbitMQ connection shared by consumers with the same settings. The last `release` closes it. */
export async function shareBroker(
  ...access: Access<BrokerSettings>
): Promise<Share<BrokerConnection>> {
  const shared = await share(brokerConnections, access);
  try {
    const [, connect] = access;
    // A pooled connection may have gone down since it was opened.
    if (connect === 'fail_fast') await shared.resource.whenUp();
    return shared;
  } catch (error) {
    await shared.release();
    throw error;
  }
}

/** Returns a Redis connection shared by consumers with the same settings. The last `release` closes it. */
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
  // Try twice: the first `take` may join the connection attempt of a `fail_fast` consumer, which does not retry.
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
