import { randomUUID } from 'node:crypto';
import type { Redis } from 'ioredis';

import { RejectedError } from '../core/errors';
import type { RedisSettings } from '../domain/settings';
import { RedisClient } from './client';
import { nodesOf, primariesOf, type RedisConnection } from './connection';
import { diagnoseConnection } from './diagnoseConnection';
import { redisCause } from './errors';
import { luaScript } from './script';

/** What a server reports about itself. */
export interface RedisIdentity {
  readonly kind: 'Redis' | 'Valkey';
  /** Empty where the user may not run INFO, which is often forbidden. */
  readonly version: string;
  readonly connection: RedisSettings['kind'];
  /** Servers that accept writes: 1, or the nodes of a Cluster that hold slots. */
  readonly primaries: number;
  /** What works now and will cause problems later, in sentences for a person. */
  readonly warnings: readonly string[];
}

/**
 * Checks that the settings are accepted, that they fit the kind of server, and that the user may run what tasks need.
 *
 * @throws AgentSwarmError when they do not
 */
export async function checkRedis(settings: RedisSettings): Promise<RedisIdentity> {
  const redis = await RedisClient.open(settings, 'fail_fast');
  try {
    // First, because a command without a key goes to any node of a Cluster.
    const warnings = await checkOthers(settings);
    const info = await readServerInfo(redis, (client) => client.info());
    await refuseClusterNode(redis, settings, info);
    await checkPermissions(redis, settings);
    // Valkey still reports the Redis version it is compatible with, and its own beside it.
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
 * Asks the servers that were not needed to connect.
 *
 * @returns warnings about Sentinels and nodes that others can replace
 * @throws AgentSwarmError when a primary cannot be used
 */
async function checkOthers(settings: RedisSettings): Promise<string[]> {
  const all = await diagnoseConnection(settings);
  const missing = all.find(({ from, failure }) => from === 'announced' && failure)?.failure;
  if (missing) throw missing;
  return all.flatMap(({ failure }) => (failure ? [`${failure.message} ${failure.hint}`] : []));
}

/** A node of a Cluster accepts some keys and refuses others, so a test with a single key may pass. */
async function refuseClusterNode(redis: RedisClient, settings: RedisSettings, info: ServerInfo) {
  if (settings.kind === 'cluster') return;
  if ((info.get('redis_mode') ?? (await readMode(redis))) !== 'cluster') return;
  throw new RejectedError(
    'unsupported',
    'This Redis server is a Cluster node.',
    'Set Connection to Cluster.',
  );
}

/** From the answer to HELLO, which any user may send; undefined before Redis 6. */
async function readMode(redis: RedisClient): Promise<unknown> {
  const reply = await redis.ask((client) => client.call('HELLO')).catch(() => []);
  return Array.isArray(reply) ? reply[reply.indexOf('mode') + 1] : undefined;
}

const checkPermissionsScript = luaScript(__dirname, 'checkPermissions');

async function checkPermissions(redis: RedisClient, settings: RedisSettings): Promise<void> {
  const id = `check-${randomUUID()}`;
  const [key, channel] = [redis.keys.claim(id), redis.keys.outcomes(id)];
  // First with its text, then by its hash: two commands.
  await redis.run(checkPermissionsScript, [key], [channel]);
  await redis.run(checkPermissionsScript, [key], [channel]);
  const [first] = primariesOf(redis.client);
  if (!first) return;
  // A connection of its own: during a transaction or a subscription it can do nothing else.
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
 * ioredis ignores the answer "no password is set", but a person who entered one believes that the server is protected.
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
      `Its maxmemory-policy is ${policy}: when memory runs out it evicts keys, including leases, so tasks may run twice. Set it to noeviction.`,
    );
  }
  if (kind === 'sentinel' && info.get('connected_slaves') === '0') {
    warnings.push('The primary has no replica, so a failover is not possible.');
  }
  return warnings;
}

/** The fields of INFO by name; empty where the user may not run it. */
export type ServerInfo = ReadonlyMap<string, string>;

/** Reads INFO of each server that accepts writes. @param section of INFO, to read only a part */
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
