import type { EventEmitter } from 'node:events';
import { Cluster, Redis, type RedisOptions } from 'ioredis';

import { sleep } from '../core/timers';
import { type RedisSettings, tlsOptions } from '../domain/settings';
import { type ProbedServer, type ServerAddress, hasNoReason } from './errors';

/** Command timeout, in ms. Without it, a half-open socket could block a delivery forever. */
export const RESPONSE_TIMEOUT_MS = 10_000;
/** Timeout for a discovery request to one Sentinel or Cluster node, in ms. It is short because others can be tried. */
const LOOKUP_WAIT_MS = 3000;
/** Maximum delay between reconnect attempts, in ms. */
const MAX_DELAY_MS = 1000;
/** Time allowed for a graceful close before the socket is destroyed, in ms. A half-open socket would never close. */
const CLOSE_WAIT_MS = 500;

/**
 * Returns the options shared by all connections.
 *
 * `socketTimeout` is not needed, because `RedisClient` drops a connection when a command times out.
 */
function baseOptions(settings: RedisSettings): RedisOptions {
  const { tls } = settings;
  return {
    ...loginOf(settings),
    ...(tls && { tls: tlsOptions(tls) }),
    // Use version 2 of the Redis protocol. Version 3, the default of ioredis, starts with the command HELLO, which a
    // proxy in front of Redis may refuse.
    protocol: 2,
    lazyConnect: true,
    connectTimeout: settings.connectTimeoutMs,
    disconnectTimeout: CLOSE_WAIT_MS,
    commandTimeout: RESPONSE_TIMEOUT_MS,
    keepAlive: 10_000,
  };
}

/** Options of a connection that reconnects forever. */
function reconnectingOptions(settings: RedisSettings): RedisOptions {
  return {
    ...baseOptions(settings),
    enableOfflineQueue: false,
    // Fail pending commands as soon as their connection closes. `RedisClient` retries them itself.
    maxRetriesPerRequest: 0,
    retryStrategy: backoff,
    // After a failover the old primary is read-only. Reconnect, so that DNS or Sentinel can lead to the new primary.
    reconnectOnError: ({ message }) => message.includes('READONLY'),
  };
}

/** Returns the login options. Empty values are explicitly undefined, so that `Object.assign` clears an old login. */
function loginOf(settings: RedisSettings) {
  const sentinel = settings.kind === 'sentinel' ? settings : undefined;
  return {
    username: settings.username || undefined,
    password: settings.password || undefined,
    sentinelUsername: sentinel?.sentinelUsername || undefined,
    sentinelPassword: sentinel?.sentinelPassword || undefined,
  };
}

/** Returns the delay before the next connection attempt, in ms. */
function backoff(times: number): number {
  return Math.min(50 * 2 ** Math.min(times, 6), MAX_DELAY_MS);
}

export type RedisConnection = Redis | Cluster;

/**
 * Creates the client for Redis commands, without connecting it. The client reconnects forever. It does not queue
 * commands while offline, because `RedisClient` decides whether a call should wait for the connection or fail.
 */
export function openClient(settings: RedisSettings): RedisConnection {
  return settings.kind === 'cluster' ? openCluster(settings) : new Redis(singleOptions(settings));
}

/**
 * Creates and connects the Pub/Sub client. A Cluster broadcasts messages to all nodes, so the client connects to any
 * one node and moves to the next on a reconnect. ioredis' own Cluster subscriber is not used, because it does not
 * detect half-open sockets and forgets a channel after one failed subscription.
 *
 * @param nodes returns the currently known Cluster nodes
 */
export function openSubscriber(
  settings: RedisSettings,
  nodes: () => readonly ServerAddress[],
): Redis {
  const own: RedisOptions = { lazyConnect: false, autoResubscribe: false };
  if (settings.kind !== 'cluster') return new Redis({ ...singleOptions(settings), ...own });
  let turn = Math.floor(Math.random() * settings.nodes.length);
  const next = (): ServerAddress => {
    const all = nodes();
    return all[turn++ % all.length] as ServerAddress;
  };
  const subscriber: Redis = new Redis({
    ...reconnectingOptions(settings),
    ...next(),
    ...own,
    retryStrategy: (times) => {
      Object.assign(subscriber.options, next());
      return backoff(times);
    },
  });
  return subscriber;
}

/** Creates a client for probing one server. It is not connected yet, and never reconnects. */
export function openSingleClient(settings: RedisSettings, { at, by }: ProbedServer): Redis {
  const { sentinelUsername, sentinelPassword } = loginOf(settings);
  return new Redis({
    ...baseOptions(settings),
    ...(by === 'sentinel' && { username: sentinelUsername, password: sentinelPassword }),
    host: at.host,
    port: at.port,
    commandTimeout: LOOKUP_WAIT_MS,
    enableReadyCheck: false,
    retryStrategy: () => null,
  });
}

/** Makes future connection attempts log in with the credentials in `settings`. */
export function useLogin(client: RedisConnection, settings: RedisSettings): void {
  const login = loginOf(settings);
  if (client instanceof Redis) {
    Object.assign(client.options, login);
    return;
  }
  // A Cluster client has one connection per node, each with its own copy of the login. Update those that exist, and
  // `redisOptions`, from which `openCluster` sets the login of each later connection.
  Object.assign(client.options.redisOptions ?? {}, login);
  for (const node of client.nodes()) Object.assign(node.options, login);
}

/**
 * Forces a reconnect when a connection may be half-open, because every call on such a connection would time out. In a
 * Cluster, all connections are dropped at once. Finding the dead connections individually would take one timeout each.
 */
