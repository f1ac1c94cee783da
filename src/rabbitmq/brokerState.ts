import type { Channel, ChannelModel } from 'amqplib';

import { closeWithTimeout } from '../core/retryWhileUnavailable';
import type { BrokerSettings } from '../domain/settings';
import { type BrokerConnection, type BrokerIdentity, openChannel } from './connection';
import { brokerCause } from './errors';
import { withPublisher } from './publisher';

export interface QueueDepth {
  /** Messages that wait, without the unacked ones. */
  readonly ready: number;
  readonly consumers: number;
}

export interface BrokerSnapshot {
  readonly broker: BrokerIdentity;
  /** By name, without those that do not exist. */
  readonly queues: ReadonlyMap<string, QueueDepth>;
  /** Names of queues that this user may not read, or that belong to one connection alone. */
  readonly hidden: ReadonlySet<string>;
}

/** Reply codes with which RabbitMQ closes the channel that asked: no permission, and a queue of another connection. */
const HIDDEN = [403, 405];
const NOT_FOUND = 404;

/** A question is a round trip: at 20 ms each, 1,600 took 31 s one after the other. Hosted servers allow 128 channels. */
const CHANNELS = 32;

/**
 * Reads the depth of queues, with a connection that stays open for the next call. It needs no other permissions than the
 * pack itself: configure, write or read on the queue.
 *
 * @throws AgentSwarmError when RabbitMQ is unavailable or refuses
 */
export async function readQueueSnapshots(
  settings: BrokerSettings,
  names: Iterable<string>,
): Promise<BrokerSnapshot> {
  return await withPublisher(settings, ({ connection }) => readQueues(connection, names));
}

/** The same with an open connection. */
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
        // The error has closed the channel.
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
