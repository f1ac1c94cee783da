import { setImmediate } from 'node:timers/promises';

import { Cluster, Redis } from 'ioredis';

import { CredentialRefresher } from '../core/credentialRefresher';
import { type AgentSwarmError, ClosedError } from '../core/errors';
import { memoize, perObject } from '../core/maps';
import { sha256 } from '../core/sha256';
import { sleep, withTimeout } from '../core/timers';
import type { RedisSettings } from '../domain/settings';
import { SharedPool } from '../core/sharedPool';
import {
  RESPONSE_TIMEOUT_MS,
  ConnectionState,
  dropConnections,
  nodesOf,
  openClient,
  openSubscriber,
  type RedisConnection,
  useLogin,
} from './connection';
import { explainFailedConnection } from './diagnoseConnection';
import { lostConnection, redisCause, SlotMigratingError, timedOut } from './errors';
import { Keys } from './keys';
import type { Script } from './script';
import type { ScriptArgument } from './scriptTypes';

export type { ScriptArgument };

/**
 * A script command defined by ioredis. Keys and arguments are passed as arrays, because a JavaScript call is limited to
 * about 120,000 arguments.
 */
type Command = (
  count: number,
  keys: readonly string[],
  args: readonly ScriptArgument[],
) => Promise<unknown>;

/** How long a call waits for a reconnect, in ms. This is enough to bridge a short interruption. */
const UNAVAILABLE_WAIT_MS = 2000;
/** Delay before a failed call is retried, in ms. It gives the client time to notice that its connection has closed. */
const REPEAT_MS = 50;

/**
 * A connection to Redis or Valkey: a standalone server, a Sentinel-managed primary, or a Cluster. It reconnects
 * forever. While Redis is unavailable, a call fails with `UnavailableError` within about 2 s, or 10 s if the network
 * drops packets silently. Use `retryWhileUnavailable` to wait longer.
 *
 * A call whose connection closes before the reply arrives is retried and may run twice, so commands must be idempotent.
 *
 * Replication is asynchronous, so a failover loses unreplicated writes: usually a few milliseconds' worth, or
 * everything since the primary lost its replicas. `min-replicas-to-write` limits the loss but cannot prevent it. The
 * effects are:
 *
 * - If the lease of a running task is lost, the next renewal restores it.
 * - If the end of a task is lost, the task stays `running` until its lease expires, and a later duplicate runs again.
 * - If the record of a retry is lost, the retry message waits for the old lease to expire, and then runs.
 * - A lost outcome is treated as never reported.
 */
export class RedisClient {
  readonly keys: Keys;
  /** The underlying ioredis client. Prefer `run` and `ask`, which wait for a connection and translate errors. */
  readonly client: RedisConnection;
  private readonly state: ConnectionState;
  readonly credentials: CredentialRefresher<RedisSettings>;
  private subscriber: Subscriber | undefined;
  private closed = false;

  private constructor(
    private readonly settings: RedisSettings,
    reloadCredentials?: () => Promise<RedisSettings>,
  ) {
    this.keys = new Keys(settings.prefix);
    this.client = openClient(settings);
    this.credentials = new CredentialRefresher(settings, reloadCredentials);
    this.state = new ConnectionState(this.client, (error) => void this.refreshAfter(error));
  }

  /**
   * Opens a connection.
   *
   * @param connect `fail_fast` throws if the first attempt fails; `retry_forever` returns at once and connects in the
   *   background
   * @param reloadCredentials reads the current credential. Called at most once a second when authentication fails; only
   *   its usernames and passwords are applied. If omitted, the initial login is used forever
   */
  static async open(
    settings: RedisSettings,
    connect: 'fail_fast' | 'retry_forever',
    reloadCredentials?: () => Promise<RedisSettings>,
  ): Promise<RedisClient> {
    const redis = new RedisClient(settings, reloadCredentials);
    const connected = redis.connect();
    if (connect === 'retry_forever') {
      connected.catch(() => undefined);
      return redis;
    }
    try {
      await connected;
      return redis;
    } catch (error) {
      redis.close();
      throw await explainFailedConnection(error, settings);
    }
  }

  /**
   * Runs a Lua script with EVALSHA, and sends its source if the server has not cached it. Call it through the script's
   * own `run`, which takes named keys and arguments.
   */
  async run(
    script: Script,
    keys: readonly string[],
    args: readonly ScriptArgument[],
  ): Promise<unknown> {
    const command = this.commandOf(script.lua);
    const call = () => this.ask(() => command.call(this.client, keys.length, keys, args));
    return script.each || keys.length < 2 ? await call() : await retryWhileMigrating(call);
  }

