import { randomBytes } from 'node:crypto';

import type { CancelVerdict } from '../../base/domain/cancel';
import { HEADER } from '../../base/domain/names';
import type { ConsumerSettings, ConversationSettings } from '../../base/domain/settings';
import type { Task, TaskState } from '../../base/domain/task';
import {
  conversationIdOf,
  type ConversationName,
  type Copy,
  hasOwnKey,
  legacyNameOf,
} from '../../base/messages/conversation';
import {
  headerBytesOf,
  type RunName,
  type StoredMessage,
} from '../../base/messages/conversationRun';
import { callbacksIn } from '../../base/messages/decode';
import { senderOf } from '../../base/messages/sendTime';
import type { RedisClient } from '../../base/redis/client';
import { reserveMemory } from '../../base/redis/memory';
import { luaScript } from '../../base/redis/script';
import { CONVERSATION_KEYS } from '../../base/redis/scriptKeys';
import { lua } from '../../base/redis/scriptTypes';
import { GRACE_MS } from '../../base/redis/taskRecord';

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
   * @param cancel the latest cancellation that concerns the message
   */
  async collect(
    message: IncomingMessage,
    copyMs: number,
    cancel?: CancelVerdict,
  ): Promise<CollectResult> {
    const { redis, queueId, settings } = this.options;
    const { ifRunning, maxMessages } = this.options.conversation;
    const { task, conversation, stored, json } = message;
    const { keys } = redis;
    const { chat } = conversation;
    const memory = await reserveMemory(redis, json.length);
    const [kind, detail] = await collectMessageScript.run(
      redis,
      {
        ...keys.conversation(queueId, conversationIdOf(conversation)),
        messageIndex: keys.messageIndex(queueId, task.key),
        chatIndex: keys.chatIndex(queueId, chat),
        ownTask: keys.task(queueId, task.key),
        chatTask: keys.task(queueId, chat),
      },
      {
        ...conversation,
        ...messageFields(message),
        body: memory.kind === 'reserved' ? json : undefined,
        headerBytes: headerBytesOf(stored, task),
        copyMs,
        isCanceled: cancel?.covers === true,
        sentAfterCancel: (cancel?.allowsResend ?? settings.runsResends) ? cancel?.at : undefined,
        canceledBy: cancel?.by,
        sender: senderOf(task),
        runsResends: settings.runsResends === true,
        windowMs: settings.deduplicationMs,
        retentionMs: 2 * settings.deduplicationMs,
        deadRetentionMs: settings.deadLetterPayloadMs,
        maxMessages,
        stops: ifRunning === 'start_again' ? keys.stops(queueId) : undefined,
      },
    );
    if (kind === 'collected') return { kind, run: detail || undefined };
    return kind === 'duplicate' ? { kind, state: detail } : { kind };
  }

  /**
   * Decides whether a chat message's backup copy, which cycles through the delay queues, is still needed. `copyMs` is
   * the maximum time until the copy's next delivery.
   */
  async checkCopy(task: Task, { conversation, name }: Copy, copyMs: number): Promise<CopyResult> {
    const { redis, queueId } = this.options;
    const keys = redis.keys.conversation(queueId, conversation);
    return await checkCopyScript.run(redis, keys, { name, copyMs, callbacks: callbacksOf(task) });
  }

  /**
   * Performs a conversation's next step. Returns either a task that the caller must publish, or how long to wait.
   *
   * @param published the key of the task that the caller has just published, once RabbitMQ has confirmed it
   */
  async advance(conversation: string, published?: string): Promise<AdvanceResult> {
    const { redis, queueId, settings } = this.options;
    const { quietMs, maxWaitMs, maxMessages, ifRunning } = this.options.conversation;
    const keys = redis.keys.conversation(queueId, conversation);
    const reply = await advanceConversationScript.run(redis, keys, {
      random: randomBytes(32).toString('hex'),
      published,
      debounceMs: quietMs,
      // If the maximum wait is shorter than the debounce interval (`quietMs`), use their sum. Otherwise the maximum
      // wait would always expire first.
      maxWaitMs: maxWaitMs < quietMs ? quietMs + maxWaitMs : maxWaitMs,
      maxMessages,
      restarts: ifRunning === 'start_again',
      leaseMs: settings.leaseMs,
      publishMs: PUBLISH_MS,
      channel: redis.keys.changedTasks(queueId),
    });
    if (reply[0] === 'publish') return { kind: 'publish', run: parseRun(conversation, reply) };
    return { kind: 'wait', ms: reply[0] === 'idle' ? Infinity : Number(reply[1]) };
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
    fingerprint: hasOwnKey(task, chat) ? fingerprint : undefined,
    legacy: legacyNameOf(task),
    sent: Math.round(firstSeen),
    sentExactly: isTimeExact ? firstSeen : undefined,
    position: `${arrival}:${name}`,
    deadline,
    callbacks: callbacksOf(task),
    isRedelivered: seenBefore,
    isKeyChat: key === chat,
  };
}

