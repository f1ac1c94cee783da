import { EventEmitter } from 'node:events';
import {
  type Channel,
  type ChannelModel,
  connect,
  type Options,
  type RecoveringChannelModel,
} from 'amqplib';

import { CredentialRefresher } from '../core/credentialRefresher';
import { type AgentSwarmError, RejectedError, UnavailableError } from '../core/errors';
import { ClosedError, closeWithTimeout, withTimeout } from '../core/retryWhileUnavailable';
import { type BrokerSettings, tlsOptions } from '../domain/settings';
import { tolerateDeepHeaders } from './consumerChannel';
import { brokerCause, lossCause } from './errors';
import { keepHandshakeReplies } from './handshake';

/**
 * Longest pause between two attempts, ms. With amqplib's own 30 s a broker that is back would stay idle for too long.
 */
const MAX_DELAY_MS = 2000;
/** Longest that `whenUp` waits, ms. */
const UP_WAIT_MS = 10_000;

/** An open connection, as amqplib has it. */
export type Model = ChannelModel;

/**
 * | event | when |
 * |---|---|
 * | up | connected, or connected again: channels and consumers must be created anew |
 * | down | the connection was lost, or an attempt failed; the next attempt follows automatically |
 * | blocked | RabbitMQ accepts no publishes (memory or disk alarm); sent only to connections that publish. Ends with `unblocked` or `down` |
 */
interface ConnectionEvents {
  up: [model: ChannelModel];
  down: [cause: AgentSwarmError];
  /** RabbitMQ's reason, such as "low on memory". */
  blocked: [reason: string];
  unblocked: [];
}

export interface BrokerIdentity {
  readonly version: string;
  /** Name of the cluster; empty where none is set. */
  readonly cluster: string;
}

/**
 * One TCP connection that reconnects automatically (amqplib's recovery) and tries its hosts in turn. Recovery restores
 * only the connection: channels and consumers are created again by those that listen for `up`.
 */
export class BrokerConnection extends EventEmitter<ConnectionEvents> {
  /** The live model; undefined while the connection is down. */
  live: ChannelModel | undefined;
  /** Why RabbitMQ accepts no publishes right now. */
  blocked: string | undefined;
  /** Why a host refused the connection, if one has done so since it was last up. */
  refusal: RejectedError | undefined;
  /** Why the connection is down. Its channels only report that they ended. */
  loss: AgentSwarmError | undefined;
  private recovering: RecoveringChannelModel | undefined;
  /** Attempts that failed: each goes to the next host. */
  private failures = 0;
  private wasUp = false;
  private closing = false;
  /** An attempt to connect is under way. */
  private isOpening = false;

  private constructor(
    readonly credentials: CredentialRefresher<BrokerSettings>,
    private readonly purpose: string,
  ) {
    super();
    // Each publish that waits for the connection adds a listener.
    this.setMaxListeners(0);
  }

  /**
   * @param purpose shown by RabbitMQ after the connection's name
   * @param connect `fail_fast` tries every host once, then throws the cause. `retry_forever` resolves at once and
   *   connects in the background. After a first success both reconnect forever.
   * @param reloadCredentials reads the credential again after RabbitMQ refused the login, once a second at most. Without
   *   it the first login is used forever
   */
  static async open(
    settings: BrokerSettings,
    purpose: string,
    connect: 'fail_fast' | 'retry_forever',
    reloadCredentials?: () => Promise<BrokerSettings>,
  ): Promise<BrokerConnection> {
    const credentials = new CredentialRefresher(settings, reloadCredentials);
    for (;;) {
      const connection = new BrokerConnection(credentials, purpose);
      const recovering = await connection.dial(
        connect === 'fail_fast' ? settings.hosts.length - 1 : Infinity,
      );
      if (connect === 'retry_forever') return connection;
      try {
        await recovering.waitForConnect();
        return connection;
      } catch (error) {
        // That a host refused the login is more useful than that another one is unavailable.
        const cause = connection.refusal ?? lossCause(error, settings);
        if (!(await credentials.refreshAfter(cause))) throw cause;
      }
    }
  }

  /** Current settings: user and password may have been read again. */
  get settings(): BrokerSettings {
    return this.credentials.settings;
  }

  get identity(): BrokerIdentity {
    const properties = this.live?.connection.serverProperties;
    return { version: properties?.version ?? '', cluster: properties?.cluster_name ?? '' };
  }

  /** @throws AgentSwarmError when there is no connection for 10 s */
  async whenUp(): Promise<ChannelModel> {
    if (this.live) return this.live;
    const up = new Promise<ChannelModel>((resolve) => this.once('up', resolve));
    return await withTimeout(UP_WAIT_MS, up, () => {
      const where = this.settings.hosts.map(({ host, port }) => `${host}:${port}`).join(', ');
      const why = this.loss ? ` Last error: ${this.loss.message}` : '';
      const problem = `RabbitMQ at ${where} has been unreachable for ${UP_WAIT_MS / 1000} s.${why}`;
      const hint = 'Nothing was sent. Try again when RabbitMQ is available.';
      return this.refusal ?? new UnavailableError('unreachable', problem, hint);
    });
  }

