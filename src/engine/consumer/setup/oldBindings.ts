import { sleep } from '../../../base/core/timers';
import { laneOf } from '../../../base/domain/names';
import type { TopologySettings } from '../../../base/domain/settings';
import type { LeftQueue } from '../../../base/domain/events';
import { readQueues } from '../../../base/rabbitmq/brokerState';
import { declare } from '../../../base/rabbitmq/declare';
import { deadQueue, unbindPlan } from '../../../base/rabbitmq/topology';
import type { RedisClient } from '../../../base/redis/client';
import { registeredQueues, type RegisteredQueue, replaceQueue } from '../../queues/queues';
import type { QueueToConsume } from './declareQueues';

/** A trigger, with the queue that it consumes now. */
export interface BoundTrigger extends QueueToConsume {
  /** The trigger's ID, which is the same in every n8n installation that has its workflow. */
  readonly trigger: string;
  /** ID of the n8n installation. Undefined if the trigger's ID is unique without it. */
  readonly instance: string | undefined;
}

const read = (text: string) => JSON.parse(text) as TopologySettings;

/** How long to wait for RabbitMQ to drop a closed consumer from a queue's consumer count. */
const CLOSED_CONSUMER_MS = 3000;
const POLL_INTERVAL_MS = 100;

/**
 * Removes the bindings that a trigger created under earlier settings. Otherwise the old routing key would keep
 * delivering tasks after a change, and an abandoned queue would collect messages forever. Bindings that another trigger
 * uses are kept.
 *
 * @returns the queues that the trigger has stopped consuming
 */
export async function removeOldBindings(trigger: BoundTrigger): Promise<LeftQueue[]> {
  const { redis, model, broker, queueId } = trigger;
  const { topology } = trigger.settings;
  const name = nameOf(trigger);
  const key = redis.keys.topologies(queueId);
  const known = await readTopologies(redis, queueId);
  // Fall back to the bare trigger ID, because version 1.0.0 stored it without the installation ID.
  // @compat 1.0.0 data
  const last = known[name] === undefined ? trigger.trigger : name;
  const { [last]: before, ...others } = known;
  const old = before ? unbindPlan(read(before), topology, Object.values(others).map(read)) : [];
  await declare(model, old, 'declare', broker);
  await redis.ask((client) => client.hset(key, name, JSON.stringify(topology)));
  if (last !== name) await redis.ask((client) => client.hdel(key, last));
  // Without a trigger ID there is no way to tell which other queues this trigger used to consume.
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

const readTopologies = (redis: RedisClient, queueId: string): Promise<Record<string, string>> =>
  redis.ask((client) => client.hgetall(redis.keys.topologies(queueId)));

/**
 * Returns the trigger's previous queues in this virtual host. A queue counts only while Redis still lists the trigger
 * for it.
 */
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
 * Removes the bindings between a trigger's previous queue and its exchange. The bindings from the delay queues stay,
 * because pending retries have nowhere else to go.
 *
 * @param until when to stop waiting for the queue's consumers to close, as a `performance.now()` time
 * @returns undefined if the queue is still in use, by the same workflow in another installation or by another
 *   application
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
    const { [name]: own, ...others } = await readTopologies(redis, queue.queueId);
    if (own === undefined) return undefined;
    const before = read(own);
    const lanes = Array.from({ length: queue.lanes }, (_, lane) => laneOf(before.queue, lane));
    const work = [before.queue, ...lanes];
    const { queues } = await readQueues(connection, [...work, deadQueue(before)]);
    const isShared = Object.keys(others).length > 0;
    // Normally, wait until the old queue has no consumers before unbinding it. If other triggers share the queue, their
    // consumers will stay, so do not wait. This shortcut requires an installation ID. Without the ID, a consumer could
    // be a copy of this trigger in another n8n installation, and that copy still needs the bindings.
    const isKnown = isShared && trigger.instance !== undefined;
    if (isKnown || !queues.get(before.queue)?.consumers) {
      const without = { ...before, exchange: undefined };
      // In Verify Only mode the topology is managed externally, so leave the bindings alone.
      const isManagedExternally = topology.mode === 'verify';
      const old = isManagedExternally
        ? []
        : unbindPlan(before, without, Object.values(others).map(read));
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
