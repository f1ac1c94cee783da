import { sha256 } from '../core/sha256';

/**
 * Version of the messages and keys that this package writes. It reads this version and the one before. A header or key
 * whose meaning changes gets a new name or a new version.
 */
export const WIRE_VERSION = 1;

/**
 * Maximum size of a message body that this package sends, in bytes. Dispatch stores larger data in Redis and sends a
 * reference.
 */
export const MAX_REFERENCE_BYTES = 64 * 1024;

/** Upper bound for a trigger's body size limit, in bytes. This is RabbitMQ 4's default maximum message size. */
export const MAX_BODY_BYTES = 16 * 1024 * 1024;

/** Maximum size of a dead letter's failure header, in bytes. amqplib throws if all headers together exceed 64 KiB. */
export const MAX_FAILURE_BYTES = 6 * 1024;

/**
 * Prefix of the headers that only this package writes. It signs them, and ignores them in messages without a valid
 * signature.
 */
export const OWN_PREFIX = 'x-swarm-';

export const HEADER = {
  idempotencyKey: 'x-idempotency-key',
  /** A number that grows with each message of a sender. It needs no signature, so any sender may set it. */
  sendOrder: 'x-send-order',
  version: 'x-swarm-version',
  /** JSON with `task_id` and `intent`, for a message whose body contains only the task's data. */
  names: 'x-swarm-names',
  /** HMAC over the body, the idempotency key and all headers with `OWN_PREFIX`. */
  signature: 'x-swarm-signature',
  queue: 'x-swarm-queue',
  attempt: 'x-swarm-attempt',
  /**
   * Marks an early retry: a copy of a delayed retry message, published before the original is due. See `release.ts` for
   * the format.
   */
  released: 'x-swarm-released',
  /** Preserves the redelivered flag when a message without an ID is requeued by publishing it again. */
  requeued: 'x-swarm-requeued',
  /** For a message that was sent with a TTL, the ISO 8601 time after which no retry starts. */
  deadline: 'x-swarm-deadline',
  /** The ID of the dead letter that this message replays. */
  replays: 'x-swarm-replay-of',
  /**
   * The next three headers are set when a dead letter is replayed. They hold the source queue, the ISO 8601 time of the
   * replay, and an ID shared by all messages replayed together.
   */
  replayedFrom: 'x-swarm-replayed-from',
  replayedAt: 'x-swarm-replayed-at',
  replayBatch: 'x-swarm-replay-batch',
  fingerprint: 'x-swarm-fingerprint',
  firstSeen: 'x-swarm-first-seen',
  /**
   * `['<sender>:<call>']`: hashes of the task or execution that dispatched the task, and of the call within it. A retry
   * of the sender repeats both.
   */
  sender: 'x-swarm-sender',
  originExchange: 'x-swarm-origin-exchange',
  originKey: 'x-swarm-origin-key',
  /** A space-separated list of the stored payloads that the body may reference in `ref`, `data_claim` and `agent_swarm_files`. */
  claims: 'x-swarm-claims',
  /**
   * A JSON list of the stored payloads and fan-out groups that the task may access. The task may also access anything
   * that it creates itself. Messages from version 1.0 lack this header, and may use any payload that they reference.
   */
  rights: 'x-swarm-rights',
  /**
   * A JSON backup of a task's permission and group headers. A dead letter loses those headers if it is moved back to
   * its queue directly in RabbitMQ. Replaying it through this package restores them from the backup.
   */
  givenUp: 'x-swarm-given-up',
  /**
   * A comma-separated list of properties that were dropped because AMQP would reject them. Includes `headers` if any
   * header was dropped.
   */
  leftOut: 'x-swarm-left-out',
  reason: 'x-swarm-reason',
  failure: 'x-swarm-failure',
  /** A child task's group membership, as `<index>:<depth>:<nonce>:<group ID>`. */
  child: 'x-swarm-group',
  /** The idempotency key of the parent task that fanned out this task. */
  parent: 'x-swarm-parent',
  /** A JSON list of the queues that passed the task on with the Hand Off operation, oldest first. */
  hops: 'x-swarm-hops',
  /**
   * Marks a task that combines several debounced chat messages. The value is the conversation ID. Version 1.1 stored
   * the messages' identifiers here instead.
   */
  conversation: 'x-swarm-conversation',
  /**
   * Marks a backup copy of a chat message (see `Copy`). RabbitMQ holds the copy in case Redis loses the original. The
   * value is an array.
   */
  message: 'x-swarm-message',
  /**
   * The HTTP API client that sent the task, as `[name]`. Other senders set `[]` if the idempotency key contains a
   * slash, so that the part before the slash is not mistaken for a client name.
   */
  client: 'x-swarm-client',
  /**
   * Set on a task that had to wait behind other tasks with the same tenant or idempotency key. The value is a
   * one-element array that identifies that tenant or key: see `backlogKey.ts`.
   */
  backlog: 'x-swarm-backlog',
  /** Set on a task that a trigger republished before it started, so that it keeps its rank: see `rank.ts`. */
  place: 'x-swarm-place',
  /**
   * If present, the tenant is read from the body even if the trigger normally uses the routing key. The value gives the
   * tenant's source:
   *
   * - `[1]`: the HTTP API client's configuration
   * - `[0]`: the parent task
   */
  fixedTenant: 'x-swarm-fixed-tenant',
  /**
   * The task's depth in a dispatch chain (task A dispatches B, B dispatches C, and so on). Used to stop endless loops.
   */
  round: 'x-swarm-round',
  /** An array of the callbacks to send when the task ends. */
  callbacks: 'x-swarm-callbacks',
  traceparent: 'traceparent',
} as const;

