import {
  type DelayKind,
  delayQueueName,
  DELIVERY_EXCHANGE,
  RETURN_EXCHANGE,
  returnQueueOf,
  UNDELIVERABLE,
} from '../domain/names';
import { URGENT } from '../domain/message';
import { sha256 } from '../core/json';
import type { Declaration } from './declare';

/**
 * How often RabbitMQ may requeue a message. Closing a consumer with 100 unacked messages counts as one return for each
 * of them, and RabbitMQ 4 drops a message after 20 by default (measured: 21 clean closes lost all 100). Crashes are
 * counted in Redis instead. Not -1: 4.0 reads it as no limit, but 3.10 as a limit that the first return exceeds
 * (measured: it dropped the message).
 */
const NO_DELIVERY_LIMIT = 1_000_000_000;

/** Arguments of a queue cannot change once it exists, so only those are set that will never change. */
export const QUORUM = {
  'x-queue-type': 'quorum',
  'x-delivery-limit': NO_DELIVERY_LIMIT,
} as const;

/** Dead-letters at least once: RabbitMQ keeps a message until the next queue has confirmed it. */
const SAFELY = {
  ...QUORUM,
  'x-dead-letter-strategy': 'at-least-once',
  'x-overflow': 'reject-publish',
} as const;

/**
 * Delays of any length without a plugin: one queue for each binary digit of the delay, whose messages all have the same
 * time to live, so that none waits behind one that expires later. A message enters at the highest digit of its delay
 * and goes down: through the queue where its digit is 1, past it where the digit is 0. After the last level
 * `swarm.return` sends it to the return queue of its queue, named by the last word of the routing key.
 *
 * A return queue keeps nothing and passes everything on. It is there because RabbitMQ tries again only after minutes
 * when a queue refuses a message, such as a full one, and has 32 messages of a queue in flight at most. So a queue that
 * refuses holds up its own messages, and not those of the shared delay queues (measured).
 *
 * After the delay infrastructure of NServiceBus (https://docs.particular.net/transports/rabbitmq/delayed-delivery),
 * with milliseconds, and with a hash for the queue: `#.<queue>` would also send a retry of `eu.orders` to `orders`.
 */

/** Delay of the lowest level, ms. */
const UNIT_MS = 100;
/** Digits in a routing key, so that it does not depend on the queues that exist: 2^23 x 100 ms are 9.7 days. */
export const LEVELS = 23;
const MAX_UNITS = 2 ** LEVELS - 1;

/** The level at which a delay enters; -1 for no delay. */
export function delayLevel(delayMs: number): number {
  const units = toUnits(delayMs);
  return units === 0 ? -1 : Math.floor(Math.log2(units));
}

/**
 * Where to publish a message that must return to a queue after `delayMs`, or up to 100 ms later. Longer than 9.7 days
 * counts as 9.7 days.
 */
export function delayRoute(delayMs: number, queue: string, priority = 0): Route {
  const kind = priority < URGENT ? 'ordinary' : 'urgent';
  const { exchange, routingKey } = routeDown(delayMs, kind, RETURN_EXCHANGE);
  return { exchange, routingKey: `${routingKey}.${wordOf(queue)}` };
}

/** The same through the delay queues of version 1.0, which return a message to the queue in its header `x-swarm-queue`. */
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

/** The delay queues that a message with this routing key passes. */
export function delayQueuesOf(routingKey: string, kind: DelayKind): string[] {
  const digits = routingKey.split('.', LEVELS);
  return digits.flatMap((digit, at) =>
    digit === '1' ? delayQueueName(LEVELS - 1 - at, kind) : [],
  );
}

/** Stands for a queue in routing keys, where its name could be several words. */
export const wordOf = (queue: string): string => sha256(queue).slice(0, 16);

/** The levels from 0 to `maxLevel`, and the exchange below them. */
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

// At-least-once dead-lettering keeps what it cannot route, 32 messages at most: one deleted queue would stop all
// retries (measured).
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

/** What returns delayed messages to a queue. */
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

/** What returns messages from the delay queues of version 1.0. `all-with-x`, because `all` ignores names that begin with `x-`. */
export const deliveryTopology = (queue: string): Declaration[] => [
  deliveryExchange,
  bind(queue, DELIVERY_EXCHANGE, '', { 'x-match': 'all-with-x', 'x-swarm-queue': queue }),
];

/** Binds a queue to an exchange. */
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
 * The choice of a delay. A message passes one delay queue for each binary digit 1 of its delay, and each costs a write
 * to disk. So of delays that serve as well, one with few such digits is chosen.
 */

/** How much longer a requested delay may become. */
const TOLERANCE = 0.01;
/** Delay queues that a random delay passes at most. */
const MAX_QUEUES = 3;

/**
 * The delay to use for a requested one: never shorter, at most 1 % longer (or up to the next 100 ms), through as few
 * delay queues as that allows. Round once: the result could become 1 % longer again.
 *
 * @param delayMs 0 to 9.6 days
 * @returns ms
 */
export function roundDelay(delayMs: number): number {
  const min = toUnits(delayMs);
  return nextWith(fewestQueues(min, withTolerance(min)), min) * UNIT_MS;
}

/**
 * A random delay between two, spread about evenly, through three delay queues at most. Near a long minimum there may be
 * no delay with so few digits. Then it passes one queue more than the fewest, because tasks with the same minimum must
 * not all return at once.
 *
 * The price: delays with few digits lie apart, by up to an eighth of the longest one, so that many tasks get the same
 * delay.
 *
 * @param minMs never less than this
 * @param maxMs never more, unless it is within 1 % of the minimum
 * @param random 0 up to, not including, 1
 * @returns ms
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

/** The fewest units that are no shorter than a delay; at most the longest delay. */
function toUnits(delayMs: number): number {
  return Math.min(Math.max(0, Math.ceil(delayMs / UNIT_MS)), MAX_UNITS);
}

function withTolerance(units: number): number {
  return Math.min(Math.floor(units * (1 + TOLERANCE)), MAX_UNITS);
}

/** The fewest digits 1 of any number from `min` to `max`. */
function fewestQueues(min: number, max: number): number {
  let digits = 0;
  while (nextWith(digits, min) > max) digits += 1;
  return digits;
}

/** The largest number up to `units` with at most so many digits 1: its highest ones. */
function lastWith(digits: number, units: number): number {
  let [kept, rest] = [0, units];
  for (let left = digits; left > 0 && rest > 0; left -= 1) {
    const highest = 2 ** (31 - Math.clz32(rest));
    kept += highest;
    rest -= highest;
  }
  return kept;
}

/** The smallest number from `units` on with at most so many digits 1. */
function nextWith(digits: number, units: number): number {
  const kept = lastWith(digits, units);
  if (kept === units) return units;
  // One more at the lowest digit that was kept. The carry leaves no more digits than before.
  return kept === 0 ? Infinity : kept + (kept & -kept);
}
