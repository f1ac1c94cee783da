import { canonicalize } from 'json-canonicalize';

import { deadQueueOf, type Delays, laneOf, markOf, UNDELIVERABLE } from '../domain/names';
import type { TopologySettings } from '../domain/settings';
import type { Declaration } from './declare';
import { bind, delayQueueTopology, deliveryTopology, QUORUM, returnTopology } from './delayQueues';

/**
 * Returns all queues, exchanges and bindings that a task queue needs, in a valid declaration order.
 *
 * @param maxDelayLevel the highest delay queue level to include; all levels by default
 */
export function plan(
  settings: TopologySettings,
  maxDelayLevel?: number,
  delays: Delays = 'ordinary',
): Declaration[] {
  const { queue, exchange, deadExchange, mode } = settings;
  const dead = deadQueue(settings);
  return [
    ...undeliverable(),
    {
      kind: 'exchange',
      name: deadExchange,
      type: 'direct',
      // Send unroutable messages to an alternate exchange. Otherwise RabbitMQ keeps them in the source queue, and stops
      // dead-lettering from it once 32 are stuck. One missing queue would then block all other messages (measured).
      arguments: { 'alternate-exchange': UNDELIVERABLE },
    },
    { kind: 'queue', name: dead, arguments: QUORUM },
    bind(dead, deadExchange, queue),
    { ...workQueue(queue, settings), checkOnly: mode === 'use_existing' },
    ...delayQueueTopology(maxDelayLevel, delays === 'former' ? 'former' : 'ordinary'),
    ...(delays === 'former' ? [] : returnTopology(queue)),
    ...(delays === 'all' ? delayQueueTopology(maxDelayLevel, 'urgent') : []),
    ...deliveryTopology(queue),
    ...(exchange
      ? [
          { kind: 'exchange', name: exchange.name, type: exchange.type, arguments: {} } as const,
          ...exchange.bindings.map(({ routingKey, headers }) =>
            bind(queue, exchange.name, routingKey, headers),
          ),
        ]
      : []),
  ];
}

export function deadQueue(settings: TopologySettings): string {
  return settings.deadQueue || deadQueueOf(settings.queue);
}

/** Returns the declarations for a task queue's lane queues (`<queue>.lane.<n>`), numbered from 0 to `lanes - 1`. */
export function lanePlan(settings: TopologySettings, lanes: number): Declaration[] {
  return Array.from({ length: lanes }, (_, lane) =>
    workQueue(laneOf(settings.queue, lane), settings),
  );
}

/**
 * Returns the declaration of a marker exchange, whose only purpose is to identify an unnamed RabbitMQ cluster. If an
 * operator names the cluster later, the marker proves that the cluster is still the same.
 */
export function clusterMark(cluster: string): Declaration {
  return { kind: 'exchange', name: markOf(cluster), type: 'fanout', arguments: {} };
}

/** Returns the declarations that route delayed messages back to an existing queue. */
export const returnPlan = (queue: string): Declaration[] => [
  { kind: 'queue', name: queue, arguments: {}, checkOnly: true },
  ...undeliverable(),
  ...returnTopology(queue),
];

/**
 * Returns the declaration for a queue that holds tasks: the main queue, or one of its lane queues (`<queue>.lane.<n>`).
 */
function workQueue(name: string, { queue, deadExchange }: TopologySettings) {
  return {
    kind: 'queue',
    name,
    arguments: {
      ...QUORUM,
      // These arguments apply when RabbitMQ itself dead-letters a message, for example because its sender set a TTL.
      'x-dead-letter-exchange': deadExchange,
      'x-dead-letter-routing-key': queue,
      'x-dead-letter-strategy': 'at-least-once',
      'x-overflow': 'reject-publish',
    },
  } as const;
}

function undeliverable(): Declaration[] {
  return [
    { kind: 'exchange', name: UNDELIVERABLE, type: 'fanout', arguments: {} },
    { kind: 'queue', name: UNDELIVERABLE, arguments: QUORUM },
    bind(UNDELIVERABLE, UNDELIVERABLE, ''),
  ];
}

/**
 * Returns the bindings to remove after a trigger's settings have changed: its old bindings that no trigger of the queue
 * still needs. Only applies in `declare` mode, because an externally managed queue may have bindings made by others.
 */
export function unbindPlan(
  before: TopologySettings,
  now: TopologySettings,
  others: readonly TopologySettings[],
): Declaration[] {
  if (before.mode !== 'declare' || now.mode !== 'declare') return [];
  const wanted = [now, ...others].flatMap((settings) => plan(settings, -1));
  const kept = new Set(wanted.map((one) => canonicalize(one)));
  return plan(before, -1).flatMap((one) =>
    one.kind === 'binding' && !kept.has(canonicalize(one)) ? [{ ...one, isOld: true }] : [],
  );
}
