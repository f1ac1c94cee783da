import { sha256 } from '../core/sha256';
import {
  type DelayKind,
  delayQueueName,
  DELIVERY_EXCHANGE,
  RETURN_EXCHANGE,
  returnQueueOf,
  UNDELIVERABLE,
} from '../domain/names';
import { URGENT } from '../domain/message';
import type { Declaration } from './declare';

/**
 * An effectively unlimited `x-delivery-limit`. Crash loops are detected in Redis instead.
 *
 * By default, RabbitMQ 4 drops a message after 20 redeliveries. Even closing a consumer cleanly counts as a redelivery
 * of its unacked messages. In a test, all 100 messages were lost after a consumer was closed 21 times.
 *
 * The value -1 cannot be used. It means unlimited in RabbitMQ 4.0, but 3.10 drops the message at its first requeue
 * (measured).
 */
const NO_DELIVERY_LIMIT = 1_000_000_000;

/** Base arguments for every queue. Queue arguments are immutable, so only values that will never change belong here. */
export const QUORUM = {
  'x-queue-type': 'quorum',
  'x-delivery-limit': NO_DELIVERY_LIMIT,
} as const;

/** Queue arguments for at-least-once dead-lettering: RabbitMQ keeps a message until the next queue has confirmed it. */
const SAFELY = {
  ...QUORUM,
  'x-dead-letter-strategy': 'at-least-once',
  'x-overflow': 'reject-publish',
} as const;

/**
 * Implements arbitrary delays without a plugin. There is one delay queue, called a level, per bit of the delay: 100 ms,
 * 200 ms, 400 ms and so on. A message passes through the levels that add up to its delay, longest first. For example, a
 * delay of 500 ms uses the 400 ms level and then the 100 ms level. All messages in a level have the same TTL, so no
 * message waits behind another that expires later.
 *
 * Each destination queue has its own return queue. After the last level, the `swarm.return` exchange routes the message
 * to that return queue, which immediately forwards it to the destination.
 *
 * Return queues isolate failures. A destination may reject messages, for example when it is full. RabbitMQ then takes
 * minutes to retry, and stops forwarding from the source queue once 32 messages are stuck. This blocks only one return
 * queue, not the shared delay queues (measured).
 *
 * The last word of the routing key identifies the destination. It is a hash of the queue name, because names may
 * contain dots: the binding `#.orders` would also match `eu.orders`.
 *
 * Modelled on the delay infrastructure of NServiceBus
 * (https://docs.particular.net/transports/rabbitmq/delayed-delivery), with the addition of sub-second delays and hashed
 * queue names.
 */

/** The TTL of the shortest delay queue. All delays are multiples of this unit. */
const UNIT_MS = 100;
/**
 * The number of bits that encode the delay in a routing key. Every possible delay queue has a bit, even if that queue
 * has not been declared. The longest delay is 2^23 x 100 ms, or 9.7 days.
 */
export const LEVELS = 23;
const MAX_UNITS = 2 ** LEVELS - 1;

/**
 * Returns the level of the longest delay queue that `delayMs` needs, or -1 for no delay. Level n delays by 2^n x 100
 * ms.
 */
export function delayLevel(delayMs: number): number {
  const units = toUnits(delayMs);
  return units === 0 ? -1 : Math.floor(Math.log2(units));
}

/**
 * Returns the exchange and routing key that deliver a message to `queue` after `delayMs`. The delay is rounded up to a
 * multiple of 100 ms, and capped at 9.7 days.
 */
export function delayRoute(delayMs: number, queue: string, priority = 0): Route {
  const kind = priority < URGENT ? 'ordinary' : 'urgent';
  const { exchange, routingKey } = routeDown(delayMs, kind, RETURN_EXCHANGE);
  return { exchange, routingKey: `${routingKey}.${wordOf(queue)}` };
}

/**
 * Like `delayRoute`, but for the delay queues of version 1.0, which route by the `x-swarm-queue` header.
 *
 * @compat 1.0.0 setup
 */
