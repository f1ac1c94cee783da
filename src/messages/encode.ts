import { randomUUID } from 'node:crypto';

import {
  type ClosedBy,
  type GroupCounts,
  type GroupMembership,
  joinKey,
  serializeMembership,
} from '../domain/groups';
import type { UsageReport } from '../domain/usage';
import { HEADER, isOwnHeader, travels, WIRE_VERSION } from '../domain/names';
import type { MessageSettings } from '../domain/settings';
import { currentTime } from '../core/time';
import type { DeadLetterRecord, RetryMessage, Task } from '../domain/task';
import { claimsIn, claimsNamed } from './claims';
import { claimsWithin, ENDED, grantsHeader, withGrants } from './grants';
import { type Delivery, type Headers, MAX_TEXT, type Outgoing } from '../domain/message';
import { hasDeadline, patchBody } from './patchBody';
import { fingerprint, type Hop, type Reference } from '../domain/reference';
import { type JsonObject, sha256 } from '../core/json';

/*
 * Every message that this package publishes is built here, with its body, properties and headers. All are signed before
 * they are published (signature.ts). decode.ts reads them.
 *
 * | function | message |
 * |---|---|
 * | `taskMessage` | a new task: of Dispatch, by HTTP, a child of a group, or handed off |
 * | `joinMessage` | the task that joins a group |
 * | `retryMessage` | the next attempt of a task |
 * | `requeuedMessage` | a delivery that cannot run yet, or belongs into another queue |
 * | `deadLetterMessage` | a dead letter |
 * | `replayMessage` | the task of a dead letter, again |
 */

/** A validated task and its destination. */
export interface NewTask {
  /** Empty when the task goes directly to a queue, which is then the routing key. */
  readonly exchange: string;
  readonly routingKey: string;
  readonly reference: Reference;
  /** 0: no delay. The sender routes a delayed task through the delay queues. */
  readonly delayMs: number;
  readonly headers: Headers;
  readonly priority?: number | undefined;
  readonly traceparent?: string | undefined;
}

/** What a new task has beyond its request. */
export interface TaskDetails {
  readonly body: Buffer;
  /** Deduplicates the task. */
  readonly key: string;
  readonly fingerprint: string;
  /** Names the stored data, if there is any. */
  readonly claim?: string | undefined;
  /** Says which payloads its agent may use. */
  readonly rights: Headers;
  /** A new one by default. */
  readonly messageId?: string;
  /** ms since 1970. */
  readonly now?: number;
  /** Who is called back when it has ended: see `recipientOf`. */
  readonly callbacks?: readonly string[] | undefined;
  /** Its group membership. */
  readonly child?: GroupMembership | undefined;
  /** Key of the task that has made it. */
  readonly parent?: string | undefined;
  /** How many tasks led to it, each of which sent the next. */
  readonly round?: number | undefined;
  /** The API client that sent it, or the task that was handed off as it. */
  readonly client?: string | undefined;
  /** Its tenant is the fixed tenant of that client. */
  readonly hasFixedTenant?: boolean | undefined;
  /** Its tenant is that of the task that fanned out. */
  readonly hasInheritedTenant?: boolean | undefined;
  /** Where it was before it was handed off, oldest first. */
  readonly hops?: readonly Hop[];
}

/**
 * Never sets `expiration`: RabbitMQ would drop an expired task silently, while a task past its deadline is
 * dead-lettered.
 */
