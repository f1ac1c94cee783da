import { laneOf } from '../../domain/names';
import { sleep } from '../../core/retryWhileUnavailable';
import type { TopologySettings } from '../../domain/settings';
import type { LeftQueue } from '../../domain/events';
import { readQueues } from '../../rabbitmq/brokerState';
import { declare } from '../../rabbitmq/declare';
import { deadQueue, unbindPlan } from '../../rabbitmq/topology';
import type { RedisClient } from '../../redis/client';
import { registeredQueues, type RegisteredQueue, replaceQueue } from '../../queues/queues';
import type { QueueToConsume } from './declareQueues';

/** A trigger, with the queue that it consumes now. */
export interface BoundTrigger extends QueueToConsume {
  /** Its id in all installations of n8n that have its workflow. */
  readonly trigger: string;
  /** The installation; undefined when the id is unique. */
  readonly instance: string | undefined;
}

const read = (text: string) => JSON.parse(text) as TopologySettings;

/** RabbitMQ may count a consumer for a moment after it has closed, ms. */
const CLOSED_CONSUMER_MS = 3000;
const POLL_INTERVAL_MS = 100;

/**
 * Removes the bindings that a trigger made with earlier settings. Without that a changed routing key would add tasks
 * and replace none, and a queue that the trigger has left would collect messages forever. What another trigger has
 * bound stays.
 *
 * @returns the queues that the trigger consumed before
 */
export async function removeOldBindings(trigger: BoundTrigger): Promise<LeftQueue[]> {
  const { redis, model, broker, queueId } = trigger;
  const { topology } = trigger.settings;
  const name = nameOf(trigger);
  const key = redis.keys.topologies(queueId);
  const known = await topologiesOf(redis, queueId);
  // Version 1.0.0 did not tell installations apart.
  const last = known[name] === undefined ? trigger.trigger : name;
  const { [last]: before, ...others } = known;
  const old = before ? unbindPlan(read(before), topology, Object.values(others).map(read)) : [];
  await declare(model, old, 'declare', broker);
  await redis.ask((client) => client.hset(key, name, JSON.stringify(topology)));
  if (last !== name) await redis.ask((client) => client.hdel(key, last));
  // Without an id it is unknown which consumers are the same trigger.
  if (trigger.trigger === '') return [];
  const left: LeftQueue[] = [];
  const until = performance.now() + CLOSED_CONSUMER_MS;
  for (const queue of await queuesBefore(trigger)) {
    const found = await leaveQueue(queue, trigger, until);
    if (found) left.push(found);
  }
  return left;
}

const nameOf = ({ trigger, instance }: BoundTrigger): string =>
  instance === undefined ? trigger : `${trigger}@${instance}`;

const topologiesOf = (redis: RedisClient, queueId: string): Promise<Record<string, string>> =>
  redis.ask((client) => client.hgetall(redis.keys.topologies(queueId)));

/** Other queues of this virtual host that the trigger has consumed, and not left yet. */
async function queuesBefore(trigger: BoundTrigger): Promise<RegisteredQueue[]> {
  const { redis, cluster, broker, queueId } = trigger;
  const others = (await registeredQueues(redis)).filter(
    (one) => one.cluster === cluster && one.vhost === broker.vhost && one.queueId !== queueId,
  );
  const known = await redis.ask((client) =>
    Promise.all(
      others.map((one) => client.hexists(redis.keys.topologies(one.queueId), nameOf(trigger))),
    ),
  );
  return others.filter((_one, at) => known[at] === 1);
}

/**
 * Removes the queue from its exchange. What returns to it from the delay queues still does, because it cannot go
 * elsewhere.
 *
 * @param until when a queue that still has a consumer counts as in use
 * @returns undefined when the queue is in use: by the same workflow in another installation, or by another program
 */
async function leaveQueue(
  queue: RegisteredQueue,
  trigger: BoundTrigger,
  until: number,
): Promise<LeftQueue | undefined> {
  const { redis, model, connection, broker } = trigger;
  const { topology } = trigger.settings;
  const name = nameOf(trigger);
  for (;;) {
    const { [name]: own, ...others } = await topologiesOf(redis, queue.queueId);
    if (own === undefined) return undefined;
    const before = read(own);
    const lanes = Array.from({ length: queue.lanes }, (_, lane) => laneOf(before.queue, lane));
    const work = [before.queue, ...lanes];
    const { queues } = await readQueues(connection, [...work, deadQueue(before)]);
    const isShared = Object.keys(others).length > 0;
    // Without the id of an installation, the consumer may be the same trigger in another one.
    const isKnown = isShared && trigger.instance !== undefined;
    if (isKnown || !queues.get(before.queue)?.consumers) {
      const without = { ...before, exchange: undefined };
      // The owner of the topology decides.
      const isOwned = topology.mode === 'verify';
      const old = isOwned ? [] : unbindPlan(before, without, Object.values(others).map(read));
      await declare(model, old, 'declare', broker);
      await redis.ask((client) => client.hdel(redis.keys.topologies(queue.queueId), name));
      if (isShared) return undefined;
      await replaceQueue(redis, queue, topology.queue);
      const count = (names: readonly string[]) =>
        names.reduce((sum, one) => sum + (queues.get(one)?.ready ?? 0), 0);
      return {
        queue: before.queue,
        waiting: count(work),
        deadLetters: count([deadQueue(before)]),
        isBound: before.exchange !== undefined && old.length === 0,
      };
    }
    if (performance.now() > until) return undefined;
    await sleep(POLL_INTERVAL_MS);
  }
}
