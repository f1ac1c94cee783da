import { randomUUID } from 'node:crypto';

import { isDeep, STACK_LEVELS } from '../core/depth';
import { sha256 } from '../core/sha256';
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
import { claimsIn, claimsNamed, fileClaimsOf } from './claims';
import { claimsWithin, ENDED, grantsHeader, withGrants } from './grants';
import { type Delivery, type Headers, MAX_TEXT, type Outgoing } from '../domain/message';
import { hasDeadline, patchBody } from './patchBody';
import { fingerprint, type Hop, type TaskBody } from '../domain/taskBody';
import type { JsonObject } from '../core/json';
import { nextOrder } from './sendOrder';

/*
 * Builds the body, properties and headers of the messages that this package publishes. `signature.ts` signs them before
 * they are published, and `decode.ts` reads them.
 *
 * | function | message |
 * |---|---|
 * | `taskMessage` | a new task from Dispatch, the HTTP API, a fan-out or a hand-off |
 * | `joinMessage` | the task that is sent when a group has closed |
 * | `retryMessage` | the next attempt of a task |
 * | `requeuedMessage` | a delivery that cannot run yet, or belongs in another queue |
 * | `deadLetterMessage` | a dead letter |
 * | `replayMessage` | a dead letter that is sent again as a task |
 */

/** A validated task and its destination. */
export interface NewTask {
  /** Empty if the task goes directly to a queue. `routingKey` is then the queue name. */
  readonly exchange: string;
  readonly routingKey: string;
  readonly reference: TaskBody;
  /** The delay before delivery, in ms, or 0 for none. A delayed task is routed through the delay queues. */
  readonly delayMs: number;
  readonly headers: Headers;
  readonly priority?: number | undefined;
  readonly traceparent?: string | undefined;
}

/** The parts of a new task's message that do not come from the dispatch request. */
export interface MessageParts {
  readonly body: Buffer;
  /** The idempotency key. */
  readonly key: string;
  readonly fingerprint: string;
  /** Reference to the task's data, if that is stored in Redis instead of in the message. */
  readonly claim?: string | undefined;
  /** The grants header, which lists the stored payloads that the task may access. */
  readonly rights: Headers;
  /** Defaults to a random UUID. */
  readonly messageId?: string;
  /** The time of sending (Unix time in ms). */
  readonly now?: number;
  /** Defaults to the next order number of this process. */
  readonly order?: string;
  /** See `HEADER.sender`. */
  readonly sender?: string | undefined;
  /** The recipients of the task's completion callbacks: see `recipientOf`. */
  readonly callbacks?: readonly string[] | undefined;
  /** Set if the task is a child in a group. */
  readonly child?: GroupMembership | undefined;
  /** Key of the parent task. */
  readonly parent?: string | undefined;
  /** The length of the chain of tasks that led to this task, each sent by the previous one. */
  readonly round?: number | undefined;
  /** The API client that sent the task. The Hand Off operation passes it on to the next task. */
  readonly client?: string | undefined;
  /** Whether the task's tenant is fixed by the configuration of its API client. */
  readonly hasFixedTenant?: boolean | undefined;
  /** Whether the task inherited its tenant from the parent that fanned it out. */
  readonly hasInheritedTenant?: boolean | undefined;
  /** The history of the task's transfers between agents (Hand Off operations), oldest first. */
  readonly hops?: readonly Hop[];
}

/**
 * Builds the message for a new task. It never sets `expiration`, because RabbitMQ would drop an expired task silently,
 * whereas a task past its deadline is dead-lettered.
 */
export function taskMessage(request: NewTask, details: MessageParts): Outgoing {
  const { reference, delayMs, exchange, routingKey, priority, traceparent } = request;
  const { messageId = randomUUID(), now = currentTime(), child, parent, round = 0, hops } = details;
  const { callbacks = [], client } = details;
  // The claim of the data comes last, where senders look for it.
  const claims = [
    ...fileClaimsOf(reference),
    ...claimsNamed({ ref: reference.ref, data_claim: details.claim }),
  ];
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
      // In an array, so that triggers of earlier releases leave the header out of their output.
      [HEADER.sendOrder]: [details.order ?? nextOrder()],
      [HEADER.version]: WIRE_VERSION,
      [HEADER.fingerprint]: details.fingerprint,
      [HEADER.firstSeen]: new Date(now).toISOString(),
      ...(claims.length > 0 && { [HEADER.claims]: claims.join(' ') }),
      // Keep the destination in headers, because the delay queues overwrite the exchange and routing key.
      ...(delayMs > 0 && {
        [HEADER.queue]: routingKey,
        [HEADER.originExchange]: '',
        [HEADER.originKey]: routingKey,
      }),
      ...(traceparent !== undefined && { [HEADER.traceparent]: traceparent }),
      ...details.rights,
      ...(details.sender !== undefined && { [HEADER.sender]: [details.sender] }),
      ...(hops && { [HEADER.hops]: JSON.stringify(hops) }),
      ...(child && { [HEADER.child]: serializeMembership(child) }),
      ...(parent !== undefined && { [HEADER.parent]: parent }),
      // The released format wraps the number in an array.
      ...(round > 0 && { [HEADER.round]: [round] }),
      ...(callbacks.length > 0 && { [HEADER.callbacks]: callbacks }),
      ...((client || details.key.includes('/')) && { [HEADER.client]: client ? [client] : [] }),
      ...(details.hasInheritedTenant && { [HEADER.fixedTenant]: [0] }),
      ...(details.hasFixedTenant && { [HEADER.fixedTenant]: [1] }),
    },
  };
}

