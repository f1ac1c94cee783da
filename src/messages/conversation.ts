import { randomUUID } from 'node:crypto';

import { callbacksIn, originOf, valueAt } from './decode';
import { HEADER, isOwnHeader, WIRE_VERSION } from '../domain/names';
import type { ConversationSettings } from '../domain/settings';
import type { Task } from '../domain/task';
import { claimsIn } from './claims';
import { claimsWithin, joinedGroup, rightsHeader, rightsOf } from './grants';
import type { Delivery } from '../domain/message';
import { MAX_KEY, type Reference } from '../domain/reference';
import { sha256 } from '../core/json';

/*
 * Messages that belong together become one task. Its key is the name of the conversation, and a header names its
 * messages, so that they are recognised when RabbitMQ delivers them again. Retries and dead letters are copies of this
 * task, with all messages.
 */

/** A message of a conversation. */
export interface Line {
  readonly task: Task;
  /** The task with its data, which may have been stored in Redis. */
  readonly reference: Reference;
  /** Further payloads that its agent may use. */
  readonly opens?: readonly string[] | undefined;
}

/** Names what a task was recorded as, so that the same messages are the same task again. */
export interface Identity {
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
const NAMELESS = '-';

/**
 * Names a message within its conversation. Without a message id only its content is known, and somebody may write "ok"
 * twice.
 */
export function nameOfLine({ messageId, fingerprint }: Task): string {
  const name = sha256(`${messageId}\n${fingerprint}`).slice(0, 16);
  return messageId === '' ? `${NAMELESS}${name}` : name;
}

export const hasId = (name: string): boolean => !name.startsWith(NAMELESS);

/** The names of the messages in a task; none when it is a single message. */
export function linesIn({ headers }: Pick<Delivery, 'headers'>): string {
  const names = headers[HEADER.conversation];
  return typeof names === 'string' ? names : '';
}

/**
 * The task of a conversation, as if it had been delivered. It is the last message with the data of all: `messages` in
 * the order of sending, and their texts as `text`.
 *
 * @param lines in the order of sending, at least one
 */
export function conversationDelivery(
  name: string,
  lines: readonly Line[],
  { textFrom }: ConversationSettings,
  { id, fingerprint }: Identity = newIdentity(),
): Delivery {
  const last = lines.at(-1) as Line;
  const { delivery } = last.task;
  const {
    idempotency_key: _key,
    data_claim: _claim,
    group_id: _group,
    ...reference
  } = last.reference;
  const deadlines = lines.flatMap(({ task }) => task.deadline ?? []);
  const data = {
    ...reference.data,
    text: lines.map((line) => textOf(line, textFrom)).join('\n'),
    messages: lines.map(messageOf),
  };
  const deadline =
    deadlines.length > 0 ? new Date(Math.min(...deadlines)).toISOString() : undefined;
  const others = Object.entries(delivery.headers).filter(
    ([header]) => !isOwnHeader(header) || header === HEADER.traceparent,
  );
  const claims = lines.flatMap(({ task }) => claimsIn(task.delivery.headers));
  const rights = lines.flatMap(({ task, opens = [] }) => [
    ...(rightsOf(task.delivery.headers) ?? claimsWithin(task.reference)),
    ...opens,
  ]);
  const callbacks = lines.flatMap(({ task }) => callbacksIn(task.delivery.headers));
  const round = Math.max(...lines.map(({ task }) => task.round));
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
      ...rightsHeader([...new Set(rights)]),
      [HEADER.version]: WIRE_VERSION,
      [HEADER.idempotencyKey]: name,
      [HEADER.fingerprint]: fingerprint,
      [HEADER.firstSeen]: new Date(
        Math.min(...lines.map(({ task }) => task.firstSeen)),
      ).toISOString(),
      [HEADER.conversation]: lines.map(({ task }) => nameOfLine(task)).join(' '),
      ...(claims.length > 0 && { [HEADER.claims]: [...new Set(claims)].join(' ') }),
      ...(callbacks.length > 0 && { [HEADER.callbacks]: [...new Set(callbacks)] }),
      ...(round > 0 && { [HEADER.round]: [round] }),
    },
    exchange: originOf(delivery, HEADER.originExchange, delivery.exchange),
    routingKey: originOf(delivery, HEADER.originKey, delivery.routingKey),
    redelivered: lines.some(({ task }) => task.delivery.redelivered),
    // The latest, so that no other run of the conversation has the same.
    tag: lines
      .map(({ task }) => task.delivery.tag)
      .reduce((one, other) =>
        (other.epoch - one.epoch || other.number - one.number) > 0 ? other : one,
      ),
  };
}

function newIdentity(): Identity {
  const id = randomUUID();
  return { id, fingerprint: sha256(id) };
}

function textOf({ task: { delivery }, reference: { data } }: Line, textFrom: string): string {
  return valueAt(textFrom, delivery, data ?? {}) ?? JSON.stringify(data ?? {});
}

function messageOf({ task, reference }: Line) {
  const { idempotency_key: _key, data_claim: _claim, estimate: _estimate, ...message } = reference;
  return { ...message, sent_at: new Date(task.firstSeen).toISOString() };
}
