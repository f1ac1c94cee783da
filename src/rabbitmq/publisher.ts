import type { EventEmitter } from 'node:events';
import {
  type Channel,
  type ChannelModel,
  type ConfirmChannel,
  IllegalOperationError,
} from 'amqplib';

import { type AgentSwarmError, messageOf, RejectedError, UnavailableError } from '../core/errors';
import type { Outgoing, Publisher } from '../domain/message';
import { laneOf } from '../domain/names';
import { closeWithTimeout, withTimeout } from '../core/retryWhileUnavailable';
import type { BrokerSettings } from '../domain/settings';
import { SharedPool } from '../core/sharedPool';
import { sha256 } from '../core/json';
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

/** Longest wait for a confirm, ms. Under a memory or disk alarm RabbitMQ confirms nothing. */
const CONFIRM_WAIT_MS = 30_000;
/** From this number on idle channels are closed before another is opened, because each costs RabbitMQ memory. */
const MAX_CHANNELS = 64;
/** How long a queue is trusted to exist after that was checked, ms: people may delete it. */
const DECLARED_MS = 10_000;
/** The same for the queues that a message passes, and after one was found missing, ms: many messages share a check. */
const AGAIN_MS = 100;

export interface PublishOptions {
  /**
   * Called when RabbitMQ begins to block publishers; the publish then waits until the block is over. Without it a
   * publish fails after 30 s with `blocked` or `unconfirmed`. For callers that no person waits for.
   */
  onBlocked?(error: AgentSwarmError): void;
  /** The delay queues and the return queue of a delayed message are only checked, never declared. */
  readonly verifyOnly?: boolean;
  /** A queue that the message is meant for. An alternate exchange would accept the message without it. */
  readonly destination?: string | undefined;
}

/**
 * Publishes mandatory, persistent messages with confirms. Any number may be pending, and each resolves on its own
 * confirm. Every exchange has a channel of its own, so that an error with one exchange does not affect messages to the
 * others.
 */
export class ConfirmingPublisher implements Publisher {
  private readonly channels = new Map<string, ExchangeChannel>();
  private readonly opening = new Map<string, Promise<void>>();
  private block: { readonly cause: UnavailableError; readonly over: Promise<void> } | undefined;
  /** When the last block ended, ms of the monotonic clock. */
  private freeSince = 0;
  private readonly returnPaths: ReturnPaths;
  private readonly sweeper: NodeJS.Timeout;

  /** @param waitMs longest wait for a confirm, ms */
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

