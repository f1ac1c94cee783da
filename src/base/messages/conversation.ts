import { randomUUID } from 'node:crypto';

import { sha256 } from '../core/sha256';
import type { Delivery, Headers } from '../domain/message';
import { HEADER, readDelayQueue } from '../domain/names';
import type { ConsumerSettings, ConversationSettings } from '../domain/settings';
import type { Task } from '../domain/task';
import { MAX_KEY, type TaskBody } from '../domain/taskBody';
import { joinedGroup } from './grants';
import { valueAt } from './paths';
import { isWaitLimitId } from './waitLimit';

/*
 * Assigns chat messages to conversations and identifies duplicates. A conversation's messages wait in a mailbox in
 * Redis, and are debounced into a single task, called a run.
 */

/** Identifies a conversation within its queue. Tenant and client are empty if the messages have none. */
export interface ConversationName {
  readonly client: string;
  readonly tenant: string;
  readonly chat: string;
}

const ID_DIGITS = 32;
const idOf = (...parts: readonly string[]): string =>
  sha256(JSON.stringify(parts)).slice(0, ID_DIGITS);

export const conversationIdOf = ({ client, tenant, chat }: ConversationName): string =>
  idOf(client, tenant, chat);

const RUN_KEY = /^conversation-([0-9a-f]{32})-[0-9a-f]{16,32}$/;

/** Extracts the conversation ID from the key of a conversation's task. Returns undefined for any other key. */
export const conversationOfRun = (key: string): string | undefined => RUN_KEY.exec(key)?.[1];

/** Returns the conversation header, or '' if absent. Only a task that combines chat messages has this header. */
export function conversationHeaderOf({ headers }: Pick<Delivery, 'headers'>): string {
  const header = headers[HEADER.conversation];
  return typeof header === 'string' ? header : '';
}

/**
 * Returns whether a task must run on its own instead of being debounced with other messages of its chat:
 *
 * - Retries, and tasks that combine chat messages, have already been debounced.
 * - A group's child and join tasks would deadlock with a parent task in the same conversation.
 */
export function isStandalone({ delivery, key, messageId, child }: Task): boolean {
  const { headers } = delivery;
  // Do not rely on the headers alone, because they are stripped if Redis has lost the secret that signed them. Check
  // the task's idempotency key and message ID too.
  const isRun = HEADER.conversation in headers || conversationOfRun(key) !== undefined;
  const isRetry = HEADER.attempt in headers || isWaitLimitId(messageId);
  return isRun || isRetry || !!child || !!joinedGroup(headers, key);
}

/** Returns the chat ID of a message, or undefined if the message is not part of a conversation. */
export function conversationOf(
  task: Task,
  { data }: TaskBody,
  { from }: ConversationSettings,
): string | undefined {
  const chat = isStandalone(task) ? undefined : valueAt(from, task.delivery, data ?? {});
  return chat !== undefined && chat.length > MAX_KEY ? sha256(chat) : chat;
}

/**
 * Returns the API client that sent a task, or an empty string for other senders.
 *
 * The HTTP server of version 1.1 sets no client header, so the fallback is the `<client>/` prefix of the idempotency
 * key. Any sender can forge that prefix. It is therefore returned with its slash, so that it differs from the
 * authenticated client name and gives no access to that client's conversations.
 *
 * @compat 1.1.0 data
 */
export function clientOf({ delivery, key, reference }: Task): string {
  const header = delivery.headers[HEADER.client];
  if (Array.isArray(header)) return String(header[0] ?? '');
  const prefix = key.slice(0, key.indexOf('/') + 1);
  return key === `${prefix}${reference.idempotency_key ?? reference.task_id}` ? prefix : '';
}

/**
 * Returns whether a message has lost the routing key that identifies its chat or tenant. Without this check, all such
 * messages would be merged into one conversation.
 *
 * Delay queues overwrite the routing key, so a signed header keeps a copy of the original. If Redis loses the signing
 * secret, that header is stripped.
 */
export function hasLostOrigin(
  { headers }: Delivery,
  { from }: ConversationSettings,
  { tenantFrom }: ConsumerSettings,
): boolean {
  const wasDelayed = readDelayQueue(String(headers['x-first-death-queue'])) !== undefined;
  const needsOrigin = tenantFrom === 'routing_key' || from.includes('routing_key');
  return needsOrigin && wasDelayed && !(HEADER.originKey in headers);
}

/**
 * Returns whether a chat message's idempotency key is unique enough to deduplicate by. A content hash is not, because a
 * user may type "yes" twice. Neither is the chat ID, which all messages of the chat share.
 */
export function hasOwnKey(task: Task, chat: string): boolean {
  const { key, fingerprint } = task;
  const isOfContent = key === fingerprint || /^body-[0-9a-f]{64}$/.test(key);
  // The HTTP server prefixes keys with the API client's name.
  const isOfChat = key === chat || key === `${clientOf(task).replace(/\/$/, '')}/${chat}`;
  return !isOfContent && !isOfChat;
}

/** Returns the name by which a chat message is deduplicated within its queue. */
export function messageNameOf(task: Task, conversation: ConversationName): string {
  const { key, fingerprint, messageId, replays } = task;
  const sending = hasOwnKey(task, conversation.chat) ? '' : messageId || randomUUID();
  return idOf(conversationIdOf(conversation), key, fingerprint, replays ?? sending);
}

/**
 * Returns the deduplication name that version 1.1 may have stored for a chat message in a task record. The name starts
 * with a dash if the message has no ID.
 *
 * @compat 1.1.0 data
 */
export function legacyNameOf({ messageId, fingerprint, seenBefore }: Task): string | undefined {
  const name = sha256(`${messageId}\n${fingerprint}`).slice(0, 16);
  if (messageId !== '') return name;
  return seenBefore ? `-${name}` : undefined;
}

/** Describes the backup copy of a chat message, which stays in RabbitMQ while the message waits in Redis. */
export interface Copy {
  readonly conversation: string;
  readonly name: string;
  /** When the message was first delivered (Unix time in µs). Breaks ties between messages sent at the same time. */
  readonly arrival: number;
  /** How many backup copies of this chat message were published before this copy. */
  readonly count: number;
}

/**
 * Marks a task as the backup copy of a chat message. The header includes the message ID, so that dead letters and
 * replays, which inherit headers but get new IDs, are not mistaken for the copy.
 */
export function asCopy(task: Task, { conversation, name, arrival, count }: Copy): Task {
  const messageId = task.messageId || randomUUID();
  const header = [messageId, conversation, name, String(arrival), String(count)];
  const headers: Headers = { ...task.delivery.headers, [HEADER.message]: header };
  return { ...task, messageId, delivery: { ...task.delivery, headers } };
}

export function copyIn({ delivery, messageId }: Task): Copy | undefined {
  const header = delivery.headers[HEADER.message];
  if (!Array.isArray(header) || header[0] !== messageId) return undefined;
  const [, conversation = '', name = '', arrival, count] = header as string[];
  return { conversation, name, arrival: Number(arrival), count: Number(count) };
}
