import { MAX_LEVELS } from '../core/depth';
import { isObject, type Json, type JsonObject } from '../core/json';
import {
  type Delivery,
  type Headers,
  MAX_TEXT,
  type MessageProperties,
  readTraceparent,
} from '../domain/message';
import { HEADER, WIRE_VERSION } from '../domain/names';
import type { ConversationSettings } from '../domain/settings';
import type { Loaded, Task } from '../domain/task';
import { readHops, type TaskBody, writeTaskBody } from '../domain/taskBody';
import { claimsIn } from './claims';
import { callbacksIn, foreignHeaders, originOf } from './decode';
import { propertiesOf, type Unrouted } from './encode';
import { claimsWithin, grantsHeader, grantsOf } from './grants';
import { valueAt } from './paths';
import {
  claimOf,
  dataOf,
  entriesIn,
  type MessageEntry,
  ORIGINAL,
  withPayloadMark,
} from './runData';
import { sum } from '../core/format';
import { sha256 } from '../core/sha256';

/* Combines the debounced messages of a conversation into a single task, called a run. */

/**
 * A chat message that waits in Redis to be combined into a task. This is a stored JSON format: fields may be added, but
 * not renamed or removed.
 */
export interface StoredMessage {
  /** The message body, with `data` inline even if it was sent as a stored payload. */
  readonly reference: TaskBody;
  /** Absent for a message without text, such as a voice note. */
  readonly text?: string | undefined;
  /** When the chat message was sent, as Unix time in ms. */
  readonly sentAt: number;
  readonly round: number;
  /** References to the stored payloads that the message may load. */
  readonly claims: readonly string[];
  readonly grants: readonly string[];
  /**
   * AMQP properties and headers. When messages are combined into a task, the task inherits both from the last message.
   */
  readonly properties: MessageProperties;
  readonly headers: Headers;
  /** Set if the Hand Off operation forwarded a whole batch of chat messages. `data.messages` then holds the batch. */
  readonly isRun?: true | undefined;
}

/** Identifies the task that combines a conversation's messages. Such a task is called a run. */
export interface RunName {
  readonly key: string;
  readonly fingerprint: string;
  /** The conversation ID. */
  readonly conversation: string;
  /** The `task_id` that the workflow sees. */
  readonly taskId: string;
}

/**
 * Maximum JSON depth of a chat message. It leaves three levels for embedding the message in a task, at
 * `data.messages[i]`.
 */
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
  // Keep only the payload references that the sending task was allowed to load. The Hand Off operation lists them in a
  // signed header.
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

function readableReference(reference: TaskBody, entries: readonly MessageEntry[]): TaskBody {
  const whole = readable(reference as JsonObject, ENTRY_LEVELS) as TaskBody;
  if (entries.length === 0) return whole;
  // `entries` is a batch of chat messages that another agent forwarded. Apply the JSON depth limit to each message
  // separately: the batch is later flattened, so its own levels of nesting should not count.
  const messages = entries.map((entry) => readable(entry, ENTRY_LEVELS));
  return { ...whole, data: { ...whole.data, messages } };
}

/**
 * Sanitises a chat message: converts values nested deeper than `levels` to JSON strings, and drops fields named
 * `__proto__`. Left unchanged, they would invalidate the task that combines this message with the rest of its
 * conversation.
 */
function readable(value: Json, levels: number): Json {
  if (typeof value !== 'object' || value === null) return value;
  if (levels === 0) return JSON.stringify(value);
  if (!isObject(value)) return value.map((part) => readable(part, levels - 1));
  const fields = Object.entries(value).filter(([name]) => name !== '__proto__');
  return Object.fromEntries(fields.map(([name, part]) => [name, readable(part, levels - 1)]));
}

/**
 * Returns the text of a batch of chat messages that was forwarded by the Hand Off operation.
 *
 * This is normally `data.text`, the joined text of all messages. The configured path `textFrom` would give only the
 * last message's text. That path is used only if Hand Off wrote a new value there.
 */
function textOfRun(textFrom: string, delivery: Delivery, data: JsonObject): string | undefined {
  const found = valueAt(textFrom, delivery, data);
  const ofLast = valueAt(textFrom, delivery, dataOf(entriesIn(data).at(-1) as MessageEntry));
  return (found === ofLast ? undefined : found) ?? valueAt('data.text', delivery, data);
}

