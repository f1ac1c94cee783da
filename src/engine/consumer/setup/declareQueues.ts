import { RejectedError } from '../../../base/core/errors';
import { type Delays, laneOf } from '../../../base/domain/names';
import type { BrokerSettings, ConsumerSettings } from '../../../base/domain/settings';
import type { BrokerConnection, Model } from '../../../base/rabbitmq/connection';
import { ConsumerChannel } from '../../../base/rabbitmq/consumerChannel';
import { declare } from '../../../base/rabbitmq/declare';
import { canRead } from '../../../base/rabbitmq/permissions';
import { clusterMark, lanePlan, plan } from '../../../base/rabbitmq/topology';
import type { RedisClient } from '../../../base/redis/client';
import { isNodeName } from '../../queues/clusters';
import { rememberLanes } from '../../queues/queues';
import { isReadableLane } from './laneAccess';
import { maxDelayLevel } from './registeredSettings';

/** A queue that is about to be consumed, with its RabbitMQ and Redis connections. */
export interface QueueToConsume {
  /** A separate connection for declarations. Nothing is consumed on it, because a failed declaration may close it. */
  readonly model: Model;
  /** The connection on which the queue is consumed. */
  readonly connection: BrokerConnection;
  readonly broker: BrokerSettings;
  readonly redis: RedisClient;
  readonly settings: ConsumerSettings;
  readonly cluster: string;
  readonly queueId: string;
}

export interface DeclaredQueues {
  /** Which set of delay queues is available for the queue's retries. */
  readonly delays: Delays;
  /**
   * Indexes of the overflow queues that exist and are readable. If the user has lowered the Fair Queues setting, the
   * leftover queues are included too, because they may still hold tasks.
   */
  readonly overflowQueues: readonly number[];
  /**
   * Whether tasks wait in a single lane queue (`<queue>.lane.0`), so that they do not block incoming conversation
   * messages. False if tasks are already moved to fair queues by tenant or priority.
   */
  readonly hasTaskLane: boolean;
}

/** Declares a queue and its supporting topology. `wanted` is the number of fair queues to declare. */
export async function declareQueues(
  to: QueueToConsume,
  wanted: number,
  hasConversations = false,
): Promise<DeclaredQueues> {
  const { model, connection, broker, redis, cluster, queueId } = to;
  const { topology } = to.settings;
  const delays = await declareWithDelays(to);
  if (isNodeName(connection.identity.cluster) && topology.mode !== 'verify') {
    // This exchange only serves to identify the RabbitMQ cluster. Ignore errors, so that a user without permission to
    // declare it can still consume.
    await declare(model, [clusterMark(cluster)], 'declare', broker).catch(() => undefined);
  }
  await declare(model, lanePlan(topology, wanted), topology.mode, broker);
  const hasTaskLane = hasConversations && wanted === 0 && (await declareTaskLane(to));
  const lanes = hasTaskLane ? 1 : wanted;
  const known = await rememberLanes(redis, queueId, lanes).catch(() => lanes);
  return { delays, hasTaskLane, overflowQueues: await existingLanes(to, lanes, known) };
}

/**
 * Returns the indexes of the lane queues (`<queue>.lane.<n>`) that exist and are readable, starting at `first`.
 *
 * @param known the number of lane queues recorded in Redis. Redis may have lost its data, so the search continues
 *   beyond this number until a queue is missing.
 */
async function existingLanes(
  { connection, settings }: QueueToConsume,
  first: number,
  known: number,
): Promise<number[]> {
  const existing: number[] = [];
  for (let lane = first; ; lane += 1) {
    if (await isReadableLane(connection, settings.topology.queue, lane)) existing.push(lane);
    else if (lane >= known - 1) return existing;
  }
}

/**
 * Declares the lane queue (`<queue>.lane.0`) in which tasks wait when conversations are enabled. Returns false if that
 * queue is missing or access is denied. It is optional, because setups made for version 1.1 do not have it.
 *
 * @compat 1.1.0 setup
 */
async function declareTaskLane({ model, broker, settings }: QueueToConsume): Promise<boolean> {
  try {
    await declare(model, lanePlan(settings.topology, 1), settings.topology.mode, broker);
    return await canRead(model, laneOf(settings.topology.queue, 0));
  } catch (error) {
    if (error instanceof RejectedError) return false;
    throw error;
  }
}

/**
 * Remembers when each connection last declared the non-urgent delay queues. `level` identifies the queue with the
 * longest delay, and `at` is a `performance.now()` time.
 */
const delayLevels = new WeakMap<Model, { readonly level: number; readonly at: number }>();
/** How long triggers on one connection may skip redeclaring the delay queues. It is short because they can expire. */
const DECLARED_MS = 10_000;

/**
 * Declares the queue and its delay queues. Returns which kinds of delay queue are available.
 *
 * If an administrator manages the queues, the newer kinds may be missing, for example in a setup made for version 1.0.
 * The trigger then uses the delay queues that do exist. The drawback is that its retries can be held up by urgent
 * messages, or by another queue that is full.
 *
 * @compat 1.0.0 setup
 */
async function declareWithDelays(to: QueueToConsume): Promise<Delays> {
  const { model, connection, broker, settings } = to;
  const { topology } = settings;
  const level = maxDelayLevel(settings);
  // Delay queues are shared, so declare them only once for triggers that start together on the same connection.
  const { live = model } = connection;
  const last = delayLevels.get(live) ?? { level: -1, at: 0 };
  const isRecent = performance.now() - last.at < DECLARED_MS;
  const isDeclared = topology.mode !== 'verify' && last.level >= level && isRecent;
  let refusal: unknown;
  for (const delays of ['all', 'ordinary', 'former'] as const) {
    if (delays === 'all' && topology.mode !== 'verify') continue;
    try {
      const wanted = plan(topology, isDeclared ? -1 : level, delays);
      await declare(model, wanted, topology.mode, broker);
      if (!isDeclared && delays === 'ordinary')
        delayLevels.set(live, { level, at: performance.now() });
      return delays;
    } catch (error) {
      refusal ??= error;
      if (!(error instanceof RejectedError)) break;
    }
  }
  throw refusal;
}

/**
 * Whether this broker belongs to the given RabbitMQ cluster. If a cluster has no configured name, triggers declare a
 * marker exchange to identify it. This function checks for that exchange.
 */
export async function hasMark(
  model: Model,
  cluster: string,
  broker: BrokerSettings,
): Promise<boolean> {
  try {
    await declare(model, [clusterMark(cluster)], 'verify', broker);
    return true;
  } catch (error) {
    if (error instanceof RejectedError) return false;
    throw error;
  }
}

/** Tests the queue and its lane queues (`<queue>.lane.<n>`) by subscribing briefly. Received messages are requeued. */
export async function tryToConsume(model: Model, queue: string, lanes: number): Promise<void> {
  const ignore = () => undefined;
  const names = [queue, ...Array.from({ length: lanes }, (_, lane) => laneOf(queue, lane))];
  for (const name of names) {
    const consumerChannel = await ConsumerChannel.start(model, {
      queue: name,
      prefetch: 1,
      consumerTimeoutMs: undefined,
      onDelivery: ignore,
      onCanceled: ignore,
      onLost: ignore,
    });
    await consumerChannel.close();
  }
}
