import { ValidationError } from '../core/errors';
import { currentTime } from '../core/time';
import { isSameName, textIn } from '../core/values/text';
import type { KeyScope, TaskName, TaskQuery } from '../domain/task';
import { conversationIdOf, type ConversationName } from '../messages/conversation';
import type { RedisClient } from '../redis/client';
import { luaScript } from '../redis/script';
import { lua } from '../redis/scriptTypes';
import { CONVERSATION_KEYS } from '../redis/scriptKeys';
import { readTask } from '../redis/taskRecord';

/* Resolves a key to a conversation or one of its messages, for the Get and Cancel operations and for status URLs. */

/** The target of a lookup or cancellation: a whole conversation, or one of its messages. */
export interface Target {
  /** ID of the conversation. */
  readonly conversation: string;
  readonly message?: MessageRecord | undefined;
}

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

/**
 * Finds the conversation or conversation message that a key refers to.
 *
 * @returns undefined when the key refers to a task (including a conversation's task), or to nothing
 * @throws ValidationError when the key is ambiguous
 */
export async function findTarget(redis: RedisClient, name: TaskQuery): Promise<Target | undefined> {
  const { key, scope = {} } = name;
  const { tenant, client } = scope;
  const isNarrowed = tenant !== undefined || client !== undefined;
  const match = scope.match ?? (isNarrowed ? 'chat' : undefined);
  if (match === 'delivery') return undefined;
  const named = scope.message && (await readMessage(redis, name.queueId, scope.message));
  if (named) return { conversation: named.conversation, message: named };
  const chats = match === 'key' ? [] : await findChats(redis, name);
  const [chat] = chats;
  if (!chat) {
    if (match !== 'chat') {
      const message = await findMessage(redis, name);
      return message && { conversation: message.conversation, message };
    }
    // No conversation matches, so return the ID of an empty conversation. If this returned undefined, the caller would
    // fall back to the task with the same key, which may belong to another tenant.
    const unknown = { chat: key, tenant: textIn(tenant) ?? '', client: client ?? '' };
    return { conversation: conversationIdOf(unknown) };
  }
  if (match === undefined && (await isKeyOfOther(redis, name, chats))) throw keyOrChat(key);
  if (chats.length > 1) throw severalChats(key, chats);
  return { conversation: chat.id };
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
  { conversation, message }: Target,
): Promise<{ readonly count: number; readonly run: string | undefined }> {
  const keys = redis.keys.conversation(queueId, conversation);
  const [count, run] = await cancelMessagesScript.run(redis, keys, { name: message?.name });
  return { count, run: run || undefined };
}

/**
 * Returns the key of an unfinished task that version 1.1 started for this chat. That task could belong to any tenant,
 * so it is only returned for a query without a tenant or API client.
 *
 * @compat 1.1.0 data
 */
export async function legacyRunOf(
  redis: RedisClient,
  task: TaskQuery,
  { message }: Target,
): Promise<string | undefined> {
  if (message || task.scope?.tenant !== undefined || task.scope?.client !== undefined)
    return undefined;
  const { conversationMessages, endedAt } = await readTask(
    redis,
    task,
    'conversationMessages',
    'endedAt',
  );
  return conversationMessages !== undefined && endedAt === undefined ? task.key : undefined;
}

export interface Chat extends Omit<ConversationName, 'chat'> {
  readonly id: string;
}

/** Returns the conversations whose chat ID equals `key`, filtered by the tenant and API client in `scope`. */
export async function findChats(
  redis: RedisClient,
  { queueId, key, scope = {} }: TaskQuery,
): Promise<Chat[]> {
  const index = redis.keys.chatIndex(queueId, key);
  const members = await redis.ask((client) => client.zrangebyscore(index, currentTime(), '+inf'));
  const chats = members
    .map((member) => JSON.parse(member) as [string, string, string])
    .map(([id, tenant, client]) => ({ id, tenant, client }))
    .filter((chat) => isWithin(chat, scope));
  // Prefer an exact match of the tenant name. An earlier release may have stored the same chat under several spellings
  // of that name.
  // @compat 1.1.0 data
  const exact = chats.filter(({ tenant }) => tenant === scope.tenant);
  return exact.length > 0 ? exact : chats;
}

const isWithin = (chat: Chat, { tenant = chat.tenant, client = chat.client }: KeyScope): boolean =>
  isSameName(chat.tenant, tenant) && chat.client === client;

/** Whether a chat ID is ambiguous, because a task or another conversation's message uses the same string as its key. */
export async function isKeyOfOther(
  redis: RedisClient,
  task: TaskName,
  chats: readonly Chat[],
): Promise<boolean> {
  const message = await findMessage(redis, task);
  if (message) return !chats.some(({ id }) => id === message.conversation);
  // Two kinds of task record do not count as a clash with the chat ID:
  // - a cancellation that was stored before any task arrived (it has no `fence`)
  // - this conversation's own task from version 1.1, which used the chat ID as its key
  // @compat 1.1.0 data
  const record = await readTask(redis, task, 'fence', 'conversationMessages');
  return record.fence !== undefined && record.conversationMessages === undefined;
}

/** Builds the error for an ambiguous chat ID. It lists no tenants or clients, because another tenant may see it. */
function severalChats(key: string, chats: readonly Chat[]): ValidationError {
  const isOneTenant = new Set(chats.map(({ tenant }) => tenant)).size === 1;
  const [label, flag, owners] = isOneTenant
    ? ['API Client', '--client', 'API clients']
    : ['Tenant', '--tenant', 'tenants'];
  return new ValidationError(
    label,
    `is required: several ${owners} have a conversation with the chat ID "${key}"`,
    `Add the ${label} option (CLI: ${flag}), or use the key of a message. An empty value selects the conversation that has none.`,
  );
}

function keyOrChat(key: string): ValidationError {
  return new ValidationError(
    'Key',
    `"${key}" is both a chat ID and the key of another task`,
    'Add the Key Type option (CLI: --key-type), and choose Task Key or Chat ID.',
  );
}

const cancelMessagesScript = luaScript(__dirname, 'cancelMessages', {
  keys: CONVERSATION_KEYS,
  args: { name: lua.optional(lua.text) },
  reply: lua.reply<[count: number, run: string]>(),
});
