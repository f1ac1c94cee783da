import type { EventEmitter } from 'node:events';
import {
  type Channel,
  type ChannelModel,
  type ConfirmChannel,
  IllegalOperationError,
} from 'amqplib';

import { type AgentSwarmError, messageOf, RejectedError, UnavailableError } from '../core/errors';
import { getOrInsert } from '../core/maps';
import { sha256 } from '../core/sha256';
import { closeWithTimeout, withTimeout } from '../core/timers';
import type { Outgoing, Publisher } from '../domain/message';
import { laneOf } from '../domain/names';
import type { BrokerSettings } from '../domain/settings';
import { SharedPool } from '../core/sharedPool';
import { inProducerSpan } from '../telemetry/producerSpan';
import { BrokerConnection, openChannel } from './connection';
import type { CheckingPublisher } from './bulkPublishing';
import {
  blocked,
  isMissing,
  lossCause,
  missingOnPath,
  nacked,
  notAccepted,
  notEncodable,
  stuck,
  unconfirmed,
  unroutable,
} from './errors';
import { findMissing } from './presence';
import { queuesOnPath, ReturnPaths } from './returnPaths';

/** Timeout for a publisher confirm. RabbitMQ confirms nothing during a memory or disk alarm. */
const CONFIRM_WAIT_MS = 30_000;
/** Once this many channels are open, idle channels are closed to make room, because each uses memory in RabbitMQ. */
const MAX_CHANNELS = 64;
/**
 * How long a destination queue is assumed to exist after a check. It is rechecked because an operator may delete it.
 */
const DECLARED_MS = 10_000;
/** How long to cache the result of checking or redeclaring a message's route, so that a burst needs only one check. */
const AGAIN_MS = 100;

export interface PublishOptions {
  /**
   * Called when RabbitMQ starts blocking publishers. If set, the publish waits until the block ends, which suits
   * background work. Otherwise it fails after 30 s with `blocked` or `unconfirmed`.
   */
  onBlocked?(error: AgentSwarmError): void;
  /** Whether the queues on a delayed message's route are only checked, never declared. */
  readonly verifyOnly?: boolean;
  /**
   * A queue that must exist before publishing. If it were missing, an alternate exchange would silently take the
   * message.
   */
  readonly destination?: string | undefined;
}

/**
 * Publishes mandatory, persistent messages with publisher confirms. Any number of publishes may be pending, and each
 * resolves on its own confirm. Every exchange has its own channel, so that an error with one exchange does not affect
 * messages to other exchanges.
 *
 * A sent message ends as confirmed, rejected (returned, nacked or not accepted), or `unconfirmed`, which means that it
 * may or may not have arrived.
 */
export class ConfirmingPublisher implements Publisher {
  private readonly channels = new Map<string, ExchangeChannel>();
  private readonly opening = new Map<string, Promise<void>>();
  private block: { readonly cause: UnavailableError; readonly over: Promise<void> } | undefined;
  /** When RabbitMQ last stopped blocking publishers (`performance.now()`). */
  private freeSince = 0;
  private readonly returnPaths: ReturnPaths;
  private readonly sweeper: NodeJS.Timeout;

  /** @param waitMs the timeout for a publisher confirm */
  constructor(
    readonly connection: BrokerConnection,
    private readonly waitMs = CONFIRM_WAIT_MS,
  ) {
    this.returnPaths = new ReturnPaths(connection, (declaring) => this.inTime(declaring));
    connection.on('down', (cause) => this.endChannels(new Error(cause.message)));
    connection.on('blocked', (reason) => this.onBlocked(reason));
    this.sweeper = setInterval(() => {
      for (const channel of this.channels.values()) channel.rejectOverdue(this.freeSince);
    }, 1000).unref();
  }

