import { randomUUID } from 'node:crypto';

import { sha256 } from '../core/json';
import type { Delivery, Headers } from '../domain/message';
import { HEADER, readDelayQueue } from '../domain/names';
import { MAX_KEY, type Reference } from '../domain/reference';
import type { ConsumerSettings, ConversationSettings } from '../domain/settings';
import type { Task } from '../domain/task';
import { joinedGroup } from './grants';
import { valueAt } from './paths';
import { isWaitLimitId } from './waitLimit';

/* Which conversation a message belongs to, and which messages are the same. */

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

/** The ID of the conversation whose run has this key. */
export const conversationOfRun = (key: string): string | undefined => RUN_KEY.exec(key)?.[1];

/** The conversation header of a run; empty for any other message. */
export function conversationHeaderOf({ headers }: Pick<Delivery, 'headers'>): string {
  const header = headers[HEADER.conversation];
  return typeof header === 'string' ? header : '';
}

/**
 * Whether a task runs by itself whatever its chat ID is. Runs and retries are tasks already. Children and joins would
 * deadlock with a parent in the same conversation.
 */
export function isStandalone({ delivery, key, messageId, child }: Task): boolean {
  const { headers } = delivery;
  // Runs and wait-limit messages are also known without their headers, which are lost with the signing key.
  const isRun = HEADER.conversation in headers || conversationOfRun(key) !== undefined;
  const isRetry = HEADER.attempt in headers || isWaitLimitId(messageId);
  return isRun || isRetry || !!child || !!joinedGroup(headers, key);
}

/** The chat ID of a message; undefined for a task of its own. */
export function conversationOf(
  task: Task,
  { data }: Reference,
  { from }: ConversationSettings,
): string | undefined {
  const chat = isStandalone(task) ? undefined : valueAt(from, task.delivery, data ?? {});
  return chat !== undefined && chat.length > MAX_KEY ? sha256(chat) : chat;
}

/**
 * The API client that sent a task; empty for other senders. Without the signed header, as from the HTTP server of version
 * 1.1, the prefix of the key keeps clients apart. Its slash keeps such a message out of the client's own conversations.
 */
export function clientOf({ delivery, key, reference }: Task): string {
  const header = delivery.headers[HEADER.client];
  if (Array.isArray(header)) return String(header[0] ?? '');
  const prefix = key.slice(0, key.indexOf('/') + 1);
  return key === `${prefix}${reference.idempotency_key ?? reference.task_id}` ? prefix : '';
}

/**
 * Whether a message has lost the routing key that names its chat or tenant. The delay queues overwrite it, and the header
 * that keeps it is ignored once the signing key is lost with Redis. All such messages would seem to be one conversation.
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
 * Whether the key of a message identifies it. One that is derived from the content, or is the chat ID, does not: a person
 * may type "yes" twice.
 */
export function hasOwnKey(task: Task, chat: string): boolean {
  const { key, fingerprint } = task;
  const isOfContent = key === fingerprint || /^body-[0-9a-f]{64}$/.test(key);
  // The HTTP server puts the client's name before the key.
  const isOfChat = key === chat || key === `${clientOf(task).replace(/\/$/, '')}/${chat}`;
  return !isOfContent && !isOfChat;
}

/** Names a message within its queue. Messages with the same name are answered once. */
export function messageNameOf(task: Task, conversation: ConversationName): string {
  const { key, fingerprint, messageId, replays } = task;
  const sending = hasOwnKey(task, conversation.chat) ? '' : messageId || randomUUID();
  return idOf(conversationIdOf(conversation), key, fingerprint, replays ?? sending);
}

/** The name under which version 1.1 may have listed a message in a task. Without a message ID it begins with a dash. */
export function legacyNameOf({ messageId, fingerprint, seenBefore }: Task): string | undefined {
  const name = sha256(`${messageId}\n${fingerprint}`).slice(0, 16);
  if (messageId !== '') return name;
  return seenBefore ? `-${name}` : undefined;
}

/** The copy of a message that keeps it in RabbitMQ while it is in a mailbox. */
export interface Copy {
  readonly conversation: string;
  readonly name: string;
  /** Orders messages that were sent at the same time: when the first delivery arrived, in µs since 1970. */
  readonly arrival: number;
  /** How many copies came before this one. */
  readonly count: number;
}

/** The task as its copy. The header names the message ID, because dead letters and their replays inherit headers. */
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
