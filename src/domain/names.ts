import { sha256 } from '../core/json';

/**
 * Version of the messages and keys that this package writes. It reads this version and the one before. A header or key
 * whose meaning changes gets a new name or a new version.
 */
export const WIRE_VERSION = 1;

/** Largest message body that this package sends, in bytes. Dispatch stores larger data and sends a claim for it. */
export const MAX_REFERENCE_BYTES = 64 * 1024;

/** Largest body that a trigger can be set to read, in bytes: RabbitMQ 4 accepts no larger messages by default. */
export const MAX_BODY_BYTES = 16 * 1024 * 1024;

/** Largest failure context in a header, in bytes (amqplib throws past 64 KiB of headers). */
export const MAX_FAILURE_BYTES = 6 * 1024;

/**
 * Prefix of the headers that only this package writes. It signs them, and ignores them in messages without a valid
 * signature.
 */
export const OWN_PREFIX = 'x-swarm-';

export const HEADER = {
  idempotencyKey: 'x-idempotency-key',
  version: 'x-swarm-version',
  /** JSON: task_id and intent of a message whose body is the data of its task. */
  names: 'x-swarm-names',
  /** HMAC over the body, the idempotency key and all headers with `OWN_PREFIX`. */
  signature: 'x-swarm-signature',
  queue: 'x-swarm-queue',
  attempt: 'x-swarm-attempt',
  /** A list that marks the early copy of a retry message: see `release.ts`. */
  released: 'x-swarm-released',
  /** Marks a requeued message without an id that had been delivered before: it counts as redelivered. */
  requeued: 'x-swarm-requeued',
  /** ISO time after which no retry begins, for a message that had a time to live. */
  deadline: 'x-swarm-deadline',
  /** Id of the dead letter that this message is a replay of. */
  replays: 'x-swarm-replay-of',
  /** A replay has its dead-letter queue, its ISO time, and an id shared by all messages that were replayed together. */
  replayedFrom: 'x-swarm-replayed-from',
  replayedAt: 'x-swarm-replayed-at',
  replayBatch: 'x-swarm-replay-batch',
  fingerprint: 'x-swarm-fingerprint',
  firstSeen: 'x-swarm-first-seen',
  originExchange: 'x-swarm-origin-exchange',
  originKey: 'x-swarm-origin-key',
  /** Claims of the stored payloads that the body may name in `ref` and `data_claim`, separated by spaces. */
  claims: 'x-swarm-claims',
  /**
   * JSON list: what the agent of the task may use beside what it makes itself. Version 1.0 did not write it, and its
   * tasks may use each payload that they name.
   */
  rights: 'x-swarm-rights',
  /** JSON: the headers that a moved dead letter had to give up. A replay gives them back. */
  givenUp: 'x-swarm-given-up',
  /** Names of removed properties, which AMQP would reject, separated by commas; `headers` when headers were removed. */
  leftOut: 'x-swarm-left-out',
  reason: 'x-swarm-reason',
  failure: 'x-swarm-failure',
  /** Membership in a group: index, depth, the group's nonce and its id. */
  child: 'x-swarm-group',
  /** Key of the task that fanned it out. */
  parent: 'x-swarm-parent',
  /** JSON: the queues that handed the task off, oldest first. */
  hops: 'x-swarm-hops',
  /** Marks the run of a conversation, with the conversation's ID. Version 1.1 wrote the names of its messages. */
  conversation: 'x-swarm-conversation',
  /** Marks the copy of a message that is in a mailbox: see `Copy`. A list, which earlier versions hide from the workflow. */
  message: 'x-swarm-message',
  /** The API client that sent the task: a list with its name, or an empty list if the key only looks like a client's. */
  client: 'x-swarm-client',
  /** A list with the backlog group in which the task has waited: see `backlogGroup.ts`. */
  backlog: 'x-swarm-backlog',
  /**
   * The tenant in the body applies whatever the routing key is: `[1]` if the intake file chose it, `[0]` if it was
   * inherited. A list, which earlier versions hide from the workflow.
   */
  fixedTenant: 'x-swarm-fixed-tenant',
  /** How many tasks led to this one, each of which sent the next. */
  round: 'x-swarm-round',
  /** Who is called back when the task has ended: a list, for the same reason. */
  callbacks: 'x-swarm-callbacks',
  traceparent: 'traceparent',
} as const;