export function taskMessage(request: NewTask, details: TaskDetails): Outgoing {
  const { reference, delayMs, exchange, routingKey, priority, traceparent } = request;
  const { messageId = randomUUID(), now = currentTime(), child, parent, round = 0, hops } = details;
  const { callbacks = [], client } = details;
  const claims = claimsNamed({ ref: reference.ref, data_claim: details.claim });
  return {
    exchange,
    routingKey,
    body: details.body,
    messageId,
    properties: {
      type: reference.intent,
      correlationId: reference.group_id ?? undefined,
      contentType: 'application/json',
      priority,
      timestamp: Math.floor(now / 1000),
    },
    headers: {
      ...request.headers,
      [HEADER.idempotencyKey]: details.key,
      [HEADER.version]: WIRE_VERSION,
      [HEADER.fingerprint]: details.fingerprint,
      [HEADER.firstSeen]: new Date(now).toISOString(),
      ...(claims.length > 0 && { [HEADER.claims]: claims.join(' ') }),
      // What the delay queues overwrite.
      ...(delayMs > 0 && {
        [HEADER.queue]: routingKey,
        [HEADER.originExchange]: '',
        [HEADER.originKey]: routingKey,
      }),
      ...(traceparent !== undefined && { [HEADER.traceparent]: traceparent }),
      ...details.rights,
      ...(hops && { [HEADER.hops]: JSON.stringify(hops) }),
      ...(child && { [HEADER.child]: serializeMembership(child) }),
      ...(parent !== undefined && { [HEADER.parent]: parent }),
      // A list, because version 1.0 shows unknown headers to the workflow, but no lists.
      ...(round > 0 && { [HEADER.round]: [round] }),
      ...(callbacks.length > 0 && { [HEADER.callbacks]: callbacks }),
      ...((client || details.key.includes('/')) && { [HEADER.client]: client ? [client] : [] }),
      ...(details.hasInheritedTenant && { [HEADER.fixedTenant]: [0] }),
      ...(details.hasFixedTenant && { [HEADER.fixedTenant]: [1] }),
    },
  };
}

/** Describes the join of a group. It is stored before the first child is published. */
export interface JoinSpec
  extends
    Pick<TaskDetails, 'parent' | 'round' | 'callbacks' | 'client'>,
    Pick<TaskDetails, 'hasFixedTenant' | 'hasInheritedTenant'>,
    Pick<NewTask, 'priority' | 'traceparent'> {
  /** Set when the group is registered. */
  readonly nonce?: string | undefined;
  readonly intent: string;
  readonly data?: JsonObject | undefined;
  /** The stored payloads in `data` that are passed on. Version 1.0 did not write them: then all are. */
  readonly claims?: readonly string[] | undefined;
  readonly tenant?: string | undefined;
  /** The group of the task that fanned out. The join replaces this task there. */
  readonly outer?: GroupMembership | undefined;
  /** Names of what a group was asked for whose execution continues instead of a join. */
  readonly asked?: readonly string[] | undefined;
}

/** Stored when the group is closed. */
export interface JoinCondition extends GroupCounts {
  readonly closed_by: ClosedBy;
  readonly failures: readonly {
    readonly index: number;
    readonly end: string;
    readonly reason?: string | undefined;
    readonly message?: string | undefined;
  }[];
}

/**
 * No I/O: each process builds the same message, but for the usage, which may grow after the group was closed. So that is
 * not part of the fingerprint.
 *
 * @param closedAt ms since 1970
 */
export function joinMessage(
  group: string,
  join: JoinSpec,
  { failures, ...counts }: JoinCondition,
  queue: string,
  closedAt: number,
  usage?: UsageReport,
  swarmUsage?: UsageReport,
): Outgoing {
  const { nonce = '', intent, tenant, data, claims = claimsWithin(data) } = join;
  const { priority, traceparent, outer, parent, round, callbacks, client } = join;
  const key = joinKey({ group, nonce });
  const facts = { id: group, ...counts, failures };
  const withFacts = (all: object): Reference => ({
    task_id: key,
    intent,
    tenant,
    data: { ...data, group: all as JsonObject },
  });
  const reference = withFacts({
    ...facts,
    ...(usage && { usage }),
    ...(swarmUsage && { swarm_usage: swarmUsage }),
  });
  const message = taskMessage(
    { exchange: '', routingKey: queue, reference, delayMs: 0, headers: {}, priority, traceparent },
    {
      body: Buffer.from(JSON.stringify(reference)),
      key,
      fingerprint: fingerprint(withFacts(facts)),
      rights: grantsHeader(claims, true),
      messageId: key,
      now: closedAt,
      child: outer,
      parent,
      round,
      callbacks,
      client,
      hasFixedTenant: join.hasFixedTenant,
      hasInheritedTenant: join.hasInheritedTenant,
    },
  );
  return { ...message, properties: { ...message.properties, correlationId: group } };
}

