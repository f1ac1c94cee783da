import { randomUUID } from 'node:crypto';
import type { Redis } from 'ioredis';

import { RejectedError } from '../core/errors';
import type { RedisSettings } from '../domain/settings';
import { RedisClient } from './client';
import { nodesOf, primariesOf, type RedisConnection } from './connection';
import { diagnoseConnection } from './diagnoseConnection';
import { redisCause } from './errors';
import { luaScript } from './script';
import { lua } from './scriptTypes';

/** What a server reports about itself. */
export interface RedisIdentity {
  readonly kind: 'Redis' | 'Valkey';
  /** The server version. Empty if the Redis user is not allowed to run INFO, which is common. */
  readonly version: string;
  readonly connection: RedisSettings['kind'];
  /** Number of servers that accept writes: 1, or the number of Cluster nodes that hold slots. */
  readonly primaries: number;
  /** User-facing warnings about configuration that works now but may cause problems later. */
  readonly warnings: readonly string[];
}

/**
 * Tests a Redis credential: the login works, the connection type matches the server, and the user may run all required
 * commands.
 *
 * @throws AgentSwarmError if any check fails
 */
export async function checkRedis(settings: RedisSettings): Promise<RedisIdentity> {
  const redis = await RedisClient.open(settings, 'fail_fast');
  try {
    // Check every node first: in a Cluster, a keyless command such as INFO may be sent to any node, even a broken one.
    const warnings = await checkOthers(settings);
    const info = await readServerInfo(redis, (client) => client.info());
    await refuseClusterNode(redis, settings, info);
    await checkPermissions(redis, settings);
    // Valkey reports a compatible Redis version in `redis_version`, and its real version in `valkey_version`.
    const valkey = info.get('valkey_version');
    return {
      kind: valkey === undefined ? 'Redis' : 'Valkey',
      version: valkey ?? info.get('redis_version') ?? '',
      connection: settings.kind,
      primaries: Math.max(1, nodesOf(redis.client, 'master').length),
      warnings: [
        ...warnings,
        ...(await unusedPasswordWarning(redis, settings)),
        ...infoWarnings(settings, info),
      ],
    };
  } finally {
    redis.close();
  }
}

/**
 * Probes every Sentinel or Cluster node, including those that the initial connection did not need.
 *
 * @returns a warning for each configured server that fails the probe, provided that the connection works without it
 * @throws AgentSwarmError when a primary cannot be used
 */
async function checkOthers(settings: RedisSettings): Promise<string[]> {
  const all = await diagnoseConnection(settings);
  const missing = all.find(({ from, failure }) => from === 'announced' && failure)?.failure;
  if (missing) throw missing;
  return all.flatMap(({ failure }) => (failure ? [`${failure.message} ${failure.hint}`] : []));
}

/**
 * Throws if the server is a Cluster node but the credential is not set to Cluster. Such a node serves only some keys,
 * so a test with a single key could pass by chance.
 */
async function refuseClusterNode(redis: RedisClient, settings: RedisSettings, info: ServerInfo) {
  if (settings.kind === 'cluster') return;
  if ((info.get('redis_mode') ?? (await readMode(redis))) !== 'cluster') return;
  throw new RejectedError(
    'unsupported',
    'This Redis server is a Cluster node.',
    'Set Connection to Cluster.',
  );
}

/** Reads the server mode from HELLO, which needs no permission. Undefined before Redis 6. */
async function readMode(redis: RedisClient): Promise<unknown> {
  const reply = await redis.ask((client) => client.call('HELLO')).catch(() => []);
  return Array.isArray(reply) ? reply[reply.indexOf('mode') + 1] : undefined;
}

const checkPermissionsScript = luaScript(__dirname, 'checkPermissions', {
  keys: { unused: lua.key },
  args: { channel: lua.text },
});

async function checkPermissions(redis: RedisClient, settings: RedisSettings): Promise<void> {
  const id = `check-${randomUUID()}`;
  const [unused, channel] = [redis.keys.claim(id), redis.keys.outcomes(id)];
  // Run the script twice to test both permissions: the first call uses EVAL, the second EVALSHA.
  await checkPermissionsScript.run(redis, { unused }, { channel });
  await checkPermissionsScript.run(redis, { unused }, { channel });
  const [first] = primariesOf(redis.client);
  if (!first) return;
  // Use a separate connection, because MULTI and SUBSCRIBE make a connection unusable for other commands.
  const client = first.duplicate({ lazyConnect: true, retryStrategy: () => null });
  client.on('error', () => undefined);
  try {
    await client.connect();
    await client.call('MULTI');
    await client.call('DISCARD');
    await client.subscribe(channel);
  } catch (error) {
    throw redisCause(error, settings);
  } finally {
    client.disconnect();
  }
}

/**
 * Warns if the credential has a password but the server requires none. ioredis connects anyway, so without a warning
 * the user would believe that the server is protected.
 */
async function unusedPasswordWarning(
  redis: RedisClient,
  settings: RedisSettings,
): Promise<string[]> {
  if (!settings.password || settings.username) return [];
  try {
    await redis.ask((client) => client.auth(settings.password));
    return [];
  } catch (error) {
    if (error instanceof RejectedError && error.code === 'authentication_failed') {
      return [`${error.message} ${error.hint}`];
    }
    throw error;
  }
}

function infoWarnings({ kind }: RedisSettings, info: ServerInfo): string[] {
  const warnings: string[] = [];
  const policy = info.get('maxmemory_policy') ?? 'noeviction';
  // Without a memory limit nothing is ever evicted, whatever the policy is.
  if (policy !== 'noeviction' && info.get('maxmemory') !== '0') {
    warnings.push(
      `Its maxmemory-policy is ${policy}: when memory runs out it evicts keys, so budgets may be exceeded and work may run twice. Set it to noeviction.`,
    );
  }
  if (kind === 'sentinel' && info.get('connected_slaves') === '0') {
    warnings.push('The primary has no replica, so a failover is not possible.');
  }
  return warnings;
}

/** The fields of INFO by name. Empty if the Redis user is not allowed to run INFO. */
export type ServerInfo = ReadonlyMap<string, string>;

/** Runs INFO on every primary. @param section the INFO section to read */
export async function readServerInfoOfEach(
  redis: RedisClient,
  section = 'default',
): Promise<ServerInfo[]> {
  return await Promise.all(
    primariesOf(redis.client).map((node: Redis) => readServerInfo(redis, () => node.info(section))),
  );
}

async function readServerInfo(
  redis: RedisClient,
  query: (client: RedisConnection) => Promise<string>,
): Promise<ServerInfo> {
  try {
    const text = await redis.ask(query);
    const fields = text.matchAll(/^([^#:\r\n\u2028\u2029]+):(.*)/gm);
    return new Map([...fields].map(([, name = '', value = '']) => [name, value]));
  } catch (error) {
    if (error instanceof RejectedError && error.code === 'permission_denied') return new Map();
    throw error;
  }
}