const OWN: ReadonlySet<string> = new Set(Object.values(HEADER));

/** Whether this package gives the header its meaning. */
export const isOwnHeader = (name: string): boolean => OWN.has(name);

/** Headers that describe an earlier stay in a queue, or ask for further copies. They must not be sent again. */
const NOT_FORWARDED = new Set([
  'CC',
  'BCC',
  'x-death',
  'x-first-death-exchange',
  'x-first-death-queue',
  'x-first-death-reason',
  // RabbitMQ 4 adds these.
  'x-last-death-exchange',
  'x-last-death-queue',
  'x-last-death-reason',
  'x-delivery-count',
  HEADER.requeued,
]);

/** Whether a header is kept when a message is retried, requeued, dead-lettered or replayed. */
export const travels = (name: string): boolean => !NOT_FORWARDED.has(name);

/** Prefix of a `ref` that names a stored payload. */
export const CLAIM_PREFIX = 'claim:';

export const DEAD_EXCHANGE = 'swarm.dead';
/** Returns a delayed message to its queue. */
export const RETURN_EXCHANGE = 'swarm.return';
/** The same in version 1.0, for messages to the queue named in their header `x-swarm-queue`. */
export const DELIVERY_EXCHANGE = 'swarm.delivery';
export const UNDELIVERABLE = 'swarm.undeliverable';

/** An exchange without bindings that marks a cluster without a name. */
export const markOf = (cluster: string): string => `swarm.cluster.${cluster}`;

/**
 * Beginning of the names of delay queues. Urgent messages have their own: RabbitMQ 4.0 to 4.2 looks only at the next
 * message for expiry, and that is an urgent one as long as there is any. Those of version 1.0 are `former`.
 */
const DELAYS = {
  ordinary: 'swarm.wait.',
  urgent: 'swarm.wait.urgent.',
  former: 'swarm.delay.',
} as const;

export type DelayKind = keyof typeof DELAYS;

/** The delay queues that a trigger has: those for urgent messages too, without them, or those of version 1.0 alone. */
export type Delays = 'all' | 'ordinary' | 'former';

/** Name of the exchange of a delay level, and of the queue in which messages wait at this level. */
export function delayQueueName(level: number, kind: DelayKind): string {
  return `${DELAYS[kind]}${String(level).padStart(2, '0')}`;
}

const LEVEL = /^(swarm\.(?:delay|wait(?:\.urgent)?)\.)(\d+)$/;

/** What a name says of a delay queue; undefined for other names. */
export function readDelayQueue(
  name: string,
): { readonly kind: DelayKind; readonly level: number } | undefined {
  const [, prefix, level] = LEVEL.exec(name) ?? [];
  const kind = (Object.keys(DELAYS) as DelayKind[]).find((one) => DELAYS[one] === prefix);
  return kind && { kind, level: Number(level) };
}

/** Whether an exchange delays messages or returns them to their queue. */
export function isDelayQueue(exchange: string): boolean {
  return [RETURN_EXCHANGE, DELIVERY_EXCHANGE].includes(exchange) || LEVEL.test(exchange);
}

/** Longest name of a queue, in bytes. */
const MAX_NAME = 255;

/** Name of the queue through which delayed messages return to a queue. */
export function returnQueueOf(queue: string): string {
  const name = `${RETURN_EXCHANGE}.${queue}`;
  return Buffer.byteLength(name) <= MAX_NAME ? name : `${RETURN_EXCHANGE}.${sha256(queue)}`;
}

/** Name of a lane: one of the queues over which the tenants of a queue are spread. */
export function laneOf(queue: string, lane: number): string {
  return `${queue}.lane.${lane}`;
}

export function deadQueueOf(queue: string): string {
  return `${queue}.dead`;
}

/**
 * Whether a queue, by its name, belongs to this package (delays, undeliverable messages, dead letters, lanes) or to one
 * connection.
 */
export function isInternalQueue(name: string): boolean {
  if (LEVEL.test(name) || name === UNDELIVERABLE) return true;
  return /^swarm\.return\.|\.dead$|\.lane\.\d+$|^amq\.gen-/.test(name);
}