/** RabbitMQ closes the channel when this is sent as `replyTo` without a consumer for the replies. */
const DIRECT_REPLY = 'amq.rabbitmq.reply-to';

/** Whether a property can be published as it was read. A string that was not UTF-8 grows when it is decoded. */
function canBeSent(value: string | number): boolean {
  if (typeof value === 'number') return Number.isSafeInteger(value);
  return Buffer.byteLength(value) <= MAX_TEXT && value !== DIRECT_REPLY;
}

/**
 * The properties of a delivery for its next message. Those that AMQP would reject are removed and named in `leftOut`. The
 * user id is removed because it must be the publisher's own. The time to live is removed because an expired message
 * would be a lost task: it becomes the deadline of retries.
 */
export function propertiesOf({ properties }: Delivery) {
  const { messageId: _id, expiration: _expiration, userId: _userId, ...kept } = properties;
  const leftOut = Object.entries(kept)
    .filter(([, value]) => value !== undefined && !canBeSent(value))
    .map(([name]) => name);
  const removed = Object.fromEntries(leftOut.map((name) => [name, undefined]));
  return { properties: { ...kept, ...removed }, leftOut };
}

/**
 * Which headers of a delivery its next message has. All of them, unless they are too large together with the added
 * ones: then only the headers of this package, such as the idempotency key.
 */
export type Keep = 'all headers' | 'own headers';

/** Longest header that is kept then, in characters. This package writes none as long. */
const MAX_VALUE = 16 * 1024;

function isOwnAndShort([name, value]: [string, unknown]): boolean {
  if (!isOwnHeader(name)) return false;
  const parts: unknown[] = [value].flat();
  return (
    parts.every((part) => typeof part === 'string' || Number.isSafeInteger(part)) &&
    parts.join().length <= MAX_VALUE
  );
}

/** A message for which the way to its queue is still to be chosen. */
export type Unrouted = Omit<Outgoing, 'exchange' | 'routingKey'>;

/** The delivery again with further headers. They also say where it came from, and what had to be left out. */
function forward(delivery: Delivery, keep: Keep, messageId: string, added: Headers): Unrouted {
  const { body, exchange, routingKey } = delivery;
  const { properties, leftOut } = propertiesOf(delivery);
  const headers = Object.entries(delivery.headers).filter(([name]) => travels(name));
  const kept = keep === 'all headers' ? headers : headers.filter(isOwnAndShort);
  const before = delivery.headers[HEADER.leftOut];
  const missing = new Set([
    ...(typeof before === 'string' ? before.split(', ') : []),
    ...leftOut,
    ...(kept.length < headers.length ? ['headers'] : []),
  ]);
  return {
    body,
    properties,
    messageId,
    headers: {
      [HEADER.originExchange]: exchange,
      [HEADER.originKey]: routingKey,
      ...Object.fromEntries(kept),
      ...(missing.size > 0 && { [HEADER.leftOut]: [...missing].join(', ') }),
      [HEADER.version]: WIRE_VERSION,
      ...added,
    },
  };
}

/** The next attempt of a task. After the delay queues a header routes it back to its queue. */
export function retryMessage(
  task: Task,
  { id, attempt }: RetryMessage,
  queue: string,
  keep: Keep,
): Unrouted {
  const added = { ...taskHeaders(task, queue), [HEADER.attempt]: attempt };
  return forward(task.delivery, keep, id, added);
}

/**
 * The same message again, for later. It keeps its message id: with a new one it would be dropped as a duplicate when it
 * comes back, and the task would be lost if its present owner died. A message without an id gets one. If it was delivered
 * before, or had the lease, a header says so: its task may have the lease or have ended, and only the content tells.
 */
export function requeuedMessage(task: Task, queue: string, keep: Keep): Unrouted {
  const { delivery, messageId, seenBefore } = task;
  return forward(delivery, keep, messageId || randomUUID(), {
    ...taskHeaders(task, queue),
    ...(messageId === '' && seenBefore && { [HEADER.requeued]: 1 }),
  });
}

