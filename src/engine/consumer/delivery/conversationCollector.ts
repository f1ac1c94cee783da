import { cancelWaiting, readMessage } from '../../conversations/lookup';
import type { CollectResult, IncomingMessage, Mailboxes } from '../../conversations/mailbox';
import { currentTime } from '../../../base/core/time';
import type { EmitEvent } from '../../../base/domain/events';
import type { Delivery } from '../../../base/domain/message';
import type { ConsumerSettings, ConversationSettings } from '../../../base/domain/settings';
import type { SettleResult, Task } from '../../../base/domain/task';
import {
  asCopy,
  clientOf,
  conversationIdOf,
  conversationOf,
  type Copy,
  copyIn,
  hasLostOrigin,
  isStandalone,
  messageNameOf,
} from '../../../base/messages/conversation';
import { toStoredMessage } from '../../../base/messages/conversationRun';
import { decode } from '../../../base/messages/decode';
import type { TaskPayloads } from '../../payloads/taskPayloads';
import { delayLevel } from '../../../base/rabbitmq/delayQueues';
import type { RedisClient, WaitForRedis } from '../../../base/redis/client';
import type { CancelCheck } from '../../tasks/cancel/cancelCheck';
import { type Deliveries, InFlight, type SessionChannel } from './deliveries';
import type { Settlement } from '../settlement/settle';
import { maxDelayLevel } from '../setup/registeredSettings';
import type { IdWriter } from '../../tasks/lifecycle/idWriter';
import { cancelQueried } from '../../tasks/cancel/cancelTask';

export interface CollectorOptions {
  readonly settings: ConsumerSettings;
  readonly conversation: ConversationSettings;
  readonly redis: RedisClient;
  readonly queueId: string;
  readonly emit: EmitEvent;
  readonly mailboxes: Mailboxes;
  readonly waitForRedis: WaitForRedis;
  readonly payloads: TaskPayloads;
  readonly deliveries: Deliveries;
  readonly settlement: Settlement;
  readonly ids: IdWriter;
  readonly cancelCheck: CancelCheck;
  /** Called when a message has been stored, which may make its conversation due. */
  onCollected(): void;
  onUnavailable(error: unknown): void;
}

/** The classification of a delivery on a queue that has conversations enabled. */
type Reading =
  | { readonly kind: 'task' }
  | { readonly kind: 'too_large'; readonly bytes: number }
  | { readonly kind: 'message'; readonly message: IncomingMessage; readonly copy: Copy }
  /** The delivery is the backup copy of a message that Redis has already recorded. `kind` says what to do with it. */
  | { readonly kind: 'keep' | 'drop' | 'canceled'; readonly task: Task; readonly copy: Copy };

const TASK: Reading = { kind: 'task' };

/**
 * The first delay of a backup copy, in ms. In case Redis loses its data, a copy of each conversation message circulates
 * through RabbitMQ's delay queues. The delay doubles on each trip. There is a queue for exactly 6.4 s, 12.8 s and so
 * on, so each trip needs only one queue.
 */
const FIRST_COPY_MS = 6400;
const MAX_DOUBLINGS = 6;
/** Grace period for a message's backup copy to return from the delay queues after its delay has elapsed. */
const COPY_LATE_MS = 30_000;
/**
 * Size limit of a conversation message. The task built from the conversation contains the last message up to three
 * times, and must fit RabbitMQ's 16 MiB limit.
 */
const MAX_MESSAGE_BYTES = 5 * 1024 * 1024;

/**
 * Receives the deliveries of a queue that has conversations enabled. It moves each message into its conversation's
 * mailbox in three steps: store the message in Redis, publish a delayed backup copy to RabbitMQ, and ack. After a crash
 * between two steps, the message is redelivered and deduplicated. `conversations/mailbox.ts` describes the states.
 */
export class ConversationCollector {
  private readonly inFlight = new InFlight();
  private lastArrival = 0;
  /** Resolves once every delivery received so far has been decoded and classified. */
  private lastReading: Promise<unknown> = Promise.resolve();
  /** For each conversation, a promise that resolves once its latest message has been stored. */
  private readonly storing = new Map<string, Promise<unknown>>();

  constructor(private readonly options: CollectorOptions) {}

