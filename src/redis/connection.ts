import type { EventEmitter } from 'node:events';
import { Cluster, Redis, type RedisOptions } from 'ioredis';

import { sleep } from '../core/retryWhileUnavailable';
import { type RedisSettings, tlsOptions } from '../domain/settings';
import { type Target, type Endpoint, hasNoReason } from './errors';

/** Longest wait for an answer, ms: a half-open socket must not hold a delivery forever. */
export const RESPONSE_TIMEOUT_MS = 10_000;
/** Longest wait for one Sentinel or node that is asked for the addresses of others, ms: there are more to ask. */
const LOOKUP_WAIT_MS = 3000;
/** Longest pause between two attempts to reconnect, ms. */
const MAX_DELAY_MS = 1000;
/** Longest time for a connection to end by itself, ms; then it is destroyed. A half-open one never ends. */
const CLOSE_WAIT_MS = 500;

/**
 * Options of every connection. No `socketTimeout`: ioredis 5.9.3 leaves its timer running when a connection breaks, and
 * it then destroys the next, healthy one (ran). Instead a connection on which a command timed out is dropped.
 */
function baseOptions(settings: RedisSettings): RedisOptions {
  const { tls } = settings;
  return {
    ...loginOf(settings),
    ...(tls && { tls: tlsOptions(tls) }),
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
    // Pending calls fail when their connection ends; `RedisClient` repeats them.
    maxRetriesPerRequest: 0,
    retryStrategy: backoff,
    // After a failover the old primary is a replica. By name or by Sentinel the next connection may find the new one.
    reconnectOnError: ({ message }) => message.includes('READONLY'),
  };
}

/** Undefined instead of left out, so that it also clears an old login. */
function loginOf(settings: RedisSettings) {
  const sentinel = settings.kind === 'sentinel' ? settings : undefined;
  return {
    username: settings.username || undefined,
    password: settings.password || undefined,
    sentinelUsername: sentinel?.sentinelUsername || undefined,
    sentinelPassword: sentinel?.sentinelPassword || undefined,
  };
}

/** Pause before an attempt to connect, ms. */
function backoff(times: number): number {
  return Math.min(50 * 2 ** Math.min(times, 6), MAX_DELAY_MS);
}

export type RedisConnection = Redis | Cluster;

/**
 * The client for commands, not connected yet. It reconnects forever and never queues: `RedisClient` decides which calls
 * wait.
 */
export function openClient(settings: RedisSettings): RedisConnection {
  return settings.kind === 'cluster' ? openCluster(settings) : new Redis(singleOptions(settings));
}

/**
 * A client for channels, which connects at once. Every node of a Cluster receives what is published on any of them, so
 * it uses the nodes in turn. Not ioredis' own subscriber, which does not notice a half-open socket and forgets channels
 * that fail once.
 *
 * @param nodes the nodes of a Cluster that are known now
 */
export function openSubscriber(settings: RedisSettings, nodes: () => readonly Endpoint[]): Redis {
  const own: RedisOptions = { lazyConnect: false, autoResubscribe: false };
  if (settings.kind !== 'cluster') return new Redis({ ...singleOptions(settings), ...own });
  let turn = Math.floor(Math.random() * settings.nodes.length);
  const next = (): Endpoint => {
    const all = nodes();
    return all[turn++ % all.length] as Endpoint;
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

/** A client for a question to one server, not connected yet; it never reconnects. */
export function openSingleClient(settings: RedisSettings, { at, by }: Target): Redis {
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

/** Makes the next attempts to connect use the login of these settings. */
export function useLogin(client: RedisConnection, settings: RedisSettings): void {
  const login = loginOf(settings);
  if (client instanceof Redis) {
    Object.assign(client.options, login);
    return;
  }
  // Nodes that are found later copy `redisOptions`; known nodes have their own copy.
  Object.assign(client.options.redisOptions ?? {}, login);
  for (const node of client.nodes()) Object.assign(node.options, login);
}

/**
 * Ends connections that may be half-open and would lose every later call, too; new ones follow. For a Cluster all of
 * them: to find out that the next node is silent, too, would take as long again.
 */
export function dropConnections(client: RedisConnection): void {
  if (client instanceof Redis) client.disconnect(true);
  else for (const node of client.nodes()) node.disconnect();
}

/**
 * The nodes of a Cluster, `master` for those that hold slots. Empty before it is connected, and for a single server.
 */
export function nodesOf(client: RedisConnection, role: 'all' | 'master'): Endpoint[] {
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
    ...(options.tls && { sentinelTLS: options.tls, enableTLSForSentinelMode: true }),
    sentinelRetryStrategy: backoff,
    // Without it a Sentinel that accepts a connection and never answers would block forever.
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
    // Not resolved here: one unknown name would fail all nodes, and certificates are for names.
    dnsLookup: (name, done) => done(null, name),
  });
  fixNodes(cluster);
  return cluster;
}

/** Works around two bugs of ioredis 5.9.3 (ran). */
function fixNodes(cluster: Cluster): void {
  const open = new Set<Redis>();
  cluster.on('+node', (node: Redis) => {
    open.add(node);
    node.once('end', () => open.delete(node));
    // ioredis ignores the promise of its ASKING: when the target is gone, its rejection would end the process.
    const asking = node.asking.bind(node);
    node.asking = (async () => await asking().catch(() => undefined)) as typeof node.asking;
  });
  cluster.on('-node', () => {
    // A connection that ends late removes its successor from the list, which would then stay open forever.
    const listed = new Set(cluster.nodes());
    for (const node of open) if (!listed.has(node) && node.status !== 'end') node.disconnect();
  });
}

/** Whether commands can be sent now, and why not. */
export class ConnectionState {
  /** Why the last attempt to connect failed; undefined after one succeeded. */
  failure: Error | undefined;
  /** The connection is in the wrong database and about to end. */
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
    // Without a listener ioredis prints each error. Callers receive the errors of their own calls.
    events.on('error', (error: Error & { command?: { name: string } }) => {
      // An earlier error has the reason: of each Sentinel or node, or why a connection ended.
      if (!this.failure || !hasNoReason(error)) record(error);
      // ioredis ignores the error of its own SELECT and would continue in database 0.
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

  /** Resolves when commands can be sent, after `ms` at the latest. */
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
      // A Cluster that is down emits no error, and its `connect` never settles.
      events.once('close', fail);
      this.client.connect().then(resolve, fail);
    });
  }

  /** Ends the connection for good, and wakes everything that waits for it. */
  close(): void {
    const events: EventEmitter = this.client;
    // A Cluster that closed twice in a row has two timers to reconnect, and forgets one of them (read, ioredis 5.9.3).
    events.on('connecting', () => this.client.disconnect());
    this.client.disconnect();
    this.wake();
  }

  private wake(): void {
    for (const wait of this.waiting) wait.abort();
  }
}
