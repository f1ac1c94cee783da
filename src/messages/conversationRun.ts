import type { Headers, MessageProperties } from '../domain/message';
import { HEADER, isOwnHeader, travels, WIRE_VERSION } from '../domain/names';
import type { Reference } from '../domain/reference';
import type { ConversationSettings } from '../domain/settings';
import type { Loaded, Task } from '../domain/task';
import { claimsIn } from './claims';
import { callbacksIn, originOf } from './decode';
import { valueAt } from './paths';
import type { Unrouted } from './encode';
import { claimsWithin, grantsHeader, grantsOf } from './grants';

/** What a run needs of one of its messages. It waits in the mailbox as JSON, so fields may only be added. */
export interface StoredMessage {
  /** With its data, even if that was sent as a stored payload. */
  readonly reference: Reference;
  /** Absent for a message without text, such as a voice note. */
  readonly text?: string | undefined;
  /** ms since 1970. */
  readonly sentAt: number;
  readonly round: number;
  readonly claims: readonly string[];
  readonly grants: readonly string[];
  /** The run has the properties and headers of its last message. */
  readonly properties: MessageProperties;
  readonly headers: Headers;
}

/** The identity of a run. */
export interface RunName {
  readonly key: string;
  readonly fingerprint: string;
  /** ID of its conversation. */
  readonly conversation: string;
  /** `task_id` of its item. */
  readonly taskId: string;
}

export function toStoredMessage(
  { delivery, firstSeen, round }: Task,
  { reference: loaded, opens = [] }: Loaded,
  { textFrom }: ConversationSettings,
): StoredMessage {
  const { idempotency_key: _key, data_claim: _claim, ...reference } = loaded;
  const { messageId: _id, expiration: _ttl, userId: _user, ...properties } = delivery.properties;
  const foreign = Object.entries(delivery.headers).filter(
    ([name]) => travels(name) && (!isOwnHeader(name) || name === HEADER.traceparent),
  );
  return {
    reference,
    text: valueAt(textFrom, delivery, reference.data ?? {}),
    sentAt: firstSeen,
    round,
    claims: claimsIn(delivery.headers),
    grants: [...(grantsOf(delivery.headers) ?? claimsWithin(reference)), ...opens],
    properties,
    headers: {
      ...Object.fromEntries(foreign),
      [HEADER.originExchange]: originOf(delivery, HEADER.originExchange, delivery.exchange),
      [HEADER.originKey]: originOf(delivery, HEADER.originKey, delivery.routingKey),
    },
  };
}

/** How many bytes a message adds to the headers of its run, which AMQP limits. */
export function headerBytesOf({ claims, grants }: StoredMessage, { delivery }: Task): number {
  return Buffer.byteLength([...claims, ...grants, ...callbacksIn(delivery.headers)].join('","'));
}

/**
 * The task that answers messages of a conversation. It is the last message with the data of all: `data.messages` in the
 * order of sending, and their texts as `data.text`.
 *
 * @param messages in the order of sending, at least one
 */
export function runMessage(
  { key, fingerprint, conversation, taskId }: RunName,
  messages: readonly StoredMessage[],
  callbacks: readonly string[],
): Unrouted {
  const last = messages.at(-1) as StoredMessage;
  const { group_id: _group, ...reference } = last.reference;
  const data = {
    ...reference.data,
    text: messages.flatMap(({ text }) => text ?? []).join('\n'),
    messages: messages.map(entryOf),
  };
  const claims = new Set(messages.flatMap((message) => message.claims));
  const round = Math.max(...messages.map((message) => message.round));
  const firstSentAt = Math.min(...messages.map(({ sentAt }) => sentAt));
  const deadline = latestDeadline(messages);
  return {
    messageId: key,
    body: Buffer.from(JSON.stringify({ ...reference, task_id: taskId, deadline, data })),
    properties: { ...last.properties, contentType: 'application/json', contentEncoding: undefined },
    headers: {
      ...last.headers,
      ...grantsHeader([...new Set(messages.flatMap(({ grants }) => grants))]),
      [HEADER.version]: WIRE_VERSION,
      [HEADER.idempotencyKey]: key,
      [HEADER.fingerprint]: fingerprint,
      [HEADER.firstSeen]: new Date(firstSentAt).toISOString(),
      [HEADER.conversation]: conversation,
      ...(claims.size > 0 && { [HEADER.claims]: [...claims].join(' ') }),
      ...(callbacks.length > 0 && { [HEADER.callbacks]: callbacks }),
      ...(round > 0 && { [HEADER.round]: [round] }),
    },
  };
}

/** A run is wanted as long as one of its messages is. */
function latestDeadline(messages: readonly StoredMessage[]): string | undefined {
  const latest = Math.max(
    ...messages.map(({ reference: { deadline } }) => (deadline ? Date.parse(deadline) : Infinity)),
  );
  return latest === Infinity ? undefined : new Date(latest).toISOString();
}

function entryOf({ reference: { estimate: _estimate, ...message }, sentAt }: StoredMessage) {
  return { ...message, sent_at: new Date(sentAt).toISOString() };
}
