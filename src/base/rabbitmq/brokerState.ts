import type { Channel, ChannelModel } from 'amqplib';

import { closeWithTimeout } from '../core/timers';
import type { BrokerSettings } from '../domain/settings';
import { type BrokerConnection, type BrokerIdentity, openChannel } from './connection';
import { brokerCause } from './errors';
import { withPublisher } from './publisher';

export interface QueueDepth {
  /** Number of messages ready for delivery, excluding unacked messages. */
  readonly ready: number;
  readonly consumers: number;
}

export interface BrokerSnapshot {
  readonly broker: BrokerIdentity;
  /** The depth of each queue, by name. Queues that do not exist are omitted. */
  readonly queues: ReadonlyMap<string, QueueDepth>;
  /** Names of queues that this RabbitMQ user may not access, or that are exclusive to another connection. */
  readonly hidden: ReadonlySet<string>;
}

/** AMQP reply codes for an inaccessible queue: 403 (no permission) and 405 (exclusive to another connection). */
const HIDDEN = [403, 405];
const NOT_FOUND = 404;

/**
 * Number of channels that check queues in parallel. Each check is a round trip: at 20 ms each, 1,600 sequential checks
 * took 31 s. Hosted brokers may allow only 128 channels.
 */
const CHANNELS = 32;

/**
 * Reads the depth of queues over a pooled connection. This needs no extra permissions: configure, write or read on a
 * queue is enough.
 *
 * @throws AgentSwarmError when RabbitMQ is unavailable or rejects the request
 */
export async function readQueueSnapshots(
  settings: BrokerSettings,
  names: Iterable<string>,
): Promise<BrokerSnapshot> {
  return await withPublisher(settings, ({ connection }) => readQueues(connection, names));
}

/** Reads the depth of queues over an existing connection. */
export async function readQueues(
  { live, loss, identity, settings }: BrokerConnection,
  names: Iterable<string>,
): Promise<BrokerSnapshot> {
  const queues = new Map<string, QueueDepth>();
  const hidden = new Set<string>();
  const wanted = [...new Set(names)];
  const remaining = wanted.values();
  const read = async (model: ChannelModel) => {
    let channel: Channel | undefined;
    for (const name of remaining) {
      channel ??= await openChannel(model);
      try {
        const { messageCount: ready, consumerCount: consumers } = await channel.checkQueue(name);
        queues.set(name, { ready, consumers });
      } catch (error) {
        // RabbitMQ closes the channel after a failed check, so the next queue needs a new channel.
        channel = undefined;
        const { code = 0 } = error as { code?: number };
        if (HIDDEN.includes(code)) hidden.add(name);
        else if (code !== NOT_FOUND) throw error;
      }
    }
    if (channel) await closeWithTimeout(channel.close());
  };
  try {
    if (!live) throw loss ?? new Error('Connection closed');
    await Promise.all(wanted.slice(0, CHANNELS).map(() => read(live)));
    return { broker: identity, queues, hidden };
  } catch (error) {
    throw brokerCause(error, settings);
  }
}