type PublishReply = [
  kind: 'publish',
  key: string,
  fingerprint: string,
  chat: string,
  client: string,
  isExpired: '1' | '',
  callbacks: string,
  ...messages: string[],
];

function parseRun(conversation: string, reply: PublishReply): SealedRun {
  const [, key, fingerprint, chat, client, isExpired, callbacks, ...bodies] = reply;
  const messages = bodies.map((json) => JSON.parse(json) as StoredMessage);
  return {
    ...{ key, fingerprint, conversation, client, messages },
    // The task ID is normally the chat ID. A message that missed its deadline keeps its own task ID, so that the dead
    // letter identifies the message.
    taskId: (isExpired && messages[0]?.reference.task_id) || chat,
    callbacks: Object.keys(JSON.parse(callbacks) as object),
  };
}

export const collectMessageScript = luaScript(__dirname, 'collectMessage', {
  keys: {
    ...CONVERSATION_KEYS,
    messageIndex: lua.key,
    chatIndex: lua.key,
    ownTask: lua.key,
    chatTask: lua.key,
  },
  args: {
    chat: lua.text,
    tenant: lua.text,
    client: lua.text,
    name: lua.text,
    id: lua.optional(lua.text),
    fingerprint: lua.optional(lua.text),
    legacy: lua.optional(lua.text),
    sent: lua.numeral,
    position: lua.text,
    deadline: lua.optional(lua.numeral),
    body: lua.optional(lua.text),
    headerBytes: lua.numeral,
    callbacks: lua.optional(lua.text),
    content: lua.text,
    isRedelivered: lua.flag,
    isCanceled: lua.flag,
    sentAfterCancel: lua.optional(lua.number),
    canceledBy: lua.optional(lua.text),
    sender: lua.optional(lua.text),
    runsResends: lua.flag,
    isKeyChat: lua.flag,
    sentExactly: lua.optional(lua.number),
    copyMs: lua.number,
    windowMs: lua.number,
    retentionMs: lua.numeral,
    deadRetentionMs: lua.numeral,
    maxMessages: lua.number,
    stops: lua.optional(lua.text),
  },
  reply: lua.reply<
    | [kind: 'collected', run: string]
    | [kind: 'duplicate', state: TaskState]
    | [kind: 'task' | 'full']
  >(),
});

const checkCopyScript = luaScript(__dirname, 'checkCopy', {
  keys: CONVERSATION_KEYS,
  args: { name: lua.text, copyMs: lua.number, callbacks: lua.optional(lua.text) },
  reply: lua.reply<CopyResult>(),
});

const advanceConversationScript = luaScript(__dirname, 'advanceConversation', {
  keys: CONVERSATION_KEYS,
  args: {
    random: lua.text,
    published: lua.optional(lua.text),
    publishMs: lua.number,
    channel: lua.text,
    debounceMs: lua.number,
    maxWaitMs: lua.number,
    maxMessages: lua.number,
    restarts: lua.flag,
    leaseMs: lua.number,
  },
  constants: { GRACE_MS },
  reply: lua.reply<PublishReply | [kind: 'wait', ms: string] | [kind: 'idle']>(),
});