/** The template for the join task, which is sent when a group closes. It is stored before any child is published. */
export interface JoinSpec
  extends
    Pick<MessageParts, 'parent' | 'round' | 'callbacks' | 'client'>,
    Pick<MessageParts, 'hasFixedTenant' | 'hasInheritedTenant'>,
    Pick<NewTask, 'priority' | 'traceparent'> {
  /** Distinguishes the group from others with the same ID. Set when the group is registered. */
  readonly nonce?: string | undefined;
  readonly intent: string;
  readonly data?: JsonObject | undefined;
  /**
   * The stored payloads that the join task may access. Version 1.0 did not write this field; without it, the task may
   * access every payload that `data` references.
   *
   * @compat 1.0.0 data
   */
  readonly claims?: readonly string[] | undefined;
  readonly tenant?: string | undefined;
  /**
   * Set if the parent task is itself a child in an outer group. The outer group then waits for this join task instead
   * of the parent task.
   */
  readonly outer?: GroupMembership | undefined;
  /**
   * Identifies the child tasks that were requested. A retry reuses the group, and reads this field to check whether
   * those tasks still match its input. Set only if an execution waits for the group.
   */
  readonly asked?: readonly string[] | undefined;
  /** Whether somebody waits for a response, so that held children at any depth fail at once: see `heldChildren.ts`. */
  readonly failsIfHeld?: true | undefined;
}

/** The counts and failures of a group, frozen when the group closes and passed to its join. */
export interface JoinCondition extends GroupCounts {
  readonly closed_by: ClosedBy;
  readonly failures: readonly {
    readonly index: number;
    readonly end: string;
    readonly reason?: string | undefined;
    readonly message?: string | undefined;
  }[];
}

/** The facts of a closed group from which its join task is built. */
interface JoinSource {
  readonly group: string;
  readonly spec: JoinSpec;
  readonly condition: JoinCondition;
  /** Unix time in ms. */
  readonly closedAt: number;
  readonly usage?: UsageReport | undefined;
  readonly swarmUsage?: UsageReport | undefined;
}

/**
 * Builds the join task of a closed group. Every process builds the same message, except for the LLM usage, which can
 * still grow after the group has closed. The usage is therefore excluded from the deduplication fingerprint.
 */
