import { randomUUID } from 'node:crypto';

import { callbacksIn, originOf } from './decode';
import { valueAt } from './paths';
import { HEADER, isOwnHeader, WIRE_VERSION } from '../domain/names';
import type { ConversationSettings } from '../domain/settings';
import type { Task } from '../domain/task';
import { claimsIn } from './claims';
import { claimsWithin, joinedGroup, grantsHeader, grantsOf } from './grants';
import type { Delivery } from '../domain/message';
import { MAX_KEY, type Reference } from '../domain/reference';
import { sha256 } from '../core/json';

/*
 * Messages that belong together become one task. Its key is the name of the conversation, and a header names its
 * messages, so that they are recognised when RabbitMQ delivers them again. Retries and dead letters are copies of this
 * task, with all messages.
 */

/** A message of a conversation. */
export interface ConversationMessage {
  readonly task: Task;
  /** The task with its data, which may have been stored in Redis. */
  readonly reference: Reference;
  /** Further payloads that its agent may use. */
  readonly opens?: readonly string[] | undefined;
}

/** Names what a task was recorded as, so that the same messages are the same task again. */
export interface ConversationIdentity {
  readonly id: string;
  readonly fingerprint: string;
}

/**
 * The conversation of a message; undefined for one without it. What a group or a replay sent is a task of its own: its
 * sender waits for its end.
 */
export function conversationOf(
  { delivery, key, child, replays }: Task,
  { data }: Reference,
  { from }: ConversationSettings,
): string | undefined {
  if (child || replays !== undefined || joinedGroup(delivery.headers, key)) return undefined;
  const name = valueAt(from, delivery, data ?? {});
  return name !== undefined && name.length > MAX_KEY ? sha256(name) : name;
}

/** How messages without an id begin in the list of names. */
const NO_ID_PREFIX = '-';

/**
 * Names a message within its conversation. Without a message id only its content is known, and somebody may write "ok"
 * twice.
 */
export function messageNameOf({ messageId, fingerprint }: Task): string {
  const name = sha256(`${messageId}\n${fingerprint}`).slice(0, 16);
  return messageId === '' ? `${NO_ID_PREFIX}${name}` : name;
}

export const hasId = (name: string): boolean => !name.startsWith(NO_ID_PREFIX);

/** The names of the messages in a task; none when it is a single message. */
export function messageNamesIn({ headers }: Pick<Delivery, 'headers'>): string {
  const names = headers[HEADER.conversation];
  return typeof names === 'string' ? names : '';
}

/**
 * The task of a conversation, as if it had been delivered. It is the last message with the data of all: `messages` in
 * the order of sending, and their texts as `text`.
 *
 * @param messages in the order of sending, at least one
 */
export function conversationDelivery(
  name: string,
  messages: readonly ConversationMessage[],
  { textFrom }: ConversationSettings,
  { id, fingerprint }: ConversationIdentity = newIdentity(),
): Delivery {
  const last = messages.at(-1) as ConversationMessage;
  const { delivery } = last.task;
  const {
    idempotency_key: _key,
    data_claim: _claim,
    group_id: _group,
    ...reference
  } = last.reference;
  const deadlines = messages.flatMap(({ task }) => task.deadline ?? []);
  const data = {
    ...reference.data,
    text: messages.map((message) => textOf(message, textFrom)).join('\n'),
    messages: messages.map(messageOf),
  };
  const deadline =
    deadlines.length > 0 ? new Date(Math.min(...deadlines)).toISOString() : undefined;
  const others = Object.entries(delivery.headers).filter(
    ([header]) => !isOwnHeader(header) || header === HEADER.traceparent,
  );
  const claims = messages.flatMap(({ task }) => claimsIn(task.delivery.headers));
  const grants = messages.flatMap(({ task, opens = [] }) => [
    ...(grantsOf(task.delivery.headers) ?? claimsWithin(task.reference)),
    ...opens,
  ]);
  const callbacks = messages.flatMap(({ task }) => callbacksIn(task.delivery.headers));
  const round = Math.max(...messages.map(({ task }) => task.round));
  return {
    body: Buffer.from(JSON.stringify({ ...reference, task_id: name, deadline, data })),
    properties: {
      ...delivery.properties,
      messageId: id,
      contentType: 'application/json',
      contentEncoding: undefined,
    },
    headers: {
      ...Object.fromEntries(others),
      ...grantsHeader([...new Set(grants)]),
      [HEADER.version]: WIRE_VERSION,
      [HEADER.idempotencyKey]: name,
      [HEADER.fingerprint]: fingerprint,
      [HEADER.firstSeen]: new Date(
        Math.min(...messages.map(({ task }) => task.firstSeen)),
      ).toISOString(),
      [HEADER.conversation]: messages.map(({ task }) => messageNameOf(task)).join(' '),
      ...(claims.length > 0 && { [HEADER.claims]: [...new Set(claims)].join(' ') }),
      ...(callbacks.length > 0 && { [HEADER.callbacks]: [...new Set(callbacks)] }),
      ...(round > 0 && { [HEADER.round]: [round] }),
    },
    exchange: originOf(delivery, HEADER.originExchange, delivery.exchange),
    routingKey: originOf(delivery, HEADER.originKey, delivery.routingKey),
    redelivered: messages.some(({ task }) => task.delivery.redelivered),
    // The latest, so that no other run of the conversation has the same.
    tag: messages
      .map(({ task }) => task.delivery.tag)
      .reduce((one, other) =>
        (other.epoch - one.epoch || other.number - one.number) > 0 ? other : one,
      ),
  };
}

function newIdentity(): ConversationIdentity {
  const id = randomUUID();
  return { id, fingerprint: sha256(id) };
}

function textOf(
  { task: { delivery }, reference: { data } }: ConversationMessage,
  textFrom: string,
): string {
  return valueAt(textFrom, delivery, data ?? {}) ?? JSON.stringify(data ?? {});
}

function messageOf({ task, reference }: ConversationMessage) {
  const { idempotency_key: _key, data_claim: _claim, estimate: _estimate, ...message } = reference;
  return { ...message, sent_at: new Date(task.firstSeen).toISOString() };
}