function taskHeaders(task: Task, queue: string): Headers {
  const { delivery, key, fingerprint: content, firstSeen, retryDeadline } = task;
  return {
    // As text, because amqplib cannot send every number that it can read.
    ...(delivery.headers[HEADER.idempotencyKey] !== undefined && { [HEADER.idempotencyKey]: key }),
    [HEADER.queue]: queue,
    [HEADER.fingerprint]: content,
    [HEADER.firstSeen]: new Date(firstSeen).toISOString(),
    ...(retryDeadline !== undefined && {
      [HEADER.deadline]: new Date(retryDeadline).toISOString(),
    }),
  };
}

/** A dead letter: the delivery with its failure context in headers. */
export function deadLetterMessage(
  delivery: Delivery,
  { deadId, reason, failure }: DeadLetterRecord,
  to: { readonly exchange: string; readonly queue: string },
  keep: Keep,
): Outgoing {
  const { exchange, queue } = to;
  const added = {
    [HEADER.queue]: queue,
    [HEADER.reason]: reason,
    [HEADER.failure]: failure,
  };
  return { ...forward(delivery, keep, deadId, added), exchange, routingKey: queue };
}

/**
 * Message id of a dead letter whose delivery has no task: the same for every repetition, so that duplicates can be
 * recognised.
 */
export function deadLetterIdOf(delivery: Delivery, queue: string): string {
  const { messageId = '' } = delivery.properties;
  return `dead-${sha256(`${queue}\n${messageId}\n${sha256(delivery.body)}`).slice(0, 32)}`;
}

export interface ReplayDetails {
  readonly to: string;
  /** The dead-letter queue. */
  readonly from: string;
  readonly batch: string;
  /** A JSON Merge Patch for the body. */
  readonly edit?: JsonObject | undefined;
  readonly withoutDeadline: boolean;
  /** How the trigger of the destination reads messages. */
  readonly message?: MessageSettings | undefined;
}

/**
 * The message that sends the task of a dead letter directly to a queue. It names the dead letter, so that a second
 * replay of it is recognised as a copy. A message that RabbitMQ dead-lettered keeps its id, because its task may still
 * wait for exactly that message.
 *
 * @throws ValidationError when the edit does not fit the task
 */
export function replayMessage(delivery: Delivery, details: ReplayDetails, now: number): Outgoing {
  const { to, from, batch, edit, withoutDeadline, message } = details;
  const { messageId } = delivery.properties;
  const patch = withoutDeadline && hasDeadline(delivery) ? { ...edit, deadline: null } : edit;
  const body = patch && patchBody(delivery, patch, message);
  const headers = Object.entries(delivery.headers).filter(
    ([name]) =>
      travels(name) &&
      !ENDED.includes(name) &&
      !(withoutDeadline && name === HEADER.deadline) &&
      // The consumer computes the fingerprint of an edited task.
      !(edit && name === HEADER.fingerprint),
  );
  // Who may replay may also name further payloads in the edit.
  const claims = [...claimsIn(delivery.headers), ...claimsNamed(edit ?? {})];
  // One that RabbitMQ dead-lettered has no failure context.
  const isFromPackage = delivery.headers[HEADER.failure] !== undefined;
  return {
    exchange: '',
    routingKey: to,
    body: body ?? delivery.body,
    messageId: (isFromPackage ? undefined : messageId) ?? randomUUID(),
    properties: {
      ...propertiesOf(delivery).properties,
      // An edited body is neither compressed nor in another charset any more.
      ...(body && { contentType: 'application/json', contentEncoding: undefined }),
      ...(typeof edit?.intent === 'string' && { type: edit.intent }),
    },
    headers: {
      ...Object.fromEntries(headers),
      ...(claims.length > 0 && { [HEADER.claims]: claims.join(' ') }),
      ...withGrants(delivery.headers, claimsWithin(edit)),
      [HEADER.version]: WIRE_VERSION,
      [HEADER.queue]: to,
      ...(isFromPackage && messageId !== undefined && { [HEADER.replays]: messageId }),
      [HEADER.replayedFrom]: from,
      [HEADER.replayedAt]: new Date(now).toISOString(),
      [HEADER.replayBatch]: batch,
    },
  };
}
