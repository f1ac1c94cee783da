import { randomUUID } from 'node:crypto';

import { Cluster, type Redis } from 'ioredis';

import { RedisClient } from '../../../src/base/redis/client';
import { integrationRedis, integrationServers } from '../../support/servers/integrationServers';
import { connectPlainRedisAt, type AnyPlainRedis } from '../../support/clients/plainRedis';

export interface Notification {
  readonly channel: string;
  readonly text: string;
}

/** Connections to the real Redis server on which the simulation runs its Lua scripts. */
export interface RealRedis {
  readonly client: RedisClient;
  readonly plain: AnyPlainRedis;
  /** Returns the pub/sub messages published since the last call, in order within each channel. */
  notifications(): Promise<Notification[]>;
  close(): Promise<void>;
}

/**
 * Connects to Redis and fakes the timers and `Date`, so that the test decides when time passes. Redis keeps its own
 * clock, so a model runs its scripts through `inGivenTime`.
 */
export async function openRealRedis(): Promise<RealRedis> {
  const plain = await connectPlainRedisAt(integrationServers().redis, `model-${randomUUID()}`);
  const client = await RedisClient.open(integrationRedis(plain.prefix), 'fail_fast');
  const listener = await listen(plain.client, `${plain.prefix}:*`);
  jest.useFakeTimers({
    doNotFake: ['hrtime', 'nextTick', 'queueMicrotask', 'setImmediate', 'clearImmediate'],
  });
  return {
    client,
    plain,
    notifications: listener.take,
    async close() {
      jest.useRealTimers();
      listener.close();
      client.close();
      await plain.close();
    },
  };
}

/** Advances the simulated clock without firing a timer, and returns the new Unix time in ms. */
export function advanceClock(ms: number): number {
  jest.setSystemTime(Date.now() + ms);
  return Date.now();
}

/**
 * Collects pub/sub messages.
 *
 * In a Redis Cluster, a message appears at once on the node that published it, and later on the other nodes. This
 * function therefore subscribes on every primary and keeps only the publishing node's copy. The publishing node is the
 * owner of the channel's slot, because a script's channels and keys share a hash tag.
 */
async function listen(redis: Redis | Cluster, pattern: string) {
  const received: (Notification & { readonly port: number | undefined })[] = [];
  const servers = redis instanceof Cluster ? redis.nodes('master') : [redis];
  const listeners = servers.map((server) => server.duplicate({ lazyConnect: true }));
  for (const listener of listeners) {
    const { port } = listener.options;
    listener.on('pmessage', (_pattern, channel: string, text: string) => {
      received.push({ channel, text, port });
    });
    await listener.connect();
    await listener.psubscribe(pattern);
  }
  const portOf = redis instanceof Cluster ? await slotOwners(redis) : undefined;
  return {
    async take(): Promise<Notification[]> {
      // Use PING as a barrier: its reply arrives after every message that was published before it.
      await Promise.all(listeners.map((listener) => listener.ping()));
      const own: Notification[] = [];
      for (const { channel, text, port } of received.splice(0)) {
        if (!portOf || (await portOf(channel)) === port) own.push({ channel, text });
      }
      return own;
    },
    close: () => listeners.forEach((listener) => listener.disconnect()),
  };
}

type SlotRange = [from: number, to: number, primary: [host: string, port: number]];

/** Returns a function that finds the port of the Cluster node that owns a channel's hash slot. */
async function slotOwners(
  cluster: Cluster,
): Promise<(channel: string) => Promise<number | undefined>> {
  const ranges = (await cluster.cluster('SLOTS')) as unknown as SlotRange[];
  const known = new Map<string, number | undefined>();
  return async (channel) => {
    if (!known.has(channel)) {
      const slot = await cluster.cluster('KEYSLOT', channel);
      known.set(channel, ranges.find(([from, to]) => from <= slot && slot <= to)?.[2][1]);
    }
    return known.get(channel);
  };
}
