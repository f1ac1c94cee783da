import { randomBytes } from 'node:crypto';

import { HEADER } from '../domain/names';
import type { ConsumerSettings, ConversationSettings } from '../domain/settings';
import type { Task, TaskState } from '../domain/task';
import {
  conversationIdOf,
  type ConversationName,
  type Copy,
  hasOwnKey,
  legacyNameOf,
} from '../messages/conversation';
import { headerBytesOf, type RunName, type StoredMessage } from '../messages/conversationRun';
import { callbacksIn } from '../messages/decode';
import type { RedisClient, ScriptArgument } from '../redis/client';
import { reserveMemory } from '../redis/memory';
import { luaScript } from '../redis/script';

/*
 * A conversation is identified by queue, API client, tenant and chat ID. Its messages wait in a mailbox in Redis, and
 * are debounced into batches. Each batch is processed by a "run", which is an ordinary task with its own key.
 *
 * A message is in one of three states:
 * - Waiting: `collect` has stored the message in the mailbox. RabbitMQ holds a backup copy in its delay queues.
 * - Sealed: `advance` has assigned the message to a run. This happens once the debounce interval has passed and the
 *   previous run has ended.
 * - Closed: the run has ended, or the message was cancelled while waiting. Redis remembers the message to detect
 *   duplicates. RabbitMQ keeps only the run's dead letter, if there is one.
 *
 * Invariants:
 * - A conversation has at most one unfinished run. The run takes the oldest messages, and its content never changes.
 * - A message's backup copy is kept until the run is published. If Redis loses its data, the message is restored from
 *   the copy.
 * - In restart mode, a new message cancels the run, and the run's messages go back to waiting. In this mode, backup
 *   copies are therefore kept until a run has ended.
 * - Every transition is a single idempotent script that any process may call. No state is kept in process memory.
 */

export interface MailboxOptions {
  readonly redis: RedisClient;
  readonly queueId: string;
  readonly settings: ConsumerSettings;
  readonly conversation: ConversationSettings;
}

/** A message that is about to be stored in its conversation's mailbox. */
export interface IncomingMessage extends Pick<Copy, 'name' | 'arrival'> {
  readonly task: Task;
  readonly conversation: ConversationName;
  readonly stored: StoredMessage;
  /** The `stored` message, serialised as JSON. */
  readonly json: string;
}

export type CollectResult =
  /** The message is in the mailbox. `run` is the key of the conversation's unfinished task, if any. */
  | { readonly kind: 'collected'; readonly run: string | undefined }
  | { readonly kind: 'duplicate'; readonly state: TaskState }
  /** The message already runs as an ordinary task, because it arrived before conversations were switched on. */
  | { readonly kind: 'task' }
  /** Redis has too little memory left. */
  | { readonly kind: 'full' };

export type CopyResult = 'keep' | 'drop' | 'canceled' | 'unknown';

export interface SealedRun extends RunName {
  readonly client: string;
  readonly messages: readonly StoredMessage[];
  readonly callbacks: readonly string[];
}

export type AdvanceResult =
  | { readonly kind: 'publish'; readonly run: SealedRun }
  /** Advance the conversation again after `ms`, which is Infinity if it has no messages. */
  | { readonly kind: 'wait'; readonly ms: number };

/** The time limit for publishing a conversation's task. After this time, another process may publish the task. */
export const PUBLISH_MS = 5000;

/** The mailboxes of a queue's conversations. All methods throw UnavailableError while Redis is unavailable. */
export class Mailboxes {
  constructor(private readonly options: MailboxOptions) {}

  /**
   * Stores a message in its conversation's mailbox, unless it is a duplicate.
   *
   * @param copyMs the maximum time until the message's backup copy returns from the delay queues
   * @param isCanceled whether the message has already been cancelled by its task ID or ref
   */
  async collect(
    message: IncomingMessage,
    copyMs: number,
    isCanceled = false,
  ): Promise<CollectResult> {
    const { redis, queueId, settings } = this.options;
    const { ifRunning, maxMessages } = this.options.conversation;
    const { task, conversation, stored, json } = message;
    const { keys } = redis;
    const { chat } = conversation;
    const memory = await reserveMemory(redis, json.length);
    const reply = await redis.run(
      collectMessageScript,
      [
        ...keys.conversation(queueId, conversationIdOf(conversation)),
        ...[keys.messageIndex(queueId, task.key), keys.chatIndex(queueId, chat)],
        ...[keys.task(queueId, task.key), keys.task(queueId, chat)],
      ],
      named({
        ...conversation,
        ...messageFields(message),
        body: memory.kind === 'reserved' && json,
        header_bytes: headerBytesOf(stored, task),
        copy_ms: copyMs,
        is_canceled: isCanceled,
        window: settings.deduplicationMs,
        retention: 2 * settings.deduplicationMs,
        dead_retention: settings.deadLetterPayloadMs,
        max_messages: maxMessages,
        stops: ifRunning === 'start_again' && keys.stops(queueId),
      }),
    );
    const [kind, detail] = reply as [CollectResult['kind'], string];
    if (kind === 'collected') return { kind, run: detail || undefined };
    return kind === 'duplicate' ? { kind, state: detail as TaskState } : { kind };
  }