  /**
   * Handles a delivery whose signature has already been checked. Never rejects.
   *
   * @param pass called if the delivery is a task to run, not a conversation message to collect. Must not reject.
   */
  async receive(
    delivery: Delivery,
    channel: SessionChannel,
    pass: (delivery: Delivery) => Promise<unknown>,
  ): Promise<void> {
    let isTask = false;
    this.inFlight.begin();
    await this.options.deliveries.handle(delivery, channel, async () => {
      const reading = await this.inOrder(this.read(delivery, channel.signal));
      const result = await this.settle(reading, delivery, channel);
      isTask = result === 'task';
      return result === 'task' ? undefined : result;
    });
    this.inFlight.end();
    if (isTask) await pass(delivery);
  }

  /**
   * Waits until the messages already received have been stored. Closing earlier would cause redeliveries, and a message
   * without an ID or idempotency key would then be stored twice.
   */
  async finish(): Promise<void> {
    await this.inFlight.empty();
  }

  /**
   * Resolves with the result of `reading`, but only after all earlier deliveries have been read. A message whose
   * payload loads slowly is therefore not overtaken.
   */
  private inOrder(reading: Promise<Reading>): Promise<Reading> {
    const turn = Promise.allSettled([this.lastReading, reading]).then(() => reading);
    this.lastReading = turn.catch(() => undefined).then(() => undefined);
    return turn;
  }

  private async read(delivery: Delivery, signal: AbortSignal): Promise<Reading> {
    const { settings, waitForRedis, mailboxes } = this.options;
    const arrival = (this.lastArrival = Math.max(this.lastArrival + 1, currentTime() * 1000));
    const decoded = decode(delivery, settings);
    if (decoded.kind === 'unreadable' || isStandalone(decoded.task)) return TASK;
    const { task } = decoded;
    const returned = copyIn(task);
    if (!returned) return await this.readMessage(task, { arrival, count: 0 }, signal);
    const copy = { ...returned, count: returned.count + 1 };
    const check = () => mailboxes.checkCopy(task, copy, this.delayOf(copy) + COPY_LATE_MS);
    const kind = await waitForRedis(check, signal);
    if (kind !== 'unknown') return { kind, task, copy };
    return await this.readMessage(task, { ...returned, count: 0 }, signal);
  }

  private async readMessage(
    task: Task,
    known: Pick<Copy, 'arrival' | 'count'> & Partial<Copy>,
    signal: AbortSignal,
  ): Promise<Reading> {
    const { settings, conversation: options, payloads, emit } = this.options;
    // Treat a message with an invalid or missing payload as a standalone task, which is then dead-lettered.
    const loaded = await payloads.load(task, signal);
    if (loaded.kind === 'not_loaded') return TASK;
    const chat = conversationOf(task, loaded.reference, options);
    if (chat === undefined) {
      emit('path_unmatched', { setting: 'from', path: options.from, task: task.reference.task_id });
      return TASK;
    }
    const stored = toStoredMessage(task, loaded, options);
    const json = JSON.stringify(stored);
    const bytes = Buffer.byteLength(JSON.stringify(stored.reference));
    if (bytes > MAX_MESSAGE_BYTES) return { kind: 'too_large', bytes };
    const isAlone = hasLostOrigin(task.delivery, options, settings);
    const client = isAlone ? `${task.messageId}/` : clientOf(task);
    const conversation = { client, tenant: task.reference.tenant ?? '', chat };
    const id = conversationIdOf(conversation);
    const name = (known.conversation === id && known.name) || messageNameOf(task, conversation);
    const copy = { ...known, conversation: id, name };
    return { kind: 'message', message: { ...copy, task, conversation, stored, json }, copy };
  }

  /**
   * Stores, requeues, drops or dead-letters a delivery, depending on `reading.kind`.
   *
   * @returns one of:
   *   - 'task' if the caller must run the delivery as a task
   *   - undefined if the delivery was stored in Redis, or was only a backup copy
   *   - in all other cases, a `SettleResult` for the caller to report
   */
  private async settle(
    reading: Reading,
    delivery: Delivery,
    channel: SessionChannel,
  ): Promise<SettleResult | 'task' | undefined> {
    const { settlement } = this.options;
    switch (reading.kind) {
      case 'task':
        return 'task';
      case 'too_large': {
        const message = `the message is ${reading.bytes} bytes, and the limit for conversation messages is ${MAX_MESSAGE_BYTES}: store the data and send a reference to it`;
        const cause = { reason: 'too_large', message } as const;
        return await settlement.deadLetterUnrecorded(delivery, cause, channel.ack);
      }
      case 'message':
        return await this.collect(reading.message, reading.copy, channel);
      case 'keep':
        return await this.publishCopy(reading.task, reading.copy, channel);
      case 'canceled':
        await this.options.payloads.releaseFiles(reading.task);
        return settlement.drop(reading.task, 'canceled', channel.ack);
      case 'drop':
        settlement.drop(reading.task, 'done', channel.ack);
        return undefined;
    }
  }