/**
 * Selects the headers of a chat message to copy to the task that combines the conversation's messages: the sender's
 * custom headers, plus this package's origin, tracing, hand-off and tenant headers.
 */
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

/**
 * Detects numbers that cannot be forwarded: JSON has no NaN or Infinity, and the amqplib of release 1.3.0 cannot encode
 * some large numbers.
 */
function isUnsafeNumber(value: unknown): boolean {
  return typeof value === 'number' && !Number.isSafeInteger(value) && !(Math.abs(value) < 2 ** 50);
}

/**
 * Returns how many bytes a chat message adds to a task's headers when it is combined into that task. AMQP limits the
 * total size of the headers.
 */
export function headerBytesOf({ claims, grants }: StoredMessage, { delivery }: Task): number {
  return Buffer.byteLength([...claims, ...grants, ...callbacksIn(delivery.headers)].join('","'));
}

/**
 * Builds the task that answers a conversation's messages. It is based on the last message, with the data of all
 * messages (see `runData.ts`), the highest priority, the latest deadline and the longest hand-off history.
 *
 * @param messages at least one, in the order in which they were sent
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
    body: Buffer.from(
      writeTaskBody({
        ...reference,
        task_id: taskId,
        deadline,
        data,
        agent_swarm_files: filesOf(messages),
      }),
    ),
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
      [HEADER.sendOrder]: [String(Math.max(0, Math.round(firstSentAt)))],
      [HEADER.conversation]: conversation,
      ...(claims.size > 0 && { [HEADER.claims]: [...claims].join(' ') }),
      ...(callbacks.length > 0 && { [HEADER.callbacks]: callbacks }),
      ...(round > 0 && { [HEADER.round]: [round] }),
    },
  };
}

/** Combines the files of the messages, in sending order. */
function filesOf(messages: readonly StoredMessage[]): TaskBody['agent_swarm_files'] {
  const all = messages.flatMap(({ reference }) => reference.agent_swarm_files ?? []);
  if (all.length === 0) return undefined;
  return {
    claims: all.flatMap(({ claims }) => claims),
    count: sum(all.map(({ count }) => count)),
    bytes: sum(all.map(({ bytes }) => bytes)),
    sha256: sha256(all.map((files) => files.sha256).join()),
  };
}

/**
 * Returns the deadline for the task that combines these messages: their latest deadline, so that none expires early.
 * Returns undefined if any message has no deadline.
 */
function latestDeadline(messages: readonly StoredMessage[]): string | undefined {
  const latest = Math.max(
    ...messages.map(({ reference: { deadline } }) => (deadline ? Date.parse(deadline) : Infinity)),
  );
  return latest === Infinity ? undefined : new Date(latest).toISOString();
}

/**
 * Selects two headers for the task that combines these messages: the latest parent task, and the longest history of
 * Hand Off operations. Keeping the longest history ensures that agents passing a chat back and forth still reach the
 * hand-off limit.
 */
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

/**
 * Returns the `data.messages` entries for one stored message, normally a single entry. A batch that another agent
 * forwarded with Hand Off is flattened, so that repeated forwarding does not nest batches.
 */
function entriesOf({ reference, sentAt, isRun }: StoredMessage): readonly MessageEntry[] {
  const { estimate: _estimate, agent_swarm_files: _files, ...message } = reference as JsonObject;
  if (!isRun) return [{ ...message, sent_at: new Date(sentAt).toISOString() }];
  const entries = entriesIn(reference.data);
  const last = entries.at(-1) as MessageEntry;
  // This message is a batch forwarded by the Hand Off operation, which can set a new intent and data. Copy both into
  // the batch's last entry, because only the entries survive when the batch is combined with later chat messages.
  const isOfRun = (name: string) => Object.entries(ORIGINAL).flat().includes(name);
  const added = Object.entries(dataOf(message)).filter(([name]) => !isOfRun(name));
  const data = { ...dataOf(last), ...Object.fromEntries(added) };
  return [...entries.slice(0, -1), { ...last, intent: reference.intent, data }];
}