export function joinMessage(queue: string, source: JoinSource): Outgoing {
  const { group, spec: join, closedAt, usage, swarmUsage } = source;
  const { failures, ...counts } = source.condition;
  const { nonce = '', intent, tenant, data, claims = claimsWithin(data) } = join;
  const { priority, traceparent, outer, parent, round, callbacks, client } = join;
  const key = joinKey({ group, nonce });
  const facts = { id: group, ...counts, failures };
  const withFacts = (all: object): TaskBody => ({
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
      order: String(closedAt * 1000),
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

/**
 * The pseudo-queue for RabbitMQ's direct reply-to. RabbitMQ closes a channel that publishes with this `replyTo` value
 * without consuming the replies.
 */
const DIRECT_REPLY = 'amq.rabbitmq.reply-to';

/** Checks that a received AMQP property can be republished. Invalid UTF-8 can outgrow the size limit when decoded. */
function canBeSent(value: string | number): boolean {
  if (typeof value === 'number') return Number.isSafeInteger(value);
  return Buffer.byteLength(value) <= MAX_TEXT && value !== DIRECT_REPLY;
}

/**
 * Returns the AMQP properties for republishing a delivery. Properties that would be rejected are removed and listed in
 * `leftOut`. `userId` is removed because it must match the publisher's login. `expiration` is removed because an
 * expired message would be a lost task; it becomes the retry deadline instead.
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
 * Which headers are kept when a delivery is republished. Normally all are. If they would be too large together with the
 * added headers, only this package's own are kept, such as the idempotency key.
 */
export type Keep = 'all headers' | 'own headers';

/** Longest header value kept in `own headers` mode, in characters. This package never writes a value this long. */
const MAX_VALUE = 16 * 1024;

function isOwnAndShort([name, value]: [string, unknown]): boolean {
  if (!isOwnHeader(name)) return false;
  const parts: unknown[] = [value].flat();
  return (
    parts.every((part) => typeof part === 'string' || Number.isSafeInteger(part)) &&
    parts.join().length <= MAX_VALUE
  );
}

/** Returns the header that lists what a copy of a message lacks, including what earlier copies left out. */
function leftOutHeader({ [HEADER.leftOut]: before }: Headers, names: readonly string[]): Headers {
  const missing = new Set([...(typeof before === 'string' ? before.split(', ') : []), ...names]);
  return missing.size > 0 ? { [HEADER.leftOut]: [...missing].join(', ') } : {};
}

/**
 * Leaves out the headers that are too deep to be stored as JSON. RabbitMQ accepts about 20,000 levels, but a quorum
 * queue then takes seconds to deliver the message (measured).
 */
export function withoutDeepHeaders(headers: Headers): Headers {
  const all = Object.entries(headers);
  const kept = all.filter(([, value]) => !isDeep(value, STACK_LEVELS));
  if (kept.length === all.length) return headers;
  return { ...Object.fromEntries(kept), ...leftOutHeader(headers, ['headers']) };
}

/** An outgoing message whose exchange and routing key have not been chosen yet. */
export type Unrouted = Omit<Outgoing, 'exchange' | 'routingKey'>;

/**
 * Copies a delivery for republishing, with the `added` headers. Further headers record the original exchange and
 * routing key, and anything that had to be left out of the copy.
 */
function forward(delivery: Delivery, keep: Keep, messageId: string, added: Headers): Unrouted {
  const { body, exchange, routingKey } = delivery;
  const { properties, leftOut } = propertiesOf(delivery);
  const given = withoutDeepHeaders(delivery.headers);
  const headers = Object.entries(given).filter(([name]) => travels(name));
  const kept = keep === 'all headers' ? headers : headers.filter(isOwnAndShort);
  const missing = kept.length < headers.length ? [...leftOut, 'headers'] : leftOut;
  return {
    body,
    properties,
    messageId,
    headers: {
      [HEADER.originExchange]: exchange,
      [HEADER.originKey]: routingKey,
      ...Object.fromEntries(kept),
      ...leftOutHeader(given, missing),
      [HEADER.version]: WIRE_VERSION,
      ...added,
    },
  };
}

/** Builds the message for a task's next attempt. A header routes it from the delay queues back to the task queue. */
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
 * Builds a copy of a delivery that cannot run yet, for example because another consumer is running its task.
 *
 * The copy keeps the message ID. With a new ID, the copy would be dropped as a duplicate. If the other consumer then
 * crashed, no message would be left to run the task again.
 *
 * A message without an ID gets a random ID. If that message was delivered or leased before, its task may already be
 * running or finished. The `requeued` header then tells the consumer to recognise the task by its content.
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
    // Send the key as a string, because `own headers` and the JSON copy in Redis do not keep every number.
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
 * Returns the dead-letter ID for a message that could not be processed as a task. The ID is deterministic, so that
 * duplicates caused by redelivery can be recognised.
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
  /** The message format settings of the trigger that consumes the destination queue. */
  readonly message?: MessageSettings | undefined;
}

/**
 * Builds the message that replays a dead letter directly to a queue.
 *
 * The replay normally gets a new message ID. The dead letter's ID goes into a header, so that a second replay is
 * recognised as a duplicate.
 *
 * If RabbitMQ itself dead-lettered the message, the replay reuses the old ID. The task record may still be waiting for
 * a message with that ID.
 *
 * @throws ValidationError if `details.edit` makes the task invalid
 */
export function replayMessage(delivery: Delivery, details: ReplayDetails, now: number): Outgoing {
  const { to, from, batch, edit, withoutDeadline, message } = details;
  const { messageId } = delivery.properties;
  const patch =
    withoutDeadline && hasDeadline(delivery, message) ? { ...edit, deadline: null } : edit;
  const body = patch && patchBody(delivery, patch, message);
  const headers = Object.entries(delivery.headers).filter(
    ([name]) =>
      travels(name) &&
      !ENDED.includes(name) &&
      !(withoutDeadline && name === HEADER.deadline) &&
      // An edit invalidates the content fingerprint, so leave it to the consumer to compute a new one.
      !(edit && name === HEADER.fingerprint),
  );
  // Also grant access to any stored payloads that the edit references: a user who may replay dead letters is trusted
  // with them.
  const claims = [...claimsIn(delivery.headers), ...claimsNamed(edit ?? {})];
  // A message that RabbitMQ itself dead-lettered has no failure header.
  const isFromPackage = delivery.headers[HEADER.failure] !== undefined;
  return {
    exchange: '',
    routingKey: to,
    body: body ?? delivery.body,
    messageId: (isFromPackage ? undefined : messageId) ?? randomUUID(),
    properties: {
      ...propertiesOf(delivery).properties,
      // An edited body is always uncompressed UTF-8 JSON.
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
