import { stringIn } from '../core/fields';
import { sha256 } from '../core/sha256';
import { lowest } from '../core/values/numbers';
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
  readTaskBody,
  type TaskBody,
  withCleanNames,
  withOwnDataClaim,
} from '../domain/taskBody';
import { firstProblem } from '../core/validation';
import { isObject, type JsonObject } from '../core/json';
import { secondsToMs } from '../core/values/dates';
import { orderIn } from './sendOrder';

type TenantFrom = ConsumerSettings['tenantFrom'];

const DEFAULTS = { tenantFrom: 'message', message: messageSchema.parse({}) } as const;

/**
 * Decodes a message into a task, or returns why it is unreadable. Every reader uses this function, from the trigger to
 * dead-letter replay; `encode.ts` is its counterpart. Unreadable messages are never retried, because they would fail
 * again.
 *
 * @param now Unix time in ms
 * @param arrivedAt time of delivery in ms, by the monotonic clock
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
  // Copy `data` only if the tenant has to be replaced: copying costs as much as parsing (measured).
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
  if (HEADER.sendOrder in headers && orderIn(headers) === undefined) {
    return unreadable(
      'invalid_header',
      `${HEADER.sendOrder} must be a number from 0 with at most 20 digits: send the Unix time in microseconds`,
    );
  }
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
      // The `requeued` header marks a message that was sent without an ID and was given a random ID when it was
      // requeued. Ignore the random ID, because it does not match the task record.
      messageId: requeued ? '' : (properties.messageId ?? ''),
      key: key === '' ? (reference.idempotency_key ?? reference.task_id) : String(key),
      fingerprint: fingerprintIn(headers) ?? fingerprint(sent),
      firstSeen: sentAt ?? now,
      sentAt,
      receivedAt: now,
      arrivedAt,
      seenBefore: (redelivered && !delivery.isUnstarted) || requeued,
      deadline: lowest(timeOf(reference.deadline), isRetry ? retryDeadline : undefined),
      retryDeadline,
      replays: stringIn(replays),
      child: parseMembership(headers[HEADER.child]),
      round: roundOf(headers),
    },
  };
}

/** Returns when a task was sent (Unix time in ms), or undefined if the message has no timestamp. */
export const sentAtOf = ({ headers, properties }: Delivery): number | undefined =>
  timeOf(headers[HEADER.firstSeen]) ?? secondsToMs(properties.timestamp ?? 0);

const unreadable = (reason: Reason, message: string): Unreadable => ({
  kind: 'unreadable',
  reason,
  message,
});

const invalidKey = (problem: string): Unreadable =>
  unreadable('invalid_header', `${HEADER.idempotencyKey} ${problem}`);

type ReadBody = { readonly kind: 'read'; readonly reference: TaskBody } | Unreadable;

const HINT = 'to accept other formats, set Message Format in Agent Swarm Trigger to Any';

/** Parses a message body as a task. A body in a third-party format becomes the `data` of a generated task. */
function readBody(delivery: Delivery, settings: MessageSettings): ReadBody {
  const { taskIdFrom } = settings;
  const { headers, body, properties } = delivery;
  // A task that combines chat messages is exempt from Max Message Size, which each message has already passed.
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
  const result = readTaskBody(json);
  if (result.success) return { kind: 'read', reference: withOwnDataClaim(result.data) };
  const { field, problem } = firstProblem(result.error);
  const isTask = isObject(json) && 'task_id' in json && 'intent' in json;
  return unreadable('invalid_message', `${field} ${problem}${isTask ? '' : `; ${HINT}`}`);
}

/**
 * Returns whether a message is in a third-party format. The body of such a message becomes the task's `data`.
 *
 * This package's own tasks are recognised by the signed `firstSeen` header, even on a queue that accepts any format.
 * However, a third-party message also gets that header when it is republished. The `names` header is therefore checked
 * first, because only third-party messages have it.
 */
