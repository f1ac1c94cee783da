import { canonicalize } from 'json-canonicalize';

import { deadQueueOf, type Delays, laneOf, markOf, UNDELIVERABLE } from '../domain/names';
import type { TopologySettings } from '../domain/settings';
import type { Declaration } from './declare';
import { bind, delayQueueTopology, deliveryTopology, QUORUM, returnTopology } from './delayQueues';

/**
 * Everything that a queue needs, in an order in which it can be declared.
 *
 * @param maxDelayLevel highest level of the delay queues; all levels when left out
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
      // At-least-once dead-lettering keeps what it cannot route, 32 messages at most: one missing queue would stop all
      // others (measured).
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

/** The queues of `lanes` lanes behind a queue, numbered from 0. */
export function lanePlan(settings: TopologySettings, lanes: number): Declaration[] {
  return Array.from({ length: lanes }, (_, lane) =>
    workQueue(laneOf(settings.queue, lane), settings),
  );
}

/** By its mark a cluster is recognised when it gets a name later. */
export function clusterMark(cluster: string): Declaration {
  return { kind: 'exchange', name: markOf(cluster), type: 'fanout', arguments: {} };
}

/** What returns delayed messages to a queue that exists already. */
export const returnPlan = (queue: string): Declaration[] => [
  { kind: 'queue', name: queue, arguments: {}, checkOnly: true },
  ...undeliverable(),
  ...returnTopology(queue),
];

/** A queue that holds tasks of `settings.queue`. */
function workQueue(name: string, { queue, deadExchange }: TopologySettings) {
  return {
    kind: 'queue',
    name,
    arguments: {
      ...QUORUM,
      // For messages that RabbitMQ itself dead-letters, such as an expired one of another producer.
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
 * Removes what a trigger bound with its settings before, unless it or another trigger of the queue binds it now. Not
 * for an existing queue, whose bindings others may have made.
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
