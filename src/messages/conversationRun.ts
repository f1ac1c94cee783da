import { isObject, type Json, type JsonObject } from '../core/json';
import {
  type Delivery,
  type Headers,
  MAX_TEXT,
  type MessageProperties,
  readTraceparent,
} from '../domain/message';
import { HEADER, WIRE_VERSION } from '../domain/names';
import { MAX_LEVELS, readHops, type Reference } from '../domain/reference';
import type { ConversationSettings } from '../domain/settings';
import type { Loaded, Task } from '../domain/task';
import { claimsIn } from './claims';
import { callbacksIn, foreignHeaders, originOf } from './decode';
import { propertiesOf, type Unrouted } from './encode';
import { claimsWithin, grantsHeader, grantsOf } from './grants';
import { valueAt } from './paths';
import { claimOf, dataOf, entriesIn, type Entry, ORIGINAL, withPayloadMark } from './runData';

/** What a run needs of one of its messages. It waits in the mailbox as JSON, so fields may only be added. */
export interface StoredMessage {
  /** With its data, even if that was sent as a stored payload. */
  readonly reference: Reference;
  /** Absent for a message without text, such as a voice note. */
  readonly text?: string | undefined;
  /** ms since 1970. */
  readonly sentAt: number;
  readonly round: number;
  /** The stored payloads that it may load. */
  readonly claims: readonly string[];
  readonly grants: readonly string[];
  /** The run has the properties and headers of its last message. */
  readonly properties: MessageProperties;
  readonly headers: Headers;
  /** Set if the message is the run of another conversation that was handed off: its data has that run's entries. */
  readonly isRun?: true | undefined;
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

/** A run nests each message three levels deeper, in `data.messages[i]`. */
const ENTRY_LEVELS = MAX_LEVELS - 3;

export function toStoredMessage(
  { delivery, firstSeen, round }: Task,
  { reference: loaded, opens = [] }: Loaded,
  { textFrom }: ConversationSettings,
): StoredMessage {
  const { idempotency_key: _key, data_claim: _claim, ...reference } = loaded;
  const { headers } = delivery;
  const data = reference.data ?? {};
  const entries = HEADER.hops in headers ? entriesIn(data) : [];
  const isRun = entries.length > 0;
  const grants = [...(grantsOf(headers) ?? claimsWithin(reference)), ...opens];
  // Hand Off grants the payloads of the entries only if the run could use them itself.
  const inherited = entries
    .flatMap((entry) => claimOf(entry) ?? [])
    .filter((claim) => grantsOf(headers)?.includes(claim));
  const { properties, leftOut } = propertiesOf(delivery);
  return {
    reference: readableReference(reference, entries),
    text: isRun ? textOfRun(textFrom, delivery, data) : valueAt(textFrom, delivery, data),
    sentAt: firstSeen,
    round,
    claims: [...new Set([...claimsIn(headers), ...inherited])],
    grants,
    properties,
    headers: {
      ...headersOf(delivery),
      ...(leftOut.length > 0 && { [HEADER.leftOut]: leftOut.join(', ') }),
    },
    ...(isRun && { isRun }),
  };
}

function readableReference(reference: Reference, entries: readonly Entry[]): Reference {
  const whole = readable(reference as JsonObject, ENTRY_LEVELS) as Reference;
  if (entries.length === 0) return whole;
  // The entries of a run that was handed off keep their depth.
  const messages = entries.map((entry) => readable(entry, ENTRY_LEVELS));
  return { ...whole, data: { ...whole.data, messages } };
}

/**
 * Turns what is nested too deeply into JSON text, and drops fields named `__proto__`. Either would make the run
 * unreadable, together with the other messages in it.
 */
function readable(value: Json, levels: number): Json {
  if (typeof value !== 'object' || value === null) return value;
  if (levels === 0) return JSON.stringify(value);
  if (!isObject(value)) return value.map((part) => readable(part, levels - 1));
  const fields = Object.entries(value).filter(([name]) => name !== '__proto__');
  return Object.fromEntries(fields.map(([name, part]) => [name, readable(part, levels - 1)]));
}

/**
 * The text of a run that was handed off. A path into the sender's event finds only the last message there, so the run's
 * `text` counts unless the hand-off put something else at the path.
 */
function textOfRun(textFrom: string, delivery: Delivery, data: JsonObject): string | undefined {
  const found = valueAt(textFrom, delivery, data);
  const ofLast = valueAt(textFrom, delivery, dataOf(entriesIn(data).at(-1) as Entry));
  return (found === ofLast ? undefined : found) ?? valueAt('data.text', delivery, data);
}

/** The sender's headers as far as the item shows them, and those of this package that a run inherits. */
function headersOf(delivery: Delivery): Headers {
  const { headers, exchange, routingKey } = delivery;
  const foreign = foreignHeaders(headers)
    .filter(([name]) => Buffer.byteLength(name) <= MAX_TEXT)
    .map(([name, value]) => [name, isUnsafeNumber(value) ? String(value) : value] as const);
  const own = Object.entries({
    [HEADER.originExchange]: originOf(delivery, HEADER.originExchange, exchange),
    [HEADER.originKey]: originOf(delivery, HEADER.originKey, routingKey),
    [HEADER.traceparent]: readTraceparent(headers[HEADER.traceparent]),
    [HEADER.hops]: headers[HEADER.hops],
    [HEADER.parent]: headers[HEADER.parent],
  }).filter(([, value]) => typeof value === 'string');
  const fixed = Object.entries(headers).filter(([name]) => name === HEADER.fixedTenant);
  return Object.fromEntries([...foreign, ...own, ...fixed]);
}

/** JSON has no NaN or Infinity, and amqplib cannot send every large number that it can read. */
function isUnsafeNumber(value: unknown): boolean {
  return typeof value === 'number' && !Number.isSafeInteger(value) && !(Math.abs(value) < 2 ** 50);
}

/** How many bytes a message adds to the headers of its run, which AMQP limits. */
export function headerBytesOf({ claims, grants }: StoredMessage, { delivery }: Task): number {
  return Buffer.byteLength([...claims, ...grants, ...callbacksIn(delivery.headers)].join('","'));
}

/**
 * The task that answers messages of a conversation. It is the last message with the data of all (see runData.ts), the
 * highest priority, the latest deadline and the longest history of hand-offs.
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
  const data = runData(messages);
  const claims = new Set(messages.flatMap((message) => message.claims));
  const round = Math.max(...messages.map((message) => message.round));
  const firstSentAt = Math.min(...messages.map(({ sentAt }) => sentAt));
  const deadline = latestDeadline(messages);
  const priorities = messages.flatMap(({ properties }) => properties.priority ?? []);
  return {
    messageId: key,
    body: Buffer.from(JSON.stringify({ ...reference, task_id: taskId, deadline, data })),
    properties: {
      ...last.properties,
      contentType: 'application/json',
      contentEncoding: undefined,
      priority: priorities.length > 0 ? Math.max(...priorities) : undefined,
    },
    headers: {
      ...last.headers,
      ...historyOf(messages),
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

/** Keeps the longest list of hops, so that the limit on hand-offs still ends a circle, and the latest parent. */
function historyOf(messages: readonly StoredMessage[]): Headers {
  const valuesOf = (name: string) => messages.flatMap(({ headers }) => headers[name] ?? []);
  const lengthOf = (header: unknown) => readHops(header)?.length ?? 0;
  const hops = valuesOf(HEADER.hops)
    .sort((one, other) => lengthOf(one) - lengthOf(other))
    .at(-1);
  const parent = valuesOf(HEADER.parent).at(-1);
  return {
    ...(hops !== undefined && { [HEADER.hops]: hops }),
    ...(parent !== undefined && { [HEADER.parent]: parent }),
  };
}

function runData(messages: readonly StoredMessage[]): JsonObject {
  const { reference, text: lastText, isRun } = messages.at(-1) as StoredMessage;
  const { text, messages: own } = isRun ? ({} as JsonObject) : (reference.data ?? {});
  const isInText = text === lastText || (typeof text === 'number' && String(text) === lastText);
  return {
    ...(text !== undefined && !isInText && { [ORIGINAL.text]: text }),
    ...(own !== undefined && { [ORIGINAL.messages]: own }),
    ...reference.data,
    text: messages.flatMap((message) => message.text ?? []).join('\n'),
    messages: messages.flatMap((message) =>
      entriesOf(message).map((entry) => withPayloadMark(entry, message.claims)),
    ),
  };
}

/** A run that was handed off contributes its entries instead of itself, so that hand-offs do not nest them. */
function entriesOf({ reference, sentAt, isRun }: StoredMessage): readonly Entry[] {
  const { estimate: _estimate, ...message } = reference as JsonObject;
  if (!isRun) return [{ ...message, sent_at: new Date(sentAt).toISOString() }];
  const entries = entriesIn(reference.data);
  const last = entries.at(-1) as Entry;
  // The last entry takes the intent and data of the hand-off, which a later message would otherwise hide.
  const isOfRun = (name: string) => Object.entries(ORIGINAL).flat().includes(name);
  const added = Object.entries(dataOf(message)).filter(([name]) => !isOfRun(name));
  const data = { ...dataOf(last), ...Object.fromEntries(added) };
  return [...entries.slice(0, -1), { ...last, intent: reference.intent, data }];
}