  /** Runs Redis commands. Waits briefly for a connection, retries if it drops, and translates errors. */
  async ask<T>(operation: (client: RedisConnection) => Promise<T>): Promise<T> {
    const until = performance.now() + UNAVAILABLE_WAIT_MS;
    for (;;) {
      // A closed client never reconnects, and the wait would keep the process alive.
      if (!this.state.isUp && !this.closed) await this.state.up(until - performance.now());
      // Throw `ClosedError` rather than `UnavailableError`, which callers would keep retrying.
      if (this.closed) throw new ClosedError('the Redis client was closed');
      if (!this.state.isUp) throw this.unavailable();
      try {
        return await operation(this.client);
      } catch (error) {
        if (this.closed) throw new ClosedError('the Redis client was closed');
        if (!lostConnection(error) || performance.now() > until) throw this.explain(error);
      }
      await sleep(REPEAT_MS);
    }
  }

  /**
   * Subscribes to a Pub/Sub channel, and resubscribes after reconnects and failovers. Messages published while the
   * connection is down are lost, so callers must also poll.
   *
   * @returns a function that removes the listener
   */
  listen(channel: string, onMessage: (message: string) => void): () => void {
    this.subscriber ??= new Subscriber(
      this.credentials.settings,
      this.client,
      (error) => void this.refreshAfter(error),
    );
    return this.subscriber.listen(channel, onMessage);
  }

  close(): void {
    this.closed = true;
    this.subscriber?.close();
    this.state.close();
  }

  /** Returns the ioredis command for a script. It is named by a hash of the source, since script names may collide. */
  private readonly commandOf = memoize((lua: string): Command => {
    const name = `script-${sha256(lua)}`;
    this.client.defineCommand(name, { lua });
    return (this.client as unknown as Record<string, Command>)[name] as Command;
  });

  private async connect(): Promise<void> {
    await this.state.firstAttempt();
    const { client, settings } = this;
    // ioredis selects the database on connect but ignores any error, so repeat the SELECT here. It also fails if the
    // server is a Sentinel, which has no SELECT command.
    if (client instanceof Redis && settings.kind !== 'cluster') {
      await client.select(settings.database);
    }
  }

  /** Reloads the credential after an authentication failure, so that reconnects use the new login. */
  private async refreshAfter(error: unknown): Promise<void> {
    const { credentials, client } = this;
    if (!(await credentials.refreshAfter(redisCause(error, this.settings)))) return;
    useLogin(client, credentials.settings);
    if (this.subscriber) useLogin(this.subscriber.client, credentials.settings);
  }

  private unavailable(): AgentSwarmError {
    return redisCause(this.state.failure ?? new Error('Connection is closed.'), this.settings);
  }

  private explain(error: unknown): AgentSwarmError {
    const { isUp } = this.state;
    if (!isUp && lostConnection(error)) return this.unavailable();
    if (isUp && timedOut(error)) dropConnections(this.client);
    return redisCause(error, this.settings);
  }
}

/** Retries a call while the Cluster slot of its keys is migrating, for up to `RESPONSE_TIMEOUT_MS`. */
async function retryWhileMigrating<T>(call: () => Promise<T>): Promise<T> {
  const until = performance.now() + RESPONSE_TIMEOUT_MS;
  for (;;) {
    try {
      return await call();
    } catch (error) {
      if (!(error instanceof SlotMigratingError) || performance.now() > until) throw error;
    }
  }
}

/**
 * Returns the connection pool key: a hash that is equal for equal settings and does not reveal the password. Cached,
 * because every Redis command of an execution passes the same settings object.
 */
export const poolNameOf = perObject((settings: RedisSettings) => sha256(JSON.stringify(settings)));

const pool = new SharedPool<RedisSettings, RedisClient>({
  name: poolNameOf,
  open: (settings) => RedisClient.open(settings, 'fail_fast'),
  close: async (redis) => redis.close(),
});

/** Runs an operation with a borrowed Redis connection, which is opened lazily. */
export type WithRedis = <T>(operation: (redis: RedisClient) => Promise<T>) => Promise<T>;

/** Runs `use` with the pooled connection for these settings. The pool closes the connection after an idle period. */
export async function withRedis<T>(
  settings: RedisSettings,
  use: (redis: RedisClient) => Promise<T>,
): Promise<T> {
  return await pool.use(settings, use);
}

/** Binds `withRedis` to the given settings. */
export function withRedisOf(settings: RedisSettings): WithRedis {
  return (operation) => withRedis(settings, operation);
}