export const formerDelayRoute = (delayMs: number): Route =>
  routeDown(delayMs, 'former', DELIVERY_EXCHANGE);

interface Route {
  readonly exchange: string;
  readonly routingKey: string;
}

function routeDown(delayMs: number, kind: DelayKind, last: string): Route {
  const units = toUnits(delayMs);
  return {
    exchange: units === 0 ? last : delayQueueName(delayLevel(delayMs), kind),
    routingKey: Array.from(units.toString(2).padStart(LEVELS, '0')).join('.'),
  };
}

/** Returns the names of the delay queues that a message with this routing key passes through. */
export function delayQueuesOf(routingKey: string, kind: DelayKind): string[] {
  const digits = routingKey.split('.', LEVELS);
  return digits.flatMap((digit, at) =>
    digit === '1' ? delayQueueName(LEVELS - 1 - at, kind) : [],
  );
}

/** Hashes a queue name to a single routing key word. The name itself may contain dots, which separate words. */
export const wordOf = (queue: string): string => sha256(queue).slice(0, 16);

/**
 * Returns the declarations for the delay queues numbered 0 to `maxLevel`, and for the exchange at the end of the chain.
 */
export function delayQueueTopology(
  maxLevel = LEVELS - 1,
  kind: DelayKind = 'ordinary',
): Declaration[] {
  const last = kind === 'former' ? deliveryExchange : returnExchange;
  const levels = Array.from({ length: maxLevel + 1 }, (_, level) =>
    levelTopology(level, kind, last.name),
  );
  return [last, ...levels.flat()];
}

// Send unroutable messages to an alternate exchange. Without one, they stay in their delay queue, and RabbitMQ stops
// forwarding that queue's messages once 32 are stuck. Deleting one task queue would then stop all retries (measured).
const keepsUnroutable = { 'alternate-exchange': UNDELIVERABLE };

const returnExchange = {
  ...({ kind: 'exchange', name: RETURN_EXCHANGE, type: 'topic' } as const),
  arguments: keepsUnroutable,
};

const deliveryExchange = {
  ...({ kind: 'exchange', name: DELIVERY_EXCHANGE, type: 'headers' } as const),
  arguments: keepsUnroutable,
};

function levelTopology(level: number, kind: DelayKind, last: string): Declaration[] {
  const name = delayQueueName(level, kind);
  const below = level === 0 ? last : delayQueueName(level - 1, kind);
  const digits = '*.'.repeat(LEVELS - 1 - level);
  return [
    { kind: 'exchange', name, type: 'topic', arguments: {} },
    {
      kind: 'queue',
      name,
      arguments: {
        ...SAFELY,
        'x-message-ttl': UNIT_MS * 2 ** level,
        'x-dead-letter-exchange': below,
      },
    },
    bind(name, name, `${digits}1.#`),
    { ...bind(below, name, `${digits}0.#`), to: 'exchange' },
  ];
}

/** Returns the declarations that route messages from the delay queues back to `queue`. */
export function returnTopology(queue: string): Declaration[] {
  const name = returnQueueOf(queue);
  const word = wordOf(queue);
  return [
    returnExchange,
    {
      kind: 'queue',
      name,
      arguments: {
        ...SAFELY,
        'x-message-ttl': 0,
        'x-dead-letter-exchange': RETURN_EXCHANGE,
        'x-dead-letter-routing-key': word,
      },
    },
    bind(name, RETURN_EXCHANGE, `*.#.${word}`),
    bind(queue, RETURN_EXCHANGE, word),
  ];
}

/**
 * Returns the declarations that route messages from version 1.0's delay queues back to `queue`. The binding uses
 * `all-with-x`, because `all` ignores headers whose names start with `x-`.
 *
 * @compat 1.0.0 data
 */
export const deliveryTopology = (queue: string): Declaration[] => [
  deliveryExchange,
  bind(queue, DELIVERY_EXCHANGE, '', { 'x-match': 'all-with-x', 'x-swarm-queue': queue }),
];

