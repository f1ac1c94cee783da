import { connect } from 'node:net';
import type { Redis } from 'ioredis';

import { type AgentSwarmError, RejectedError, UnavailableError } from '../core/errors';
import { shellWord } from '../core/commands';
import type { RedisSettings } from '../domain/settings';
import { openSingleClient } from './connection';
import { type ProbedServer, type ServerAddress, redisCause } from './errors';

/**
 * Finds out why connecting to Redis failed. ioredis only reports that none of several servers worked, so each server is
 * probed individually.
 */
export async function explainFailedConnection(
  error: unknown,
  settings: RedisSettings,
): Promise<AgentSwarmError> {
  const failures = (await diagnoseConnection(settings)).flatMap(({ failure }) => failure ?? []);
  // Prefer an error that the user can correct, such as a wrong password, over an unavailable server.
  const cause = failures.find((failure) => failure instanceof RejectedError) ?? failures[0];
  return cause ?? (await explainDisconnect(redisCause(error, settings), settings));
}

/**
 * Checks whether a dropped connection means that the server is not Redis. Such a server may close the socket so fast
 * that its response is lost, so this sends a minimal PING to capture the response.
 */
async function explainDisconnect(
  cause: AgentSwarmError,
  settings: RedisSettings,
): Promise<AgentSwarmError> {
  if (settings.kind !== 'standalone' || settings.tls || cause.code !== 'disconnected') return cause;
  const reply = await ping(settings, settings.connectTimeoutMs);
  // Every Redis reply starts with one of these type characters.
  if (reply === '' || /^[-+:$*]/.test(reply)) return cause;
  return redisCause(new Error(`Protocol error: ${JSON.stringify(reply)}`), settings);
}

export interface Diagnosis {
  /**
   * Whether the server is listed in the credential, or is a primary announced by a Sentinel or Cluster node. A failing
   * primary is fatal, because no other server can replace it.
   */
  readonly from: 'settings' | 'announced';
  readonly failure?: AgentSwarmError | undefined;
}

/** Probes each configured Sentinel or Cluster node, and each primary they announce. Empty for a standalone server. */
export async function diagnoseConnection(settings: RedisSettings): Promise<Diagnosis[]> {
  switch (settings.kind) {
    case 'standalone':
      return [];
    case 'sentinel':
      return await probeAll(settings, settings.sentinels, 'sentinel', async (client, at) => [
        await findPrimary(client, settings.name, at),
      ]);
    case 'cluster':
      return await probeAll(settings, settings.nodes, 'server', findPrimaries);
  }
}

async function probeAll(
  settings: RedisSettings,
  named: readonly ServerAddress[],
  by: ProbedServer['by'],
  findPrimaries: (client: Redis, at: ServerAddress) => Promise<ServerAddress[]>,
): Promise<Diagnosis[]> {
  const primaries = new Map<string, ServerAddress>();
  const ofNamed = await Promise.all(
    named.map((at) =>
      probe(settings, { at, by }, async (client) => {
        const found = await findPrimaries(client, at);
        for (const primary of found) primaries.set(`${primary.host}:${primary.port}`, primary);
      }),
    ),
  );
  const ofPrimaries = await Promise.all(
    [...primaries.values()].map((at) =>
      probe(settings, { at, by: 'server' }, (client) => client.ping()),
    ),
  );
  return [
    ...ofNamed.map((failure) => ({ from: 'settings' as const, failure })),
    ...ofPrimaries.map((failure) => ({
      from: 'announced' as const,
      failure: failure && explainPrimary(failure),
    })),
  ];
}

async function findPrimary(
  client: Redis,
  name: string,
  { host, port }: ServerAddress,
): Promise<ServerAddress> {
  const found = await client.call('SENTINEL', 'GET-MASTER-ADDR-BY-NAME', name);
  const [primary, at] = (found ?? []) as string[];
  if (primary !== undefined) return { host: primary, port: Number(at) };
  // Use the wording of ioredis, so that `redisCause` recognises the error.
  throw new Error(
    `connected to sentinel ${host}:${port} successfully, but got an invalid reply: null`,
  );
}

type SlotRange = [from: number, to: number, primary: [host: string, port: number]];

async function findPrimaries(
  client: Redis,
  { host, port }: ServerAddress,
): Promise<ServerAddress[]> {
  if ((await client.cluster('INFO')).includes('cluster_state:ok')) {
    const ranges = (await client.cluster('SLOTS')) as unknown as SlotRange[];
    return ranges.map(([, , [primary, at]]) => ({ host: primary || host, port: at }));
  }
  throw new UnavailableError(
    'disconnected',
    `The node ${host}:${port} reports that its Cluster is down.`,
    `Run redis-cli --cluster check ${shellWord(`${host}:${port}`)} to check that a running node serves each slot.`,
  );
}

function explainPrimary(failure: AgentSwarmError): AgentSwarmError {
  if (failure instanceof RejectedError) return failure;
  return new UnavailableError(
    'unreachable',
    `A primary that the other servers announce cannot be used: ${failure.message}`,
    'If it is running, it must announce an address that can be reached from n8n: replica-announce-ip, or cluster-announce-ip or cluster-announce-hostname.',
    { cause: failure },
  );
}

async function probe(
  settings: RedisSettings,
  target: ProbedServer,
  question: (client: Redis) => Promise<unknown>,
): Promise<AgentSwarmError | undefined> {
  const client = openSingleClient(settings, target);
  let first: Error | undefined;
  client.on('error', (error: Error) => (first ??= error));
  try {
    await client.connect();
    await question(client);
    return undefined;
  } catch (error) {
    return redisCause(first ?? error, settings, target);
  } finally {
    client.disconnect();
  }
}

/**
 * Sends a raw PING and returns the first chunk of the response. Returns an empty string if the server closes the
 * connection without responding, or is silent for `timeout` ms.
 */
async function ping({ host, port }: ServerAddress, timeout: number): Promise<string> {
  return await new Promise((resolve) => {
    const socket = connect({ host, port, timeout });
    const end = (reply = '') => {
      resolve(reply);
      socket.destroy();
    };
    // Send exactly eight bytes, in case the server is RabbitMQ, which reads that many before it responds. Unread bytes
    // would cause a TCP reset, and the response could be lost.
    socket.on('connect', () => socket.write('PING\r\n\r\n'));
    socket.on('data', (bytes) => end(bytes.toString('latin1')));
    socket.on('close', () => end());
    socket.on('timeout', () => end());
    socket.on('error', () => end());
  });
}