  /** Publishes a message and awaits its confirm. See {@link PublishOptions} for when it throws `blocked`. */
  publish(message: Outgoing, options: PublishOptions = {}): Promise<void> {
    return inProducerSpan(message, async (traced) => {
      const declarePath = async (maxAgeMs: number) =>
        !options.verifyOnly && (await this.returnPaths.declareFor(traced, maxAgeMs));
      const send = async () => {
        await this.checkPath(traced, options);
        await this.send(traced, options);
      };
      await declarePath(Infinity);
      try {
        await send();
      } catch (error) {
        if (!isMissing(error) || !(await declarePath(AGAIN_MS))) throw error;
        // A missing part of the route has been redeclared. Resending is safe, as the first attempt reached no queue.
        await send();
      }
    });
  }

  /**
   * Checks that every queue on a message's route exists. The publisher confirm does not prove this, because RabbitMQ
   * confirms the message even if one of the queues is missing.
   *
   * @throws RejectedError `not_found`
   */
  private async checkPath(message: Outgoing, { destination }: PublishOptions): Promise<void> {
    const names = destination === undefined ? queuesOnPath(message) : [destination];
    // Skip the check while RabbitMQ is blocking publishers, because RabbitMQ does not respond on a blocked connection.
    if (names.length === 0 || this.block) return;
    const queues = names.map((name) => ({ kind: 'queue', name }) as const);
    const [missing] = await this.inTime(findMissing(this.connection, queues, AGAIN_MS));
    if (missing) throw missingOnPath(missing.name);
  }

  private async send(message: Outgoing, options: PublishOptions): Promise<void> {
    const { exchange } = message;
    // Only one message per ID may be unconfirmed at a time, which `readyFor` checks. Do not await between that check
    // and `send`, or another message with the same ID could be sent in the gap.
    for (;;) {
      const channel = this.channels.get(exchange);
      const ready = this.block ? this.unblocked(options) : channel?.readyFor(message);
      if (ready) await ready;
      else if (channel) return await channel.send(message, options);
      else await this.inTime(this.openChannel(exchange));
    }
  }

  /**
   * Throws if publishing is currently impossible, for callers that must not wait for RabbitMQ to recover.
   *
   * @throws AgentSwarmError while the connection is down or RabbitMQ is blocking publishers
   */
  assertReady(): void {
    if (this.block) throw this.block.cause;
    const { live, refusal, loss } = this.connection;
    if (live) return;
    const hint = 'Try again in a moment.';
    throw (
      refusal ?? loss ?? new UnavailableError('unreachable', 'Not connected to RabbitMQ yet.', hint)
    );
  }

  /** Fails with `not_found` when the exchange does not exist. */
  async checkExchange(name: string): Promise<void> {
    await this.onOwnChannel((channel) => channel.checkExchange(name));
  }

  /**
   * Returns the number of ready messages in a queue and its lane queues (`<queue>.lane.<n>`), excluding unacked
   * messages. Fails with `not_found` when the queue does not exist.
   */
  async depth(queue: string): Promise<number> {
    return await this.depthWithLanes(queue, 0);
  }

  /**
   * Returns the number of ready messages in a queue and its lane queues (`<queue>.lane.0`, `<queue>.lane.1` and so on).
   *
   * @param lanes how many lane queues to check even if some are missing. Beyond this number, counting stops at the
   *   first gap in the numbering.
   */
  async depthWithLanes(queue: string, lanes: number): Promise<number> {
    let total = 0;
    // Index -1 is the main queue, and 0 onwards are its lane queues (`<queue>.lane.<n>`). Checking a missing queue
    // closes the channel, so the outer loop continues on a new channel.
    for (let lane = -1; lane <= lanes; lane += 1) {
      await this.onOwnChannel(async (channel) => {
        for (; ; lane += 1) {
          total += (await channel.checkQueue(lane < 0 ? queue : laneOf(queue, lane))).messageCount;
        }
      }).catch((error: unknown) => {
        // Treat a permission error for a lane queue (`<queue>.lane.<n>`) as "not found". RabbitMQ 4.2.6 and later deny
        // access even to a queue that does not exist.
        const isForbidden = error instanceof RejectedError && error.code === 'permission_denied';
        if (lane < 0 || !(isMissing(error) || isForbidden)) throw error;
      });
    }
    return total;
  }