  /**
   * Lends another connection to the same host for a while. RabbitMQ ends a whole connection when a quorum queue cannot
   * be declared or consumed at the moment, and the channel hangs while the queue has no leader.
   *
   * @param signal closes the other connection
   */
  async aside<T>(use: (model: ChannelModel) => Promise<T>, signal?: AbortSignal): Promise<T> {
    const { hosts } = this.settings;
    const host = hosts[this.failures % hosts.length] as BrokerSettings['hosts'][number];
    const settings = { ...this.settings, hosts: [host] };
    const connection = await BrokerConnection.open(settings, 'declare', 'fail_fast').catch(
      async (error: unknown) => {
        // The login may have changed since this connection was accepted: the next try has the new one.
        await this.credentials.refreshAfter(error);
        throw error;
      },
    );
    const close = () => void connection.close();
    signal?.addEventListener('abort', close, { once: true });
    try {
      if (signal?.aborted) throw new ClosedError('closed');
      return await use(await connection.whenUp());
    } catch (error) {
      throw connection.causeOf(error);
    } finally {
      signal?.removeEventListener('abort', close);
      await connection.close();
    }
  }

  /** Explains an error of this connection, whose channels only say that they ended. Throws what `brokerCause` throws. */
  causeOf(error: unknown): AgentSwarmError {
    const cause = brokerCause(error, this.settings);
    return cause.code === 'disconnected' ? (this.loss ?? cause) : cause;
  }

  /** Safe to call more than once. */
  async close(): Promise<void> {
    if (this.closing) return;
    this.closing = true;
    this.live = undefined;
    this.removeAllListeners();
    // Stopped during an attempt, amqplib handles no errors of the new connection, and they would end the process.
    if (!this.isOpening && this.recovering) await closeWithTimeout(this.recovering.close());
  }

  /**
   * Starts to connect, without waiting for it.
   *
   * @param retries attempts after the first; without limit once it was up
   */
  private async dial(retries: number): Promise<RecoveringChannelModel> {
    const { tls, connectTimeoutMs, connectionName } = this.settings;
    keepHandshakeReplies();
    const recovering = await connect(this.address(), {
      ...(tls && tlsOptions(tls)),
      noDelay: true,
      keepAlive: true,
      timeout: connectTimeoutMs,
      clientProperties: { connection_name: `${connectionName} (${this.purpose})` },
      recovery: {
        waitForConnect: false,
        initialDelay: 100,
        maxDelay: MAX_DELAY_MS,
        initialMaxRetries: retries,
      },
    });
    this.recovering = recovering;
    recovering.on('connect', (model) => {
      this.isOpening = false;
      if (this.closing) void recovering.close();
      else this.cameUp(model);
    });
    recovering.on('disconnect', (error) => this.wentDown(error));
    recovering.on('connect-failed', (error) => {
      this.isOpening = false;
      if (this.closing) void recovering.close();
      this.failures += 1;
      const cause = lossCause(error, this.settings);
      if (cause instanceof RejectedError) this.refusal ??= cause;
      if (retries === Infinity || this.wasUp) void this.credentials.refreshAfter(cause);
      this.wentDown(cause);
    });
    recovering.on('blocked', (reason) => {
      this.blocked = reason;
      this.emit('blocked', reason);
    });
    recovering.on('unblocked', () => {
      this.blocked = undefined;
      this.emit('unblocked');
    });
    // An 'error' event without a listener would end the process; 'disconnect' reports the same.
    recovering.on('error', () => undefined);
    if (this.closing) void recovering.close();
    return recovering;
  }

  /**
   * amqplib keeps one address from the start. The getters make each attempt use the next host and the current login.
   */
  private address(): Options.Connect {
    const { tls, vhost, hosts, heartbeatSeconds } = this.settings;
    const host = () => {
      this.isOpening = true;
      return hosts[this.failures % hosts.length] as BrokerSettings['hosts'][number];
    };
    const login = () => this.settings;
    return {
      protocol: tls ? 'amqps' : 'amqp',
      get hostname() {
        return host().host;
      },
      get port() {
        return host().port;
      },
      get username() {
        return login().username;
      },
      get password() {
        return login().password;
      },
      vhost: encodeURIComponent(vhost),
      heartbeat: requestedHeartbeat(heartbeatSeconds),
    };
  }

  private cameUp(model: ChannelModel): void {
    tolerateDeepHeaders(model);
    this.live = model;
    this.wasUp = true;
    this.refusal = undefined;
    this.loss = undefined;
    this.emit('up', model);
  }

  private wentDown(error: Error): void {
    this.live = undefined;
    this.blocked = undefined;
    this.loss = lossCause(error, this.settings);
    if (!this.closing) this.emit('down', this.loss);
  }
}

/**
 * The heartbeat to ask for, s. amqplib checks once in each interval and drops a silent server after two to three of
 * them, so two thirds of the setting are two settings at most. The shortest is 1 s, which may take three. 0 is off.
 */
export function requestedHeartbeat(seconds: number): number {
  return seconds === 0 ? 0 : Math.max(1, Math.floor((seconds * 2) / 3));
}

/** A channel whose errors only reject its own calls. Without a listener they would end the process. */
export async function openChannel(model: ChannelModel): Promise<Channel> {
  const channel = await model.createChannel();
  channel.on('error', () => undefined);
  return channel;
}
