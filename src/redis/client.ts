import { setImmediate } from 'node:timers/promises';

import { Cluster, Redis } from 'ioredis';

import { CredentialRefresher } from '../core/credentialRefresher';
import type { AgentSwarmError } from '../core/errors';
import { ClosedError, sleep, withTimeout } from '../core/retryWhileUnavailable';
import type { RedisSettings } from '../domain/settings';
import { SharedPool } from '../core/sharedPool';
import { sha256 } from '../core/json';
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

/** A key or argument of a script. */
export type ScriptArgument = string | number | Buffer;

/** A script as ioredis defines it. It takes lists, because a call in JavaScript has some 120,000 arguments at most. */
type Command = (
  count: number,
  keys: readonly string[],
  args: readonly ScriptArgument[],
) => Promise<unknown>;

/** How long a call waits for a missing connection, ms: enough for a short interruption. */
const UNAVAILABLE_WAIT_MS = 2000;
/** Pause before a call is repeated, ms: a connection that is ending needs a moment until its end is known. */
const REPEAT_MS = 50;

/**
 * A connection to Redis or Valkey: one server, the primary that Sentinels announce, or a Cluster. While Redis is
 * unavailable, a call fails with UnavailableError within about 2 s, or 10 s when the network drops everything; to wait
 * longer use `retryWhileUnavailable`. It reconnects forever.
 *
 * A call whose connection ends before the answer is repeated, so it may be executed twice: use only what is safe to
 * repeat.
 *
 * Replicas receive a write after it was answered. When the primary is lost, so are writes that it had not replicated:
 * some milliseconds, or all since it lost its replicas. The next renewal writes leases of live runs again. If the end
 * of a task is lost, the task stays running until its lease expires, and a later copy runs again. If the record of a
 * retry is lost, its message waits until then, and runs. An outcome that is lost was never reported.
 * `min-replicas-to-write` on the server limits this, and nothing excludes it.
 */
export class RedisClient {
  readonly keys: Keys;
  /**
   * The client of one server or of a Cluster. Prefer `run` and `withRedisIfFast`, which wait for a connection and explain errors.
   */
  readonly client: RedisConnection;
  private readonly state: ConnectionState;
  readonly credentials: CredentialRefresher<RedisSettings>;
  /** By the text of their scripts. */
  private readonly commands = new Map<string, Command>();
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
   * @param connect `fail_fast` throws the cause when the first attempt fails; `retry_forever` returns and connects in
   * the background
   * @param reloadCredentials reads the credential as it is now. Called when a server refuses the login of a new
   *   connection, at most once a second; the next attempt uses its logins, and nothing else of it. Without it the first
   *   login is used forever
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

  /** Runs a script by its hash (EVALSHA); its text is sent when the server does not know it. */
  async run(
    script: Script,
    keys: readonly string[],
    args: readonly ScriptArgument[],
  ): Promise<unknown> {
    const command = this.commandOf(script);
    const call = () => this.ask(() => command.call(this.client, keys.length, keys, args));
    return script.each || keys.length < 2 ? await call() : await retryWhileMigrating(call);
  }