const OWN: ReadonlySet<string> = new Set(Object.values(HEADER));

/** Whether the header is one of those listed in `HEADER`. */
export const isOwnHeader = (name: string): boolean => OWN.has(name);

/**
 * Headers to drop when republishing a message, because they describe an earlier delivery or would route extra copies
 * (CC, BCC).
 */
const NOT_FORWARDED = new Set([
  'CC',
  'BCC',
  'x-death',
  'x-first-death-exchange',
  'x-first-death-queue',
  'x-first-death-reason',
  // The `x-last-death-*` headers are added by RabbitMQ 4.
  'x-last-death-exchange',
  'x-last-death-queue',
  'x-last-death-reason',
  'x-delivery-count',
  // Added by RabbitMQ 4.3.
  'x-acquired-count',
  HEADER.requeued,
]);

/** Whether a header is kept when a message is retried, requeued, dead-lettered or replayed. */
export const travels = (name: string): boolean => !NOT_FORWARDED.has(name);

/** Prefix of a `ref` that names a stored payload. */
export const CLAIM_PREFIX = 'claim:';

export const DEAD_EXCHANGE = 'swarm.dead';
/** The exchange that routes a delayed message back to its queue. */
export const RETURN_EXCHANGE = 'swarm.return';
/**
 * Version 1.0 used this exchange to return delayed messages. It routes by the `x-swarm-queue` header.
 *
 * @compat 1.0.0 setup
 */
export const DELIVERY_EXCHANGE = 'swarm.delivery';
export const UNDELIVERABLE = 'swarm.undeliverable';

/**
 * Returns the name of an exchange that only serves to identify a RabbitMQ cluster with no configured name. If an
 * operator names the cluster later, the exchange shows that it is still the same cluster.
 */
export const markOf = (cluster: string): string => `swarm.cluster.${cluster}`;

/**
 * Name prefixes of the delay queues. `former` is the prefix that version 1.0 used.
 *
 * High-priority (`urgent`) messages need their own delay queues. RabbitMQ 4.0 to 4.2 moves such messages to the head of
 * a queue, and expires messages only at the head. In a shared queue, an urgent message would therefore hold up ordinary
 * messages whose delay has ended.
 *
 * @compat 1.0.0 setup
 */
const DELAYS = {
  ordinary: 'swarm.wait.',
  urgent: 'swarm.wait.urgent.',
  former: 'swarm.delay.',
} as const;

export type DelayKind = keyof typeof DELAYS;

/**
 * Which delay queues a trigger can use: urgent and ordinary (`all`), only `ordinary`, or only version 1.0's (`former`).
 */
export type Delays = 'all' | 'ordinary' | 'former';

/** Returns the name shared by a delay level's exchange and queue. */
export function delayQueueName(level: number, kind: DelayKind): string {
  return `${DELAYS[kind]}${String(level).padStart(2, '0')}`;
}

const LEVEL = /^(swarm\.(?:delay|wait(?:\.urgent)?)\.)(\d+)$/;

/** Parses a delay queue's name into its kind and level. Returns undefined for any other name. */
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

/** Maximum length of a queue name, in bytes. */
const MAX_NAME = 255;

/** Returns the name of the intermediate queue through which delayed messages return to `queue`. */
export function returnQueueOf(queue: string): string {
  const name = `${RETURN_EXCHANGE}.${queue}`;
  return Buffer.byteLength(name) <= MAX_NAME ? name : `${RETURN_EXCHANGE}.${sha256(queue)}`;
}

/**
 * Returns the name of a lane queue: a numbered queue to which the trigger moves tasks from `queue`. It serves as:
 *
 * - a fair queue, one of the queues that tenants are spread over and that the trigger reads in turn, or
 * - an overflow queue, which holds the waiting tasks of one tenant or idempotency key, or
 * - the queue in which tasks wait if conversations are enabled and there are no fair queues.
 */
export function laneOf(queue: string, lane: number): string {
  return `${queue}.lane.${lane}`;
}

export function deadQueueOf(queue: string): string {
  return `${queue}.dead`;
}

/**
 * Whether a name denotes one of this package's internal queues (delay, undeliverable-message, dead-letter and lane
 * queues) or a server-named temporary queue.
 */
export function isInternalQueue(name: string): boolean {
  if (LEVEL.test(name) || name === UNDELIVERABLE) return true;
  return /^swarm\.return\.|\.dead$|\.lane\.\d+$|^amq\.gen-/.test(name);
}