  get vhost(): string {
    return this.connection.settings.vhost;
  }

  /**
   * Declares the route from the delay queues back to `queue`, unless that was done recently. The delay queues
   * themselves are declared with the first delayed message. Fails with `not_found` when the queue does not exist.
   */
  async ensureDelayQueues(queue: string, _delayMs: number): Promise<void> {
    await this.returnPaths.declareReturn(queue, DECLARED_MS);
  }

  async close(): Promise<void> {
    clearInterval(this.sweeper);
    await Promise.all([...this.channels.values()].map((channel) => channel.close()));
    this.endChannels(new Error('the publisher was closed'));
  }

  /** Runs a check on a temporary channel, because a failed check closes its channel. */
  private async onOwnChannel<T>(check: (channel: Channel) => Promise<T>): Promise<T> {
    const model = await this.connection.whenUp();
    try {
      const channel = await this.inTime(openChannel(model));
      let open = true;
      channel.once('close', () => (open = false));
      const found = await this.inTime(check(channel));
      if (open) await closeWithTimeout(channel.close());
      return found;
    } catch (error) {
      throw this.connection.causeOf(error);
    }
  }

  /** Opens the channel for an exchange. Concurrent callers share one attempt. */
  private async openChannel(exchange: string): Promise<void> {
    const open = async () => {
      const model = await this.connection.whenUp();
      for (const [name, idle] of this.channels) {
        if (this.channels.size < MAX_CHANNELS || !idle.isIdle) continue;
        this.channels.delete(name);
        void idle.close();
      }
      const onEnd = (ended: ExchangeChannel) => {
        if (this.channels.get(exchange) === ended) this.channels.delete(exchange);
      };
      const channel = await ExchangeChannel.open(model, this.connection, this.waitMs, onEnd);
      this.channels.set(exchange, channel);
    };
    const forget = () => this.opening.delete(exchange);
    await getOrInsert(this.opening, exchange, () => open().finally(forget));
  }

  /** Applies a timeout, because RabbitMQ does not respond at all while it is blocking publishers or is frozen. */
  private async inTime<T>(response: Promise<T>): Promise<T> {
    return await withTimeout(this.waitMs, response, () =>
      stuck(this.connection.blocked, this.waitMs),
    );
  }

  private onBlocked(reason: string): void {
    const cause = blocked(reason);
    const over = new Promise<void>((resolve) => {
      onFirst(this.connection, ['unblocked', 'down'], () => {
        this.block = undefined;
        this.freeSince = performance.now();
        resolve();
      });
    });
    this.block = { cause, over };
    for (const channel of this.channels.values()) channel.reportBlock(cause);
  }

  private async unblocked({ onBlocked }: PublishOptions): Promise<void> {
    if (!this.block) return;
    const { cause, over } = this.block;
    onBlocked?.(cause);
    await (onBlocked ? over : withTimeout(this.waitMs, over, () => cause));
  }

  private endChannels(cause: Error): void {
    for (const channel of this.channels.values()) channel.end(cause);
    this.channels.clear();
  }
}

interface Pending {
  readonly message: Outgoing;
  readonly options: PublishOptions;
  readonly sentAt: number;
  readonly settled: Promise<void>;
  /** The reason from `basic.return`, if the message was unroutable. RabbitMQ sends it before the message's confirm. */
  returned?: string;
  resolve(): void;
  reject(error: Error): void;
}

/**
 * A confirm channel for one exchange. RabbitMQ closes the channel if the exchange is internal, missing or forbidden for
 * this user. Until the first confirm, only one message is in flight, so that such an error can be attributed to it.
 */
class ExchangeChannel {
  private drained: Promise<void> | undefined;
  /** Whether RabbitMQ has acked or nacked any message on this channel, which proves that the exchange is usable. */
  private isProven = false;
  private readonly pending = new Map<string, Pending>();

