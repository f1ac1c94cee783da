import { parseMembership } from '../domain/groups';
import { HEADER, isOwnHeader, MAX_BODY_BYTES, travels } from '../domain/names';
import { type ConsumerSettings, messageSchema, type MessageSettings } from '../domain/settings';
import { currentTime } from '../core/time';
import type { DecodeResult, Loaded, Reason, Task, TaskTenant, Unreadable } from '../domain/task';
import type { DeliveryItem, MessageInfo } from '../domain/host';
import { decodeText, parseBody, unpackBody } from './body';
import { valueAt } from './paths';
import { type Delivery, type Headers, readTraceparent } from '../domain/message';
import {
  fingerprint,
  MAX_KEY,
  readHops,
  readReference,
  type Reference,
  withCleanNames,
} from '../domain/reference';
import { firstProblem } from '../core/validation';
import { isObject, type JsonObject, sha256 } from '../core/json';
import { secondsToMs } from '../core/values/dates';

type TenantFrom = ConsumerSettings['tenantFrom'];

const DEFAULTS = { tenantFrom: 'message', message: messageSchema.parse({}) } as const;

/**
 * Reads a message: the task that its body and headers are, or why they are none. All who read one use it, from the
 * trigger to the replay of a dead letter; what stands in a message is written in encode.ts. An unreadable message is
 * never tried again: it would be unreadable again.
 *
 * @param now ms since 1970
 * @param arrivedAt ms of the monotonic clock
 */
export function decode(
  delivery: Delivery,
  { tenantFrom, message }: Pick<ConsumerSettings, 'tenantFrom' | 'message'> = DEFAULTS,
  now = currentTime(),
  arrivedAt = performance.now(),
): DecodeResult {
  const read = readBody(delivery, message);
  if (read.kind === 'unreadable') return read;
  const { reference: data } = read;
  const { headers, properties, redelivered } = delivery;
  const { [HEADER.idempotencyKey]: key = '' } = headers;
  // Copied only when needed: a copy costs as much as parsing (measured).
  const sent =
    tenantFrom === 'message'
      ? data
      : { ...data, tenant: tenantOf(delivery, data.tenant, tenantFrom) };
  const reference = withCleanNames(sent);
  if (typeof key !== 'string' && typeof key !== 'number') {
    const type = Array.isArray(key) ? 'a list' : typeof key;
    return invalidKey(`must be a string or a number, not ${type}`);
  }
  if (String(key).length > MAX_KEY) return invalidKey(`is longer than ${MAX_KEY} characters`);
  const replays = headers[HEADER.replays];
  const requeued = headers[HEADER.requeued] !== undefined;
  const sentAt = sentAtOf(delivery);
  const retryDeadline = timeOf(headers[HEADER.deadline]) ?? expiryOf(delivery, now);
  const isRetry = headers[HEADER.attempt] !== undefined;
  return {
    kind: 'decoded',
    task: {
      delivery: isForeign(headers, message) ? withNames(delivery, sent) : delivery,
      reference,
      // Its id is not the one with which its task was recorded.
      messageId: requeued ? '' : (properties.messageId ?? ''),
      key: key === '' ? (reference.idempotency_key ?? reference.task_id) : String(key),
      fingerprint: fingerprintIn(headers) ?? fingerprint(sent),
      firstSeen: sentAt ?? now,
      sentAt,
      arrivedAt,
      seenBefore: (redelivered && !delivery.isUnstarted) || requeued,
      deadline: earliest(timeOf(reference.deadline), isRetry ? retryDeadline : undefined),
      retryDeadline,
      replays: typeof replays === 'string' && replays !== '' ? replays : undefined,
      child: parseMembership(headers[HEADER.child]),
      round: roundOf(headers),
    },
  };
}

/** When a task was sent, ms since 1970; undefined when its message does not say. */
export const sentAtOf = ({ headers, properties }: Delivery): number | undefined =>
  timeOf(headers[HEADER.firstSeen]) ?? secondsToMs(properties.timestamp ?? 0);

const unreadable = (reason: Reason, message: string): Unreadable => ({
  kind: 'unreadable',
  reason,
  message,
});

const invalidKey = (problem: string): Unreadable =>
  unreadable('invalid_header', `${HEADER.idempotencyKey} ${problem}`);

type ReadBody = { readonly kind: 'read'; readonly reference: Reference } | Unreadable;

const HINT = 'to accept other formats, set Message Format in Agent Swarm Trigger to Any';

