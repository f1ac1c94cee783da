import type { BrokerSettings } from '../domain/settings';
import type { RedisClient } from '../redis/client';
import { queueIdOf } from '../redis/keys';

/** Names of clusters, by the hosts of a credential and by the names that their nodes reported. */
export type KnownClusters = Readonly<Record<string, string>>;

type Hosts = BrokerSettings['hosts'];

/**
 * The name of a cluster, the same for each of its nodes. In a RabbitMQ cluster without a configured name each node
 * reports its own node name (`rabbit_nodes:cluster_name/0`; seen on 3.10). Then the first name reported for these hosts
 * is used, or the one that is known for the node.
 *
 * @param reported the name that the node reports
 */
export function clusterOf(reported: string, hosts: Hosts, known: KnownClusters): string {
  if (!isNodeName(reported)) return known[byName(reported)] ?? reported;
  return known[byHosts(hosts)] ?? known[byName(reported)] ?? reported;
}

/** The name of the cluster at these hosts before it was given one. */
export const earlierName = (hosts: Hosts, known: KnownClusters): string | undefined =>
  known[byHosts(hosts)];

/**
 * As `clusterOf`, and stores the name for these hosts and for this reported name. A cluster that got its name later
 * keeps the one under which its tasks are known.
 *
 * @param hasMark whether this RabbitMQ has the mark of a cluster, which triggers leave while it has no name: the same
 *   address alone may lead to another server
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
    // Another process may have stored a name at the same time.
    const cluster = (await client.hget(key, byHosts(hosts))) ?? first;
    await client.hsetnx(key, byName(reported), cluster);
    return cluster;
  });
}

export async function knownClusters(redis: RedisClient): Promise<KnownClusters> {
  return await redis.ask((client) => client.hgetall(redis.keys.clusters()));
}

/** Whether triggers have consumed queues of a cluster under this name. */
async function hasTasks(redis: RedisClient, cluster: string): Promise<boolean> {
  const ids = await redis.ask((client) => client.hkeys(redis.keys.queues()));
  return ids.some((id) => id.startsWith(queueIdOf(cluster, '', '').slice(0, -1)));
}

/** Whether RabbitMQ reports the name of a node, because the cluster has none. */
export const isNodeName = (reported: string) => reported.includes('@');

const byName = (reported: string) => `name|${reported}`;

function byHosts(hosts: Hosts): string {
  const all = hosts.map(({ host, port }) => `${host}:${port}`);
  return `hosts|${all.sort().join(',')}`;
}