  /** Runs any other command and explains its errors. */
  async ask<T>(operation: (client: RedisConnection) => Promise<T>): Promise<T> {
    const until = performance.now() + UNAVAILABLE_WAIT_MS;
    for (;;) {
      if (!this.state.isUp) await this.state.up(until - performance.now());
      // Not an UnavailableError, for which callers would wait.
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
   * Listens on a channel, also after reconnects and failovers. Messages published while the connection is down are
   * lost: also check for them in another way.
   *
   * @returns a function that ends it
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

  /** Named by the text of the script, so that two scripts never share a command, whatever their names are. */
  private commandOf({ lua }: Script): Command {
    const known = this.commands.get(lua);
    if (known) return known;
    const name = `script-${sha256(lua)}`;
    this.client.defineCommand(name, { lua });
    const command = (this.client as unknown as Record<string, Command>)[name] as Command;
    this.commands.set(lua, command);
    return command;
  }

  private async connect(): Promise<void> {
    await this.state.firstAttempt();
    const { client, settings } = this;
    // ioredis ignores the error of its own SELECT. This also finds a Sentinel, which does not know the command.
    if (client instanceof Redis && settings.kind !== 'cluster') {
      await client.select(settings.database);
    }
  }

  /** Reads the credential again after a refused login, so that the next attempts to connect use the new one. */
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

/** Waits until the slot of the keys has moved, but not forever. */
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

/** An execution borrows its connection with the same settings for each command. */
const poolNames = new WeakMap<RedisSettings, string>();

/** The same for equal settings, without revealing them. */
export function poolNameOf(settings: RedisSettings): string {
  const name = poolNames.get(settings) ?? sha256(JSON.stringify(settings));
  poolNames.set(settings, name);
  return name;
}

const pool = new SharedPool<RedisSettings, RedisClient>({
  name: poolNameOf,
  open: (settings) => RedisClient.open(settings, 'fail_fast'),
  close: async (redis) => redis.close(),
});

/** Lends a connection to Redis for one call; it connects only when it is used. */
export type WithRedis = <T>(operation: (redis: RedisClient) => Promise<T>) => Promise<T>;

/** Runs `use` with this process's connection of these settings, which is closed some time after its last use. */
export async function withRedis<T>(
  settings: RedisSettings,
  use: (redis: RedisClient) => Promise<T>,
): Promise<T> {
  return await pool.use(settings, use);
}

/** The same for callers that do not have the settings. */
export function withRedisOf(settings: RedisSettings): WithRedis {
  return (operation) => withRedis(settings, operation);
}

/** Closes the connections that are not in use. */
export async function closeIdleRedisClients(): Promise<void> {
  await pool.closeIdle();
}

/**
 * Listens on channels, across reconnects and failovers. To subscribe again changes nothing and gets an answer, so it
 * also is the heartbeat that finds a half-open socket, on which no message would ever arrive.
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

  /** Not when the last listener leaves, because each LLM request of a queue listens on the same channel. */
  private unsubscribeUnused(): void {
    for (const [channel, all] of this.listeners) {
      if (all.size > 0) continue;
      this.listeners.delete(channel);
      // Without a connection there is no subscription either.
      if (this.client.status === 'ready') this.client.unsubscribe(channel).catch(() => undefined);
    }
  }

  private async check(): Promise<void> {
    this.unsubscribeUnused();
    const isReady = this.redis.status === 'ready';
    // A node that lost its slots may be leaving. Not ioredis' own interval, which survives a Cluster that is closed
    // meanwhile (read, 5.9.3).
    if (this.redis instanceof Cluster && isReady) this.redis.refreshSlotsCache();
    const nodes = isReady ? nodesOf(this.redis, 'all') : [];
    const { host, port } = this.client.options;
    // A node that has left its Cluster no longer receives what is published there.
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
      // Any other error is a missing permission, which may be granted: the next check tries again.
      if (timedOut(error)) this.client.disconnect(true);
    }
  }
}

/** Repeats a command until Redis accepts it. @throws ClosedError when the signal aborts */
export type WaitForRedis = <T>(operation: () => Promise<T>, signal?: AbortSignal) => Promise<T>;

/** Undefined when Redis has not responded in time. */
export async function withRedisIfFast<T>(
  withRedis: WithRedis,
  operation: (redis: RedisClient) => Promise<T>,
  waitMs = 1000,
): Promise<T | undefined> {
  const late = () => new Error('Redis did not respond in time');
  const answer = withRedis(operation);
  // After a stall of this process, timers run before the sockets are read, where the answer may be waiting.
  const ifArrived = () => Promise.race([answer, setImmediate(undefined)]);
  return await withTimeout(waitMs, answer, late)
    .catch(ifArrived)
    .catch(() => undefined);
}