  private constructor(
    private readonly channel: ConfirmChannel,
    private readonly connection: BrokerConnection,
    private readonly waitMs: number,
    private readonly onEnd: (ended: ExchangeChannel) => void,
  ) {}

  /** @param onEnd called when the channel becomes unusable, possibly more than once */
  static async open(
    model: ChannelModel,
    connection: BrokerConnection,
    waitMs: number,
    onEnd: (ended: ExchangeChannel) => void,
  ): Promise<ExchangeChannel> {
    const channel = await model.createConfirmChannel().catch((error: unknown) => {
      throw connection.causeOf(error);
    });
    const opened = new ExchangeChannel(channel, connection, waitMs, onEnd);
    let cause = new Error('the channel was closed');
    channel.on('error', (error: Error) => (cause = error));
    channel.on('close', () => opened.end(cause));
    channel.on('return', ({ fields, properties }) => {
      const pending = opened.pending.get(String(properties.messageId));
      // amqplib's type declarations omit the `replyText` field of `basic.return`.
      const { replyText = 'NO_ROUTE' } = fields as { replyText?: string };
      if (pending) pending.returned = replyText;
    });
    return opened;
  }

  get isIdle(): boolean {
    return this.pending.size === 0;
  }

  /**
   * Returns undefined if the message can be sent immediately, or otherwise a promise to await before checking again.
   */
  readyFor({ messageId }: Outgoing): Promise<void> | undefined {
    const { connection, waitMs, drained, pending } = this;
    if (drained) return withTimeout(waitMs, drained, () => stuck(connection.blocked, waitMs));
    // If a message with the same ID is still unconfirmed, wait for it. Returned messages (`basic.return`) are
    // identified only by ID, so the two could not be told apart.
    const before = pending.get(messageId) ?? (this.isProven ? undefined : [...pending.values()][0]);
    return before?.settled.catch(() => undefined);
  }

  /** Publishes a message, and resolves when RabbitMQ confirms it. */
  async send(message: Outgoing, options: PublishOptions): Promise<void> {
    let resolve: () => void = () => undefined;
    let reject: (error: Error) => void = () => undefined;
    const settled = new Promise<void>((onConfirm, onFailure) => {
      resolve = onConfirm;
      reject = onFailure;
    });
    this.write({ message, options, sentAt: performance.now(), settled, resolve, reject });
    await settled;
  }

  reportBlock(cause: AgentSwarmError): void {
    for (const { options } of this.pending.values()) options.onBlocked?.(cause);
  }

  /**
   * Rejects messages whose confirm is overdue.
   *
   * @param since when RabbitMQ last stopped blocking publishers (`performance.now()`); timeouts restart from then
   */
  rejectOverdue(since: number): void {
    const reason = this.connection.blocked;
    const why =
      reason === undefined
        ? `no publisher confirm within ${this.waitMs / 1000} s`
        : `publishing is blocked (${reason})`;
    for (const [id, { message, options, sentAt, reject }] of this.pending) {
      if (reason !== undefined && options.onBlocked) continue;
      if (Math.max(sentAt, since) + this.waitMs > performance.now()) continue;
      this.pending.delete(id);
      reject(unconfirmed(message, why));
    }
  }

  async close(): Promise<void> {
    await closeWithTimeout(this.channel.close());
  }

  /** Marks the channel as closed and rejects all pending messages, whose confirms will never arrive. */
  end(error: Error): void {
    this.onEnd(this);
    const cause = lossCause(error, this.connection.settings);
    const isCertain = !this.isProven && cause instanceof RejectedError;
    for (const [id, { message, reject }] of this.pending) {
      this.pending.delete(id);
      reject(isCertain ? notAccepted(message, cause) : unconfirmed(message, error.message));
    }
  }

