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
 * A conversation is identified by queue, API client, tenant and chat ID. Its messages wait in a mailbox in Redis, and are
 * answered by runs. A run is an ordinary task with a key of its own.
 *
 * | a message is | when | in RabbitMQ as |
 * |---|---|---|
 * | waiting | `collect` has stored it, or its run was withdrawn | a copy in the delay queues |
 * | sealed | `advance` has put it into a run: the debounce interval is over, and the previous run has ended | the copy, then the run |
 * | closed | its run has ended, or it was canceled while waiting. It is remembered as a duplicate | nothing, or the run's dead letter |
 *
 * - A conversation has at most one unfinished run, which takes the oldest messages and never changes.
 * - A copy is dropped only once its run is published, so a loss of Redis loses no message: the copy is collected again.
 * - With Start Again a new message withdraws the run, whose messages wait again. Their copies stay until a run has ended.
 * - Every step is one script that any process may repeat. No process keeps anything in memory.
 */

export interface MailboxOptions {
  readonly redis: RedisClient;
  readonly queueId: string;
  readonly settings: ConsumerSettings;
  readonly conversation: ConversationSettings;
}

/** A message that is about to be collected. */
export interface IncomingMessage extends Pick<Copy, 'name' | 'arrival'> {
  readonly task: Task;
  readonly conversation: ConversationName;
  readonly stored: StoredMessage;
  /** `stored` as JSON. */
  readonly json: string;
}

export type CollectResult =
  /** `run`: the unfinished run of its conversation. */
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
  /** `ms` is infinite for a conversation without messages. */
  | { readonly kind: 'wait'; readonly ms: number };

/** How long a process has to publish a run before another one may, ms. */
export const PUBLISH_MS = 5000;

/** The mailboxes of a queue's conversations. All methods throw UnavailableError while Redis is unavailable. */
export class Mailboxes {
  constructor(private readonly options: MailboxOptions) {}

  /**
   * @param copyMs when the message's copy returns at the latest
   * @param isCanceled whether a Cancel by task ID or ref covers the message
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

  /** @param copyMs when the next copy returns at the latest */
  async checkCopy(task: Task, { conversation, name }: Copy, copyMs: number): Promise<CopyResult> {
    const { redis, queueId } = this.options;
    const keys = redis.keys.conversation(queueId, conversation);
    return (await redis.run(checkCopyScript, keys, [
      name,
      copyMs,
      callbacksOf(task),
    ])) as CopyResult;
  }

  /** @param published key of a run that RabbitMQ has just confirmed */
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
        // A maximum wait below the debounce interval would cut every interval short, so it counts on top of it.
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

/** As in the field `callbacks` of a task; empty without any. */
function callbacksOf({ delivery }: Task): string {
  const recipients = callbacksIn(delivery.headers).map((recipient) => [recipient, '']);
  return recipients.length > 0 ? JSON.stringify(Object.fromEntries(recipients)) : '';
}

function messageFields({ task, conversation: { chat }, name, arrival }: IncomingMessage) {
  const { delivery, key, messageId, fingerprint, firstSeen, deadline, seenBefore } = task;
  const { headers } = delivery;
  // Cancel of a chat covers the messages that were sent before it. That is unknown for other senders, whose timestamps
  // have whole seconds, and does not apply to a delayed message, such as a reminder.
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
    // Its dead letter names the message that was too late.
    taskId: (isExpired && messages[0]?.reference.task_id) || chat,
    callbacks: Object.keys(JSON.parse(callbacks) as object),
  };
}

/** For `named_arguments` in Lua. */
function named(values: Record<string, string | number | boolean | undefined>): ScriptArgument[] {
  return Object.entries(values).flatMap(([name, value]) =>
    value === undefined || value === false ? [] : [name, value === true ? 1 : value],
  );
}

export const collectMessageScript = luaScript(__dirname, 'collectMessage');

const checkCopyScript = luaScript(__dirname, 'checkCopy');

const advanceConversationScript = luaScript(__dirname, 'advanceConversation');