/** Returns the declaration that binds the queue `destination` to the exchange `source`. */
export function bind(
  destination: string,
  source: string,
  routingKey: string,
  args: Record<string, unknown> = {},
) {
  return {
    ...({ kind: 'binding', to: 'queue' } as const),
    source,
    destination,
    routingKey,
    arguments: args,
  };
}

/**
 * Choosing a delay: a message passes through one delay queue per set bit of its delay, and each queue costs a disk
 * write. Among acceptable delays, the functions below therefore prefer values with few set bits.
 */

/** The fraction by which rounding may lengthen a requested delay. */
const TOLERANCE = 0.01;
/** The usual limit on how many delay queues a randomised delay passes through. */
const MAX_QUEUES = 3;

/**
 * Rounds a delay up by at most 1 % (or to the next 100 ms), to the value that needs the fewest delay queues. Round only
 * once, because a second rounding could add another 1 %.
 *
 * @param delayMs 0 to 9.6 days
 * @returns the rounded delay in ms
 */
export function roundDelay(delayMs: number): number {
  const min = toUnits(delayMs);
  return nextWith(fewestQueues(min, withTolerance(min)), min) * UNIT_MS;
}

/**
 * Returns a roughly uniform random delay between `minMs` and `maxMs`, rounded to a value that needs few delay queues.
 *
 * The result normally needs at most three delay queues. That limit is raised if it leaves too few delays to choose
 * from. For example, if every delay in the range needs at least three queues, the result may use four.
 *
 * The trade-off is coarse jitter: the possible results are up to an eighth of `maxMs` apart, so many tasks get the same
 * delay.
 *
 * @param minMs the lower bound
 * @param maxMs the upper bound, which may be exceeded if it is within 1 % of `minMs`
 * @param random a number in [0, 1)
 * @returns the delay in ms
 */
export function randomDelay(minMs: number, maxMs: number, random: number): number {
  if (maxMs <= minMs) return roundDelay(minMs);
  const min = toUnits(minMs);
  const max = Math.max(withTolerance(min), Math.min(Math.floor(maxMs / UNIT_MS), MAX_UNITS));
  const wanted = min + Math.round(random * (max - min));
  const queues = min === 0 ? MAX_QUEUES : Math.max(MAX_QUEUES, fewestQueues(min, max) + 1);
  const [below, above] = [lastWith(queues, wanted), nextWith(queues, wanted)];
  const isBelow = above > max || (below >= min && wanted - below < above - wanted);
  return (isBelow ? below : above) * UNIT_MS;
}

/** Converts a delay to units of 100 ms, rounding up and capping at the longest supported delay. */
function toUnits(delayMs: number): number {
  return Math.min(Math.max(0, Math.ceil(delayMs / UNIT_MS)), MAX_UNITS);
}

function withTolerance(units: number): number {
  return Math.min(Math.floor(units * (1 + TOLERANCE)), MAX_UNITS);
}

/** Returns the smallest number of set bits of any integer from `min` to `max`. */
function fewestQueues(min: number, max: number): number {
  let digits = 0;
  while (nextWith(digits, min) > max) digits += 1;
  return digits;
}

/** Returns the largest integer <= `units` with at most `digits` set bits, by keeping only the highest set bits. */
function lastWith(digits: number, units: number): number {
  let [kept, rest] = [0, units];
  for (let left = digits; left > 0 && rest > 0; left -= 1) {
    const highest = 2 ** (31 - Math.clz32(rest));
    kept += highest;
    rest -= highest;
  }
  return kept;
}

/** Returns the smallest integer >= `units` with at most `digits` set bits. */
function nextWith(digits: number, units: number): number {
  const kept = lastWith(digits, units);
  if (kept === units) return units;
  // Round up by adding the lowest set bit of `kept`. The carry never increases the number of set bits.
  return kept === 0 ? Infinity : kept + (kept & -kept);
}
