import { currentTime } from '../../base/core/time';
import type { TaskName } from '../../base/domain/task';
import type { ConversationName } from '../../base/messages/conversation';
import type { RedisClient } from '../../base/redis/client';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';
import { CONVERSATION_KEYS } from '../../base/redis/scriptKeys';
import { readTask } from '../../base/redis/taskRecord';

/* Reads the conversations and messages that a key can refer to, and cancels their waiting messages. */

export interface MessageRecord {
  readonly name: string;
  readonly conversation: string;
  readonly messageId: string | undefined;
  /** The hash of the message's content. Absent if the message is not deduplicated by its idempotency key. */
  readonly fingerprint: string | undefined;
  /** Key of the task that processes this message. Absent while the message is waiting in the mailbox. */
  readonly run: string | undefined;
  /** When the message was sent. All times in this record are Unix time in ms. */
  readonly sentAt: number;
  readonly collectedAt: number;
  readonly closedAt: number | undefined;
}

export interface ConversationRecord extends ConversationName {
  /** `run` is the key of the conversation's unfinished task, and `lastEnd` the key of its most recently ended task. */
  readonly run: string | undefined;
  readonly lastEnd: string | undefined;
  /** Number of messages waiting in the conversation's mailbox. */
  readonly waiting: number;
}

const MESSAGE_FIELDS = ['conversation', 'id', 'fingerprint', 'run', 'sent', 'collected_at'];

/** Returns the latest conversation message with this key, unless an ordinary task has reused the key since. */
export async function findMessage(
  redis: RedisClient,
  { queueId, key }: TaskName,
): Promise<MessageRecord | undefined> {
  const { keys } = redis;
  const name = await redis.ask((client) => client.get(keys.messageIndex(queueId, key)));
  if (name === null) return undefined;
  const [message, task] = await Promise.all([
    readMessage(redis, queueId, name),
    readTask(redis, { queueId, key }, 'firstSeenAt', 'conversationMessages'),
  ]);
  if (!message) return undefined;
  const isReplaced = !task.conversationMessages && (task.firstSeenAt ?? 0) > message.collectedAt;
  return isReplaced ? undefined : message;
}

export async function readMessage(
  redis: RedisClient,
  queueId: string,
  name: string,
): Promise<MessageRecord | undefined> {
  const fields = await redis.ask((client) =>
    client.hmget(redis.keys.message(queueId, name), ...MESSAGE_FIELDS, 'closed_at'),
  );
  const [conversation, messageId, fingerprint, run, sent, collected, closed] = fields.map(
    (value) => value ?? undefined,
  );
  if (conversation === undefined) return undefined;
  const times = {
    sentAt: Number(sent),
    collectedAt: Number(collected),
    closedAt: closed ? Number(closed) : undefined,
  };
  return { name, conversation, messageId, fingerprint, run, ...times };
}

export async function readConversation(
  redis: RedisClient,
  queueId: string,
  id: string,
): Promise<ConversationRecord | undefined> {
  const { conversation: hash } = redis.keys.conversation(queueId, id);
  const [fields, waiting] = await redis.ask((client) =>
    Promise.all([
      client.hmget(hash, 'chat', 'tenant', 'client', 'run', 'last_end'),
      client.zcard(redis.keys.mailbox(queueId, id)),
    ]),
  );
  const [chat, tenant = '', client = '', run, lastEnd] = fields.map((value) => value ?? undefined);
  return chat === undefined ? undefined : { chat, tenant, client, run, lastEnd, waiting };
}

/**
 * Cancels one chat message, or all messages of a conversation, if they have not been assigned to a task yet.
 *
 * @returns the number of cancelled messages, and the key of the task that the caller must cancel next, if any.
 *   `cancelMessages.lua` describes which task that is.
 */
export async function cancelWaiting(
  redis: RedisClient,
  queueId: string,
  conversation: string,
  message: Pick<MessageRecord, 'name'> | undefined,
): Promise<{ readonly count: number; readonly run: string | undefined }> {
  const keys = redis.keys.conversation(queueId, conversation);
  const [count, run] = await cancelMessagesScript.run(redis, keys, { name: message?.name });
  return { count, run: run || undefined };
}

export interface Chat extends Omit<ConversationName, 'chat'> {
  readonly id: string;
}

/** Returns the conversations whose chat ID is `key`. */
export async function findChats(redis: RedisClient, { queueId, key }: TaskName): Promise<Chat[]> {
  const index = redis.keys.chatIndex(queueId, key);
  const members = await redis.ask((client) => client.zrangebyscore(index, currentTime(), '+inf'));
  return members
    .map((member) => JSON.parse(member) as [string, string, string])
    .map(([id, tenant, client]) => ({ id, tenant, client }));
}

const cancelMessagesScript = luaScript(__dirname, 'cancelMessages', {
  keys: CONVERSATION_KEYS,
  args: { name: lua.optional(lua.text) },
  reply: lua.reply<[count: number, run: string]>(),
});