  private write(pending: Pending): void {
    const { message, reject } = pending;
    const { exchange, routingKey, body, messageId, headers, properties } = message;
    // Drop `userId`: RabbitMQ closes the channel if it differs from the connection's user.
    const { userId: _userId, ...allowed } = properties;
    this.pending.set(messageId, pending);
    try {
      const accepted = this.channel.publish(
        exchange,
        routingKey,
        body,
        { ...allowed, messageId, headers, persistent: true, mandatory: true },
        (error: unknown) => this.onConfirm(messageId, error),
      );
      if (!accepted) this.drained ??= this.waitForDrain();
    } catch (error) {
      // This error means that the channel is closing, but its close event has not fired yet.
      if (error instanceof IllegalOperationError) return this.end(error);
      this.pending.delete(messageId);
      reject(notEncodable(error));
    }
  }

  private async waitForDrain(): Promise<void> {
    await new Promise<void>((resolve) => onFirst(this.channel, ['drain', 'close'], resolve));
    this.drained = undefined;
  }

  private onConfirm(messageId: string, error: unknown): void {
    const pending = this.pending.get(messageId);
    if (!pending) return;
    // Ignore errors other than a nack: amqplib also calls this when the channel closes, and `end` handles that case.
    if (error && messageOf(error) !== 'message nacked') return;
    this.isProven = true;
    this.pending.delete(messageId);
    const { message, returned, resolve, reject } = pending;
    if (returned !== undefined) reject(unroutable(message, returned));
    else if (error) reject(nacked(message));
    else resolve();
  }
}

/** Calls `operation` once, as soon as any of `events` fires. */
function onFirst(emitter: EventEmitter, events: readonly string[], operation: () => void): void {
  const listener = () => {
    for (const event of events) emitter.off(event, listener);
    operation();
  };
  for (const event of events) emitter.on(event, listener);
}

type Access = readonly [BrokerSettings, (() => Promise<BrokerSettings>) | undefined];

/**
 * This process's publishing connections. Callers with the same settings share a connection, which is closed after an
 * idle period. Consumers use separate connections, because RabbitMQ blocks publishing connections when it is low on
 * memory.
 */
const pool = new SharedPool<Access, ConfirmingPublisher>({
  name: ([settings]) => sha256(JSON.stringify(settings)),
  open: async ([settings, reload]) =>
    new ConfirmingPublisher(await BrokerConnection.open(settings, 'publish', 'fail_fast', reload)),
  async close(publisher) {
    await publisher.close();
    await publisher.connection.close();
  },
});

/**
 * Runs `use` with the pooled publisher for these settings. If RabbitMQ rejects the login, initially or on a reconnect,
 * `reloadCredentials` refreshes it for all users of that publisher.
 */
export async function withPublisher<T>(
  settings: BrokerSettings,
  use: (publisher: ConfirmingPublisher) => Promise<T>,
  reloadCredentials?: () => Promise<BrokerSettings>,
): Promise<T> {
  return await pool.use([settings, reloadCredentials], async (publisher) => {
    const leave = publisher.connection.credentials.reloadWith(reloadCredentials);
    return await use(publisher).finally(leave);
  });
}

/** Returns a lazy wrapper around the pooled publisher, which only connects when a method is called. */
export function publisherOf(settings: BrokerSettings): CheckingPublisher {
  return {
    publish: (message) => withPublisher(settings, (one) => one.publish(message)),
    checkExchange: (name) => withPublisher(settings, (one) => one.checkExchange(name)),
    depth: (queue) => withPublisher(settings, (one) => one.depth(queue)),
    depthWithLanes: (queue, lanes) =>
      withPublisher(settings, (one) => one.depthWithLanes(queue, lanes)),
    vhost: settings.vhost,
    ensureDelayQueues: (queue, delayMs) =>
      withPublisher(settings, (one) => one.ensureDelayQueues(queue, delayMs)),
  };
}

/** Closes the publishing connections that are not in use. */
export async function closeIdlePublishers(): Promise<void> {
  await pool.closeIdle();
}