/** Returns a `WithRedis` that uses a client which is already open. */
export function withClient(redis: RedisClient): WithRedis {
  return (operation) => operation(redis);
}

/** Closes the connections that are not in use. */
export async function closeIdleRedisClients(): Promise<void> {
  await pool.closeIdle();
}

/**
 * Maintains Pub/Sub subscriptions across reconnects and failovers. It resubscribes periodically as a heartbeat:
 * SUBSCRIBE is idempotent and gets a reply, so a timeout reveals a half-open socket that would never deliver a message.
 */
class Subscriber {
  readonly client: Redis;
  private readonly listeners = new Map<string, Set<(message: string) => void>>();
  private readonly timer: NodeJS.Timeout;

  /** @param redis the client for commands, which knows the nodes of a Cluster */
  constructor(
    settings: RedisSettings,
    private readonly redis: RedisConnection,
    onFailure: (error: unknown) => void,
  ) {
    const named = settings.kind === 'cluster' ? settings.nodes : [];
    this.client = openSubscriber(settings, () => {
      const known = nodesOf(redis, 'all');
      return known.length > 0 ? known : named;
    });
    this.client.on('error', onFailure);
    this.client.on('sentinelError', onFailure);
    this.client.on('ready', () => void this.subscribe());
    this.client.on('message', (channel: string, message: string) => {
      for (const onMessage of this.listeners.get(channel) ?? []) onMessage(message);
    });
    this.timer = setInterval(() => void this.check(), RESPONSE_TIMEOUT_MS).unref();
  }

  listen(channel: string, onMessage: (message: string) => void): () => void {
    const known = this.listeners.get(channel);
    const all = known ?? new Set();
    this.listeners.set(channel, all.add(onMessage));
    if (!known) void this.subscribe([channel]);
    return () => void all.delete(onMessage);
  }

  close(): void {
    clearInterval(this.timer);
    this.client.disconnect();
  }

  /**
   * Unsubscribes from channels without listeners. This runs periodically, not when the last listener leaves, because
   * successive LLM requests of a queue would otherwise keep resubscribing to the same channel.
   */
  private unsubscribeUnused(): void {
    for (const [channel, all] of this.listeners) {
      if (all.size > 0) continue;
      this.listeners.delete(channel);
      // A closed connection has no subscriptions to cancel.
      if (this.client.status === 'ready') this.client.unsubscribe(channel).catch(() => undefined);
    }
  }

  private async check(): Promise<void> {
    this.unsubscribeUnused();
    const isReady = this.redis.status === 'ready';
    // Refresh the node list, because a node that has lost its slots may be leaving the Cluster. ioredis' own refresh
    // interval is not used, because its timer can outlive a closed client (from the source of 5.9.3).
    if (this.redis instanceof Cluster && isReady) this.redis.refreshSlotsCache();
    const nodes = isReady ? nodesOf(this.redis, 'all') : [];
    const { host, port } = this.client.options;
    // Reconnect if the subscriber's Redis node has left the Cluster, because such a node stops receiving Pub/Sub
    // messages.
    const hasLeft =
      nodes.length > 0 && !nodes.some((node) => node.host === host && node.port === port);
    if (hasLeft) this.client.disconnect(true);
    else await this.subscribe();
  }

  private async subscribe(channels = [...this.listeners.keys()]): Promise<void> {
    if (this.client.status !== 'ready' || channels.length === 0) return;
    try {
      await this.client.subscribe(...channels);
    } catch (error) {
      // Reconnect after a timeout, which indicates a dead connection. Other errors, such as a missing permission, need
      // no reconnect: the next periodic check subscribes again.
      if (timedOut(error)) this.client.disconnect(true);
    }
  }
}

/** Retries an operation until Redis is available. @throws ClosedError when the signal aborts */
export type WaitForRedis = <T>(operation: () => Promise<T>, signal?: AbortSignal) => Promise<T>;

/** Runs a best-effort operation. Returns undefined if it fails, or if Redis does not reply within `waitMs`. */
export async function withRedisIfFast<T>(
  withRedis: WithRedis,
  operation: (redis: RedisClient) => Promise<T>,
  waitMs = 1000,
): Promise<T | undefined> {
  const late = () => new Error('Redis did not respond in time');
  const answer = withRedis(operation);
  // After an event loop stall, the timeout can fire while Redis's reply is still unread in the socket. Wait one more
  // event loop turn before giving up.
  const ifArrived = () => Promise.race([answer, setImmediate(undefined)]);
  return await withTimeout(waitMs, answer, late)
    .catch(ifArrived)
    .catch(() => undefined);
}