  private async collect(
    message: IncomingMessage,
    copy: Copy,
    channel: SessionChannel,
  ): Promise<SettleResult | 'task' | undefined> {
    const { settlement, payloads, waitForRedis, emit, onUnavailable } = this.options;
    const { task, conversation } = message;
    const delayMs = this.delayOf(copy);
    const store = () => this.store(message, delayMs + COPY_LATE_MS);
    let hasNewFiles = false;
    const found = await this.inTurn(copy.conversation, async () => {
      hasNewFiles = await payloads.takeFiles(task, false, channel.signal);
      return await waitForRedis(store, channel.signal);
    });
    switch (found.kind) {
      case 'task':
        return 'task';
      case 'duplicate':
        if (hasNewFiles) await payloads.releaseFiles(task);
        return settlement.drop(task, found.state, channel.ack);
      case 'full':
        onUnavailable(new Error(REDIS_IS_FULL));
        return await settlement.requeueLater(task, delayMs, channel.ack);
      case 'collected':
        this.options.onCollected();
        await this.publishCopy(task, copy, channel);
        emit('message_collected', { key: task.key, chat: conversation.chat });
        if (found.run) emit('waiting_for_lease', { key: found.run, askAgainMs: delayMs });
        return undefined;
    }
  }

  /** Adds a message to the task ID index and to its conversation's mailbox. */
  private async store(message: IncomingMessage, copyMs: number): Promise<CollectResult> {
    const { redis, queueId, ids, mailboxes, cancelCheck } = this.options;
    const { task, name } = message;
    await ids.addMessage(task, name);
    const found = await mailboxes.collect(message, copyMs, await cancelCheck.readBatched(task));
    if (found.kind === 'task' || found.kind === 'full') return found;
    // Check again whether the message was cancelled. A Task: Cancel that ran after the first check, but before the
    // message was stored, would have found nothing to cancel.
    const date = await cancelCheck.readBatched(task);
    if (!date?.covers) return found;
    // The same message may have been sent again after the Cancel, and have arrived first.
    const { sentAt = 0 } = (await readMessage(redis, queueId, name)) ?? {};
    if (sentAt > Math.max(date.at, task.firstSeen)) return found;
    if (date.isAll)
      await cancelWaiting(redis, queueId, conversationIdOf(message.conversation), { name });
    else
      await cancelQueried(
        redis,
        { queueId, key: task.key, scope: { message: name } },
        { stop: false },
      );
    return found;
  }

  /** Stores the messages of a conversation one by one, so that they stay in order while Redis is unavailable. */
  private async inTurn<T>(conversation: string, store: () => Promise<T>): Promise<T> {
    const turn = this.storing.get(conversation)?.then(store, store) ?? store();
    this.storing.set(conversation, turn);
    try {
      return await turn;
    } finally {
      if (this.storing.get(conversation) === turn) this.storing.delete(conversation);
    }
  }

  private async publishCopy(task: Task, copy: Copy, { ack }: SessionChannel): Promise<undefined> {
    await this.options.settlement.requeueLater(asCopy(task, copy), this.delayOf(copy), ack);
  }

  private delayOf({ count }: Copy): number {
    // Cap the delay. With Topology set to Verify Only, the queues for longer delays may not exist.
    const doublings = maxDelayLevel(this.options.settings) - delayLevel(FIRST_COPY_MS);
    return FIRST_COPY_MS * 2 ** Math.min(count, doublings, MAX_DOUBLINGS);
  }
}

const REDIS_IS_FULL =
  'Redis uses more than 80 % of its memory, so new conversation messages wait in RabbitMQ. Raise maxmemory.';