export function dropConnections(client: RedisConnection): void {
  if (client instanceof Redis) client.disconnect(true);
  else for (const node of client.nodes()) node.disconnect();
}

/** Returns the addresses of a Cluster's nodes. Empty before the client has connected, and for a non-Cluster client. */
export function nodesOf(client: RedisConnection, role: 'all' | 'master'): ServerAddress[] {
  if (client instanceof Redis) return [];
  return client.nodes(role).map(({ options: { host = '', port = 0 } }) => ({ host, port }));
}

/** Connections to each server that accepts writes. */
export function primariesOf(client: RedisConnection): Redis[] {
  return client instanceof Redis ? [client] : client.nodes('master');
}

function singleOptions(settings: Exclude<RedisSettings, { kind: 'cluster' }>): RedisOptions {
  const options: RedisOptions = { ...reconnectingOptions(settings), db: settings.database };
  if (settings.kind === 'standalone') {
    return { ...options, host: settings.host, port: settings.port };
  }
  return {
    ...options,
    sentinels: settings.sentinels.map(({ host, port }) => ({ host, port })),
    name: settings.name,
    ...(settings.tls && { sentinelTLS: tlsOptions(settings.tls), enableTLSForSentinelMode: true }),
    sentinelRetryStrategy: backoff,
    // Without this timeout, a Sentinel that accepts the connection but never replies would block the client forever.
    sentinelCommandTimeout: LOOKUP_WAIT_MS,
  };
}

function openCluster(settings: Extract<RedisSettings, { kind: 'cluster' }>): Cluster {
  const nodes = settings.nodes.map(({ host, port }) => ({ host, port }));
  const cluster = new Cluster(nodes, {
    lazyConnect: true,
    enableOfflineQueue: false,
    redisOptions: baseOptions(settings),
    clusterRetryStrategy: backoff,
    slotsRefreshTimeout: LOOKUP_WAIT_MS,
    retryDelayOnTryAgain: 50,
    // Pass host names through unresolved: one failed lookup would fail all nodes, and TLS verification needs the names.
    dnsLookup: (name, done) => done(null, name),
  });
  cluster.on('+node', (node: Redis) => {
    // ioredis would connect to this node with the client's original login, which fails after a password change. Use the
    // current login, which `useLogin` stores in `redisOptions`.
    const { username, password } = cluster.options.redisOptions ?? {};
    Object.assign(node.options, { username, password });
    catchAskingErrors(node);
  });
  return cluster;
}

/**
 * Ignores failures of the ASKING command, which ioredis sends to a node while a Cluster slot migrates to it. ioredis 6.2
 * does not await that command, so if the node is gone, the unhandled rejection would crash the process.
 */
function catchAskingErrors(node: Redis): void {
  const asking = node.asking.bind(node);
  node.asking = (async () => await asking().catch(() => undefined)) as typeof node.asking;
}

/** Tracks whether a connection is ready for commands and, if not, the reason. */
export class ConnectionState {
  /** The error of the last connection attempt; undefined once connected. */
  failure: Error | undefined;
  /** True from a failed SELECT until the connection closes. During that time the connection uses the wrong database. */
  private hasWrongDatabase = false;
  private readonly waiting = new Set<AbortController>();

  constructor(
    private readonly client: RedisConnection,
    onFailure: (error: Error) => void,
  ) {
    const events: EventEmitter = client;
    const record = (error: Error) => {
      this.failure = error;
      onFailure(error);
    };
    // This listener also stops ioredis from printing every error. A failed command still reports its error to the
    // caller.
    events.on('error', (error: Error & { command?: { name: string } }) => {
      // Do not let a generic "no connection" error replace an earlier error that gives the actual reason.
      if (!this.failure || !hasNoReason(error)) record(error);
      // ioredis sends SELECT when it connects. If SELECT fails, reconnect, or ioredis would carry on in database 0.
      if (error.command?.name !== 'select') return;
      this.hasWrongDatabase = true;
      client.disconnect(true);
    });
    events.on('close', () => (this.hasWrongDatabase = false));
    events.on('sentinelError', record);
    events.on('node error', record);
    events.on('ready', () => {
      if (this.hasWrongDatabase) return;
      this.failure = undefined;
      this.wake();
    });
  }

  get isUp(): boolean {
    return this.client.status === 'ready' && !this.hasWrongDatabase;
  }

  /** Resolves when the connection is ready, or after `ms`, whichever comes first. */
  async up(ms: number): Promise<void> {
    const wait = new AbortController();
    this.waiting.add(wait);
    if (!this.isUp) await sleep(ms, wait.signal);
    this.waiting.delete(wait);
  }

  /** @throws the error of the first attempt to connect; the client keeps trying */
  async firstAttempt(): Promise<void> {
    const events: EventEmitter = this.client;
    await new Promise<void>((resolve, reject) => {
      const fail = () => reject(this.failure ?? new Error('Connection is closed.'));
      events.once('error', fail);
      // Treat `close` as a failure too. When a Cluster is down, the client emits no error and its `connect` promise
      // never settles.
      events.once('close', fail);
      this.client.connect().then(resolve, fail);
    });
  }

  /** Closes the connection permanently, and wakes all callers waiting in `up`. */
  close(): void {
    const events: EventEmitter = this.client;
    // Abort any late reconnect. A Cluster client that lost its connection twice in a row has two reconnect timers, and
    // `disconnect` cancels only one of them (read in the source code of ioredis 6.2).
    events.on('connecting', () => this.client.disconnect());
    this.client.disconnect();
    this.wake();
  }

  private wake(): void {
    for (const wait of this.waiting) wait.abort();
  }
}