  /**
   * Decides whether a chat message's backup copy, which cycles through the delay queues, is still needed. `copyMs` is
   * the maximum time until the copy's next delivery.
   */
  async checkCopy(task: Task, { conversation, name }: Copy, copyMs: number): Promise<CopyResult> {
    const { redis, queueId } = this.options;
    const keys = redis.keys.conversation(queueId, conversation);
    return (await redis.run(checkCopyScript, keys, [
      name,
      copyMs,
      callbacksOf(task),
    ])) as CopyResult;
  }

  /**
   * Performs a conversation's next step. Returns either a task that the caller must publish, or how long to wait.
   *
   * @param published the key of the task that the caller has just published, once RabbitMQ has confirmed it
   */
  async advance(conversation: string, published?: string): Promise<AdvanceResult> {
    const { redis, queueId, settings } = this.options;
    const { quietMs, maxWaitMs, maxMessages, ifRunning } = this.options.conversation;
    const reply = await redis.run(
      advanceConversationScript,
      redis.keys.conversation(queueId, conversation),
      named({
        random: randomBytes(32).toString('hex'),
        published,
        debounce: quietMs,
        // If the maximum wait is shorter than the debounce interval (`quietMs`), use their sum. Otherwise the maximum
        // wait would always expire first.
        max_wait: maxWaitMs < quietMs ? quietMs + maxWaitMs : maxWaitMs,
        max_messages: maxMessages,
        restarts: ifRunning === 'start_again',
        lease: settings.leaseMs,
        publish_ms: PUBLISH_MS,
        channel: redis.keys.changedTasks(queueId),
      }),
    );
    const [kind, ...details] = reply as string[];
    if (kind === 'publish') return { kind, run: parseRun(conversation, details) };
    return { kind: 'wait', ms: kind === 'idle' ? Infinity : Number(details[0]) };
  }
}

/** Returns a message's callback recipients in the JSON format of a task's `callbacks` field, or '' if it has none. */
function callbacksOf({ delivery }: Task): string {
  const recipients = callbacksIn(delivery.headers).map((recipient) => [recipient, '']);
  return recipients.length > 0 ? JSON.stringify(Object.fromEntries(recipients)) : '';
}

function messageFields({ task, conversation: { chat }, name, arrival }: IncomingMessage) {
  const { delivery, key, messageId, fingerprint, firstSeen, deadline, seenBefore } = task;
  const { headers } = delivery;
  // Cancelling a chat also cancels messages that were sent earlier but arrive later. That needs an exact send time, so
  // it does not apply to third-party publishers, whose timestamps are whole seconds. Delayed messages, such as
  // reminders, are also exempt.
  const isTimeExact = HEADER.firstSeen in headers && !(HEADER.queue in headers);
  return {
    name,
    id: messageId,
    content: fingerprint,
    fingerprint: hasOwnKey(task, chat) && fingerprint,
    legacy: legacyNameOf(task),
    sent: Math.round(firstSeen),
    sent_exactly: isTimeExact && firstSeen,
    position: `${arrival}:${name}`,
    deadline,
    callbacks: callbacksOf(task),
    is_redelivered: seenBefore,
    is_key_chat: key === chat,
  };
}

function parseRun(conversation: string, reply: readonly string[]): SealedRun {
  const [key = '', fingerprint = '', chat = '', client = '', isExpired, callbacks = '{}'] = reply;
  const messages = reply.slice(6).map((json) => JSON.parse(json) as StoredMessage);
  return {
    ...{ key, fingerprint, conversation, client, messages },
    // The task ID is normally the chat ID. A message that missed its deadline keeps its own task ID, so that the dead
    // letter identifies the message.
    taskId: (isExpired && messages[0]?.reference.task_id) || chat,
    callbacks: Object.keys(JSON.parse(callbacks) as object),
  };
}

/** Flattens an object into the name-value pairs that the Lua helper `named_arguments` reads from ARGV. */
function named(values: Record<string, string | number | boolean | undefined>): ScriptArgument[] {
  return Object.entries(values).flatMap(([name, value]) =>
    value === undefined || value === false ? [] : [name, value === true ? 1 : value],
  );
}

export const collectMessageScript = luaScript(__dirname, 'collectMessage');

const checkCopyScript = luaScript(__dirname, 'checkCopy');

const advanceConversationScript = luaScript(__dirname, 'advanceConversation');