  /** @throws UnavailableError `blocked`, too: see {@link PublishOptions} */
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
        // A part of its path had expired or was deleted. The message is in no queue.
        await send();
      }
    });
  }

  /** @throws RejectedError `not_found` when RabbitMQ would confirm the message, and find no queue for it later */
  private async checkPath(message: Outgoing, { destination }: PublishOptions): Promise<void> {
    const names = destination === undefined ? queuesOnPath(message) : [destination];
    // A blocked connection answers nothing.
    if (names.length === 0 || this.block) return;
    const queues = names.map((name) => ({ kind: 'queue', name }) as const);
    const [missing] = await this.inTime(findMissing(this.connection, queues, AGAIN_MS));
    if (missing) throw missingOnPath(missing.name);
  }

  private async send(message: Outgoing, options: PublishOptions): Promise<void> {
    const { exchange } = message;
    // No await between the last check and the send: another message with the same id could be sent in between.
    for (;;) {
      const channel = this.channels.get(exchange);
      const ready = this.block ? this.unblocked(options) : channel?.readyFor(message);
      if (ready) await ready;
      else if (channel) return await channel.send(message, options);
      else await this.inTime(this.openChannel(exchange));
    }
  }

  /**
   * For callers that must not wait until RabbitMQ is back.
   *
   * @throws AgentSwarmError while there is no connection, or RabbitMQ accepts no messages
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
   * Ready messages of a queue and of the lanes behind it, without the unacked ones. Fails with `not_found` when the
   * queue does not exist.
   */
  async depth(queue: string): Promise<number> {
    return await this.depthWithLanes(queue, 0);
  }

  /** @param lanes known to have existed. Beyond them, the first lane that does not exist ends the search */
  async depthWithLanes(queue: string, lanes: number): Promise<number> {
    let total = 0;
    // Lane -1 is the queue itself. A missing lane closes the channel, so the search continues on another.
    for (let lane = -1; lane <= lanes; lane += 1) {
      await this.onOwnChannel(async (channel) => {
        for (; ; lane += 1) {
          total += (await channel.checkQueue(lane < 0 ? queue : laneOf(queue, lane))).messageCount;
        }
      }).catch((error: unknown) => {
        // From 4.2.6 on RabbitMQ does not tell a user without permission for a lane that it does not exist.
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
   * Declares what returns delayed messages to a queue, unless that was done a moment ago. The delay queues follow with
   * the first message. Fails with `not_found` when the queue does not exist.
   */
  async ensureDelayQueues(queue: string, _delayMs: number): Promise<void> {
    await this.returnPaths.declareReturn(queue, DECLARED_MS);
  }

  async close(): Promise<void> {
    clearInterval(this.sweeper);
    await Promise.all([...this.channels.values()].map((channel) => channel.close()));
    this.endChannels(new Error('the publisher was closed'));
  }

  /** For checks: one that fails closes its channel. */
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

  /** Callers that need the same channel open it together. */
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
    const opening =
      this.opening.get(exchange) ?? open().finally(() => this.opening.delete(exchange));
    this.opening.set(exchange, opening);
    await opening;
  }

  /** A RabbitMQ that blocks publishers, or is frozen, does not answer at all. */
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
  /** Set by basic.return, which is sent before the confirm of the same message. */
  returned?: string;
  resolve(): void;
  reject(error: Error): void;
}

/**
 * A confirm channel for one exchange. RabbitMQ closes it when the exchange is internal, missing or forbidden for this
 * user. The first message is sent alone, so that such an error certainly belongs to it.
 */
class ExchangeChannel {
  private drained: Promise<void> | undefined;
  /** Whether a message was confirmed. */
  private isProven = false;
  private readonly pending = new Map<string, Pending>();

  private constructor(
    private readonly channel: ConfirmChannel,
    private readonly connection: BrokerConnection,
    private readonly waitMs: number,
    private readonly onEnd: (ended: ExchangeChannel) => void,
  ) {}

  /** @param onEnd called when the channel can send no more, maybe more than once */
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
      // amqplib's types leave out the reply of basic.return.
      const { replyText = 'NO_ROUTE' } = fields as { replyText?: string };
      if (pending) pending.returned = replyText;
    });
    return opened;
  }

  get isIdle(): boolean {
    return this.pending.size === 0;
  }

  /** Resolves when it is worth to ask again whether this message can be sent; undefined when it can be sent now. */
  readyFor({ messageId }: Outgoing): Promise<void> | undefined {
    const { connection, waitMs, drained, pending } = this;
    if (drained) return withTimeout(waitMs, drained, () => stuck(connection.blocked, waitMs));
    // A returned message is known by its id alone, so a second one with the same id waits for the first.
    const before = pending.get(messageId) ?? (this.isProven ? undefined : [...pending.values()][0]);
    return before?.settled.catch(() => undefined);
  }

  /** Resolves on the confirm of this message. */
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
   * @param since when RabbitMQ last ended a block, ms of the monotonic clock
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

  /** Rejects all pending messages: none of them will be confirmed. */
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
    // RabbitMQ closes the channel for a user id that is not the connection's.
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
      // The channel is closing, and its event has not arrived yet.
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
    // When the channel closes, amqplib calls this for every pending message, too.
    if (error && messageOf(error) !== 'message nacked') return;
    this.isProven = true;
    this.pending.delete(messageId);
    const { message, returned, resolve, reject } = pending;
    if (returned !== undefined) reject(unroutable(message, returned));
    else if (error) reject(nacked(message));
    else resolve();
  }
}

/** Calls `operation` once, at the first of some events. */
function onFirst(emitter: EventEmitter, events: readonly string[], operation: () => void): void {
  const listener = () => {
    for (const event of events) emitter.off(event, listener);
    operation();
  };
  for (const event of events) emitter.on(event, listener);
}

type Access = readonly [BrokerSettings, (() => Promise<BrokerSettings>) | undefined];

/**
 * Publishing connections of this process, one for each set of settings; closed some time after their last use.
 * Consumers have connections of their own, because a RabbitMQ that is short of memory blocks those that publish.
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
 * Runs `use` with the shared publisher of these settings. With `reloadCredentials` a login that is refused, now or at a
 * reconnect, is read again for all that share the publisher.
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

/** The same publisher. It connects only when it is used. */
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