/** The task of a message: the body itself, or a task that has the body as its `data`. */
function readBody(delivery: Delivery, settings: MessageSettings): ReadBody {
  const { taskIdFrom } = settings;
  const { headers, body, properties } = delivery;
  // Each message of a conversation was small enough.
  const maxBytes = HEADER.conversation in headers ? MAX_BODY_BYTES : settings.maxBytes;
  const bytes = unpackBody(delivery, maxBytes);
  if (!bytes) {
    const size = `${body.length} bytes${body.length > maxBytes ? '' : ' before decompression'}`;
    return unreadable(
      'too_large',
      `the body is ${size}; Max Message Size in Agent Swarm Trigger allows ${maxBytes / 1024} KiB: raise it, or store the data and send a reference to it`,
    );
  }
  const text = decodeText(bytes, properties);
  if (isForeign(headers, settings)) {
    const data = toData(bytes, text);
    const names = readNames(headers) ?? namesIn(delivery, data, settings);
    if (names.task_id !== undefined) return check({ ...names, data });
    return unreadable(
      'invalid_message',
      `the message has no string or number at ${taskIdFrom}: correct Task ID Path in Agent Swarm Trigger`,
    );
  }
  if (text === undefined) return unreadable('not_utf8', `the body is not Unicode text; ${HINT}`);
  const json = parseBody(text);
  return json === undefined ? unreadable('not_json', `the body is not JSON; ${HINT}`) : check(json);
}

function check(json: unknown): ReadBody {
  const result = readReference(json);
  if (result.success) return { kind: 'read', reference: result.data };
  const { field, problem } = firstProblem(result.error);
  const isTask = isObject(json) && 'task_id' in json && 'intent' in json;
  return unreadable('invalid_message', `${field} ${problem}${isTask ? '' : `; ${HINT}`}`);
}

/**
 * Whether the body is the data of a task, not the task itself. A queue for messages of any format may also have tasks
 * of this package: they are signed, and only they know since when they exist without having been read before.
 */
export function isForeign(headers: Headers, { format }: MessageSettings): boolean {
  if (headers[HEADER.names] !== undefined) return true;
  return format === 'any' && headers[HEADER.firstSeen] === undefined;
}

type Names = { readonly task_id?: string | undefined; readonly intent: string };

/** The names that a foreign message got when it was read first: its retry has another message id. */
export function readNames(headers: Headers): Names | undefined {
  const names = headers[HEADER.names];
  return typeof names === 'string' ? (parseBody(names) as Names) : undefined;
}

/** Retries and dead letters keep the names of a foreign message, also when they lose the property that had them. */
function withNames(delivery: Delivery, { task_id, intent }: Reference): Delivery {
  const names = JSON.stringify({ task_id, intent });
  return { ...delivery, headers: { ...delivery.headers, [HEADER.names]: names } };
}

/** JSON objects as they are, lists and text as `body`, and what is not text as `base64`. */
function toData(bytes: Buffer, text: string | undefined): JsonObject {
  if (text === undefined) return { base64: bytes.toString('base64') };
  const json = parseBody(text);
  if (isObject(json)) return json;
  if (json === null || text.trim() === '') return {};
  return { body: Array.isArray(json) || typeof json === 'string' ? json : text };
}

function namesIn(
  delivery: Delivery,
  data: JsonObject,
  { taskIdFrom, intentFrom, intent }: MessageSettings,
): Names {
  const hash = taskIdFrom === 'message_id' ? `body-${sha256(delivery.body)}` : undefined;
  return {
    task_id: valueAt(taskIdFrom, delivery, data) ?? hash,
    intent: valueAt(intentFrom, delivery, data) ?? intent,
  };
}

const FINGERPRINT = /^[0-9a-f]{64}$/;

/** The sender computed it before the data was replaced by a claim. */
function fingerprintIn({ [HEADER.fingerprint]: header }: Headers): string | undefined {
  return typeof header === 'string' && FINGERPRINT.test(header) ? header : undefined;
}

/**
 * How many tasks led to a task, each of which sent the next. 0 for a task that no other task sent. It grows in every
 * circle, whatever queues and exchanges are in it. Retries and replays of a task stay in its round.
 */
function roundOf(headers: Headers): number {
  const header = headers[HEADER.round];
  const round: unknown = Array.isArray(header) ? header[0] : header;
  return Number.isSafeInteger(round) && Number(round) > 0 ? Number(round) : 0;
}

/**
 * The tenant of a task: named in the message, or its first routing key, which a retry has in a header. The fixed tenant
 * of an API client and an inherited tenant always apply, because the routing key of such a task is only the name of its
 * queue.
 */
