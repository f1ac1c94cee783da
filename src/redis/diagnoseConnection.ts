import { connect } from 'node:net';
import type { Redis } from 'ioredis';

import { type AgentSwarmError, RejectedError, UnavailableError } from '../core/errors';
import { shellWord } from '../core/commands';
import type { RedisSettings } from '../domain/settings';
import { openSingleClient } from './connection';
import { type Target, type Endpoint, redisCause } from './errors';

/**
 * Explains why Redis could not be connected. ioredis only reports that none of several servers worked, so each is asked
 * again alone.
 */
export async function explainFailedConnection(
  error: unknown,
  settings: RedisSettings,
): Promise<AgentSwarmError> {
  const failures = (await diagnoseConnection(settings)).flatMap(({ failure }) => failure ?? []);
  // An error that the person can correct is more useful than an unavailable server.
  const cause = failures.find((failure) => failure instanceof RejectedError) ?? failures[0];
  return cause ?? (await explainDisconnect(redisCause(error, settings), settings));
}

/**
 * Another kind of server may close the connection so fast that its answer is lost. A shorter question gets the answer.
 */
async function explainDisconnect(
  cause: AgentSwarmError,
  settings: RedisSettings,
): Promise<AgentSwarmError> {
  if (settings.kind !== 'standalone' || settings.tls || cause.code !== 'disconnected') return cause;
  const reply = await ping(settings, settings.connectTimeoutMs);
  // Every answer of Redis begins with one of these.
  if (reply === '' || /^[-+:$*]/.test(reply)) return cause;
  return redisCause(new Error(`Protocol error: ${JSON.stringify(reply)}`), settings);
}

export interface Diagnosis {
  /** `announced`: a primary that the Sentinels or nodes name. The others cannot stand in for it. */
  readonly from: 'settings' | 'announced';
  readonly failure?: AgentSwarmError | undefined;
}

/** Asks each Sentinel or node of the settings, and each primary that they announce. Empty for a standalone server. */
export async function diagnoseConnection(settings: RedisSettings): Promise<Diagnosis[]> {
  switch (settings.kind) {
    case 'standalone':
      return [];
    case 'sentinel':
      return await probeAll(settings, settings.sentinels, 'sentinel', async (client, at) => [
        await primaryOf(client, settings.name, at),
      ]);
    case 'cluster':
      return await probeAll(settings, settings.nodes, 'server', primariesOf);
  }
}

async function probeAll(
  settings: RedisSettings,
  named: readonly Endpoint[],
  by: Target['by'],
  findPrimaries: (client: Redis, at: Endpoint) => Promise<Endpoint[]>,
): Promise<Diagnosis[]> {
  const primaries = new Map<string, Endpoint>();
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

async function primaryOf(client: Redis, name: string, { host, port }: Endpoint): Promise<Endpoint> {
  const found = await client.call('SENTINEL', 'GET-MASTER-ADDR-BY-NAME', name);
  const [primary, at] = (found ?? []) as string[];
  if (primary !== undefined) return { host: primary, port: Number(at) };
  // In the words of ioredis, which `redisCause` explains.
  throw new Error(
    `connected to sentinel ${host}:${port} successfully, but got an invalid reply: null`,
  );
}

type SlotRange = [from: number, to: number, primary: [host: string, port: number]];

async function primariesOf(client: Redis, { host, port }: Endpoint): Promise<Endpoint[]> {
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
  target: Target,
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
 * What a server answers to a PING, its first bytes as text; empty when it closes the connection without an answer, or
 * is silent for `timeout`, ms.
 */
async function ping({ host, port }: Endpoint, timeout: number): Promise<string> {
  return await new Promise((resolve) => {
    const socket = connect({ host, port, timeout });
    const end = (reply = '') => {
      resolve(reply);
      socket.destroy();
    };
    // Eight bytes, which is what RabbitMQ reads before it answers. Unread bytes would reset the connection, and the
    // answer could be lost.
    socket.on('connect', () => socket.write('PING\r\n\r\n'));
    socket.on('data', (bytes) => end(bytes.toString('latin1')));
    socket.on('close', () => end());
    socket.on('timeout', () => end());
    socket.on('error', () => end());
  });
}
