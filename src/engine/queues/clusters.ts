import type { BrokerSettings } from '../../base/domain/settings';
import type { RedisClient } from '../../base/redis/client';
import { queueIdOf } from '../../base/redis/keys';

/**
 * Maps the aliases of RabbitMQ clusters to their stable names. An alias is a host list or a name that RabbitMQ
 * reported.
 */
export type KnownClusters = Readonly<Record<string, string>>;

type Hosts = BrokerSettings['hosts'];

/**
 * Returns a stable name for a RabbitMQ cluster, whichever node the client is connected to.
 *
 * If no cluster name is configured, each node reports its own node name instead (`rabbit_nodes:cluster_name/0`; seen on
 * 3.10). The stable name is then the first name that was recorded in `known`. The lookup tries `hosts` first, then
 * `reported`.
 *
 * @param reported the cluster name that the connected node reports
 */
export function clusterOf(reported: string, hosts: Hosts, known: KnownClusters): string {
  if (!isNodeName(reported)) return known[byName(reported)] ?? reported;
  return known[byHosts(hosts)] ?? known[byName(reported)] ?? reported;
}

/** Returns the name that the cluster at `hosts` was known by before an operator configured its cluster name, if any. */
export const earlierName = (hosts: Hosts, known: KnownClusters): string | undefined =>
  known[byHosts(hosts)];

/**
 * Returns a RabbitMQ cluster's stable name (see `clusterOf`), and records it in Redis. The Redis keys of tasks depend
 * on this name. It therefore stays the same even if an operator configures a cluster name later.
 *
 * @param hasMark checks the cluster's identity by looking for a marker exchange, which triggers declare. Comparing
 *   hosts is not enough, because an address can be reused for another server.
 */
export async function rememberCluster(
  redis: RedisClient,
  reported: string,
  hosts: Hosts,
  hasMark: (cluster: string) => Promise<boolean> = () => Promise.resolve(false),
): Promise<string> {
  const key = redis.keys.clusters();
  if (!isNodeName(reported)) {
    const known = await knownClusters(redis);
    const earlier = known[byHosts(hosts)];
    const isNew = known[byName(reported)] === undefined && earlier !== undefined;
    if (isNew && !(await hasTasks(redis, reported)) && (await hasMark(earlier))) {
      await redis.ask((client) => client.hsetnx(key, byName(reported), earlier));
    }
    return clusterOf(reported, hosts, await knownClusters(redis));
  }
  return await redis.ask(async (client) => {
    const first = clusterOf(reported, hosts, await client.hgetall(key));
    await client.hsetnx(key, byHosts(hosts), first);
    // Read the name back, because another process may have stored a different name first.
    const cluster = (await client.hget(key, byHosts(hosts))) ?? first;
    await client.hsetnx(key, byName(reported), cluster);
    return cluster;
  });
}

export async function knownClusters(redis: RedisClient): Promise<KnownClusters> {
  return await redis.ask((client) => client.hgetall(redis.keys.clusters()));
}

/** Returns whether any trigger has consumed a queue of the RabbitMQ cluster with this name. */
async function hasTasks(redis: RedisClient, cluster: string): Promise<boolean> {
  const ids = await redis.ask((client) => client.hkeys(redis.keys.queues()));
  return ids.some((id) => id.startsWith(queueIdOf(cluster, '', '').slice(0, -1)));
}

/** Whether a reported cluster name is really a node name, which RabbitMQ reports if no cluster name is configured. */
export const isNodeName = (reported: string) => reported.includes('@');

const byName = (reported: string) => `name|${reported}`;

function byHosts(hosts: Hosts): string {
  const all = hosts.map(({ host, port }) => `${host}:${port}`);
  return `hosts|${all.sort().join(',')}`;
}