export function isForeign(headers: Headers, { format }: MessageSettings): boolean {
  if (headers[HEADER.names] !== undefined) return true;
  return format === 'any' && headers[HEADER.firstSeen] === undefined;
}

type Names = { readonly task_id?: string | undefined; readonly intent: string };

/**
 * Returns the task ID and intent that a third-party message was assigned on its first delivery. They cannot be derived
 * again, because a retry has a different message ID.
 */
export function readNames(headers: Headers): Names | undefined {
  const names = headers[HEADER.names];
  return typeof names === 'string' ? (parseBody(names) as Names) : undefined;
}

/**
 * Stores a third-party message's task ID and intent in a header, so that retries and dead letters keep them even if the
 * AMQP property that they came from is lost.
 */
function withNames(delivery: Delivery, { task_id, intent }: TaskBody): Delivery {
  const names = JSON.stringify({ task_id, intent });
  return { ...delivery, headers: { ...delivery.headers, [HEADER.names]: names } };
}

/** Converts a body to task data: a JSON object as it is, an array or text as `body`, and binary content as `base64`. */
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

/** Returns the content hash that the sender computed before it replaced large data with a payload reference. */
function fingerprintIn({ [HEADER.fingerprint]: header }: Headers): string | undefined {
  return typeof header === 'string' && FINGERPRINT.test(header) ? header : undefined;
}

/**
 * Returns the task's round. If task A sends task B, and B sends C, their rounds are 0, 1 and 2. The round is used to
 * detect loops, even across several queues and exchanges. Retries and replays do not increase it.
 */
function roundOf(headers: Headers): number {
  const header = headers[HEADER.round];
  const round: unknown = Array.isArray(header) ? header[0] : header;
  return Number.isSafeInteger(round) && Number(round) > 0 ? Number(round) : 0;
}

/**
 * Returns a task's tenant. `from` selects the source: the message body or the original routing key.
 *
 * If the tenant was set by an API client's configuration or inherited from a parent task, it is always taken from the
 * body. In those cases the routing key is just a queue name.
 *
 * @param named the tenant in the message body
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

/**
 * Returns a message's original exchange or routing key, which `header` preserves when the message passes through
 * internal queues. Falls back to the current value, `now`.
 */
export function originOf({ headers }: Pick<Delivery, 'headers'>, header: string, now: string) {
  const first = headers[header];
  return typeof first === 'string' ? first : now;
}

function timeOf(text: unknown): number | undefined {
  const time = typeof text === 'string' ? Date.parse(text) : NaN;
  return Number.isNaN(time) ? undefined : time;
}

/**
 * Returns the retry deadline of a message that has an AMQP TTL. RabbitMQ delivered the message in time, so the first
 * attempt always runs. Retries wait in a queue again, so they must start within one more TTL, counted from this
 * delivery.
 */
function expiryOf({ properties }: Delivery, now: number): number | undefined {
  const ms = Number(properties.expiration);
  return properties.expiration !== undefined && ms >= 0 ? now + ms : undefined;
}

/** Builds the trigger's output item. Custom message fields pass through, but cannot override the package's own. */
export function itemOf(
  { reference, payload, files }: Loaded,
  swarm: Omit<DeliveryItem['swarm'], 'message'>,
  delivery: Delivery,
): DeliveryItem {
  const {
    estimate: _estimate,
    idempotency_key: _key,
    data_claim: _claim,
    agent_swarm_files: _summary,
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
    ...(files && { agent_swarm_files: files }),
    // Use `Object.assign` rather than a spread, which would evaluate the lazy `swarm.delivery` getter.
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

/** Limit on the total size of sender headers in the output item, because n8n copies the item for every expression. */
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

/** Returns the recipients of a task's completion callbacks, each as `<URL> <task_id>`. */
export function callbacksIn({ [HEADER.callbacks]: header }: Headers): readonly string[] {
  return Array.isArray(header) ? header.map(String) : [];
}