export function tenantOf<T>({ headers, routingKey }: Delivery, named: T, from: TenantFrom) {
  if (from === 'message' || HEADER.fixedTenant in headers) return named;
  return originOf({ headers }, HEADER.originKey, routingKey);
}

/** Undefined for a task without a tenant. */
export function tenantOfTask(task: Pick<Task, 'reference' | 'delivery'>): TaskTenant | undefined {
  const { tenant: name } = task.reference;
  const header = task.delivery.headers[HEADER.fixedTenant];
  return name ? { name, isFixed: Array.isArray(header) && header[0] === 1 } : undefined;
}

/** The delay queues and lanes overwrite where a message came from; a header keeps it. */
export function originOf({ headers }: Pick<Delivery, 'headers'>, header: string, now: string) {
  const first = headers[header];
  return typeof first === 'string' ? first : now;
}

function timeOf(text: unknown): number | undefined {
  const time = typeof text === 'string' ? Date.parse(text) : NaN;
  return Number.isNaN(time) ? undefined : time;
}

/**
 * The deadline for retries of a message with a time to live. RabbitMQ delivered it in time, so its first attempt runs
 * whenever it can. A retry waits in a queue again, so it must begin within one more time to live, counted from this
 * delivery.
 */
function expiryOf({ properties }: Delivery, now: number): number | undefined {
  const ms = Number(properties.expiration);
  return properties.expiration !== undefined && ms >= 0 ? now + ms : undefined;
}

function earliest(...times: readonly (number | undefined)[]): number | undefined {
  const known = times.filter((time) => time !== undefined);
  return known.length > 0 ? Math.min(...known) : undefined;
}

/** The item that the trigger outputs. Unknown fields of the message pass through; the pack's own fields win. */
export function itemOf(
  { reference, payload }: Loaded,
  swarm: Omit<DeliveryItem['swarm'], 'message'>,
  delivery: Delivery,
): DeliveryItem {
  const {
    estimate: _estimate,
    idempotency_key: _key,
    data_claim: _claim,
    group_id: group,
    ...rest
  } = reference;
  const { headers } = delivery;
  const parent = headers[HEADER.parent];
  const traceparent = readTraceparent(headers[HEADER.traceparent]);
  const hops = readHops(headers[HEADER.hops]);
  return {
    ...rest,
    task_id: reference.task_id,
    intent: reference.intent,
    ref: reference.ref ?? null,
    tenant: reference.tenant ?? null,
    deadline: reference.deadline ?? null,
    data: reference.data ?? {},
    ...(payload !== undefined && { payload }),
    // Not copied: `delivery` is a getter.
    swarm: Object.assign(swarm, {
      message: messageInfo(delivery),
      ...(group != null && { group }),
      ...(typeof parent === 'string' && { parent }),
      ...(hops && { hops }),
      ...(traceparent !== undefined && { traceparent }),
    }),
  };
}

function messageInfo(delivery: Delivery): MessageInfo {
  const { correlationId, replyTo, type, appId, priority, timestamp } = delivery.properties;
  const sentAt = timestamp === undefined ? undefined : secondsToMs(timestamp);
  const headers = foreignHeaders(delivery.headers);
  return {
    exchange: originOf(delivery, HEADER.originExchange, delivery.exchange),
    routing_key: originOf(delivery, HEADER.originKey, delivery.routingKey),
    redelivered: delivery.redelivered,
    ...(correlationId !== undefined && { correlation_id: correlationId }),
    ...(replyTo !== undefined && { reply_to: replyTo }),
    ...(type !== undefined && { type }),
    ...(appId !== undefined && { app_id: appId }),
    ...(sentAt !== undefined && { timestamp: new Date(sentAt).toISOString() }),
    ...(priority !== undefined && { priority }),
    ...(headers.length > 0 && { headers: Object.fromEntries(headers) }),
  };
}

/** n8n copies the item for each expression, so a sender must not make it large. */
const MAX_HEADER_CHARACTERS = 4096;

export function foreignHeaders(headers: Headers): [string, string | number | boolean][] {
  let left = MAX_HEADER_CHARACTERS;
  return Object.entries(headers).filter((header): header is [string, string | number | boolean] => {
    const [name, value] = header;
    if (isOwnHeader(name) || !travels(name) || name === '__proto__') return false;
    if (!['string', 'number', 'boolean'].includes(typeof value)) return false;
    const length = name.length + String(value).length;
    if (length > left) return false;
    left -= length;
    return true;
  });
}

/** Who is called when a task has ended: each as `<address> <task_id>`. */
export function callbacksIn({ [HEADER.callbacks]: header }: Headers): readonly string[] {
  return Array.isArray(header) ? header.map(String) : [];
}
