import { randomUUID } from 'node:crypto';

import { connect, type ChannelModel } from 'amqplib';

import type { Delays } from '../../../../src/base/domain/names';
import { declare } from '../../../../src/base/rabbitmq/declare';
import { delayRoute, delayLevel } from '../../../../src/base/rabbitmq/delayQueues';
import { plan } from '../../../../src/base/rabbitmq/topology';
import {
  brokerSchema,
  topologySchema,
  type BrokerSettings,
  type TopologySettings,
} from '../../../../src/base/domain/settings';

/** The requested and the actual delay of a message, in ms. */
export interface Delayed {
  readonly askedMs: number;
  readonly tookMs: number;
}

/** Declares a queue, and the delay queues needed for delays of up to `maxMs`. */
export async function ensureDelayQueues(
  url: string,
  queue: string,
  maxMs: number,
  { mode, delays }: { mode?: TopologySettings['mode']; delays?: Delays } = {},
): Promise<void> {
  const connection = await connect(url);
  const { hostname, port, pathname } = new URL(url);
  const broker: BrokerSettings = brokerSchema.parse({
    hosts: [{ host: hostname, port: Number(port) }],
    vhost: decodeURIComponent(pathname.slice(1)) || '/',
  });
  const topology = topologySchema.parse({ queue, mode });
  await declare(connection, plan(topology, delayLevel(maxMs), delays), 'declare', broker);
  await connection.close();
}

/** Publishes one message through the delay queues for each delay. The body records the requested delay. */
export async function publishDelayed(
  connection: ChannelModel,
  queue: string,
  delaysMs: readonly number[],
  priority?: number,
): Promise<void> {
  const channel = await connection.createConfirmChannel();
  for (const askedMs of delaysMs) {
    const { exchange, routingKey } = delayRoute(askedMs, queue, priority);
    channel.publish(exchange, routingKey, Buffer.from(JSON.stringify({ askedMs })), {
      messageId: randomUUID(),
      persistent: true,
      mandatory: true,
      priority,
      timestamp: Date.now(),
      headers: { 'x-swarm-queue': queue, 'x-sent': Date.now() },
    });
  }
  await channel.waitForConfirms();
  await channel.close();
}

/**
 * Consumes `count` delayed messages, and returns their requested and actual delays. Like the trigger, it drops
 * duplicates: RabbitMQ forwards a message again if it crashed before it had recorded the first confirm.
 */
export async function takeDelayed(
  connection: ChannelModel,
  queue: string,
  count: number,
): Promise<Delayed[]> {
  const channel = await connection.createChannel();
  const came = new Map<unknown, Delayed>();
  await new Promise<void>((resolve, reject) => {
    channel.on('close', () => reject(new Error('the channel was closed')));
    channel
      .consume(queue, (message) => {
        if (!message) return;
        const { askedMs } = JSON.parse(message.content.toString()) as { askedMs: number };
        const { messageId, headers } = message.properties;
        const tookMs = Date.now() - Number(headers?.['x-sent']);
        if (!came.has(messageId)) came.set(messageId, { askedMs, tookMs });
        channel.ack(message);
        if (came.size === count) resolve();
      })
      .catch(reject);
  });
  return [...came.values()];
}
